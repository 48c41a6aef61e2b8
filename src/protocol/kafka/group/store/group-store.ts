// SPDX-License-Identifier: Apache-2.0
// Persists groups in the key-value store. A node becomes coordinator by writing the group's claim, whose revision fences all its later
// writes (D-840).
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { KvAction, KvClient, KvItem, KvRangeRequest, KvReadOptions, KvRevision } from '#contract/client/kv-client'
import type { OffsetBlock } from '../core/offset-table.ts'
import { decodeHead, decodeMembers, decodeOffsets, encodeHead, encodeMembers, encodeOffsets, type StoredMembers } from './group-codec.ts'
import {
  allClaims,
  BLOCK_NAMES,
  blockName,
  blockOfName,
  CHUNK_NAMES,
  chunkName,
  claimKey,
  groupOfClaim,
  HEAD_NAME,
  spanOf,
  statePrefix,
} from './group-keys.ts'
import { WRITE_ACTIONS_MAX, WRITE_BYTES_MAX, WriteBatcher } from './write-batcher.ts'

export interface ClaimedGroup {
  readonly record: GroupRecord
  /** Undefined for a group that never had members. */
  readonly members: StoredMembers | undefined
  readonly blocks: readonly OffsetBlock[]
}

export interface StoredClaim {
  readonly revision: KvRevision
  /** Undefined when the last coordinator has released the group. */
  readonly node: number | undefined
}

type Consistency = 'linearizable' | 'stale'

/** The name of a key of the group, and its new value; undefined to delete it. */
type Change = readonly [string, Buffer | undefined]

const CHUNK_BYTES = 128 * 1024
/** A client that waits longer for a coordinator is better off looking for another. */
const READ: KvReadOptions = { deadlineMs: 5_000 }
const RELEASED = Buffer.from('{}')

/** Every method rejects as the calls of a KvClient do, and with fenced when another node has claimed the group. */
export class GroupStore {
  readonly #kv: KvClient
  readonly #writes: WriteBatcher
  readonly #claimValue: Buffer

  constructor(clock: Clock, kv: KvClient, node: number) {
    this.#kv = kv
    this.#writes = new WriteBatcher(clock, kv)
    this.#claimValue = Buffer.from(JSON.stringify({ node }))
  }

  /** All claims, by group id. */
  async claims(consistency: Consistency): Promise<ReadonlyMap<string, StoredClaim>> {
    const items = await this.#readAll(allClaims(), { ...READ, consistency })
    return new Map(items.map((item) => [groupOfClaim(item.key), claimIn(item)]))
  }

  /** Undefined when there is no such group. */
  async claimOf(groupId: string, consistency: Consistency): Promise<StoredClaim | undefined> {
    const { item } = await this.#kv.get(claimKey(groupId), { ...READ, consistency })
    return item && claimIn(item)
  }

  /** Replaces the claim `former`, or creates the group. The state is read after the claim is written, when no former coordinator can change it any more. */
  async acquire(groupId: string, former: StoredClaim | undefined): Promise<ClaimedGroup> {
    const claim = claimKey(groupId)
    const actions = [{ kind: 'put', key: claim, value: this.#claimValue }] as const
    const bytes = 2 * claim.length + this.#claimValue.length
    const revision = await this.#writes.write({ claim, revision: former?.revision ?? 0, actions, bytes })
    if (revision === undefined) throw fenced()
    const prefix = statePrefix(groupId)
    const items = former === undefined ? [] : await this.#readAll(spanOf(prefix), READ)
    const values = new Map(items.map(({ key, value }) => [key.toString('hex', prefix.length), value]))
    const record = new GroupRecord(this.#kv, this.#writes, { claim, prefix, revision }, values)
    // Pages that were read while another node wrote would not fit together.
    if (items.length > 1) await record.confirm()
    const blocks = [...values].filter(([name]) => name.startsWith(BLOCK_NAMES))
    return {
      record,
      members: membersOf(values),
      blocks: blocks.map(([name, value]) => ({ ...blockOfName(name), offsets: decodeOffsets(value) })),
    }
  }

  idle(): Promise<void> {
    return this.#writes.idle()
  }

  async #readAll(request: KvRangeRequest, options: KvReadOptions): Promise<readonly KvItem[]> {
    const all: KvItem[] = []
    for (let { gte } = request; ; ) {
      const { items, more } = await this.#kv.range({ ...request, gte }, options)
      all.push(...items)
      if (!more) return all
      gte = Buffer.concat([must(items.at(-1), 'a page that is not the last has a pair').key, Buffer.of(0)])
    }
  }
}

interface Claim {
  readonly claim: Buffer
  readonly prefix: Buffer
  readonly revision: KvRevision
}

/** The stored state of a group that this node has claimed. One write at a time, and none after a rejection. */
export class GroupRecord {
  readonly #kv: KvClient
  readonly #writes: WriteBatcher
  readonly #claim: Claim
  /** Size of each stored value, by name. */
  readonly #sizes: Map<string, number>
  #slot: number

  constructor(kv: KvClient, writes: WriteBatcher, claim: Claim, values: ReadonlyMap<string, Buffer>) {
    this.#kv = kv
    this.#writes = writes
    this.#claim = claim
    this.#sizes = new Map([...values].map(([name, { length }]) => [name, length]))
    const head = values.get(HEAD_NAME)
    this.#slot = head === undefined ? 0 : decodeHead(head).slot
  }

  get revision(): KvRevision {
    return this.#claim.revision
  }

  /** Resolves if no other node had claimed the group at the time of the call. */
  async confirm(): Promise<void> {
    const { item } = await this.#kv.get(this.#claim.claim, READ)
    if (item?.modRevision !== this.revision) throw fenced()
  }

  /** Membership is replaced atomically, as is each offset block. Resolves with the membership's encoded size. */
  async save(blocks: readonly OffsetBlock[], members: StoredMembers | undefined): Promise<number> {
    const offsets = blocks.map(
      ({ topicId, index, offsets }): Change => [blockName(topicId, index), offsets.length === 0 ? undefined : encodeOffsets(offsets)],
    )
    const bytes = members && encodeMembers(members)
    await this.#write([...offsets, ...(bytes === undefined ? [] : this.#memberChanges(bytes))])
    return bytes?.length ?? 0
  }

  /** Deletes the head before its chunks and the claim last, so a crash leaves a valid group with fewer offsets. */
  async erase(): Promise<void> {
    await this.#write([...this.#sizes.keys()].sort().map((name) => [name, undefined]))
    await this.#guarded([{ kind: 'delete', key: this.#claim.claim }], 2 * this.#claim.claim.length)
  }

  /** Takes this node out of the claim. Nothing can be written after that. */
  async release(): Promise<void> {
    const { claim } = this.#claim
    await this.#guarded([{ kind: 'put', key: claim, value: RELEASED }], 2 * claim.length + RELEASED.length)
  }

  /** Writes chunks to the inactive slot, switches the head to it, then deletes the old chunks. */
  #memberChanges(bytes: Buffer): readonly Change[] {
    const slot = 1 - this.#slot
    this.#slot = slot
    const chunks = new Map<string, Buffer>()
    for (let at = CHUNK_BYTES; at < bytes.length; at += CHUNK_BYTES)
      chunks.set(chunkName(slot, chunks.size), bytes.subarray(at, at + CHUNK_BYTES))
    const head = encodeHead({ slot, chunkCount: chunks.size, first: bytes.subarray(0, CHUNK_BYTES) })
    const outdated = [...this.#sizes.keys()].filter((name) => name.startsWith(CHUNK_NAMES) && !chunks.has(name))
    return [...chunks, [HEAD_NAME, head], ...outdated.map((name): Change => [name, undefined])]
  }

  /** Writes in order, in as few transactions as the store's limits allow. */
  async #write(changes: readonly Change[]): Promise<void> {
    const { claim, prefix } = this.#claim
    let actions: KvAction[] = []
    let bytes = claim.length
    for (const [name, value] of changes) {
      const key = Buffer.concat([prefix, Buffer.from(name, 'hex')])
      const cost = key.length + Math.max(value?.length ?? 0, this.#sizes.get(name) ?? 0)
      if (actions.length === WRITE_ACTIONS_MAX || bytes + cost > WRITE_BYTES_MAX) {
        await this.#guarded(actions, bytes)
        actions = []
        bytes = claim.length
      }
      actions.push(value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value })
      bytes += cost
      if (value === undefined) this.#sizes.delete(name)
      else this.#sizes.set(name, value.length)
    }
    if (actions.length > 0) await this.#guarded(actions, bytes)
  }

  async #guarded(actions: readonly KvAction[], bytes: number): Promise<void> {
    const { claim, revision } = this.#claim
    if ((await this.#writes.write({ claim, revision, actions, bytes })) === undefined) throw fenced()
  }
}

const claimIn = ({ modRevision, value }: KvItem): StoredClaim => ({
  revision: modRevision,
  node: (JSON.parse(value.toString()) as { readonly node?: number }).node,
})

function membersOf(values: ReadonlyMap<string, Buffer>): StoredMembers | undefined {
  const head = values.get(HEAD_NAME)
  if (head === undefined) return undefined
  const { slot, chunkCount, first } = decodeHead(head)
  const chunks = Array.from({ length: chunkCount }, (_, index) => values.get(chunkName(slot, index)) ?? [])
  return decodeMembers(Buffer.concat([first, ...chunks.flat()]))
}

const fenced = (): PlatformError => new PlatformError(ERROR_CODES.fenced, 'another node has claimed the consumer group')
