// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvClient, KvWatch, KvWatchMessage } from '#contract/client/kv-client'
import { SpanCache } from '#contract/client/span-cache'
import { createMetaNode } from '../../meta/meta-node.ts'

const put = (kv: KvClient, key: string, value: string) => kv.put(Buffer.from(key), Buffer.from(value))
const cacheOf = (kv: Pick<KvClient, 'range' | 'watch'>) => new SpanCache(kv, 'a/', ({ value }) => String(value))
const valuesOf = async (cache: SpanCache<string>) => Object.fromEntries(await cache.get())

for (const tenant of [0, 7])
  test(`the span of tenant ${tenant} is read once, and then follows its own changes`, async (t) => {
    const { service, idle } = await createMetaNode()
    const { kv } = tenant === 0 ? service.defaultTenant : service.openTenant(tenant)
    await Promise.all([put(kv, 'a/1', 'old'), put(kv, 'a/2', 'deleted'), put(kv, 'b/1', 'outside')])
    const ranges = t.mock.method(kv, 'range')
    const cache = cacheOf(kv)
    assert.deepEqual(await valuesOf(cache), { 1: 'old', 2: 'deleted' })
    await Promise.all([put(kv, 'a/1', 'new'), kv.delete(Buffer.from('a/2')), put(kv, 'a/3', 'added'), put(kv, 'b/2', 'outside')])
    await put(service.openTenant(8).kv, 'a/4', 'foreign')
    await idle()
    assert.deepEqual([await valuesOf(cache), ranges.mock.callCount()], [{ 1: 'new', 3: 'added' }, 1])
  })

test('a change between two pages is not missed', async () => {
  const { service, idle } = await createMetaNode()
  const { kv } = service
  await Promise.all([put(kv, 'a/1', 'old'), put(kv, 'a/2', 'old')])
  const range: KvClient['range'] = (request) => kv.range({ ...request, limit: 1 }).finally(() => put(kv, 'a/1', 'new'))
  const cache = cacheOf({ range, watch: (request) => kv.watch(request) })
  await cache.get()
  await idle()
  assert.deepEqual(await valuesOf(cache), { 1: 'new', 2: 'old' })
})

test('a span is read again after a failed read, and after its watch has failed, ended or lost its history', async () => {
  const unavailable = new PlatformError(ERROR_CODES.notReady, 'unavailable')
  const readers: ((message: Promise<KvWatchMessage | undefined>) => void)[] = []
  let reads = 0
  const cache = cacheOf({
    range: async () => (++reads === 1 ? Promise.reject(unavailable) : { revision: 7, items: [], more: false }),
    watch: () => ({ next: () => new Promise((resolve) => readers.push(resolve)), close: () => {} }) as KvWatch,
  })
  const readsAfter = async (message: Promise<KvWatchMessage | undefined>): Promise<number> => {
    readers.shift()?.(message)
    await new Promise(setImmediate)
    await cache.get()
    return reads
  }
  await assert.rejects(cache.get(), unavailable)
  await cache.get()
  assert.equal(await readsAfter(Promise.resolve({ kind: 'progress', revision: 8 })), 2)
  assert.equal(await readsAfter(Promise.resolve({ kind: 'compacted', firstRevision: 20 })), 3)
  assert.equal(await readsAfter(Promise.resolve(undefined)), 4)
  assert.equal(await readsAfter(Promise.reject(unavailable)), 5)
})
