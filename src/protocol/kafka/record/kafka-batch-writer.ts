// SPDX-License-Identifier: Apache-2.0
// Reusable encoder of uncompressed record batches. The format is in `kafka-batch.ts`.
import { assert } from '#base/assert'
import { varintBytes, writeVarint, zigzag } from '#base/binary/varint'
import { BATCH_AT, BATCH_ATTRIBUTE, KAFKA_HEADER_BYTES, KAFKA_MAGIC, NONE, seal, writeInt64 } from './kafka-batch.ts'

export type Header = readonly [name: string, value: Buffer | string | null]

/** A larger buffer is dropped after use, so one large message does not pin memory. */
const BUFFER_BYTES = 128 * 1024

export class KafkaBatchWriter {
  #bytes = Buffer.allocUnsafe(KAFKA_HEADER_BYTES)
  #at = KAFKA_HEADER_BYTES
  #count = 0
  #baseOffset = 0
  #lastOffset = 0
  #baseMs = 0
  #newestMs = 0

  get count(): number {
    return this.#count
  }

  /** Bytes so far. */
  get size(): number {
    return this.#at
  }

  /** Offsets rise, and may have gaps. `headers`: from `encodeHeaders`. */
  add(offset: number, timeMs: number, key: Buffer | null, value: Buffer | null, headers: Buffer): void {
    if (this.#count++ === 0) {
      this.#baseOffset = offset
      this.#baseMs = this.#newestMs = timeMs
    }
    this.#lastOffset = offset
    this.#newestMs = Math.max(this.#newestMs, timeMs)
    const timeDelta = timeMs - this.#baseMs
    const offsetDelta = offset - this.#baseOffset
    const length = 1 + signedSize(timeDelta) + signedSize(offsetDelta) + spanSize(key) + spanSize(value) + headers.length
    const bytes = this.#reserve(signedSize(length) + length)
    let at = writeSigned(bytes, length, this.#at)
    bytes[at++] = 0
    at = writeSigned(bytes, offsetDelta, writeSigned(bytes, timeDelta, at))
    at = writeSpan(bytes, value, writeSpan(bytes, key, at))
    bytes.set(headers, at)
    this.#at = at + headers.length
  }

  /** Returns a copy of the batch and resets the writer. `isAppendTime` selects LogAppendTime. */
  finish(isAppendTime: boolean): Buffer {
    assert(this.#count > 0, 'a Kafka batch that is written has a record')
    const batch = Buffer.allocUnsafeSlow(this.#at)
    this.#bytes.copy(batch, 0, 0, this.#at)
    writeInt64(batch, this.#baseOffset, BATCH_AT.baseOffset)
    batch.writeInt32BE(batch.length - BATCH_AT.leaderEpoch, BATCH_AT.length)
    batch.writeInt32BE(NONE, BATCH_AT.leaderEpoch)
    batch[BATCH_AT.magic] = KAFKA_MAGIC
    batch.writeUInt16BE(isAppendTime ? BATCH_ATTRIBUTE.appendTime : 0, BATCH_AT.attributes)
    batch.writeInt32BE(this.#lastOffset - this.#baseOffset, BATCH_AT.lastOffsetDelta)
    writeInt64(batch, this.#baseMs, BATCH_AT.baseTime)
    writeInt64(batch, this.#newestMs, BATCH_AT.newestTime)
    // Producer, epoch and sequence are NONE.
    batch.fill(0xff, BATCH_AT.producer, BATCH_AT.count)
    batch.writeInt32BE(this.#count, BATCH_AT.count)
    seal(batch)
    if (this.#bytes.length > BUFFER_BYTES) this.#bytes = Buffer.allocUnsafe(BUFFER_BYTES)
    this.#at = KAFKA_HEADER_BYTES
    this.#count = 0
    return batch
  }

  #reserve(length: number): Buffer {
    if (this.#at + length <= this.#bytes.length) return this.#bytes
    const larger = Buffer.allocUnsafe(Math.max(BUFFER_BYTES, 2 * this.#bytes.length, this.#at + length))
    this.#bytes.copy(larger, 0, 0, this.#at)
    this.#bytes = larger
    return larger
  }
}

/** The headers of a record with their count. Records with equal headers can share the result. */
export function encodeHeaders(headers: readonly Header[]): Buffer {
  const spans = headers.flat().map((part) => (typeof part === 'string' ? Buffer.from(part) : part))
  const bytes = Buffer.allocUnsafe(spans.reduce((sum, span) => sum + spanSize(span), signedSize(headers.length)))
  let at = writeSigned(bytes, headers.length, 0)
  for (const span of spans) at = writeSpan(bytes, span, at)
  return bytes
}

const signedSize = (value: number): number => varintBytes(zigzag(value))

/** Returns where it ends. */
const writeSigned = (bytes: Buffer, value: number, start: number): number => writeVarint(bytes, zigzag(value), start)

const spanSize = (span: Buffer | null): number => (span === null ? 1 : signedSize(span.length) + span.length)

function writeSpan(bytes: Buffer, span: Buffer | null, start: number): number {
  if (span === null) return writeSigned(bytes, NONE, start)
  const at = writeSigned(bytes, span.length, start)
  bytes.set(span, at)
  return at + span.length
}
