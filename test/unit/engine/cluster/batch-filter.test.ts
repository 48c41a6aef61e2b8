// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { BatchFilter } from '../../../../src/engine/cluster/batch-filter.ts'
import { InterestTable } from '../../../../src/engine/interest/interest-table.ts'

/** A record for each letter, which is its topic. Its publisher is its number in the batch. */
function batchOf(letters: string, isKept = false): RecordBatch {
  const builder = new RecordBatchBuilder()
  const payload = Buffer.alloc(2000)
  for (const [at, topic] of [...letters].entries())
    builder.append(builder.topic(topic), 0, at, 0, -1, Buffer.alloc(0), payload, 0, payload.length)
  if (isKept) builder.keep()
  const batch = builder.build()
  batch.stamp(700, 1, 1)
  return batch
}

function partOf(batch: RecordBatch, ...filters: readonly string[]): RecordBatch | undefined {
  const interest = new InterestTable()
  for (const filter of filters) interest.add(filter)
  return new BatchFilter().of(batch, interest)
}

test('another node gets the records of its topics, in their order and without gaps in their positions', () => {
  const part = RecordBatch.parse(partOf(batchOf('baabcbca'), 'a', 'c')?.bytes ?? Buffer.alloc(0))
  const records: string[] = []
  const cursor = new RecordCursor()
  cursor.reset(part)
  while (cursor.next()) records.push(`${cursor.position}: ${part.topics[cursor.topic]}${cursor.publisher}`)
  assert.deepEqual(records, ['0: a1', '1: a2', '2: c4', '3: c6', '4: a7'])
  assert.equal(part.qosMax, 0)
})

test('a fully matching batch is not copied, and a non-matching one is not sent', () => {
  const batch = batchOf('abab')
  assert.equal(partOf(batch, '#'), batch)
  assert.equal(partOf(batch, 'c'), undefined)
})

test('a filtered batch inherits the flag that keeps it for readers', () => {
  assert.equal(partOf(batchOf('abab', true), 'a')?.qosMax, 1)
})
