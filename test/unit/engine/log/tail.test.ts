// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { RecordBatch } from '#contract/record/record-batch'
import { Tail, TailBudget } from '../../../../src/engine/log/tail.ts'
import { packedBatch } from '../packed-samples.ts'

const BATCH = packedBatch('t', ['k=v'])

/** Tails of stored logs, whose budget holds `batches`. */
function tailsOf(count: number, batches: number): Tail[] {
  const sample = new Tail(new TailBudget(Number.POSITIVE_INFINITY, () => {}), 0, false)
  sample.append(BATCH, 0, 1)
  const budget = new TailBudget(batches * sample.sizeBytes, () => {})
  return Array.from({ length: count }, () => new Tail(budget, 0, false))
}

function appendStored(tail: Tail): void {
  tail.append(BATCH, tail.end, tail.end + 1)
  tail.storedTo(tail.end)
}

test('the oldest stored batch is evicted first, also after a tail has dropped batches by itself', () => {
  const [unstored, a, b] = tailsOf(3, 4) as [Tail, Tail, Tail]
  unstored.append(BATCH, 0, 1)
  for (const tail of [a, b, a]) appendStored(tail)
  a.evictStored(1)
  for (const tail of [b, b]) appendStored(tail)
  assert.deepEqual([unstored.first, a.first, b.first], [0, 1, 1])
  unstored.storedTo(1)
  appendStored(b)
  assert.deepEqual([unstored.first, a.first, b.first], [1, 1, 1])
})

test('a batch that is stored by itself does not keep the frame alive in which it arrived', () => {
  const [tail] = tailsOf(1, 4) as [Tail]
  const frame = Buffer.alloc(64 * 1024)
  tail.append(RecordBatch.parse(frame.subarray(0, BATCH.seal().bytes.copy(frame))), 0, 1)
  tail.storedTo(1)
  const { bytes } = tail.entry(0)?.batch ?? assert.fail('the tail keeps the batch')
  assert.deepEqual([bytes, bytes.buffer.byteLength], [BATCH.bytes, BATCH.bytes.length])
})

test('an eviction does not visit every tail', (context) => {
  const tails = tailsOf(1000, 1000)
  for (const tail of tails) appendStored(tail)
  const visits = context.mock.method(Tail.prototype, 'oldestEvictableOrder')
  appendStored(tails[500] as Tail)
  assert.deepEqual([tails[0]?.count, visits.mock.callCount()], [0, 2])
})

test('small stored batches share one block and read back unchanged', () => {
  const [tail] = tailsOf(1, 1000) as [Tail]
  const builder = new RecordBatchBuilder()
  const batches = Array.from({ length: 12 }, (_, at) => {
    const payload = Buffer.alloc(at === 3 ? 5000 : at, at)
    for (const topic of [`a/${at}`, 'grüße']) builder.append(builder.topic(topic), 1, at, 0, 0, payload, payload, 0, payload.length)
    const batch = builder.build()
    batch.stamp(2 * at, 1000 + at, 1)
    tail.append(batch, 2 * at, 2 * at + 2)
    return batch
  })
  tail.storedTo(20)
  const found = batches.map((_, at) => tail.entry(at)?.batch)
  assert.deepEqual(
    found.map((batch) => [batch?.bytes, batch?.topics]),
    batches.map(({ bytes, topics }) => [bytes, topics]),
  )
  const inBlock = [...found.keys()].filter((at) => found[at]?.bytes.buffer === found[0]?.bytes.buffer)
  assert.deepEqual(inBlock, [0, 1, 2, 4, 5, 6, 7, 8, 9])
})

test('a volatile tail moves its small batches into shared blocks, and returns the same bytes', () => {
  const tail = new Tail(new TailBudget(Number.POSITIVE_INFINITY, () => {}), 0, true)
  const builder = new RecordBatchBuilder()
  const batches = Array.from({ length: 200 }, (_, at) => {
    const payload = Buffer.from(`message ${at}`)
    builder.append(builder.topic(`t/${at}`), 1, 7, 0, -1, Buffer.alloc(0), payload, 0, payload.length)
    const batch = builder.buildUnsealed()
    batch.stamp(at, 1000 + at, 1)
    tail.append(batch, at, at + 1)
    return batch
  })
  const read = batches.map((_, at) => tail.entry(tail.locate(at))?.batch)
  assert.deepEqual(
    read.map((batch) => [batch?.topics, batch?.seal().bytes]),
    batches.map((batch) => [batch.topics, batch.seal().bytes]),
  )
  assert.equal(read.filter((batch, at) => batch !== batches[at]).length, 192)
})
