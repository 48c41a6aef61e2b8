// SPDX-License-Identifier: Apache-2.0
// The admin route that produces exported records, with their keys, headers and timestamps.
import * as z from 'zod'
import { LoopShare } from '#base/async/loop-share'
import { groupBy } from '#base/collection/group-by'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseHeaderList } from '#contract/http/import-line'
import { IMPORT_ROUTE, importLines, OVERWRITE } from '#contract/http/message-import'
import { decodeBytes, decodePayload, PAYLOAD_INPUT } from '#contract/http/payload-input'
import { type ApiRoute, RequestProblem, tenantRoute } from '#contract/http/route'
import type { RecordComponents } from '../compose-records.ts'
import type { KafkaContext } from '../context.ts'
import { encodeHeaders, type Header } from '../record/kafka-batch-writer.ts'
import { partitionOfKey } from '../record/key-partition.ts'
import type { KafkaTopic, KafkaTopics } from '../topic/topic.ts'
import { EXPORTED_RECORD, RecordExport } from './kafka-export-admin.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'
import { LatestImport, type NewerKeys } from './newer-keys.ts'
import { type NewRecord, type OperatorProducer, requirePartition, writableTopic } from './operator-producer.ts'

const BATCH_BYTES = 256 * 1024

const LINE = EXPORTED_RECORD.partial().extend(PAYLOAD_INPUT).strict()
const HEADER = EXPORTED_RECORD.shape.headers.element
type Line = z.output<typeof LINE>

interface PlacedRecord extends NewRecord {
  readonly topic: KafkaTopic
  readonly name: string
  readonly partition: number
}

export function kafkaImportRoute(
  context: KafkaContext,
  topics: KafkaTopics,
  producer: OperatorProducer,
  records: RecordComponents,
): ApiRoute {
  const { ports } = context
  const { clock } = ports
  const latest = new LatestImport(ports, new RecordExport(context, topics, records))
  const share = new LoopShare(clock)
  return tenantRoute(
    {
      ...IMPORT_ROUTE,
      path: '/kafka/import',
      tag: KAFKA_TAG,
      summary: 'Produce exported records',
      body: IMPORT_ROUTE.body.meta({ ...IMPORT_ROUTE.body.meta(), examples: [{ kafkaTopic: 'orders', payload: 'hello' }] }),
      query: z.object({
        topic: z.string().optional().describe('Replaces the `kafkaTopic` of each line.'),
        overwrite: OVERWRITE,
        after: z.string().max(100).optional().describe('`next` of the previous reply.'),
      }),
    },
    async ({ query, body }) => {
      await topics.upToDate()
      let deadLetters = 0
      let keys: NewerKeys | undefined
      const superseded = new Set<PlacedRecord>()
      const send = async (batch: readonly PlacedRecord[]): Promise<void> => {
        const first = batch[0] as PlacedRecord
        const place = { topic: first.topic, index: first.partition }
        const keepsNewer = first.topic.rules.isCompacted && query.overwrite !== true
        if (keepsNewer) keys ??= latest.take(query.after)
        const known = keepsNewer ? keys : undefined
        for (const record of (await known?.supersededAmong(place, batch)) ?? []) superseded.add(record)
        const current = batch.filter((record) => !superseded.has(record))
        if (current.length === 0) return
        const produced = await producer.produce(first, current)
        deadLetters += produced.deadLetters.length
        if (produced.offset >= 0) known?.onImported(place, produced.offset, current.length - produced.deadLetters.length)
      }
      let lines: readonly PlacedRecord[] = []
      const report = await importLines(body, share, {
        line: LINE,
        headersPath: ['headers'],
        withHeaders: async (line, json, field) => ({ ...line, headers: await parseHeaderList(json, HEADER, field, share) }),
        decode: async (line): Promise<PlacedRecord> => {
          const name = query.topic ?? line.kafkaTopic
          if (name === undefined) throw new PlatformError(ERROR_CODES.invalid, 'kafkaTopic: expected the name of a topic')
          const topic = writableTopic(topics, name)
          const record = await recordOf(line, Math.floor(clock.realtime()), share)
          return { ...record, topic, name, partition: partitionFor(topic, line, record.key) }
        },
        store: (all) => {
          lines = all
          const outcomes = produceInOrder(all, send)
          return all.map(async (record) => {
            const { stored, failed, error } = await outcomes
            if (!stored.has(record)) throw failed.includes(record) ? error : notAttempted(error)
          })
        },
      })
      const skipped = lines.slice(0, report.count).filter((record) => superseded.has(record)).length
      return { ...report, deadLetters, superseded: skipped, next: keys && latest.keep(keys) }
    },
  )
}

async function recordOf(line: Line, nowMs: number, share: LoopShare): Promise<NewRecord> {
  const { key, keyEncoding, headers = [], tombstone, timestamp = nowMs } = line
  const value = await decodePayload(line, share)
  if (tombstone === true && value.length > 0) throw new RequestProblem([{ field: 'body.tombstone', message: 'a tombstone has no payload' }])
  const pairs = headers.map(
    ({ name, value, encoding }, at): Header => [
      name,
      value === undefined ? null : decodeBytes(`body.headers.${at}.value`, value, encoding),
    ],
  )
  return {
    timeMs: timestamp,
    key: key === undefined ? null : decodeBytes('body.key', key, keyEncoding),
    value: tombstone === true ? null : value,
    headers: encodeHeaders(pairs),
  }
}

/** In a topic of another size, the former partition would separate a record from the later ones with its key. */
function partitionFor(topic: KafkaTopic, { partition, partitionCount = topic.partitionCount }: Line, key: Buffer | null): number {
  const isAlike = partitionCount === 0 ? (partition ?? 0) < topic.partitionCount : partitionCount === topic.partitionCount
  if (partition === undefined || !isAlike)
    return key === null ? (partition ?? 0) % topic.partitionCount : partitionOfKey(key, topic.partitionCount)
  requirePartition(topic, partition)
  return partition
}

/** Stops at the first batch that fails. A batch that is refused as invalid is halved until the record at fault stands alone. */
async function produceInOrder(records: readonly PlacedRecord[], send: (batch: readonly PlacedRecord[]) => Promise<void>) {
  const stored = new Set<PlacedRecord>()
  const pending = [...groupBy(records, ({ name, partition }) => `${partition} ${name}`).values()].reverse()
  for (let batch = pending.pop(); batch !== undefined; batch = pending.pop()) {
    const halves = batch.length > 1 ? [batch.slice(batch.length >> 1), batch.slice(0, batch.length >> 1)] : []
    try {
      if (halves.length > 0 && sizeOf(batch) > BATCH_BYTES) pending.push(...halves)
      else {
        await send(batch)
        for (const record of batch) stored.add(record)
      }
    } catch (error) {
      if (halves.length === 0 || !(error instanceof RequestProblem)) return { stored, failed: batch, error }
      pending.push(...halves)
    }
  }
  return { stored, failed: [] as readonly PlacedRecord[], error: undefined }
}

const sizeOf = (batch: readonly NewRecord[]): number =>
  batch.reduce((sum, { key, value, headers }) => sum + (key?.length ?? 0) + (value?.length ?? 0) + headers.length, 0)

/** Lines of several partitions can alternate, so such a line may precede the one that failed. */
function notAttempted(cause: unknown): unknown {
  if (!(cause instanceof PlatformError)) return cause
  const code = cause.code === ERROR_CODES.outcomeUnknown ? ERROR_CODES.notReady : cause.code
  return new PlatformError(code, `not attempted, because a later line of another partition has failed: ${cause.message}`)
}
