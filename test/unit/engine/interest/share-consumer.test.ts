// SPDX-License-Identifier: Apache-2.0
// The consumer of a shared subscription, on a real log with manual commits.
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from 'fast-check'
import type { LogId, Position, ReadRequest } from '#contract/client/engine-client'
import type { ShareConsumer, ShareProgress, ShareSink } from '#contract/client/share-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { SharedConsumer } from '../../../../src/engine/interest/share-consumer.ts'
import { EngineNode, type SampleRecord, settled } from '../engine-node.ts'

/** Accepts records up to its capacity. */
class TestSink implements ShareSink {
  readonly got: Position[] = []
  readonly lost: Position[] = []
  capacity = Number.POSITIVE_INFINITY
  /** Called in the middle of an offer. */
  during: (position: Position) => void = () => {}

  offer(_log: LogId, _batch: RecordBatch, cursor: RecordCursor): boolean {
    if (this.capacity <= 0) return false
    this.during(cursor.position)
    this.capacity--
    this.got.push(cursor.position)
    return true
  }

  creditBytes(): number {
    return 200
  }

  missed(_log: LogId, from: Position, to: Position): void {
    for (let position = from; position < to; position++) this.lost.push(position)
  }

  failed(error: unknown): void {
    throw error
  }
}

const LOG = 0
const records = (count: number, topic = 't'): readonly SampleRecord[] => Array.from({ length: count }, () => ({ topic }))
const upTo = (end: number, from = 0): readonly Position[] => Array.from({ length: end - from }, (_, at) => from + at)

async function open(filter = 't', progress: readonly ShareProgress[] = []) {
  const node = await EngineNode.start()
  const taker = new TestSink()
  const consumer = await node.engine.defaultTenant.openShare(filter, taker, progress)
  return { node, taker, consumer }
}

const progressIn = (consumer: ShareConsumer, log = LOG): ShareProgress | undefined =>
  consumer.progress().find((progress) => progress.log === log)

suite('dispatch', () => {
  test('a group begins at the end of the log, and gets every matching record once, in order', async () => {
    const node = await EngineNode.start()
    await node.write(LOG, records(3))
    const taker = new TestSink()
    await node.engine.defaultTenant.openShare('t/#', taker, [])
    await node.write(LOG, [{ topic: 't' }, { topic: 'other' }, { topic: 't/x' }])
    await node.write(LOG, [{ topic: 't/y' }])
    assert.deepEqual(taker.got, [3, 5, 6])
  })

  test('a dedicated log created during failover is dispatched from its start', async () => {
    const node = await EngineNode.start()
    await node.write(LOG, records(3))
    const fetch = (positions: readonly Position[]) => node.engine.defaultTenant.fetch(LOG, positions)
    const read = (request: Omit<ReadRequest, 'log'>) => node.engine.defaultTenant.read({ log: LOG, ...request })
    const source = { log: LOG, isDedicated: true, end: 3, catchUp: { read, fetch } }
    const feed = { offeredUpTo: () => undefined, remove: () => undefined }
    const taker = new TestSink()
    new SharedConsumer('t', taker, feed, [source], [{ log: LOG + 1, next: 5, open: [] }]).resume()
    await settled()
    assert.deepEqual(taker.got, upTo(3))
  })

  test('a refused record blocks later ones, and is offered again when there is capacity', async () => {
    const { node, taker, consumer } = await open()
    taker.capacity = 2
    await node.write(LOG, records(5))
    await node.write(LOG, records(5))
    assert.deepEqual(taker.got, [0, 1])
    assert.equal(progressIn(consumer)?.next, 2)
    taker.capacity = 4
    consumer.resume()
    await settled()
    assert.deepEqual(taker.got, upTo(6))
    taker.capacity = Number.POSITIVE_INFINITY
    consumer.resume()
    await settled()
    assert.deepEqual(taker.got, upTo(10))
    await node.write(LOG, records(1))
    assert.deepEqual(taker.got, upTo(11), 'it is live again')
  })

  test('capacity freed during a log read is not missed', async () => {
    const { node, taker, consumer } = await open()
    taker.capacity = 0
    await node.write(LOG, records(3))
    consumer.resume()
    taker.capacity = 3
    consumer.resume()
    await settled()
    assert.deepEqual(taker.got, upTo(3))
  })

  test('QoS 0 messages are offered once on arrival, even while the group lags', async () => {
    const { node, taker, consumer } = await open()
    taker.capacity = 0
    await node.write(LOG, [{ topic: 't', qos: 0 }, { topic: 't' }, { topic: 't', qos: 0 }])
    taker.capacity = Number.POSITIVE_INFINITY
    await node.write(LOG, [{ topic: 't', qos: 0 }])
    assert.deepEqual(taker.got, [3])
    consumer.resume()
    await settled()
    assert.deepEqual(taker.got, [3, 1])
    assert.deepEqual(progressIn(consumer)?.open, [1])
  })

  test('records dispatched by another broker are not offered again when they replicate here late, even at QoS 0', async () => {
    const { node, taker, consumer } = await open('t', [{ log: LOG, next: 4, open: [] }])
    await node.write(LOG, [{ topic: 't', qos: 0 }, { topic: 't', qos: 1 }, { topic: 't', qos: 0 }, { topic: 't' }])
    await node.write(LOG, [{ topic: 't', qos: 0 }, { topic: 't' }])
    consumer.resume()
    await settled()
    assert.deepEqual(taker.got, [4, 5])
  })

  test('nothing is offered after the close', async () => {
    const { node, taker, consumer } = await open()
    taker.capacity = 0
    await node.write(LOG, records(1))
    consumer.close()
    taker.capacity = 1
    consumer.resume()
    await node.write(LOG, records(1))
    await settled()
    assert.deepEqual(taker.got, [])
  })
})

suite('a requeued record', () => {
  test('Q17 is redelivered in order before new records, unless already acknowledged', async () => {
    const { node, taker, consumer } = await open()
    await node.write(LOG, records(6))
    consumer.finish(LOG, 2)
    taker.capacity = 0
    consumer.requeue(LOG, [4, 2, 0])
    await node.write(LOG, records(2))
    taker.got.length = 0
    taker.capacity = Number.POSITIVE_INFINITY
    consumer.resume()
    await settled()
    assert.deepEqual(taker.got, [0, 4, 6, 7])
  })

  test('is skipped if acknowledged while waiting for redelivery', async () => {
    const { node, taker, consumer } = await open()
    await node.write(LOG, records(3))
    taker.got.length = 0
    consumer.requeue(LOG, [0, 1, 2])
    consumer.finish(LOG, 1)
    await settled()
    assert.deepEqual(taker.got, [0, 2])
  })

  test('is reported as missed and skipped if retention has removed it', async () => {
    const node = await EngineNode.start({ memoryBytes: 2_000 })
    const memory = 1
    const taker = new TestSink()
    const consumer = await node.engine.defaultTenant.openShare('t', taker, [])
    await node.write(memory, records(2))
    for (let count = 0; count < 40; count++) await node.write(memory, [{ topic: 'other', payload: 'y'.repeat(200) }])
    consumer.requeue(memory, [0, 1])
    await settled()
    assert.deepEqual(
      [taker.got, taker.lost],
      [
        [0, 1],
        [0, 1],
      ],
    )
    assert.deepEqual(progressIn(consumer, memory)?.open, [])
  })
})

suite('progress', () => {
  test('counts a record as dispatched even in the middle of a batch', async () => {
    const { node, taker, consumer } = await open()
    const seen: (ShareProgress | undefined)[] = []
    taker.during = () => seen.push(progressIn(consumer))
    await node.write(LOG, [{ topic: 't' }, { topic: 'other' }, { topic: 't' }])
    assert.deepEqual(seen, [
      { log: LOG, next: 1, open: [0] },
      { log: LOG, next: 3, open: [0, 2] },
    ])
  })

  test('a member that leaves mid-batch does not lose the rest of the batch', async () => {
    const { node, taker, consumer } = await open()
    const leave = (): void => consumer.requeue(LOG, [0])
    taker.during = (position) => {
      if (position === 1 && !taker.got.includes(1)) leave()
    }
    await node.write(LOG, records(4))
    await settled()
    assert.deepEqual(taker.got, [0, 1, 0, 2, 3])
  })

  test('resumes where an earlier consumer stopped, without repeating its dispatched records', async () => {
    const { node } = await open()
    await node.write(LOG, records(8))
    const taker = new TestSink()
    const consumer = await node.engine.defaultTenant.openShare('t', taker, [{ log: LOG, next: 4, open: [1, 2] }])
    consumer.requeue(LOG, [1])
    await settled()
    assert.deepEqual(taker.got, [1, 4, 5, 6, 7])
    assert.deepEqual(progressIn(consumer), { log: LOG, next: 8, open: [1, 2, 4, 5, 6, 7] })
  })

  test('a group without capacity also resumes at its cursor: opening reads nothing', async () => {
    const { node } = await open()
    await node.write(LOG, records(4))
    const taker = new TestSink()
    const consumer = await node.engine.defaultTenant.openShare('t', taker, [{ log: LOG, next: 2, open: [] }])
    await node.write(LOG, records(1))
    assert.deepEqual(taker.got, [])
    assert.deepEqual(progressIn(consumer), { log: LOG, next: 2, open: [] })
  })
})

test('Q17 under random operations, every record is dispatched once, plus once per requeue', async () => {
  const step = fc.oneof(
    fc.record({ kind: fc.constant('write' as const), count: fc.integer({ min: 1, max: 5 }) }),
    fc.record({ kind: fc.constant('room' as const), count: fc.integer({ min: 0, max: 4 }) }),
    fc.record({ kind: fc.constant('back' as const), count: fc.integer({ min: 1, max: 3 }) }),
    fc.record({ kind: fc.constant('finish' as const), count: fc.integer({ min: 1, max: 3 }) }),
    fc.record({ kind: fc.constant('settle' as const), count: fc.constant(0) }),
  )
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 40 }), async (steps) => {
      const { node, taker, consumer } = await open()
      taker.capacity = 0
      const returns = new Map<Position, number>()
      const isWith = new Set<Position>()
      taker.during = (position) => void isWith.add(position)
      let written = 0
      for (const { kind, count } of steps) {
        const some = [...isWith].slice(0, count)
        if (kind === 'write') {
          await node.write(LOG, records(count))
          written += count
        } else if (kind === 'room') {
          taker.capacity = count
          consumer.resume()
        } else if (kind === 'settle') await settled()
        else {
          for (const position of some) isWith.delete(position)
          if (kind === 'back') for (const position of some) returns.set(position, (returns.get(position) ?? 0) + 1)
          if (kind === 'back') consumer.requeue(LOG, some)
          else for (const position of some) consumer.finish(LOG, position)
        }
      }
      taker.capacity = Number.POSITIVE_INFINITY
      for (let round = 0; round < 3; round++) {
        consumer.resume()
        await settled()
      }
      const times = upTo(written).map((position) => taker.got.filter((other) => other === position).length)
      assert.deepEqual(
        times,
        upTo(written).map((position) => 1 + (returns.get(position) ?? 0)),
      )
    }),
    { numRuns: 150 },
  )
})
