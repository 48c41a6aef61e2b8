// SPDX-License-Identifier: Apache-2.0
// Streams a group's state to and from a snapshot. A consistent view of the store is read while entries continue to be applied. Keys
// omit the group prefix, and the applied record comes first.

import type { Kv, KvIterator, KvPair } from '#base/port/kv'
import { encodePairs, installPairs, type StateSnapshot, type StoredPairs } from '#raft'
import { decodeApplied } from '../../codec/applied-codec.ts'
import { IndexKeys } from '../../codec/index-codec.ts'
import { GROUP_PREFIX_BYTES, type GroupKeys } from '../../codec/key.ts'

/** A new format may be written only once every member supports it. */
export const SNAPSHOT_FORMAT = 1

const READ_PAIRS = 32

export async function takeSnapshot(kv: Kv, keys: GroupKeys): Promise<StateSnapshot> {
  const iterator = kv.iterate(new IndexKeys(keys).replicated)
  const close = (): Promise<void> => iterator.close()
  try {
    const first = await iterator.next(1)
    const record = first[0]
    const index = record?.key.equals(keys.applied) ? decodeApplied(record.value).index : 0
    return { index, formatVersion: SNAPSHOT_FORMAT, chunks: encodePairs(pagesOf(first, iterator, keys.barrier)), close }
  } catch (error) {
    await close()
    throw error
  }
}

async function* pagesOf(first: readonly KvPair[], iterator: KvIterator, barrier: Buffer): AsyncGenerator<readonly KvPair[], void> {
  for (let page = first; page.length > 0; page = await iterator.next(READ_PAIRS))
    yield page.filter(({ key }) => !key.equals(barrier)).map(({ key, value }) => ({ key: key.subarray(GROUP_PREFIX_BYTES), value }))
}

/** Replaces the group's state and returns the applied record. Throws `dataDamaged` on corruption, leaving the state empty. */
export const installState = (kv: Kv, keys: GroupKeys, chunks: AsyncIterable<Buffer>): Promise<Buffer> =>
  installPairs(kv, pairsOf(keys), chunks)

export const pairsOf = (keys: GroupKeys): StoredPairs => ({
  range: keys.all(),
  prefixBytes: GROUP_PREFIX_BYTES,
  record: keys.applied,
  what: 'a meta group',
})
