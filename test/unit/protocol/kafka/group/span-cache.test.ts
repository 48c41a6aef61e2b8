// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KvWatch, KvWatchMessage, KvWatchRequest } from '#contract/client/kv-client'
import { SpanCache } from '../../../../../src/protocol/kafka/group/store/span-cache.ts'

test('a span is read again only after a failure, a change or the end of its watch', async () => {
  const readers: ((message: KvWatchMessage | undefined) => void)[] = []
  const watch = ({ fromRevision }: KvWatchRequest): KvWatch => {
    assert.equal(fromRevision, 8)
    return { next: () => new Promise((resolve) => readers.push(resolve)), close: () => {} } as KvWatch
  }
  let reads = 0
  const read = async (): Promise<number> => (++reads === 1 ? assert.fail('unavailable') : reads)
  const cache = new SpanCache(
    { get: async () => ({ revision: 7, item: undefined }), watch },
    { gte: Buffer.from('a'), lt: undefined },
    read,
  )
  const after = async (message: KvWatchMessage | undefined): Promise<number> => {
    readers.shift()?.(message)
    await new Promise(setImmediate)
    return await cache.get()
  }
  await assert.rejects(cache.get(), /unavailable/)
  assert.equal(await cache.get(), 2)
  assert.equal(await after({ kind: 'progress', revision: 8 }), 2)
  assert.equal(await after({ kind: 'events', revision: 9, events: [] }), 3)
  assert.equal(await after(undefined), 4)
})
