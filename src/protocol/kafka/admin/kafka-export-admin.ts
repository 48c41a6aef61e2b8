// SPDX-License-Identifier: Apache-2.0
// The admin route that exports Kafka topics, partition by partition, as a read-committed consumer sees them.
import * as z from 'zod'
import { type Sliced, Slicer } from '#base/async/slicer'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { matches } from '#base/topic-filter'
import { EXPORT_QUERY, type ExportRange, exportRangeOf } from '#broker'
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
import type { KafkaTopic, KafkaTopics } from '../topic/topic.ts'
import type { Topics } from '../topic/topics.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'
import { operatorCaller } from './operator-producer.ts'

const READ_BYTES = 256 * 1024
const HOME_TIMEOUT_MS = 10_000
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

/** What one partition adds to a page. */
interface PartitionPart {
  readonly lines: readonly Line[]
  /** The offsets that remain. */
  readonly span: OffsetSpan
  /** The size of the page with these lines. */
  readonly bytes: number
}

/** Travels as JSON, so an open range has no `toMs`. */
interface PartRequest {
  readonly index: number
  readonly fromMs: number
  readonly toMs: number | undefined
  readonly span: OffsetSpan | undefined
  /** The size of the page so far. */
  readonly bytes: number
}

type PartReader = (topic: KafkaTopic, request: PartRequest) => Promise<PartitionPart>

/** Reads a memory partition at its home, and any other one here. Must be called on every node that may be a home. */
export function shareExportParts(context: KafkaContext, topics: Topics, records: RecordComponents): PartReader {
  const reader = new RecordExport(context, topics, records)
  const readHere: PartReader = async (topic, { index, fromMs, toMs = Number.POSITIVE_INFINITY, span, bytes }) => {
    const lines: Line[] = []
    const add: RecordVisitor = (record, _partition, offset) =>
      void lines.push({ kafkaTopic: topic.name, partition: index, partitionCount: topic.partitionCount, offset, ...fieldsOf(record) })
    const page: Page = { range: { filter: topic.name, fromMs, toMs }, add, bytes }
    return { lines, span: await reader.fill(page, { topic, index }, span), bytes: page.bytes }
  }
  const homes = context.nodes.share('kafkaExports', {
    part: async (topicId: string, request: PartRequest) => {
      const topic = topics.byId(topicId)
      return topic && (await readHere(topic, request))
    },
  })
  return async (topic, request) => {
    if (topic.isInMemory) await topics.homes.upToDate()
    const home = topic.isInMemory ? topics.homes.homeOf(topic, request.index) : undefined
    if (home === undefined || home === context.nodes.self) return await readHere(topic, request)
    const part = await homes.at(home, 'part', [topic.id, request], HOME_TIMEOUT_MS)
    if (part === undefined) throw new PlatformError(ERROR_CODES.notReady, `node ${home} does not serve its partitions of '${topic.name}'`)
    return part
  }
}

export function kafkaExportRoute(context: KafkaContext, topics: KafkaTopics, readPart: PartReader): ApiRoute {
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
      const { fromMs, toMs } = exportRangeOf(query, nowMs)
      const range = { fromMs, toMs: Number.isFinite(toMs) ? toMs : undefined }
      let bytes = 0
      if (cursor === undefined) await topics.upToDate()
      for (const topic of topics.all()) {
        const { name, filter, partitionCount } = topic
        if (filter !== undefined || name < (cursor?.name ?? '') || !matches(query.topic, name)) continue
        const resumed = name === cursor?.name ? cursor : undefined
        for (let index = resumed?.index ?? 0; index < partitionCount; index++) {
          const part = await readPart(topic, { ...range, index, span: index === resumed?.index ? resumed.span : undefined, bytes })
          const { span } = part
          for (const line of part.lines) data.push(line)
          bytes = part.bytes
          const place = span.next < span.end ? { index, span } : { index: index + 1 }
          if (bytes > EXPORT_PAGE_BYTES) return { data, meta: { next: encodeCursor({ nowMs, name, ...place }) } }
        }
      }
      return { data, meta: { warning: omissionOf(topics, query.topic) } }
    },
  )
}

/** A view has no records of its own to export. */
function omissionOf(topics: KafkaTopics, filter: string): string | undefined {
  const viewed = topics.byName(filter)?.filter
  return viewed === undefined ? undefined : `the Kafka topic '${filter}' is a view: export its filter, ${viewed}`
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
      // A full memory partition evicts its oldest records with every append.
      if (topic.isInMemory) span.next = Math.max(span.next, ends.ofLog(topic, index).first)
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
