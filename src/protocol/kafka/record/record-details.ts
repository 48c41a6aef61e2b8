// SPDX-License-Identifier: Apache-2.0
// Finds the Kafka records behind a page of messages. Unpacking keeps only what MQTT can represent, which excludes timestamps and binary
// headers, so the stored batches are read again.
import { type Sliced, Slicer } from '#base/async/slicer'
import { ignoreFailure } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { EngineClient, Position } from '#contract/client/engine-client'
import type { KafkaRecord, MessageExcerpt, WithRecords } from '#contract/client/message-client'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { isSharedRecord, sharedFieldsOf } from '#contract/record/shared-record'
import { ScanBudget } from '#messaging'
import { type KafkaRecordCursor, openRecords, type Span } from './kafka-record-cursor.ts'

const READ_BYTES = 32 * 1024
/** The size limit for showing a record's key and headers together. */
const SHOWN_BYTES_MAX = 8 * 1024
const SHOWN_HEADERS_MAX = 100

type DetailPorts = Pick<Ports, 'clock' | 'compression'>

/** Only saves reads: any publisher can set the property. */
const mayBeRecord = ({ properties, propertiesTruncated }: MessageExcerpt): boolean =>
  propertiesTruncated === true || properties.userProperties?.at(-1)?.[0] === 'kafka.offset'

/** A message stays as it is if its record is gone, or cannot be read within the budget of one request. */
export function recordLookup(ports: DetailPorts, store: Pick<EngineClient, 'read'>): WithRecords {
  const slicer = new Slicer(ports.clock)
  return (messages) => withRecords(ports, slicer, store, messages)
}

async function withRecords(
  ports: DetailPorts,
  slicer: Slicer,
  store: Pick<EngineClient, 'read'>,
  messages: readonly MessageExcerpt[],
): Promise<readonly MessageExcerpt[]> {
  const candidates = messages.filter(mayBeRecord).sort((a, b) => a.offset - b.offset)
  const byId = new Map(candidates.map((message) => [`${message.log} ${message.offset}`, message]))
  const found = new Map<MessageExcerpt, KafkaRecord>()
  const budget = new ScanBudget(ports.clock, { bytesMax: Number.POSITIVE_INFINITY })
  const read = async ({ log, offset, topic }: MessageExcerpt): Promise<void> => {
    const page = await budget.read(store, { log, from: offset, filters: [topic], bytesMax: READ_BYTES, asStored: true })
    for (const batch of page?.batches ?? []) await slicer.run(collect(ports, batch, (position) => byId.get(`${log} ${position}`), found))
  }
  for (const message of candidates) if (!found.has(message)) await read(message).catch(ignoreFailure)
  return messages.map((message) => ({ ...message, kafka: found.get(message) }))
}

function* collect(
  { compression }: DetailPorts,
  batch: RecordBatch,
  messageAt: (position: Position) => MessageExcerpt | undefined,
  found: Map<MessageExcerpt, KafkaRecord>,
): Sliced<void> {
  const packed = new RecordCursor()
  for (packed.reset(batch); packed.next(); ) {
    if ((packed.attributes & ATTRIBUTE.packed) === 0) continue
    const shared = isSharedRecord(packed.attributes) ? sharedFieldsOf(batch, packed) : undefined
    const basePosition = packed.position - (shared?.trimmed ?? 0)
    const records = yield* openRecords(compression, batch.bytes.subarray(packed.payloadStart, packed.end))
    while (records.next()) {
      if (records.endsSlice()) yield
      const position = basePosition + records.offsetDelta
      const message = position < packed.position ? undefined : messageAt(position)
      if (message === undefined) continue
      const offset = (shared?.offset ?? basePosition) + records.offsetDelta
      found.set(message, { partition: shared?.index ?? message.partition ?? 0, offset, ...fieldsOf(records) })
    }
  }
}

function fieldsOf(record: KafkaRecordCursor): Omit<KafkaRecord, 'partition' | 'offset'> {
  let bytesLeft = SHOWN_BYTES_MAX
  const copy = ({ start, end, isNull }: Span): Buffer | undefined => {
    const shown = record.bytes.subarray(start, Math.min(end, start + Math.max(0, bytesLeft)))
    bytesLeft -= end - start
    return isNull ? undefined : Buffer.from(shown)
  }
  const key = copy(record.key)
  const headers: KafkaRecord['headers'][number][] = []
  while (bytesLeft > 0 && headers.length < SHOWN_HEADERS_MAX && record.nextHeader())
    headers.push([String(copy(record.headerName)), copy(record.headerValue)])
  return { timeMs: record.timeMs, key, headers, isTombstone: record.value.isNull, isTruncated: bytesLeft < 0 || record.nextHeader() }
}
