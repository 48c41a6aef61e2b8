// SPDX-License-Identifier: Apache-2.0
// Persists groups. A node becomes coordinator by writing the group's claim to the root store, where every node can look it up (D-840).
// Members and offsets change often, so they live in the group's shard, fenced by a second claim there (D-1041).
import type { Clock } from '#base/port/clock'
import type { KvItem, KvRevision, KvShard, KvShards } from '#contract/client/kv-client'
import type { OffsetBlock } from '../core/offset-table.ts'
import { type BatchedStore, type Change, ClaimedKeys, READ, readAll } from './claimed-keys.ts'
import { decodeHead, decodeMembers, decodeOffsets, encodeHead, encodeMembers, encodeOffsets, type StoredMembers } from './group-codec.ts'
import {
  allClaims,
  BLOCK_NAMES,
  blockName,
  blockOfName,
  CHUNK_NAMES,
  COPIED_NAME,
  chunkName,
  claimKey,
  groupOfClaim,
  HEAD_NAME,
} from './group-keys.ts'
import { WriteBatcher } from './write-batcher.ts'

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
  /** Never reverts, so that a node that learns the cluster version late still uses the shard. */
  readonly isSharded: boolean
}

type Consistency = 'linearizable' | 'stale'

const CHUNK_BYTES = 128 * 1024
const NO_VALUE = Buffer.alloc(0)

/** Every method rejects as the calls of a KvClient do, and with fenced when another node has claimed the group. */
export class GroupStore {
  readonly #clock: Clock
  readonly #root: KvShard
  readonly #shards: KvShards
  readonly #node: number
  readonly #batchers = new Map<KvShard, WriteBatcher>()

  constructor(clock: Clock, root: KvShard, shards: KvShards, node: number) {
    this.#clock = clock
    this.#root = root
    this.#shards = shards
    this.#node = node
  }

  /** All claims, by group id. */
  async claims(consistency: Consistency): Promise<ReadonlyMap<string, StoredClaim>> {
    const items = await readAll(this.#root, allClaims(), { ...READ, consistency })
    return new Map(items.map((item) => [groupOfClaim(item.key), claimIn(item)]))
  }

  /** Undefined when there is no such group. */
  async claimOf(groupId: string, consistency: Consistency): Promise<StoredClaim | undefined> {
    const { item } = await this.#root.get(claimKey(groupId), { ...READ, consistency })
    return item && claimIn(item)
  }

  /** Replaces the claim `former`, or creates the group. The state is read after the claim is written, when no former coordinator can change it any more. */
  async acquire(groupId: string, former: StoredClaim | undefined): Promise<ClaimedGroup> {
    const shard = this.#shards.isEnabled || former?.isSharded === true ? this.#shards.of(groupId) : undefined
    // Read before claiming the root, so that a delayed claimant cannot take the shard from its successor.
    const formerInShard = (await shard?.get(claimKey(groupId), READ))?.item?.modRevision ?? 0
    const claim = encodeClaim({ node: this.#node, isSharded: shard !== undefined })
    const inRoot = await ClaimedKeys.claim(this.#batched(this.#root), groupId, former?.revision ?? 0, claim)
    const inShard = shard && (await ClaimedKeys.claim(this.#batched(shard), groupId, formerInShard, NO_VALUE))
    const values = await (inShard === undefined ? inRoot.read() : readMoved(inRoot, inShard))
    const record = new GroupRecord(inRoot, inShard, values)
    await record.confirm()
    const blocks = [...values].filter(([name]) => name.startsWith(BLOCK_NAMES))
    return {
      record,
      members: membersOf(values),
      blocks: blocks.map(([name, value]) => ({ ...blockOfName(name), offsets: decodeOffsets(value) })),
    }
  }

  async idle(): Promise<void> {
    await Promise.all([...this.#batchers.values()].map((writes) => writes.idle()))
  }

  #batched(kv: KvShard): BatchedStore {
    const writes = this.#batchers.get(kv) ?? new WriteBatcher(this.#clock, kv)
    this.#batchers.set(kv, writes)
    return { kv, writes }
  }
}

/**
 * Reads the state from the shard, after copying what an earlier version left in the root store. That state is frozen, so an interrupted
 * copy is simply repeated. It stays until the group is deleted, because a running backup may have captured the shard before the copy.
 */
async function readMoved(inRoot: ClaimedKeys, inShard: ClaimedKeys): Promise<ReadonlyMap<string, Buffer>> {
  const [original, moved] = await Promise.all([inRoot.read(), inShard.read()])
  if (original.size === 0 || moved.has(COPIED_NAME)) return moved
  await inShard.write([...original, [COPIED_NAME, NO_VALUE]])
  return original
}

/** The stored state of a group that this node has claimed. One write at a time, and none after a rejection. */
export class GroupRecord {
  readonly #inRoot: ClaimedKeys
  readonly #inShard: ClaimedKeys | undefined
  /** Where members and offsets are written. */
  readonly #state: ClaimedKeys
  #slot: number

  constructor(inRoot: ClaimedKeys, inShard: ClaimedKeys | undefined, values: ReadonlyMap<string, Buffer>) {
    this.#inRoot = inRoot
    this.#inShard = inShard
    this.#state = inShard ?? inRoot
    const head = values.get(HEAD_NAME)
    this.#slot = head === undefined ? 0 : decodeHead(head).slot
  }

  get revision(): KvRevision {
    return this.#inRoot.revision
  }

  get isSharded(): boolean {
    return this.#inShard !== undefined
  }

  /** Resolves if no other node had claimed the group at the time of the call. */
  confirm(): Promise<void> {
    return this.#inRoot.confirm()
  }

  /** Membership is replaced atomically, as is each offset block. Resolves with the membership's encoded size. */
  async save(blocks: readonly OffsetBlock[], members: StoredMembers | undefined): Promise<number> {
    const offsets = blocks.map(
      ({ topicId, index, offsets }): Change => [blockName(topicId, index), offsets.length === 0 ? undefined : encodeOffsets(offsets)],
    )
    const bytes = members && encodeMembers(members)
    await this.#state.write([...offsets, ...(bytes === undefined ? [] : this.#memberChanges(bytes))])
    return bytes?.length ?? 0
  }

  /** Deletes the outdated state in the root store first and the claims last, so a crash leaves a valid group with fewer offsets. */
  async erase(): Promise<void> {
    await this.#inRoot.clear()
    await this.#inShard?.clear()
    await this.#inShard?.replaceClaim(undefined)
    await this.#inRoot.replaceClaim(undefined)
  }

  /** Takes this node out of the claim. Nothing can be written after that. */
  async release(): Promise<void> {
    await this.#inRoot.replaceClaim(encodeClaim({ node: undefined, isSharded: this.isSharded }))
  }

  /** Writes chunks to the inactive slot, switches the head to it, then deletes the old chunks. */
  #memberChanges(bytes: Buffer): readonly Change[] {
    const slot = 1 - this.#slot
    this.#slot = slot
    const chunks = new Map<string, Buffer>()
    for (let at = CHUNK_BYTES; at < bytes.length; at += CHUNK_BYTES)
      chunks.set(chunkName(slot, chunks.size), bytes.subarray(at, at + CHUNK_BYTES))
    const head = encodeHead({ slot, chunkCount: chunks.size, first: bytes.subarray(0, CHUNK_BYTES) })
    const outdated = this.#state.names.filter((name) => name.startsWith(CHUNK_NAMES) && !chunks.has(name))
    return [...chunks, [HEAD_NAME, head], ...outdated.map((name): Change => [name, undefined])]
  }
}

const encodeClaim = (claim: Omit<StoredClaim, 'revision'>): Buffer => Buffer.from(JSON.stringify(claim))

function claimIn({ modRevision, value }: KvItem): StoredClaim {
  const { node, isSharded = false } = JSON.parse(value.toString()) as Partial<StoredClaim>
  return { revision: modRevision, node, isSharded }
}

function membersOf(values: ReadonlyMap<string, Buffer>): StoredMembers | undefined {
  const head = values.get(HEAD_NAME)
  if (head === undefined) return undefined
  const { slot, chunkCount, first } = decodeHead(head)
  const chunks = Array.from({ length: chunkCount }, (_, index) => values.get(chunkName(slot, index)) ?? [])
  return decodeMembers(Buffer.concat([first, ...chunks.flat()]))
}
