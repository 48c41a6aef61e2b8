// SPDX-License-Identifier: Apache-2.0
// One record of the workload, with the outcome known to its producer.
import { assert } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import type { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, type RecordBatch, type RecordCursor } from '#contract/record/record-batch'

const ID_BYTES = 4

export interface RecordContent {
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
  readonly publisher: number
  /** -1 if the record has no sequence. */
  readonly sequence: number
  /** Undefined if the record has no key. */
  readonly key: Buffer<ArrayBuffer> | undefined
  readonly payload: Buffer
}

export class SentRecord {
  /** Identifies the record within the run. It is stored in the headers, because a payload may be empty. */
  readonly id: number
  readonly content: RecordContent
  /** The scope of ordering: one producer's records have ascending ids. */
  readonly producer: string
  readonly sentAtMs: number
  /** The log's highest acknowledged position when the record was first sent. */
  readonly bound: Position
  /** The total number of attempts. */
  attempts = 0
  /** The number of attempts in flight. */
  open = 0
  /** Whether an attempt ended with an unknown outcome. */
  doubtful = false
  acknowledgedAtMs: number | undefined
  /** The position at which the record was acknowledged or read. */
  position: Position | undefined

  constructor(id: number, producer: string, content: RecordContent, sentAtMs: number, bound: Position) {
    this.id = id
    this.producer = producer
    this.content = content
    this.sentAtMs = sentAtMs
    this.bound = bound
  }

  get acknowledged(): boolean {
    return this.acknowledgedAtMs !== undefined
  }

  /** False when every attempt was refused: then it must not be stored. */
  get mayExist(): boolean {
    return this.acknowledged || this.doubtful || this.open > 0
  }

  /** An upper bound on the record's size in a store, memory tail or file, including overhead. */
  get bytesHigh(): number {
    return this.content.payload.length + 3 * this.content.topic.length + 500
  }

  /** Describes how a record that was read differs from this one. Undefined if they match. */
  difference(batch: RecordBatch, cursor: RecordCursor): string | undefined {
    const { topic, qos, retain, publisher, sequence, key, payload } = this.content
    if (batch.topics[cursor.topic] !== topic) return `its topic is ${batch.topics[cursor.topic]}, and was ${topic}`
    if (cursor.qos !== qos || cursor.retain !== retain) return 'its attributes are others'
    if (cursor.publisher !== publisher || cursor.sequence !== sequence) return 'its publisher or sequence is another'
    const hasKey = (cursor.attributes & ATTRIBUTE.key) !== 0
    if (hasKey !== (key !== undefined) || key?.equals(batch.bytes.subarray(cursor.keyStart, cursor.keyEnd)) === false)
      return 'its key is another'
    return payload.equals(batch.bytes.subarray(cursor.payloadStart, cursor.end)) ? undefined : 'its payload is another'
  }

  toString(): string {
    const { topic, sequence } = this.content
    const how = this.acknowledged ? 'acknowledged' : this.mayExist ? 'of unknown outcome' : 'refused'
    return `record ${this.id} of ${this.producer} (${topic}, ${sequence < 0 ? 'no sequence' : `sequence ${sequence}`}, sent at ${this.sentAtMs.toFixed(3)}, ${how})`
  }
}

export const idOf = (batch: RecordBatch, cursor: RecordCursor): number =>
  cursor.headersEnd - cursor.headersStart === ID_BYTES ? batch.bytes.readUInt32BE(cursor.headersStart) : -1

/** Encodes the records as one batch, in order. */
export function encodeRecords(builder: RecordBatchBuilder, records: readonly SentRecord[]): RecordBatch {
  assert(builder.recordCount === 0, 'a builder is empty between batches')
  for (const { id, content } of records) {
    const { topic, qos, retain, publisher, sequence, key, payload } = content
    const headers = Buffer.alloc(ID_BYTES)
    headers.writeUInt32BE(id)
    const optional = ATTRIBUTE.headers | (sequence < 0 ? 0 : ATTRIBUTE.sequence) | (key === undefined ? 0 : ATTRIBUTE.key)
    const attributes = qos | (retain ? ATTRIBUTE.retain : 0) | optional
    const at = builder.recordCount
    builder.append(builder.topic(topic), attributes, publisher, 0, sequence, headers, payload, 0, payload.length, at, key)
  }
  return builder.build()
}
