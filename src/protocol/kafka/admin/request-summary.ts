// SPDX-License-Identifier: Apache-2.0
// Summarizes decoded requests and responses for packet traces: one line for the request, and one for each partition that has records.
import { ignoreFailure } from '#base/error'
import { clipped, fieldsText, type PacketSummary, payloadStart, type ShownFields, shownAsTheyAre } from '#broker'
import type { RequestHeader } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { BATCH_AT, codecOf, isControl, KAFKA_HEADER_BYTES, readInt64 } from '../record/kafka-batch.ts'
import { KafkaRecordCursor } from '../record/kafka-record-cursor.ts'
import type { KafkaTopics } from '../topic/topic.ts'

/** What Produce, Fetch and ShareFetch have in common. Other requests use these names for other types. */
interface WithRecords {
  readonly topics?: readonly {
    readonly name?: string
    readonly id?: string
    readonly partitions?: readonly { readonly index: number; readonly records?: Buffer | readonly Buffer[] | null }[]
  }[]
}

const CARRY_RECORDS: ReadonlySet<string> = new Set(['Produce', 'Fetch', 'ShareFetch'])
const PARTITIONS_MAX = 1000
const CODECS = ['', 'gzip', 'snappy', 'lz4', 'zstd']
/** A response's first record is shown if it ends within this many bytes. */
const PREVIEW_BYTES = 16 * 1024
const ERROR_NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(KAFKA_ERROR).map(([name, code]) => [code, name.replace(/[A-Z]/g, '_$&').toUpperCase()]),
)
const FIELDS: ShownFields = {
  ...shownAsTheyAre(`acks assignment baseOffset coordinators epoch generation groupId groupIds groups highWatermark index key keys
    mechanism memberId name nodeId offset partitions protocolName regex topicNames topics transactionalId`),
  error: (code: number) => (code === KAFKA_ERROR.none ? undefined : (ERROR_NAMES.get(code) ?? code)),
  throttleMs: (ms: number) => ms || undefined,
}

export function* summarize(topics: Pick<KafkaTopics, 'byId'>, type: string, header: RequestHeader, body: object): Iterable<PacketSummary> {
  const nameOf = (id = ''): string | undefined => topics.byId(id)?.name
  const packetId = header.correlationId
  yield { type, packetId, detail: `v${header.version} ${fieldsText(body, { ...FIELDS, id: nameOf, topicId: nameOf }) ?? ''}`.trim() }
  if (!CARRY_RECORDS.has(type)) return
  let count = 0
  for (const { name, id, partitions = [] } of (body as WithRecords).topics ?? [])
    for (const { index, records } of partitions) {
      const pieces = Buffer.isBuffer(records) ? [records] : (records ?? [])
      const bytes = pieces.reduce((sum, { length }) => sum + length, 0)
      if (bytes < KAFKA_HEADER_BYTES) continue
      if (++count > PARTITIONS_MAX) return
      const batch = Buffer.isBuffer(records) ? records : Buffer.concat(pieces, Math.min(bytes, PREVIEW_BYTES))
      const extent = type === 'Produce' ? `records=${batch.readInt32BE(BATCH_AT.count)}` : `offset=${readInt64(batch, BATCH_AT.baseOffset)}`
      const detail = `partition=${index} ${extent} ${CODECS[codecOf(batch)] ?? ''}`.trim()
      yield { type: `${type} records`, packetId, bytes, topic: clipped(name || (nameOf(id) ?? '')), detail, ...firstValue(batch) }
    }
}

/** A trace decompresses nothing. The batch has not been validated yet. */
function firstValue(batch: Buffer): ReturnType<typeof payloadStart> | undefined {
  if (codecOf(batch) !== 0 || isControl(batch)) return undefined
  const records = new KafkaRecordCursor(batch, batch.subarray(KAFKA_HEADER_BYTES))
  try {
    return records.next() ? payloadStart(records.bytes.subarray(records.value.start, records.value.end)) : undefined
  } catch (error) {
    return ignoreFailure(error)
  }
}
