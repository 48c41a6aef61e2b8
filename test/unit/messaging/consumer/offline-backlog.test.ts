// SPDX-License-Identifier: Apache-2.0
// Q20: configured limits decide which offline messages are dropped. The oldest go first, and drops are counted.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { RecordBatchBuilder } from '../../../../src/contract/record/batch-builder.ts'
import { ATTRIBUTE } from '../../../../src/contract/record/record-batch.ts'
import { type BacklogOwner, measureBacklog, type OfflineLimits } from '../../../../src/messaging/consumer/offline-backlog.ts'
import { batchOf, DURABLE, FakeShardStore } from '../shard-store-fake.ts'

const NONE = Number.POSITIVE_INFINITY
const OWNER: BacklogOwner = { filters: () => ['#'], isDeliverable: () => true, closed: () => false }

/** The outcome for each record, by payload: the drop reason, or undefined if kept. */
async function outcomes(
  limits: Partial<OfflineLimits>,
  topics: readonly string[],
  owner = OWNER,
): Promise<readonly (string | undefined)[]> {
  const store = new FakeShardStore()
  store.readCount = 3
  for (const topic of topics) store.store(DURABLE, batchOf(topic, ['x']))
  const all = { maxAge: NONE, maxMessages: NONE, isCounted: true, nowMs: 0, ofTopic: () => undefined, ...limits }
  const cut = await measureBacklog(store, owner, all, [{ log: DURABLE, from: 0, until: topics.length }])
  return topics.map((topic, position) => cut.reason(topic, DURABLE, position, 0))
}

const numbered = (count: number, topic: string): readonly string[] => Array.from({ length: count }, () => topic)

describe('Q20 offline backlog limits', () => {
  it('the newest messages are kept, however many reads they take', async () => {
    const found = await outcomes({ maxMessages: 4 }, numbered(10, 'a'))
    assert.deepEqual(found, [...Array(6).fill('offline_count'), ...Array(4).fill(undefined)])
  })

  it('a log that cannot be read is not counted, and does not hold up the others', async () => {
    const store = new FakeShardStore()
    const stalled = store.create('stalled')
    store.store(DURABLE, batchOf('a', ['old', 'new']))
    const read = store.read.bind(store)
    store.read = async (request) => (request.log === stalled ? { batches: [], next: 0, atEnd: false, from: 0 } : await read(request))
    const limits = { maxAge: NONE, maxMessages: 1, isCounted: true, nowMs: 0, ofTopic: () => undefined }
    const ranges = [stalled, DURABLE].map((log) => ({ log, from: 0, until: 2 }))
    const cut = await measureBacklog(store, OWNER, limits, ranges)
    assert.deepEqual([cut.reason('a', DURABLE, 0, 0), cut.reason('a', DURABLE, 1, 0)], ['offline_count', undefined])
    assert.equal(cut.reason('stalled', stalled, 0, 0), undefined)
  })

  it('a backlog exactly at the limit is kept in full', async () => {
    assert.deepEqual(await outcomes({ maxMessages: 10 }, numbered(10, 'a')), Array(10).fill(undefined))
  })

  it('messages over the age limit are dropped regardless of count', async () => {
    assert.deepEqual(await outcomes({ maxAge: 99, nowMs: 100 }, numbered(3, 'a')), Array(3).fill('offline_age'))
    assert.deepEqual(await outcomes({ maxAge: 100, nowMs: 100 }, numbered(3, 'a')), Array(3).fill(undefined))
  })

  it('a topic with a limit of its own loses its oldest, others lose nothing', async () => {
    const ofTopic = (topic: string) => (topic === 'a' ? { maxAge: NONE, maxMessages: 1 } : undefined)
    const found = await outcomes({ ofTopic }, ['a', 'b', 'a', 'b', 'a', 'b'])
    assert.deepEqual(found, ['offline_count', undefined, 'offline_count', undefined, undefined, undefined])
  })

  it('messages not destined for the session do not count towards the limit', async () => {
    const owner: BacklogOwner = { ...OWNER, isDeliverable: (topic) => topic === 'mine' }
    const found = await outcomes({ maxMessages: 2 }, ['mine', 'mine', 'other', 'other', 'other'], owner)
    assert.deepEqual(found.slice(0, 2), [undefined, undefined])
  })

  it('an expired message does not count towards the limit', async () => {
    const store = new FakeShardStore()
    store.store(DURABLE, batchOf('a', ['kept']))
    const builder = new RecordBatchBuilder()
    const payload = Buffer.from('expired')
    builder.append(builder.topic('a'), 1 | ATTRIBUTE.expiry, 7, 50, -1, Buffer.alloc(0), payload, 0, payload.length)
    store.store(DURABLE, builder.build())
    const limits = { maxAge: NONE, maxMessages: 1, isCounted: true, nowMs: 50, ofTopic: () => undefined }
    const cut = await measureBacklog(store, OWNER, limits, [{ log: DURABLE, from: 0, until: 2 }])
    assert.equal(cut.reason('a', DURABLE, 0, 0), undefined)
  })
})
