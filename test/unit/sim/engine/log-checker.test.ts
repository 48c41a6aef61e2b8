// SPDX-License-Identifier: Apache-2.0
// The log checker in isolation: it accepts a correct log, and names each violated guarantee.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Position, ReadResult } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { LogChecker, RecordBook } from '../../../sim/engine/checker/log-checker.ts'
import { checkFetch, checkPositionAt, checkRead, wantedByFilters } from '../../../sim/engine/checker/read-checker.ts'
import { RemovalRules } from '../../../sim/engine/checker/removal-rules.ts'
import { TailChecker } from '../../../sim/engine/checker/tail-checker.ts'
import { EngineViolation, type Guarantee } from '../../../sim/engine/checker/violation.ts'
import { drawEngineConfiguration, type EngineSettings } from '../../../sim/engine/engine-configuration.ts'
import { FakeMeta } from '../../../sim/engine/fake-meta.ts'
import { encodeRecords, type SentRecord } from '../../../sim/engine/sent-record.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { World } from '../../../sim/world/world.ts'

const KEEPS_ALL: EngineSettings = { ...drawEngineConfiguration(new SimRandom(1)).engine, maxAgeMs: 0, maxBytes: 0, topics: [] }

/** One log of type rocksdb, and what a client of it does. */
class Harness {
  readonly log: LogChecker
  readonly rules: RemovalRules
  nowMs = 0

  constructor(settings: Partial<EngineSettings> = {}) {
    const world = new World({ seed: 1 })
    const meta = new FakeMeta(world, world.random, { delayMs: 1, outageMs: undefined, slowRatio: 0 })
    this.rules = new RemovalRules({ ...KEEPS_ALL, ...settings }, false)
    const common = { book: new RecordBook(), rules: this.rules, meta, nowMs: () => this.nowMs }
    this.log = new LogChecker({ ...common, log: 3, storage: 'rocksdb', topic: undefined, epoch: 0 })
  }

  send(topic = 't/0/0', retain = false): SentRecord {
    const record = this.log.send('producer 1', {
      topic,
      qos: 1,
      retain,
      publisher: 1,
      sequence: -1,
      key: undefined,
      payload: Buffer.from('x'),
    })
    record.attempts++
    record.open++
    return record
  }

  /** Records a send and its acknowledgement at the given position. */
  stored(position: Position, topic?: string): SentRecord {
    const record = this.send(topic)
    this.acknowledge(record, position)
    return record
  }

  acknowledge(record: SentRecord, position: Position): void {
    record.open--
    this.log.acknowledge(record, position)
  }

  /** Records a full read from 0 that returns these records, starting at `base`. */
  read(records: readonly SentRecord[], base: Position, next: Position, from = 0): void {
    const result: ReadResult = { batches: records.length === 0 ? [] : [this.batch(records, base)], next, atEnd: true, from }
    checkRead(this.log, 0, wantedByFilters(['#']), result, this.nowMs)
  }

  batch(records: readonly SentRecord[], base: Position) {
    const batch = encodeRecords(new RecordBatchBuilder(), records)
    batch.stamp(base, 0, 1)
    return batch
  }
}

const breaks = (promise: Guarantee, work: () => void): void =>
  assert.throws(work, (error: unknown) => error instanceof EngineViolation && error.checker === promise)

describe('log checker', () => {
  it('T14: a correct log is accepted, with or without records of unknown outcome', () => {
    const harness = new Harness()
    const [a, b, c] = [harness.stored(0), harness.send(), harness.send()]
    for (const record of [b, c]) {
      record.open--
      record.doubtful = true
    }
    harness.read([a, c], 0, 2)
    harness.log.extent(0, 2)
    harness.log.checkWhole(0)
  })

  it('T14: a position that is not above what was acknowledged before the record was sent is refused', () => {
    const harness = new Harness()
    harness.stored(5)
    const late = harness.send()
    breaks('positions', () => harness.acknowledge(late, 4))
  })

  it('T14: positions and records map one to one', () => {
    const harness = new Harness()
    const [a, b] = [harness.send(), harness.send()]
    harness.acknowledge(a, 0)
    breaks('positions', () => harness.acknowledge(b, 0))
    breaks('duplicate', () => harness.read([a, a], 0, 2))
  })

  it('T14: a record that was refused or sent to another log is a phantom', () => {
    const harness = new Harness()
    const refused = harness.send()
    refused.open--
    breaks('phantom', () => harness.read([refused], 0, 1))
    breaks('phantom', () => harness.read([new Harness().stored(0)], 0, 1))
  })

  it('T14: changed content of a known record is detected', () => {
    const harness = new Harness()
    const record = harness.stored(0)
    const other = new Harness().stored(0, 't/1/1')
    assert.equal(record.id, other.id)
    breaks('content', () => harness.read([other], 0, 1))
  })

  it('T14: an acknowledged record missing from a read is reported as lost', () => {
    const harness = new Harness()
    const [a] = [harness.stored(0), harness.stored(1)]
    breaks('lost', () => harness.read([a], 0, 2))
    breaks('lost', () => harness.read([], 0, 2, 2))
    breaks('lost', () => harness.log.extent(0, 1))
    breaks('lost', () => harness.log.checkWhole(1))
    breaks('read', () => new Harness().read([], 0, 1))
  })

  it('L28: age retention may delete only expired records', () => {
    const harness = new Harness({ maxAgeMs: 1_000 })
    harness.stored(0)
    harness.nowMs = 500
    breaks('lost', () => harness.log.extent(1, 1))
    const late = new Harness({ maxAgeMs: 1_000 })
    late.stored(0)
    late.nowMs = 1_000
    late.log.extent(1, 1)
    late.log.checkWhole(1)
  })

  it('L28: size retention may delete the excess, based on an upper estimate', () => {
    const few = new Harness({ maxBytes: 4_000, stripes: 1 })
    for (let at = 0; at < 3; at++) few.stored(at)
    breaks('lost', () => few.log.extent(1, 3))
    const many = new Harness({ maxBytes: 4_000, stripes: 1 })
    for (let at = 0; at < 30; at++) many.stored(at)
    many.log.extent(1, 30)
  })

  it('Q1 L28: a retained record is acknowledged, and removed, only when its value is in meta', () => {
    const harness = new Harness({ maxAgeMs: 1 })
    const record = harness.send('t/0/0', true)
    breaks('retained', () => harness.acknowledge(record, 0))
    harness.nowMs = 1_000
    breaks('retained', () => harness.log.extent(1, 1))
  })

  it('a removed topic may be gone once the removal has begun, and must be when it is done', () => {
    const harness = new Harness()
    const record = harness.stored(0)
    harness.nowMs = 1
    const removal = harness.rules.removalBegins(harness.log, 't/0/0', harness.nowMs)
    harness.read([record], 0, 1)
    harness.read([], 0, 1)
    harness.rules.removalEnds(removal, 2, 'done')
    harness.nowMs = 2
    breaks('removal', () => harness.read([record], 0, 1))
  })

  it('T14: records of one producer keep their order', () => {
    const harness = new Harness()
    const [a, b] = [harness.send(), harness.send()]
    harness.acknowledge(b, 0)
    a.open--
    a.doubtful = true
    harness.read([b, a], 0, 2)
    breaks('order', () => harness.log.checkWhole(0))
  })

  it('T15: a fetch has what was asked for and no more', () => {
    const harness = new Harness()
    const [a, b] = [harness.stored(0), harness.stored(1)]
    checkFetch(harness.log, [0, 1, 7], 2, [harness.batch([a, b], 0)], 0)
    breaks('lost', () => checkFetch(harness.log, [0, 1], 2, [harness.batch([a], 0)], 0))
    breaks('read', () => checkFetch(harness.log, [1], 2, [harness.batch([a, b], 0)], 0))
  })

  it('D8: timestamp lookup misses no later record, and starts only slightly early', () => {
    const harness = new Harness()
    harness.stored(0)
    harness.nowMs = 1_000
    harness.stored(1)
    const place = (timeMs: number, position: Position) => () => checkPositionAt(harness.log, timeMs, 0, position, (worldMs) => worldMs)
    place(500, 1)()
    breaks('time', place(500, 0))
    breaks('time', place(500, 2))
  })

  it('D4: the tail delivers each batch once, in order, and leaves nothing out', () => {
    const harness = new Harness()
    const records = [0, 1, 2].map((position) => harness.stored(position))
    const tail = new TailChecker(() => harness.log)
    tail.register('t/0/#', [{ log: 3, position: 0 }])
    tail.onCommitted(3, harness.batch(records.slice(0, 1), 0))
    breaks('tail', () => tail.onCommitted(3, harness.batch(records.slice(0, 1), 0)))
    tail.check()
    tail.onCommitted(3, harness.batch(records.slice(2), 2))
    breaks('tail', () => tail.check())
    breaks('tail', () => new TailChecker(() => harness.log).onCommitted(3, harness.batch(records, 0)))
  })
})
