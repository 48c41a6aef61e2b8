// SPDX-License-Identifier: Apache-2.0
// Batches as Kafka producers send them, and their messages as consumers read them.
import { runSync } from '#base/async/slicer'
import { BATCH_AT, KAFKA_HEADER_BYTES, readInt64, seal, writeInt64 } from '../../../../../src/protocol/kafka/record/kafka-batch.ts'
import { encodeHeaders, type Header, KafkaBatchWriter } from '../../../../../src/protocol/kafka/record/kafka-batch-writer.ts'
import { openRecords, type Span } from '../../../../../src/protocol/kafka/record/kafka-record-cursor.ts'
import { NodeCompression } from '../../../../../src/runtime/node-compression.ts'

export interface SentMessage {
  readonly key?: Buffer | string
  readonly value: Buffer | string | null
  readonly timeMs?: number
  readonly headers?: readonly Header[]
}

export interface Sender {
  readonly producer: number
  readonly epoch?: number
  readonly sequence: number
}

export const SENT_MS = 1_700_000_000_000

const bytesOf = (value: Buffer | string | null | undefined): Buffer | null =>
  typeof value === 'string' ? Buffer.from(value) : (value ?? null)

/** A string is shorthand for a message with that value. */
export function sentBatch(messages: readonly (SentMessage | string)[], sender?: Sender): Buffer {
  const writer = new KafkaBatchWriter()
  messages.forEach((given, offset) => {
    const { key, value, timeMs = SENT_MS, headers = [] }: SentMessage = typeof given === 'string' ? { value: given } : given
    writer.add(offset, timeMs, bytesOf(key), bytesOf(value), encodeHeaders(headers))
  })
  return changed(writer.finish(false), (batch) => {
    if (sender === undefined) return
    writeInt64(batch, sender.producer, BATCH_AT.producer)
    batch.writeInt16BE(sender.epoch ?? 0, BATCH_AT.producerEpoch)
    batch.writeInt32BE(sender.sequence, BATCH_AT.firstSequence)
  })
}

/** Returns a modified copy with its length and CRC recomputed. */
export function changed(batch: Buffer, change: (copy: Buffer) => unknown): Buffer {
  const copy = Buffer.from(batch)
  copy.writeInt32BE(copy.length - BATCH_AT.leaderEpoch, BATCH_AT.length)
  change(copy)
  seal(copy)
  return copy
}

export const compressed = (batch: Buffer, codec: number, compress: (records: Buffer) => Buffer): Buffer =>
  changed(Buffer.concat([batch.subarray(0, KAFKA_HEADER_BYTES), compress(batch.subarray(KAFKA_HEADER_BYTES))]), (copy) =>
    copy.writeUInt16BE(codec, BATCH_AT.attributes),
  )

/** Splits the records field of a response into batches. */
export function* batchesIn(records: Buffer | readonly Buffer[] | null): Generator<Buffer> {
  const bytes = Buffer.isBuffer(records) ? records : Buffer.concat(records ?? [])
  for (let at = 0; at < bytes.length; ) {
    const end = at + BATCH_AT.leaderEpoch + bytes.readInt32BE(at + BATCH_AT.length)
    yield bytes.subarray(at, end)
    at = end
  }
}

export interface ReadMessage {
  readonly offset: number
  readonly timeMs: number
  readonly key: string | null
  readonly value: string | null
  /** Each header as 'name=value'. */
  readonly headers: readonly string[]
}

export function messagesIn(records: Buffer | readonly Buffer[] | null): readonly ReadMessage[] {
  const messages: ReadMessage[] = []
  for (const batch of batchesIn(records)) {
    const cursor = runSync(openRecords(new NodeCompression(), batch))
    const text = ({ isNull, start, end }: Span): string | null => (isNull ? null : cursor.bytes.toString('utf8', start, end))
    while (cursor.next()) {
      const headers: string[] = []
      while (cursor.nextHeader()) headers.push(`${text(cursor.headerName)}=${text(cursor.headerValue)}`)
      const offset = readInt64(batch, BATCH_AT.baseOffset) + cursor.offsetDelta
      messages.push({ offset, timeMs: cursor.timeMs, key: text(cursor.key), value: text(cursor.value), headers })
    }
  }
  return messages
}
