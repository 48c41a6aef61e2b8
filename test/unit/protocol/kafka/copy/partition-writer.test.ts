// SPDX-License-Identifier: Apache-2.0
// The writer that keeps offsets, on a real engine: what Kafka consumers and other subscribers then read.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { TopicRow } from '#base/config/topic-table'
import { ERROR_CODES } from '#base/error-code'
import { RecordCursor } from '#contract/record/record-batch'
import { committedBatches } from '../../../../../src/protocol/kafka/client/committed-batches.ts'
import { rangeOf, storedBatches } from '../../../../../src/protocol/kafka/copy/copied-records.ts'
import { PartitionWriter } from '../../../../../src/protocol/kafka/copy/partition-writer.ts'
import { piecesOf } from '../../../../../src/protocol/kafka/fetch/partition-fetch.ts'
import { PartitionReader } from '../../../../../src/protocol/kafka/fetch/partition-reader.ts'
import { CODEC } from '../../../../../src/protocol/kafka/record/compression/decompress.ts'
import { encodeControlBatch } from '../../../../../src/protocol/kafka/record/control-batch.ts'
import {
  attributesOf,
  BATCH_AT,
  BATCH_ATTRIBUTE,
  checksumOf,
  isControl,
  KAFKA_HEADER_BYTES,
  readInt64,
  writeInt64,
} from '../../../../../src/protocol/kafka/record/kafka-batch.ts'
import { encodeHeaders, KafkaBatchWriter } from '../../../../../src/protocol/kafka/record/kafka-batch-writer.ts'
import { KafkaFormat } from '../../../../../src/protocol/kafka/record/kafka-format.ts'
import { ViewBatches } from '../../../../../src/protocol/kafka/record/view-batches.ts'
import { NodeCompression } from '../../../../../src/runtime/node-compression.ts'
import { ArchivingNode, SECOND } from '../../../engine/archive/archiving-node.ts'
import { partitionOf } from '../../../engine/partition/partition-node.ts'
import { batchesIn, changed, compressed, messagesIn, SENT_MS, sentBatch } from '../record/sent-batch.ts'
import { SILENT } from '../topic/topic-nodes.ts'

const RULES = { batchBytesMax: 0, isCompacted: false, hasAppendTime: false }
const TOPIC = { name: 't', id: 'a'.repeat(32), partitionCount: 1, filter: undefined, rules: RULES }
const START = 2 ** 33 + 5

const at = (offset: number, batch: Buffer): Buffer => changed(batch, (copy) => writeInt64(copy, offset, BATCH_AT.baseOffset))

const inTransaction = (offset: number, producer: number, value: string): Buffer =>
  changed(at(offset, sentBatch([value], { producer, sequence: 0 })), (copy) =>
    copy.writeUInt16BE(BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes),
  )

const marker = (offset: number, producer: number, isCommit: boolean): Buffer =>
  at(offset, encodeControlBatch({ producer: producer + 1, epoch: 0, coordinatorEpoch: 0, isCommit }, SENT_MS))

/** A compacted batch with the time of its append. */
function sparse(offsets: readonly number[]): Buffer {
  const writer = new KafkaBatchWriter()
  for (const offset of offsets) writer.add(offset, SENT_MS + 7, Buffer.from(`k${offset}`), null, encodeHeaders([]))
  return writer.finish(true)
}

const fetched = (from: number, batches: readonly Buffer[], { first = 0, next = from } = {}) => ({ from, batches, first, next })

const write = async (writer: PartitionWriter, { from, batches, first, next }: ReturnType<typeof fetched>): Promise<number> =>
  await writer.append(rangeOf(from, storedBatches(Buffer.concat(batches)), next), first)

async function started({ isHistory = false, tables = [] as readonly TopicRow[] } = {}) {
  const one = await ArchivingNode.start(tables)
  const { clock } = one.node
  const wire = (): void => {
    one.engine.defaultTenant.partitions.setRetentionLookup(() => ({ maxAgeMs: 0, maxBytes: 0 }))
    const metrics = { counter: () => ({ add: () => assert.fail('a batch is unreadable') }) }
    const ports = { clock, compression: new NodeCompression(), logger: SILENT, metrics } as never
    one.engine.useFormat(new KafkaFormat(ports, one.engine.defaultTenant))
  }
  wire()
  const log = await one.during(one.engine.defaultTenant.partitions.create(partitionOf('t', 0), undefined))
  const newWriter = (): PartitionWriter => {
    const store = one.engine.defaultTenant
    const open = async () => log
    return new PartitionWriter({ clock, store, partitions: store.partitions, topic: 't', isHistory, batchBytesMax: () => 1000, open })
  }
  const offsets = () => one.engine.defaultTenant.partitions.offsetsOf(log)
  const served = async (): Promise<Buffer> => {
    const store = one.engine.defaultTenant
    const reader = new PartitionReader(clock, store, store.partitions.shared, new ViewBatches(clock), { at: () => -1 })
    const pieces: Buffer[] = []
    for (let from = offsets().first; from < offsets().end; ) {
      const page = await one.during(reader.read({ topic: TOPIC, index: 0 }, log, from, 300, { isReadCommitted: true }))
      pieces.push(...piecesOf(page.batches))
      from = page.next
    }
    return Buffer.concat(pieces)
  }
  const messages = async () => messagesIn([...batchesIn(await served())].filter((batch) => !isControl(batch)))
  const restart = () => one.restart().then(wire)
  const append = (page: ReturnType<typeof fetched>, writer = newWriter()) => one.during(write(writer, page))
  return { one, log, newWriter, append, offsets, served, messages, restart }
}

test('committed records keep their offsets and bytes, without their producers, and consumers can reach the end', async () => {
  const { append, offsets, served, messages, restart } = await started()
  const zipped = compressed(
    sentBatch([{ key: 'k', value: 'a', timeMs: 5, headers: [['h', 'v']] }, 'b'], { producer: 9, sequence: 4 }),
    CODEC.gzip,
    gzipSync,
  )
  const kept = [
    at(START, zipped),
    inTransaction(START + 3, 2, 'committed'),
    inTransaction(START + 6, 1, 'after abort'),
    sparse([START + 20, START + 25]),
  ]
  const source = [
    kept[0],
    inTransaction(START + 2, 1, 'aborted'),
    kept[1],
    marker(START + 4, 2, true),
    marker(START + 5, 1, false),
  ] as Buffer[]
  source.push(kept[2] as Buffer, marker(START + 7, 1, true), kept[3] as Buffer, inTransaction(START + 26, 1, 'aborted too'))
  source.push(marker(START + 27, 1, false), at(START + 28, sentBatch(['cut off'])).subarray(0, 65))
  const aborted = [26, 2].map((delta) => ({ producer: 1, firstOffset: START + delta }))
  const { batches: committed, nextOffset } = committedBatches(Buffer.concat(source), aborted, START + 1, 't-0')
  assert.equal(await append(fetched(START + 1, committed, { first: START + 1, next: nextOffset })), START + 28)
  await restart()
  assert.deepEqual(offsets(), { first: START + 1, stableEnd: START + 28, end: START + 28 })
  assert.deepEqual(await messages(), messagesIn(kept))
  const batches = [...batchesIn(await served())]
  assert.deepEqual(batches[0]?.subarray(KAFKA_HEADER_BYTES), zipped.subarray(KAFKA_HEADER_BYTES))
  assert.deepEqual(batches.slice(0, -1).map(attributesOf), [CODEC.gzip, 0, 0, BATCH_ATTRIBUTE.appendTime])
  for (const batch of batches)
    assert.deepEqual([readInt64(batch, BATCH_AT.producer), batch.readUInt32BE(BATCH_AT.crc)], [-1, checksumOf(batch)])
  assert.equal(readInt64(batches.at(-1) as Buffer, BATCH_AT.baseOffset), START + 27)
})

test('a repeat and a former writer store nothing twice, also when they race or lag by 2^32 offsets', async () => {
  const { one, newWriter, append, offsets, messages } = await started()
  const [former, racing, current] = [newWriter(), newWriter(), newWriter()]
  const page = fetched(0, [at(0, sentBatch(['a', 'b']))])
  assert.equal(await one.during(former.end()), 0)
  const outcomes = await one.during(Promise.allSettled([write(current, page), write(racing, page)]))
  assert.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
  await append(fetched(2, [], { next: 2 ** 32 }), current)
  await assert.rejects(append(page, former), { code: ERROR_CODES.notReady })
  for (const writer of [former, racing, current]) assert.equal(await append(page, writer), 2)
  assert.deepEqual([offsets().end, await messages()], [2 ** 32, messagesIn(page.batches)])
})

test('a writer finds the records that a former one has added', async () => {
  const { one, newWriter, append } = await started()
  const current = newWriter()
  assert.equal(await one.during(current.end()), 0)
  await append(fetched(0, [at(0, sentBatch(['a', 'b']))]))
  assert.equal(await one.during(current.end()), 2)
  assert.equal(await append(fetched(2, [at(2, sentBatch(['c']))]), current), 3)
})

test('a writer at 0 cannot overtake the start of another', async () => {
  const { one, log, newWriter, offsets } = await started()
  const former = newWriter()
  await one.during(former.end())
  const starting = one.engine.defaultTenant.partitions.startAt(log, START)
  await assert.rejects(one.during(write(former, fetched(0, [at(0, sentBatch(['a']))]))), { code: ERROR_CODES.notReady })
  await one.during(starting)
  assert.deepEqual([offsets().first, offsets().end], [START, START])
})

test('records that do not continue the log, or are invalid, are refused; those that expired at the source are passed', async () => {
  const { append, offsets, messages } = await started()
  const batch = at(3, sentBatch(['c']))
  await append(fetched(0, [at(0, sentBatch(['a', 'b', 'c']))]))
  const refusals = [
    [fetched(4, [at(4, batch)]), ERROR_CODES.conflict],
    [fetched(3, [at(2, sentBatch(['x', 'y']))]), ERROR_CODES.conflict],
    [fetched(3, [Buffer.from(batch).fill(7, batch.length - 1)]), ERROR_CODES.dataDamaged],
    [fetched(3, [batch, batch]), ERROR_CODES.dataDamaged],
    [fetched(3, [at(3, sentBatch(['x'.repeat(1000)]))]), ERROR_CODES.tooLarge],
  ] as const
  for (const [page, code] of refusals) await assert.rejects(append(page), { code })
  assert.equal(offsets().end, 3)
  await append(fetched(50, [at(50, batch)], { first: 50 }))
  assert.deepEqual([offsets().first, await messages()], [50, messagesIn(at(50, batch))])
})

for (const [where, tables] of Object.entries({
  'on the disk': [],
  'in an archive': [{ filter: 't', archive: 'cold', keepLocal: SECOND }],
  'in external storage': [{ filter: 't', archive: 'cold', storage: 'external' }],
} satisfies Record<string, readonly TopicRow[]>))
  test(`gaps of more than 2^32 offsets are spanned ${where}`, async () => {
    const { one, append, offsets, messages, restart } = await started({ tables })
    const batches = [0, 1, 2].map((step) => at(START + step * 5e9, sentBatch([`v${step}`])))
    await one.pass(5 * SECOND)
    await append(fetched(START, batches, { first: START, next: START + 2e10 }))
    await one.pass(200 * SECOND)
    await restart()
    assert.equal(one.archives.report()[0]?.packs !== 0, tables.length > 0)
    assert.deepEqual([offsets().first, offsets().end, await messages()], [START, START + 2e10, messagesIn(batches)])
  })

for (const isHistory of [true, false])
  test(`other protocols' subscribers get ${isHistory ? 'no history, but queries do' : 'the records of a live copy'}`, async () => {
    const { one, log, append } = await started({ isHistory })
    const store = one.engine.defaultTenant
    const live: number[] = []
    const cursor = new RecordCursor()
    store.attach({
      onCommitted(_log, batch) {
        for (cursor.reset(batch); cursor.next(); ) live.push(cursor.position)
      },
    })
    await store.register('#')
    await append(fetched(0, [at(0, sentBatch(['a'])), at(2 ** 30, sentBatch(['b']))], { next: 2 ** 30 + 9 }))
    const expected = isHistory ? [] : [0, 2 ** 30]
    assert.deepEqual([live, (await one.read(log, ['#'])).map(({ position }) => position)], [expected, expected])
    const { batches } = await one.during(
      store.read({ log, from: 0, filters: ['t'], bytesMax: 1000, recordsMax: 2 ** 31, withHistory: true }),
    )
    assert.equal(batches.length, 2)
  })
