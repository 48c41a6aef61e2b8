// SPDX-License-Identifier: Apache-2.0
// The admin route that exports Kafka topics, partition by partition, as a read-committed consumer sees them.
import * as z from 'zod'
import { type Sliced, Slicer } from '#base/async/slicer'
import { ERROR_CODES } from '#base/error-code'
import { matches } from '#base/topic-filter'
import { EXPORT_QUERY, type ExportRange, exportRangeOf } from '#broker'
import { listNames } from '#contract/change/name-list'
import { abortedLookup } from '#contract/client/aborted-lookup'
import type { Position } from '#contract/client/engine-client'
import {
  decodeCursor,
  EXPORT_PAGE_BYTES,
  encodeCursor,
  encodedBytes,
  exportPage,
  WHOLE_PAYLOAD,
  wholePayload,
} from '#contract/http/message-export'
import { type ApiRoute, tenantRoute } from '#contract/http/route'
import type { RecordComponents } from '../compose-records.ts'
import type { KafkaContext } from '../context.ts'
import type { TopicPartition } from '../fetch/partition-ends.ts'
import { BATCH_AT, isControl, readInt64 } from '../record/kafka-batch.ts'
import { type KafkaRecordCursor, openRecords, type Span } from '../record/kafka-record-cursor.ts'
import type { ServedBatch } from '../record/view-batches.ts'
import type { KafkaTopics } from '../topic/topic.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'
import { operatorCaller } from './operator-producer.ts'

const READ_BYTES = 256 * 1024
/** What each read and each record count towards a page besides their content, so that small and empty ones end it too. */
const OVERHEAD_BYTES = { read: 8 * 1024, record: 256 } as const

const WHOLE = z.number().int().min(0)
const ENCODING = z.enum(['text', 'base64']).optional()

export const EXPORTED_RECORD = z
  .object({
    kafkaTopic: z.string(),
    partition: WHOLE,
    partitionCount: WHOLE.describe('An import into a topic with another count chooses the partition by the key. 0 means unknown.'),
    offset: WHOLE,
    timestamp: z.number().int().describe('In milliseconds since 1970, or -1.'),
    key: z.string().optional().describe('Absent if it is null.'),
    keyEncoding: ENCODING,
    headers: z.array(
      z.strictObject({ name: z.string(), value: z.string().optional().describe('Absent if it is null.'), encoding: ENCODING }),
    ),
    tombstone: z.boolean().optional().describe('The value is null.'),
    ...WHOLE_PAYLOAD,
  })
  .meta({ id: 'ExportedRecord' })
type Line = z.input<typeof EXPORTED_RECORD>

/** A partition's end is that at the time of its first read, so the export of a busy topic finishes. */
const CURSOR = z.object({ nowMs: z.number(), name: z.string(), index: WHOLE, span: z.object({ next: WHOLE, end: WHOLE }).optional() })

interface OffsetSpan {
  next: Position
  readonly end: Position
}

export type RecordVisitor = (record: KafkaRecordCursor, partition: TopicPartition, offset: Position) => void

interface Page {
  readonly range: ExportRange
  readonly add: RecordVisitor
  bytes: number
}

export function kafkaExportRoute(context: KafkaContext, topics: KafkaTopics, records: RecordComponents): ApiRoute {
  const reader = new RecordExport(context, topics, records)
  return tenantRoute(
    {
      method: 'get',
      path: '/kafka/export',
      returnsMessages: true,
      tag: KAFKA_TAG,
      summary: 'Export the committed records of the topics that match a filter',
      role: 'viewer',
      query: EXPORT_QUERY,
      reply: exportPage(EXPORTED_RECORD),
      failures: [ERROR_CODES.notReady],
    },
    async ({ query }) => {
      const cursor = decodeCursor(CURSOR, query.after)
      const nowMs = cursor?.nowMs ?? context.ports.clock.realtime()
      const data: Line[] = []
      const add: RecordVisitor = (record, { topic, index }, offset) =>
        void data.push({ kafkaTopic: topic.name, partition: index, partitionCount: topic.partitionCount, offset, ...fieldsOf(record) })
      const page: Page = { range: exportRangeOf(query, nowMs), add, bytes: 0 }
      if (cursor === undefined) await topics.upToDate()
      for (const topic of topics.all()) {
        const { name, filter, partitionCount } = topic
        if (filter !== undefined || topic.isInMemory || name < (cursor?.name ?? '') || !matches(query.topic, name)) continue
        const resumed = name === cursor?.name ? cursor : undefined
        for (let index = resumed?.index ?? 0; index < partitionCount; index++) {
          const span = await reader.fill(page, { topic, index }, index === resumed?.index ? resumed.span : undefined)
          const place = span.next < span.end ? { index, span } : { index: index + 1 }
          if (page.bytes > EXPORT_PAGE_BYTES) return { data, meta: { next: encodeCursor({ nowMs, name, ...place }) } }
        }
      }
      return { data, meta: { warning: omissionOf(topics, query.topic) } }
    },
  )
}

/** Says which of the requested topics have no records to export. */
function omissionOf(topics: KafkaTopics, filter: string): string | undefined {
  const viewed = topics.byName(filter)?.filter
  if (viewed !== undefined) return `the Kafka topic '${filter}' is a view: export its filter, ${viewed}`
  const inMemory = topics.all().flatMap(({ name, isInMemory }) => (isInMemory && matches(filter, name) ? name : []))
  return inMemory.length === 0 ? undefined : `Kafka topics in memory are not exported: ${listNames(inMemory)}`
}

export class RecordExport {
  readonly #context: KafkaContext
  readonly #topics: KafkaTopics
  readonly #records: RecordComponents
  readonly #slicer: Slicer

  constructor(context: KafkaContext, topics: KafkaTopics, records: RecordComponents) {
    this.#context = context
    this.#topics = topics
    this.#records = records
    this.#slicer = new Slicer(context.ports.clock)
  }

  /** Adds records until the page is full or the partition ends. Resolves with the offsets that remain. */
  async fill(page: Page, partition: TopicPartition, remaining: OffsetSpan | undefined): Promise<OffsetSpan> {
    const { ends, reader } = this.#records
    const { topic, index } = partition
    await ends.catchUp([partition])
    page.bytes += OVERHEAD_BYTES.read
    const log = this.#topics.logOf(topic, index)
    if (log === undefined) return { next: 0, end: 0 }
    const { first, stableEnd } = ends.ofLog(topic, index)
    const { fromMs } = page.range
    const isSearched = remaining === undefined && fromMs > 0
    const start = isSearched ? ((await this.#records.search.firstSince(partition, log, fromMs))?.offset ?? stableEnd) : first
    const span = { next: Math.max(start, remaining?.next ?? 0), end: Math.min(stableEnd, remaining?.end ?? stableEnd) }
    const options = { caller: operatorCaller(this.#context.shared.scopes.http), isReadCommitted: true }
    while (span.next < span.end && page.bytes <= EXPORT_PAGE_BYTES) {
      const { batches, next, aborted = [] } = await reader.read(partition, log, span.next, READ_BYTES, options)
      const findAborted = abortedLookup(aborted)
      // Logs know a producer by Kafka's id plus one.
      const isCommitted = ({ bytes, baseOffset }: ServedBatch): boolean =>
        !isControl(bytes) && findAborted(readInt64(bytes, BATCH_AT.producer) + 1, baseOffset) === undefined
      if (await this.#slicer.run(this.#collect(page, partition, batches.filter(isCommitted), span))) span.next = next
      page.bytes += OVERHEAD_BYTES.read
    }
    return span
  }

  /** Returns false, and advances `span`, if the page is full before the last record. */
  *#collect(page: Page, partition: TopicPartition, batches: readonly ServedBatch[], span: OffsetSpan): Sliced<boolean> {
    const { fromMs, toMs } = page.range
    for (const { bytes, baseOffset } of batches) {
      const record = yield* openRecords(this.#context.ports.compression, bytes)
      while (record.next()) {
        if (record.endsSlice()) yield
        const offset = baseOffset + record.offsetDelta
        if (offset < span.next || offset >= span.end) continue
        if (page.bytes > EXPORT_PAGE_BYTES) {
          span.next = offset
          return false
        }
        page.bytes += OVERHEAD_BYTES.record + record.end - record.start
        if (Math.max(0, record.timeMs) < fromMs || record.timeMs >= toMs) continue
        page.add(record, partition, offset)
      }
    }
    return true
  }
}

function fieldsOf(record: KafkaRecordCursor) {
  const bytesOf = ({ start, end }: Span): Buffer => record.bytes.subarray(start, end)
  const key = record.key.isNull ? undefined : encodedBytes(bytesOf(record.key))
  const headers: Line['headers'] = []
  while (record.nextHeader())
    headers.push({ name: String(bytesOf(record.headerName)), ...(!record.headerValue.isNull && encodedBytes(bytesOf(record.headerValue))) })
  return {
    timestamp: record.timeMs,
    ...(key && { key: key.value, keyEncoding: key.encoding }),
    headers,
    ...(record.value.isNull && { tombstone: true }),
    ...wholePayload(bytesOf(record.value)),
  }
}
