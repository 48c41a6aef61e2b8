// SPDX-License-Identifier: Apache-2.0
// The state of a group as a stream of pairs, and back. A consistent view of the store is read while applying goes on (R39).
// Keys are without what all keys of the group begin with. The first pair is the applied record.
import type { Kv, KvIterator, KvPair } from '#base/port/kv'
import { encodePairs, installPairs, type StateSnapshot, type StoredPairs } from '#raft'
import { decodeApplied } from '../../codec/applied-codec.ts'
import { GROUP_PREFIX_BYTES, type GroupKeys } from '../../codec/key.ts'

/** Of the stream. Another one may be written only when all members of the cluster know it (R55). */
export const SNAPSHOT_FORMAT = 1

const READ_PAIRS = 32

export async function takeSnapshot(kv: Kv, keys: GroupKeys): Promise<StateSnapshot> {
  const iterator = kv.iterate(keys.all())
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

/** Replaces all that the group has in the store, and gives the applied record. Throws dataDamaged, after which the store holds no state. */
export const installState = (kv: Kv, keys: GroupKeys, chunks: AsyncIterable<Buffer>): Promise<Buffer> =>
  installPairs(kv, pairsOf(keys), chunks)

export const pairsOf = (keys: GroupKeys): StoredPairs => ({
  range: keys.all(),
  prefixBytes: GROUP_PREFIX_BYTES,
  record: keys.applied,
  what: 'a meta group',
})
