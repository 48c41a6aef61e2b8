// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RecordBatch } from '#contract/record/record-batch'
import { type CachedEntries, EntryCache } from '../../../../../src/engine/log/store/entry-cache.ts'
import { batchOf } from '../../engine-node.ts'

test('M8: one size limit covers all logs, and the oldest cached entry is evicted first', () => {
  const cache = new EntryCache(10_000)
  const [one, other]: CachedEntries[] = [new Map(), new Map()]
  for (let index = 0; index < 20; index++)
    cache.add(index < 10 ? (one as CachedEntries) : (other as CachedEntries), index, batchOf([{ topic: 't', payload: 'x'.repeat(1500) }]))
  assert.deepEqual([...(one as CachedEntries).keys()], [])
  assert.deepEqual([...(other as CachedEntries).keys()], [15, 16, 17, 18, 19])
})

test('M8: a small batch does not hold the buffer of the read that it was in', () => {
  const { bytes } = batchOf([{ topic: 't', payload: 'small' }])
  const read = Buffer.alloc(1 << 20)
  bytes.copy(read, 1000)
  const shelf: CachedEntries = new Map()
  new EntryCache(10_000).add(shelf, 7, RecordBatch.parse(read.subarray(1000, 1000 + bytes.length)))
  const kept = shelf.get(7)?.batch
  assert.deepEqual(kept?.bytes, bytes)
  assert.equal(kept?.bytes.buffer.byteLength, bytes.length)
})
