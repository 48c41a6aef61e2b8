// SPDX-License-Identifier: Apache-2.0
// Impossible input from another node is an error of its stream or call, or a refused entry, and never an assertion.

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { it } from 'node:test'
import { asOneBuffer } from '#base/binary/gathered'
import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import { ERROR_CODES } from '#base/error-code'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { BATCH_HEADER_BYTES, RecordBatch } from '#contract/record/record-batch'
import { CONFLICTING_ENTRY, type Entry, encodePairs } from '#raft'
import { LogTable } from '../../../../src/engine/catalogue/log-table.ts'
import { decodeReplies, decodeRequest, encodeRequest } from '../../../../src/engine/cluster/append-wire.ts'
import { decodeFences } from '../../../../src/engine/cluster/fences.ts'
import { decodeBatches, decodeKeyRequest, decodePage, encodeBatches } from '../../../../src/engine/cluster/read-wire.ts'
import { memoryLogsOf } from '../../../../src/engine/compose/memory-logs.ts'
import { encodeArchiveChange } from '../../../../src/engine/log/archived/archive-table.ts'
import { encodeForget } from '../../../../src/engine/log/state/sequence-table.ts'
import { LOG_PREFIX_BYTES } from '../../../../src/engine/log/store/key-layout.ts'
import { standaloneStripe } from '../log/standalone-stripe.ts'

const MALFORMED = { code: ERROR_CODES.dataDamaged }

function batchAt(position: number): RecordBatch {
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic('a/b'), 1, 7, 0, -1, Buffer.alloc(0), Buffer.from('x'), 0, 1)
  const batch = builder.build()
  batch.stamp(position, 1_000, 1)
  return batch.seal()
}

it('numbers beyond the safe integers are refused when they are decoded', () => {
  for (const at of [4, 12, 20]) {
    const request = asOneBuffer(encodeRequest(3, { boot: 4, number: 6, lowest: 5 }, batchAt(0)))
    assert.throws(() => decodeRequest(request.fill(0xff, at, at + 8)), MALFORMED)
  }
  assert.throws(() => decodeReplies(Buffer.alloc(21).fill(0xff, 13)), MALFORMED)
  assert.throws(() => decodeFences(Buffer.alloc(16, 0xff)), MALFORMED)
})

it('a batch with a valid checksum and a malformed record is refused', () => {
  const fields = { length: 3, topic: 5, attributes: 7, positionDelta: 11 }
  for (const [name, at] of Object.entries(fields)) {
    const { bytes, topics } = batchAt(0)
    bytes[BATCH_HEADER_BYTES + at] = 0xff
    const resealed = new RecordBatch(bytes, topics, 0, false).seal()
    assert.throws(() => decodeRequest(asOneBuffer(encodeRequest(3, { boot: 4, number: 6, lowest: 5 }, resealed))), MALFORMED, name)
  }
})

it('JSON of the wrong shape is refused', () => {
  assert.throws(() => decodeKeyRequest(Buffer.from('null')), MALFORMED)
  assert.throws(() => decodePage(encodeBatches([], { from: 0 })), MALFORMED)
  for (const head of ['null', '{}', '{"sizes":["1"]}'])
    assert.throws(() => decodeBatches(Buffer.concat([Buffer.of(0, 0, 0, head.length), Buffer.from(head)])), MALFORMED)
})

it('a batch of another history is not applied, nor is anything after it', async () => {
  const { machine } = standaloneStripe({ storage: 'rocksdb' })
  await machine.open()
  const entries = [0, 5, 1].map((position, at): Entry => ({ index: at + 1, term: 1, kind: 'normal', data: batchAt(position).bytes }))
  assert.deepEqual(await machine.apply(entries), [undefined, CONFLICTING_ENTRY])
  assert.deepEqual([machine.end, await machine.persist()], [1, 1])
})

it('only well-formed control records may be forwarded', () => {
  const { machine } = standaloneStripe({ storage: 'rocksdb' })
  machine.validateProposal(encodeForget([7]))
  machine.validateProposal(encodeArchiveChange({ kind: 'hide', topic: 'a', before: 3 }))
  const changes = [null, { kind: 'open', series: 0 }, { kind: 'later' }].map((change) => encodeArchiveChange(change as never))
  for (const data of [Buffer.alloc(0), batchAt(0).bytes, encodeForget([7]).fill(0xff, 10), ...changes])
    assert.throws(() => machine.validateProposal(data), MALFORMED)
})

it('an arriving snapshot of a log is refused when its index is wrong or a table is corrupt', async () => {
  const { machine } = standaloneStripe({ storage: 'rocksdb' })
  await machine.open()
  await machine.apply([{ index: 1, term: 1, kind: 'normal', data: batchAt(0).bytes }])
  const snapshot = await machine.snapshot(2)
  const bytes = await buffer(machine.validateSnapshot(snapshot))
  await snapshot.close()
  await assert.rejects(buffer(machine.validateSnapshot({ ...snapshot, index: 2, chunks: Readable.from([bytes]) })), /announced index 2/)
  const corrupt = { key: machine.archive.keys.head.subarray(LOG_PREFIX_BYTES), value: Buffer.from('{') }
  await assert.rejects(buffer(machine.validateSnapshot({ ...snapshot, chunks: encodePairs(Readable.from([[corrupt]])) })), /archives/)
})

it('a forwarded batch that names a stored log is dropped', ({ mock }) => {
  const stripe = standaloneStripe({ storage: 'rocksdb' })
  const append = mock.method(stripe, 'append')
  const done = mock.fn()
  memoryLogsOf(new LogTable(1, () => stripe, { compatibility: NEW_INSTALLATION, isCluster: true })).appendForwarded(0, batchAt(0), done)
  assert.deepEqual([append.mock.callCount(), done.mock.callCount()], [0, 1])
})
