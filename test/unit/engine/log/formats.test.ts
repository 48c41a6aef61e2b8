// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, RecordCursor } from '#contract/record/record-batch'
import { batchBytesOf, entryNumberOf, numberedEntry } from '../../../../src/engine/log/append/append-number.ts'
import { RETAINED_MARK } from '../../../../src/engine/log/retained-mark.ts'
import { decodeControl, decodePositionCommand, encodePositionCommand, isBatch } from '../../../../src/engine/log/state/control-record.ts'
import { encodeForget, encodeRelease } from '../../../../src/engine/log/state/sequence-table.ts'
import { encodeRemove } from '../../../../src/engine/log/state/topic-deletion-table.ts'
import { encodeWritten } from '../../../../src/engine/log/state/writer-table.ts'
import { decodeChunk, decodeState, encodeChunk, encodeState, LogKeys } from '../../../../src/engine/log/store/key-layout.ts'
import { batchOf } from '../engine-node.ts'
import { standaloneStripe } from './standalone-stripe.ts'

const { machine } = standaloneStripe({ storage: 'rocksdb' })
const { sequences, writers, topicDeletions } = machine.tables

test('control records round-trip, and are not mistaken for batches', () => {
  const releases = [
    { publisher: 2 ** 52 + 1, sequence: 65_535, epoch: 0 },
    { publisher: 1, sequence: 0, epoch: 0 },
  ]
  const ofEpochs = releases.map((release, at) => ({ ...release, epoch: at * 2 ** 40 }))
  assert.deepEqual(sequences.decodeCommand(decodeControl(encodeRelease(releases))), { kind: 'release', releases })
  assert.deepEqual(sequences.decodeCommand(decodeControl(encodeRelease(ofEpochs))), { kind: 'release', releases: ofEpochs })
  assert.deepEqual(sequences.decodeCommand(decodeControl(encodeForget([1, 2 ** 40]))), { kind: 'forget', publishers: [1, 2 ** 40] })
  assert.equal(isBatch(encodeRelease(releases)), false)
  assert.equal(isBatch(batchOf([{ topic: 'a' }]).bytes), true)
  assert.equal(isBatch(Buffer.alloc(0)), false)
})

test('control records that are truncated, of another version or of another kind are refused', () => {
  const bytes = encodeRelease([{ publisher: 1, sequence: 2, epoch: 0 }])
  for (const length of [0, 4, 9, 10, bytes.length - 1])
    assert.throws(() => machine.validateProposal(bytes.subarray(0, length)), { code: ERROR_CODES.dataDamaged }, `${length} bytes`)
  const patched = (at: number, value: number): Buffer => {
    const copy = Buffer.from(bytes)
    copy[at] = value
    return copy
  }
  assert.throws(() => machine.validateProposal(patched(4, 2)), { code: ERROR_CODES.dataVersion })
  assert.throws(() => machine.validateProposal(patched(5, 9)), { code: ERROR_CODES.dataDamaged })
  assert.throws(() => machine.validateProposal(patched(9, 2)), { code: ERROR_CODES.dataDamaged })
})

test('log state round-trips, and an unknown version is rejected', () => {
  const state = {
    appliedIndex: 2 ** 50,
    end: 7,
    start: 3,
    nextTopicId: 4_000_000_000,
    storedBytes: 2 ** 45,
    topicsSavedUpTo: 5,
    retainedUpTo: 6,
    missedBefore: 2,
  }
  const bytes = encodeState(state)
  assert.deepEqual(decodeState(bytes), state)
  assert.equal(bytes[0], 3)
  const inCluster = { ...state, tablesIndex: 2 ** 41 }
  assert.deepEqual(decodeState(encodeState(inCluster)), inCluster)
  assert.equal(encodeState(inCluster)[0], 4)
  assert.throws(() => decodeState(bytes.subarray(0, 20)), { code: ERROR_CODES.dataDamaged })
  bytes[0] = 9
  assert.throws(() => decodeState(bytes), { code: ERROR_CODES.dataVersion })
})

test("a node's last-write record round-trips, and a truncated one is rejected", () => {
  const place = { number: 2 ** 50, base: 2 ** 40, end: 2 ** 40 + 3 }
  const writer = { node: 4_000_000_000, boot: 2 ** 45, places: [{ number: 1, base: 0, end: 1 }, place] }
  const rows: KvPair[] = []
  writers.load([writer])
  writers.write([{ index: 1, batch: undefined, writer: writer.node }], rows)
  const [{ key, value }] = rows as [KvPair]
  assert.deepEqual(writers.decodeRow({ key, value }), writer)
  assert.throws(() => writers.decodeRow({ key, value: value.subarray(1) }), { code: ERROR_CODES.dataDamaged })
  const written = { node: 3, boot: 2 ** 40, number: 7, base: 5, end: 6 }
  assert.deepEqual(writers.decodeCommand(decodeControl(encodeWritten(written))), written)
  assert.equal(topicDeletions.decodeCommand(decodeControl(encodeRemove('a/ä'))), 'a/ä')
  assert.equal(decodePositionCommand(decodeControl(encodePositionCommand(RETAINED_MARK, 2 ** 45))), 2 ** 45)
})

test('an entry records its writer after the batch, without copying a new batch', () => {
  const number = { node: 3, boot: 2 ** 40, number: 2 ** 41 }
  const batch = batchOf([{ topic: 'a', payload: 'x'.repeat(100) }])
  const { data } = numberedEntry(batch, number)
  assert.equal(data.buffer, batch.bytes.buffer)
  assert.deepEqual(batchBytesOf(data), batch.bytes)
  assert.deepEqual(entryNumberOf(data, batch.bytes.length), number)
  assert.equal(entryNumberOf(batch.bytes, batch.bytes.length), undefined)
  assert.throws(() => entryNumberOf(data.subarray(0, -1), batch.bytes.length), { code: ERROR_CODES.dataDamaged })
  batch.stamp(0, 0, 1)
  assert.notEqual(numberedEntry(batch, number).data.buffer, batch.bytes.buffer)
})

test('keys sort as positions do, and the keys of two logs never mix', () => {
  const keys = new LogKeys(1)
  const ascending = [keys.run(1, 255), keys.run(1, 256), keys.run(1, 2 ** 40), keys.run(2, 0)]
  for (let at = 1; at < ascending.length; at++) assert.equal(Buffer.compare(ascending[at - 1] as Buffer, ascending[at] as Buffer), -1)
  assert.equal(Buffer.compare(keys.topic('\u{10ffff}'), new LogKeys(2).chunk(0)), -1)
  const chunk = { base: 9, end: 12, appendTimeMs: 1_700_000_000_000, bytes: 100, topicIds: [3, 1], extent: undefined }
  assert.deepEqual(decodeChunk(keys.chunk(9), encodeChunk(12, 1_700_000_000_000, 100, [3, 1]), false), chunk)
  for (const isTrimmed of [false, true]) {
    const extent = { first: 2 ** 40, count: 7, isTrimmed }
    assert.deepEqual(decodeChunk(keys.chunk(9), encodeChunk(12, 1_700_000_000_000, 100, [3, 1], extent), true), { ...chunk, extent })
  }
})

test("batch flags summarize the batch's records, including copied ones", () => {
  const flagsOf = (batch: ReturnType<typeof batchOf>) => [batch.hasRetained, batch.hasSequences, batch.qosMax]
  assert.deepEqual(flagsOf(batchOf([{ topic: 'a', qos: 0 }])), [false, false, 0])
  assert.deepEqual(
    flagsOf(
      batchOf([
        { topic: 'a', qos: 1 },
        { topic: 'a', qos: 0, retain: true },
      ]),
    ),
    [true, false, 1],
  )
  const source = batchOf([
    { topic: 'a', qos: 2, sequence: 1 },
    { topic: 'b', qos: 0, retain: true },
  ])
  assert.deepEqual(flagsOf(source), [true, true, 2])
  const cursor = new RecordCursor()
  cursor.reset(source)
  cursor.next()
  const builder = new RecordBatchBuilder()
  builder.copy(source, cursor, builder.topic('a'), 0)
  assert.deepEqual(flagsOf(builder.build()), [false, true, 2])
  // The builder resets for each batch.
  builder.append(builder.topic('a'), ATTRIBUTE.retain, 1, 0, -1, Buffer.alloc(0), Buffer.alloc(0), 0, 0)
  assert.deepEqual(flagsOf(builder.build()), [true, false, 0])
})

test('a small batch does not hold on to the buffer of a large one', () => {
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic('a'), 1, 1, 0, -1, Buffer.alloc(0), Buffer.alloc(500_000), 0, 500_000)
  builder.build()
  for (let round = 0; round < 3; round++) {
    builder.append(builder.topic('a'), 1, 1, 0, -1, Buffer.alloc(0), Buffer.alloc(10), 0, 10)
    assert.ok(builder.build().bytes.buffer.byteLength <= 64 * 1024)
  }
})
