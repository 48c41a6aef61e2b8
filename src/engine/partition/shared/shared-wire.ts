// SPDX-License-Identifier: Apache-2.0
// Wire format of appends to shared partitions and of reads from them.
//
//   append request := as in cluster/read-wire.ts: {log, boot, number}, and a batch of shared records without offsets
//   append reply   := likewise: the results
//   read request   := JSON {log, partition, from, bytesMax}
//   read reply     := likewise: {first, next, positions}, and a batch of shared records unless the page is empty
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { arrayOf, isCount, isString, objectOf, type Shape } from '#base/text/json-shape'
import type { LogId, PartitionName } from '#contract/client/engine-client'
import type { Offset, SharedAppend, SharedPage } from '#contract/client/shared-partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { NO_PRODUCER } from '#contract/record/packed-record'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { encodeSharedFields, sharedFieldsOf } from '#contract/record/shared-record'
import { decodeBatches, encodeBatches } from '../../cluster/read-wire.ts'
import { SHARED_FAILURES, type SharedResult } from '../../log/shared/shared-appends.ts'

export const SHARED_SERVICE = 'SharedPartitions'
export const SHARED_CALL = { append: 'append', read: 'read' } as const

export interface AppendCall {
  readonly log: LogId
  readonly boot: number
  readonly number: number
  readonly appends: readonly SharedAppend[]
}

export interface ReadCall {
  readonly log: LogId
  readonly partition: PartitionName
  readonly from: Offset
  readonly bytesMax: number
}

/** A page, and the partition's first offset after it was read. */
export interface ReadReply extends SharedPage {
  readonly first: Offset
}

export const isTopicId: Shape = (value) => typeof value === 'string' && /^[0-9a-f]{32}$/.test(value)
export const isIndex: Shape = (value) => isCount(value) && (value as number) < 2 ** 31

const isAppendCall = objectOf({ log: isCount, boot: isCount, number: isCount })
const isResults = arrayOf((value) => isCount(value) || SHARED_FAILURES.some((failure) => failure === value))
const isPartition = objectOf({ topic: isString, topicId: isTopicId, index: isIndex })
const isReadCall = objectOf({ log: isCount, partition: isPartition, from: isCount, bytesMax: isCount })
const isReadReply = objectOf({ first: isCount, next: isCount, positions: arrayOf(isCount) })

export function encodeAppendCall({ appends, ...head }: AppendCall): Buffer {
  const builder = new RecordBatchBuilder()
  for (const append of appends) addRecord(builder, append, 0)
  return encodeBatches([builder.build()], head)
}

/** The decoders throw dataDamaged. */
export function decodeAppendCall(bytes: Buffer): AppendCall {
  const { batches, value } = decodeBatches(bytes)
  const appends = batches.flatMap(recordsOf)
  const isValid = ({ fields }: SharedAppend): boolean => fields.count > 0 && fields.transaction === undefined
  if (!isAppendCall(value) || appends.length > 0xffff || !appends.every(isValid)) throw malformed()
  return { ...(value as Omit<AppendCall, 'appends'>), appends }
}

export const encodeResults = (results: readonly SharedResult[]): Buffer => encodeBatches([], results)

export function decodeResults(bytes: Buffer, count: number): readonly SharedResult[] {
  const { value } = decodeBatches(bytes)
  if (!isResults(value) || (value as unknown[]).length !== count) throw malformed()
  return value as SharedResult[]
}

export const encodeReadCall = (call: ReadCall): Buffer => encodeBatches([], call)

export function decodeReadCall(bytes: Buffer): ReadCall {
  const { value } = decodeBatches(bytes)
  if (!isReadCall(value)) throw malformed()
  return value as ReadCall
}

export function encodeReadReply(partition: PartitionName, { batches, first, next }: ReadReply): Buffer {
  const builder = new RecordBatchBuilder()
  for (const { offset, count, payload } of batches) {
    const fields = { count, newestMs: 0, producer: NO_PRODUCER, producerEpoch: 0, firstSequence: 0 }
    addRecord(builder, { partition, fields, payload }, offset)
  }
  return encodeBatches(batches.length === 0 ? [] : [builder.build()], { first, next, positions: batches.map(({ position }) => position) })
}

export function decodeReadReply(bytes: Buffer): ReadReply {
  const { batches, value } = decodeBatches(bytes)
  if (!isReadReply(value)) throw malformed()
  const { first, next, positions } = value as { first: Offset; next: Offset; positions: readonly number[] }
  const records = batches.flatMap(recordsOf)
  if (records.length !== positions.length) throw malformed()
  const read = records.map(({ offset, fields, payload }, at) => ({
    offset,
    count: fields.count,
    position: positions[at] as number,
    payload,
  }))
  return { first, next, batches: read }
}

function addRecord(builder: RecordBatchBuilder, { partition, fields, payload }: SharedAppend, offset: Offset): void {
  const { topic, topicId, index } = partition
  builder.appendShared(
    builder.topic(topic),
    fields,
    encodeSharedFields({ topicId, index, offset, trimmed: 0, ordinal: 0, earlier: [] }),
    payload,
  )
}

function recordsOf(batch: RecordBatch): readonly (SharedAppend & { readonly offset: Offset })[] {
  const records = []
  const cursor = new RecordCursor()
  for (cursor.reset(batch); cursor.next(); ) {
    const { topicId, index, offset } = sharedFieldsOf(batch, cursor)
    const topic = batch.topics[cursor.topic]
    if (topic === undefined) throw malformed()
    const fields = must(cursor.packed, 'a shared record is packed')
    records.push({ partition: { topic, topicId, index }, fields, payload: batch.bytes.subarray(cursor.payloadStart, cursor.end), offset })
  }
  return records
}

const malformed = (): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, 'malformed frame of a shared partition')
