// SPDX-License-Identifier: Apache-2.0
// Persists the members and offsets of a group that this node has claimed.
import type { KvPair } from '#base/port/kv'
import type { KvRevision } from '#contract/client/kv-client'
import type { OffsetBlock } from '../core/offset-table.ts'
import type { StagedBlock } from '../core/staged-offsets.ts'
import { type Claim, releaseClaim } from './claim-store.ts'
import type { Change, ClaimedKeys } from './claimed-keys.ts'
import { decodeHead, decodeMembers, decodeOffsets, encodeHead, encodeMembers, encodeOffsets, type StoredMembers } from './group-codec.ts'
import {
  BLOCK_NAMES,
  blockName,
  blockOfName,
  CHUNK_NAMES,
  COPIED_NAME,
  chunkName,
  GROUP_KEYS,
  HEAD_NAME,
  nameInState,
  STAGED_NAMES,
  stagedName,
  stagedOfName,
} from './group-keys.ts'

export interface ClaimedGroup {
  readonly record: GroupRecord
  /** Undefined for a group that never had members. */
  readonly members: StoredMembers | undefined
  readonly blocks: readonly OffsetBlock[]
  readonly staged: readonly StagedBlock[]
}

const CHUNK_BYTES = 128 * 1024
const NO_VALUE = Buffer.alloc(0)

/** Rejects as the calls of a KvClient do, and with fenced when another node has claimed the group. */
export async function readGroup({ inRoot, inShard }: Claim): Promise<ClaimedGroup> {
  const values = await readMoved(inRoot, inShard)
  const record = new GroupRecord(inRoot, inShard, values)
  await record.confirm()
  const { members, ...offsets } = contentsOf(values)
  return { record, members: members(), ...offsets }
}

/** Decodes a group's values. The members can be large, and are decoded on demand. */
export function contentsOf(values: ReadonlyMap<string, Buffer>) {
  const named = (prefix: string): readonly [string, Buffer][] => [...values].filter(([name]) => name.startsWith(prefix))
  return {
    members: () => membersOf(values),
    blocks: named(BLOCK_NAMES).map(([name, value]) => ({ ...blockOfName(name), ...decodeOffsets(value) })),
    staged: named(STAGED_NAMES).map(([name, value]) => ({ ...stagedOfName(name), ...decodeOffsets(value) })),
  }
}

/**
 * Reads the state from the shard, after copying any that is still in the root store. That state is frozen, so an interrupted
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
  /** Where members and offsets are written. */
  readonly #inShard: ClaimedKeys
  #slot: number

  constructor(inRoot: ClaimedKeys, inShard: ClaimedKeys, values: ReadonlyMap<string, Buffer>) {
    this.#inRoot = inRoot
    this.#inShard = inShard
    const head = values.get(HEAD_NAME)
    this.#slot = head === undefined ? 0 : decodeHead(head).slot
  }

  get revision(): KvRevision {
    return this.#inRoot.revision
  }

  /** Resolves if no other node had claimed the group at the time of the call. */
  confirm(): Promise<void> {
    return this.#inRoot.confirm()
  }

  /** Membership is replaced atomically, as is each offset block. Resolves with the membership's encoded size. */
  async save(blocks: readonly OffsetBlock[], staged: readonly StagedBlock[], members: StoredMembers | undefined): Promise<number> {
    // Committed offsets come first, so that an interrupted commit of staged offsets can be repeated.
    const offsets = [
      ...blocks.map((block) => blockChange(blockName(block.topicId, block.index), block)),
      ...staged.map((block) => blockChange(stagedName(block), block)),
    ]
    const bytes = members && encodeMembers(members)
    await this.#inShard.write([...offsets, ...(bytes === undefined ? [] : this.#memberChanges(bytes))])
    return bytes?.length ?? 0
  }

  /** Deletes the outdated state in the root store first and the claims last, so a crash leaves a valid group with fewer offsets. */
  async erase(): Promise<void> {
    await this.#inRoot.clear()
    await this.#inShard.clear()
    await this.#inShard.replaceClaim(undefined)
    await this.#inRoot.replaceClaim(undefined)
  }

  release(): Promise<void> {
    return releaseClaim({ inRoot: this.#inRoot, inShard: this.#inShard })
  }

  /** Writes chunks to the inactive slot, switches the head to it, then deletes the old chunks. */
  #memberChanges(bytes: Buffer): readonly Change[] {
    const slot = 1 - this.#slot
    this.#slot = slot
    const chunks = new Map<string, Buffer>()
    for (let at = CHUNK_BYTES; at < bytes.length; at += CHUNK_BYTES)
      chunks.set(chunkName(slot, chunks.size), bytes.subarray(at, at + CHUNK_BYTES))
    const head = encodeHead({ slot, chunkCount: chunks.size, first: bytes.subarray(0, CHUNK_BYTES) })
    const outdated = this.#inShard.names.filter((name) => name.startsWith(CHUNK_NAMES) && !chunks.has(name))
    return [...chunks, [HEAD_NAME, head], ...outdated.map((name): Change => [name, undefined])]
  }
}

const blockChange = (name: string, { offsets }: OffsetBlock): Change => [
  name,
  offsets.length === 0 ? undefined : encodeOffsets({ offsets }),
]

/** Marks a block of offsets in a restored store for `OffsetRewinder`. An earlier mark stays. Undefined if the item is anything else. */
export function markRestoredOffsets({ key, value }: KvPair, epoch: () => number): Buffer | undefined {
  const name = nameInState(GROUP_KEYS, key)
  if (name === undefined || !(name.startsWith(BLOCK_NAMES) || name.startsWith(STAGED_NAMES))) return undefined
  return encodeOffsets({ restoredEpoch: epoch(), ...decodeOffsets(value) })
}

function membersOf(values: ReadonlyMap<string, Buffer>): StoredMembers | undefined {
  const head = values.get(HEAD_NAME)
  if (head === undefined) return undefined
  const { slot, chunkCount, first } = decodeHead(head)
  const chunks = Array.from({ length: chunkCount }, (_, index) => values.get(chunkName(slot, index)) ?? [])
  return decodeMembers(Buffer.concat([first, ...chunks.flat()]))
}
