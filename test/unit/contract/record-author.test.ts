// SPDX-License-Identifier: Apache-2.0
// The publisher's identity in a record.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { AUTHOR_ATTRIBUTES, authorOf, encodeAuthor, type RecordAuthor } from '#contract/record/record-author'
import { RecordBatch, RecordCursor } from '#contract/record/record-batch'

function roundTrip(author: RecordAuthor): RecordAuthor | undefined {
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic('a'), AUTHOR_ATTRIBUTES, 1, 0, -1, Buffer.alloc(0), Buffer.from('on'), 0, 2, 0, encodeAuthor(author))
  const batch = RecordBatch.parseForAppend(builder.build().bytes)
  const cursor = new RecordCursor()
  cursor.reset(batch)
  cursor.next()
  assert.deepEqual([batch.hasKeys, batch.bytes.toString('utf8', cursor.payloadStart, cursor.end)], [false, 'on'])
  return authorOf(batch, cursor)
}

it('the author is stored exactly, without entering the key index', () => {
  for (const clientId of ['zähler/7', undefined])
    for (const userName of ['工厂', undefined]) assert.deepEqual(roundTrip({ clientId, userName }), { clientId, userName })
})

it('keeps the user name when the client id is too long', () => {
  assert.deepEqual(roundTrip({ clientId: 'x'.repeat(65_535), userName: 'meter' }), { clientId: undefined, userName: 'meter' })
})
