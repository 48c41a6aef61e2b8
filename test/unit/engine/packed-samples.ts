// SPDX-License-Identifier: Apache-2.0
// Packed records in a format of the tests: their payload is a JSON list of messages.
import type { Sliced } from '#base/async/slicer'
import type { LogId } from '#contract/client/engine-client'
import type { KeepsMessage, PackedFormat, Remainder, Unpacked } from '#contract/client/partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { NO_PRODUCER, type PackedFields } from '#contract/record/packed-record'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'

/** Offset delta, key and value. A null value is a tombstone. */
type Message = readonly [delta: number, key: string, value: string | null]

const NONE = Buffer.alloc(0)

/** A batch of one packed record. Each message is written 'key=value', or 'key' for one without a value; an empty key is none. */
export function packedBatch(topic: string, texts: readonly string[], fields: Partial<PackedFields> = {}): RecordBatch {
  const messages = texts.map((text, delta): Message => {
    const [key = '', value = null] = text.split('=')
    return [delta, key, value]
  })
  const builder = new RecordBatchBuilder(64)
  const all = { count: texts.length, newestMs: 0, producer: NO_PRODUCER, producerEpoch: 0, firstSequence: 0, ...fields }
  builder.appendPacked(builder.topic(topic), all, Buffer.from(JSON.stringify(messages)))
  return builder.build()
}

export class JsonFormat implements PackedFormat {
  unpacked = 0;

  /** The payload of each message is its value. */
  *unpack(_log: LogId, batch: RecordBatch): Sliced<Unpacked> {
    yield
    this.unpacked++
    const cursor = new RecordCursor()
    cursor.reset(batch)
    cursor.next()
    const builder = new RecordBatchBuilder(64)
    for (const [delta, key, value] of parse(batch.bytes.subarray(cursor.payloadStart, cursor.end))) {
      const payload = Buffer.from(value ?? '')
      const topic = builder.topic(batch.topics[0] as string)
      builder.append(topic, 1 | ATTRIBUTE.key, 0, 0, -1, NONE, payload, 0, payload.length, delta, Buffer.from(key))
    }
    const range = { from: cursor.position, to: cursor.position + cursor.count }
    if (builder.recordCount === 0) return { ...range, batches: [] }
    const messages = builder.build()
    messages.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
    return { ...range, batches: [messages] }
  }

  encodeMarker(): Buffer {
    return Buffer.from(JSON.stringify([[0, 'marker', 'marker']]))
  }

  *compact(payload: Buffer, keeps: KeepsMessage): Sliced<Remainder> {
    yield
    const all = parse(payload)
    const left = all.filter(([delta, key, value]) => {
      const bytes = Buffer.from(key)
      return keeps(delta, key === '' ? undefined : { bytes, start: 0, end: bytes.length }, value === null)
    })
    if (left.length === all.length) return 'all'
    return left.length === 0 ? 'none' : { payload: Buffer.from(JSON.stringify(left)), newestMs: 0 }
  }
}

const parse = (payload: Buffer): readonly Message[] => JSON.parse(payload.toString())
