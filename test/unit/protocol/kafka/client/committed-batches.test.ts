// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isBlocking } from '../../../../../src/protocol/kafka/client/client-error.ts'
import { type AbortedTransaction, committedBatches } from '../../../../../src/protocol/kafka/client/committed-batches.ts'
import { BATCH_AT, KAFKA_HEADER_BYTES } from '../../../../../src/protocol/kafka/record/kafka-batch.ts'
import { changed, messagesIn } from '../record/sent-batch.ts'
import { marker, plainBatch, transactionalBatch } from './stored-batches.ts'

function read(stored: readonly Buffer[], aborted: readonly AbortedTransaction[] = [], offset = 0) {
  const { batches, nextOffset } = committedBatches(Buffer.concat(stored), aborted, offset, 'reading t-0')
  return { values: messagesIn(batches).map(({ value }) => value), nextOffset }
}

test('overlapping aborted transactions are removed, although the broker lists them in the order of their markers', () => {
  const stored = [
    transactionalBatch(0, 1, 'outer'),
    transactionalBatch(1, 2, 'inner'),
    transactionalBatch(2, 3, 'committed'),
    marker(3, 2, 'abort'),
    transactionalBatch(4, 1, 'outer'),
    marker(5, 3, 'commit'),
    marker(6, 1, 'abort'),
  ]
  const aborted = [
    { producer: 2, firstOffset: 1 },
    { producer: 1, firstOffset: 0 },
  ]
  assert.deepEqual(read(stored, aborted), { values: ['committed'], nextOffset: 7 })
})

test('a producer keeps its committed transactions before and after an aborted one', () => {
  const stored = (['commit', 'abort', 'commit'] as const).flatMap((outcome, turn) => [
    transactionalBatch(2 * turn, 1, `${outcome} ${turn}`),
    marker(2 * turn + 1, 1, outcome),
  ])
  assert.deepEqual(read(stored, [{ producer: 1, firstOffset: 2 }]).values, ['commit 0', 'commit 2'])
})

test('a record with the key of an abort marker does not end its transaction', () => {
  const stored = [transactionalBatch(0, 1, { key: Buffer.alloc(4), value: 'zero' }), transactionalBatch(1, 1, 'one'), marker(2, 1, 'abort')]
  assert.deepEqual(read(stored, [{ producer: 1, firstOffset: 0 }]), { values: [], nextOffset: 3 })
})

test('a fetch from the middle of an aborted transaction skips its rest', () => {
  const stored = [transactionalBatch(9, 1, 'aborted'), marker(10, 1, 'abort'), plainBatch(11, 'plain')]
  assert.deepEqual(read(stored, [{ producer: 1, firstOffset: 4 }], 9).values, ['plain'])
})

test('the next offset passes the records that compaction has removed, and stops at a partial batch', () => {
  const emptied = changed(plainBatch(2 ** 32, 'a', 'b').subarray(0, KAFKA_HEADER_BYTES), (copy) => copy.writeInt32BE(0, BATCH_AT.count))
  const partial = plainBatch(2 ** 32 + 2, 'c').subarray(0, -1)
  assert.deepEqual(committedBatches(Buffer.concat([emptied, partial]), [], 5, ''), { batches: [], nextOffset: 2 ** 32 + 2 })
})

test('a corrupt batch or an old record format blocks, once the batches before it are read', () => {
  const corrupt = plainBatch(1, 'b').fill(7, KAFKA_HEADER_BYTES)
  const old = plainBatch(1, 'b').fill(1, BATCH_AT.magic, BATCH_AT.magic + 1)
  for (const [batch, cause] of [
    [corrupt, /t-0: the batch at offset 1 has a bad CRC/],
    [old, /record format 1/],
  ] as const) {
    assert.deepEqual(read([plainBatch(0, 'a'), batch]), { values: ['a'], nextOffset: 1 })
    assert.throws(
      () => read([batch], [], 1),
      (error) => isBlocking(error) && cause.test(String(error)),
    )
  }
})
