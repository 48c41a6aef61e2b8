// SPDX-License-Identifier: Apache-2.0
// One mirrored partition, between a source and a copy that are lists of batches.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import type { Sliced } from '#base/async/slicer'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { blocked, responseError } from '../../../../../src/protocol/kafka/client/client-error.ts'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { type CommittedBatch, rangeOf } from '../../../../../src/protocol/kafka/copy/copied-records.ts'
import { firstDifference, readTail } from '../../../../../src/protocol/kafka/mirror/log-tail.ts'
import { cappedOffsets } from '../../../../../src/protocol/kafka/mirror/mirrored-groups.ts'
import { PartitionMirror } from '../../../../../src/protocol/kafka/mirror/partition-mirror.ts'
import { obstacleTo, QUIET_MS } from '../../../../../src/protocol/kafka/mirror/promoter.ts'
import { CODEC } from '../../../../../src/protocol/kafka/record/compression/decompress.ts'
import { encodeHeaders, KafkaBatchWriter } from '../../../../../src/protocol/kafka/record/kafka-batch-writer.ts'
import { NodeCompression } from '../../../../../src/runtime/node-compression.ts'
import { compressed } from '../record/sent-batch.ts'

const COMPRESSION = new NodeCompression()

/** Values by offset. */
function batchOf(values: Readonly<Record<number, string>>): Buffer {
  const writer = new KafkaBatchWriter()
  for (const [offset, value] of Object.entries(values))
    writer.add(Number(offset), 1, Buffer.from('k'), Buffer.from(value), encodeHeaders([]))
  return writer.finish(false)
}

function finished<Result>(work: Sliced<Result>): Result {
  for (let step = work.next(); ; step = work.next()) if (step.done) return step.value
}

class Pair {
  source = { batches: [] as Buffer[], start: 0, end: 0 }
  readonly copy = { batches: [] as CommittedBatch[], start: 0, end: 0 }
  readonly mirror: PartitionMirror
  nowMs = 0
  lost = 0
  isSaved = false
  fillsDisk = false
  appendFailure: PlatformError | undefined

  constructor(isCompacted = false) {
    const { copy } = this
    const read = async (from: number) => {
      const batch = copy.batches.find(({ end }) => end > from)
      const batches = batch ? [{ ...batch, baseOffset: batch.base, messages: 1, leaderEpoch: 0 }] : []
      return { batches, next: batch?.end ?? copy.end }
    }
    this.mirror = new PartitionMirror(
      't',
      0,
      {
        clock: { monotonic: () => this.nowMs, realtime: () => this.nowMs },
        host: { fillsDisk: () => this.fillsDisk, onStored: () => {}, onLost: (offsets) => (this.lost += offsets) },
        writer: {
          end: async () => copy.end,
          append: async ({ batches, to }, first) => {
            if (this.appendFailure !== undefined) throw this.appendFailure
            copy.batches.push(...batches.filter(({ end }) => end > copy.end))
            copy.start = Math.max(copy.start, first)
            copy.end = Math.max(copy.end, to)
            return to
          },
        },
        readTail: () => readTail(read, copy.start, copy.end),
        firstDifference: async (tail, fetched) => finished(firstDifference(COMPRESSION, tail, fetched, isCompacted)),
        sourceOffset: async (bound) => (bound === 'earliest' ? this.source.start : this.source.end),
        saveDivergence: async () => {
          this.isSaved = true
        },
        onFailed: () => {},
      },
      false,
    )
    this.mirror.setSource({ leader: { host: 'source', port: 9092 }, leaderEpoch: 0, topicId: 'id' })
  }

  /** Replaces the source's log, and fetches one batch at a time until nothing changes. */
  async follow(batches: Buffer[], end: number, start = 0): Promise<void> {
    this.source = { batches, start, end }
    for (let round = 0; round < 10; round++) {
      const position = this.mirror.position()
      if (position !== undefined && (position.offset < start || position.offset > end))
        await this.mirror.accept({ kind: 'failed', position, error: responseError(KAFKA_ERROR.offsetOutOfRange, 't-0') })
      else if (position !== undefined) {
        const next = rangeOf(0, batches, 0).batches.find((batch) => batch.end > position.offset)
        const bounds = { logStartOffset: start, highWatermark: end, lastStableOffset: end }
        await this.mirror.accept({ kind: 'fetched', position, batches: next ? [next.bytes] : [], nextOffset: next?.end ?? end, ...bounds })
      }
      await nextTurn()
    }
  }

  get state(): readonly unknown[] {
    return [this.mirror.status.state, this.copy.end]
  }
}

const [FIRST, SECOND] = [batchOf({ 0: 'a', 1: 'b' }), batchOf({ 2: 'c', 3: 'd' })]

for (const [what, isCompacted, batches, end, expected] of [
  ['the same records', false, [FIRST, SECOND, batchOf({ 100: 'e' })], 101, ['copying', 101]],
  ['the same records in another codec', false, [FIRST, compressed(SECOND, CODEC.gzip, gzipSync)], 101, ['copying', 101]],
  ['an earlier end', false, [FIRST, SECOND], 99, ['diverged', 100]],
  ['an end before the last batch', false, [], 1, ['diverged', 100]],
  ['another value', false, [FIRST, batchOf({ 2: 'c', 3: 'x' })], 200, ['diverged', 100]],
  ['a missing record', false, [FIRST, batchOf({ 3: 'd' })], 200, ['diverged', 100]],
  ['a record where the copy has only markers', false, [FIRST, SECOND, batchOf({ 50: 'x' })], 200, ['diverged', 100]],
  ['a compacted record', true, [FIRST, batchOf({ 3: 'd' })], 200, ['copying', 200]],
  ['another value in a compacted topic', true, [FIRST, batchOf({ 3: 'x' })], 200, ['diverged', 100]],
] as const)
  test(`after an interruption, a source with ${what} is ${expected[0]}`, async () => {
    const pair = new Pair(isCompacted)
    await pair.follow([FIRST, SECOND], 100)
    pair.mirror.restart()
    await pair.follow([...batches], end)
    assert.deepEqual([pair.state, pair.isSaved], [expected, expected[0] === 'diverged'])
  })

test('offsets that expire uncopied are lost, but not those before the first start', async () => {
  const pair = new Pair()
  await pair.follow([SECOND], 4, 2)
  assert.deepEqual([pair.state, pair.lost], [['copying', 4], 0])
  await pair.follow([batchOf({ 8: 'deleted', 9: 'e' })], 10, 9)
  assert.deepEqual([pair.state, pair.lost, pair.copy.start], [['copying', 10], 5, 9])
})

test('an empty response does not start the copy inside a batch', async () => {
  const pair = new Pair()
  const { mirror } = pair
  pair.source = { batches: [SECOND], start: 3, end: 4 }
  const nextPosition = async () => {
    while (mirror.position() === undefined) await nextTurn()
    return mirror.position() ?? assert.fail()
  }
  await mirror.accept({ kind: 'failed', position: await nextPosition(), error: responseError(KAFKA_ERROR.offsetOutOfRange, 't-0') })
  const bounds = { logStartOffset: 3, highWatermark: 4, lastStableOffset: 4 }
  await mirror.accept({ kind: 'fetched', position: await nextPosition(), batches: [], nextOffset: 3, ...bounds })
  await mirror.settled()
  assert.equal(pair.copy.end, 0)
  await pair.follow([SECOND], 4, 3)
  assert.deepEqual([pair.state, pair.copy.start], [['copying', 4], 3])
})

test("a topic that fills the disk gets no records, but follows its source's start", async () => {
  const pair = new Pair()
  await pair.follow([FIRST], 2)
  pair.fillsDisk = true
  await pair.follow([SECOND], 4, 2)
  assert.deepEqual([pair.state, pair.copy.start], [['retrying', 2], 2])
})

test('a failed write is repeated, and a batch that cannot be stored or read blocks until the retry', async () => {
  const pair = new Pair()
  for (const [code, state] of [
    [ERROR_CODES.notReady, 'retrying'],
    [ERROR_CODES.tooLarge, 'blocked'],
  ] as const) {
    pair.appendFailure = new PlatformError(code, 'the cause')
    pair.nowMs += 5_000
    await pair.follow([FIRST, SECOND], 4)
    assert.deepEqual([pair.state, pair.mirror.status.problem, pair.mirror.lag], [[state, 0], 'the cause', 4])
  }
  pair.appendFailure = undefined
  pair.mirror.wake()
  await pair.follow([FIRST, SECOND], 4)
  assert.deepEqual([pair.state, pair.copy.batches.length], [['copying', 4], 2])
  await pair.mirror.accept({ kind: 'failed', position: pair.mirror.position() ?? assert.fail(), error: blocked('has a bad CRC') })
  assert.deepEqual([pair.state, pair.mirror.position()], [['blocked', 4], undefined])
})

test("a group's offset is capped at the copy, and a promotion needs a quiet source without lag", async () => {
  const pair = new Pair()
  const partitions = [pair.mirror]
  const obstacle = () => obstacleTo({ name: 't', lag: pair.mirror.lag, problems: [], partitions }, pair.nowMs)
  await pair.follow([FIRST], 2)
  pair.mirror.observe(0, 10)
  const offsets = ['t', 'unmirrored'].map((topic) => ({ topic, partition: 0, offset: 7, metadata: null }))
  const copies = new Map([['t', { name: 't', id: 'id', partitions, problem: undefined, isHalted: false }]])
  const { topics, lag, consumerLag } = cappedOffsets({ isShare: false, offsets }, copies)
  assert.deepEqual([topics.map((topic) => topic.offsets), lag, consumerLag], [[[{ partition: 0, offset: 2, metadata: '' }]], 5, 3])
  assert.match(obstacle() ?? '', /stop its producers/)
  pair.nowMs += QUIET_MS
  assert.match(obstacle() ?? '', /a lag of 8/)
  await pair.follow([FIRST], 10)
  assert.equal(obstacle(), undefined)
})
