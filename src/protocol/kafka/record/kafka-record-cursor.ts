// SPDX-License-Identifier: Apache-2.0
// Steps over the records of a Kafka batch, and over the headers of each, without allocating. `kafka-batch` has the grammar.

import type { Sliced } from '#base/async/slicer'
import { SLICE_BYTES } from '#base/compression/output'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Compression } from '#base/port/compression'
import { type DecompressOptions, decompress } from './compression/decompress.ts'
import { attributesOf, BATCH_AT, BATCH_ATTRIBUTE, codecOf, KAFKA_HEADER_BYTES, readInt64 } from './kafka-batch.ts'

const VARINT_BYTES_MAX = 10

/** A range of the cursor's bytes: a key, value or header name. */
export class Span {
  start = 0
  end = 0
  /** A null is empty too. */
  isNull = true
}

/** `batch` has a whole header. Throws invalid and tooLarge. */
export function* openRecords(compression: Compression, batch: Buffer, options?: DecompressOptions): Sliced<KafkaRecordCursor> {
  return new KafkaRecordCursor(batch, yield* decompress(compression, codecOf(batch), batch.subarray(KAFKA_HEADER_BYTES), options))
}

/** All methods throw invalid for malformed records. */
export class KafkaRecordCursor {
  /** The records, decompressed. */
  readonly bytes: Buffer
  readonly #baseMs: number
  /** Set for LogAppendTime batches. */
  readonly #appendTimeMs: number | undefined
  readonly #lastOffsetDelta: number
  #recordsLeft: number
  #headersLeft = 0
  #at = 0
  #sliceStart = 0
  /** Where the current record begins, with its length, and ends. */
  start = 0
  end = 0
  /** Strictly increasing, up to the batch's last offset delta. */
  offsetDelta = -1
  timeMs = 0
  readonly key = new Span()
  readonly value = new Span()
  /** The current header. */
  readonly headerName = new Span()
  readonly headerValue = new Span()

  constructor(batch: Buffer, records: Buffer) {
    this.bytes = records
    this.#baseMs = readInt64(batch, BATCH_AT.baseTime)
    this.#appendTimeMs = attributesOf(batch) & BATCH_ATTRIBUTE.appendTime ? readInt64(batch, BATCH_AT.newestTime) : undefined
    this.#lastOffsetDelta = batch.readInt32BE(BATCH_AT.lastOffsetDelta)
    this.#recordsLeft = batch.readInt32BE(BATCH_AT.count)
  }

  /** Moves to the next record; false at the end. */
  next(): boolean {
    this.start = this.#at = this.end
    if (this.#recordsLeft <= 0) {
      if (this.end < this.bytes.length) throw malformed('bytes follow the last record')
      return false
    }
    this.#recordsLeft--
    this.end = this.bytes.length
    const length = this.#varint()
    if (length < 1 || length > this.end - this.#at) throw malformed('a record runs past the end of its batch')
    this.end = this.#at + length
    this.#at++
    const timeMs = this.#baseMs + this.#varint()
    this.timeMs = this.#appendTimeMs ?? timeMs
    const offsetDelta = this.#varint()
    if (offsetDelta <= this.offsetDelta || offsetDelta > this.#lastOffsetDelta) throw malformed('the offsets of its records do not rise')
    this.offsetDelta = offsetDelta
    this.#span(this.key)
    this.#span(this.value)
    this.#headersLeft = this.#varint()
    if (this.#headersLeft < 0) throw malformed('a record has a negative number of headers')
    return true
  }

  /** Moves to the next header of the current record; false at the end. */
  nextHeader(): boolean {
    if (this.#headersLeft === 0) {
      if (this.#at < this.end) throw malformed('bytes follow the headers of a record')
      return false
    }
    this.#headersLeft--
    this.#span(this.headerName)
    if (this.headerName.isNull) throw malformed('a header has no name')
    this.#span(this.headerValue)
    return true
  }

  /** True once for every `sliceBytes` that the cursor has passed: the caller then yields. */
  endsSlice(sliceBytes = SLICE_BYTES): boolean {
    if (this.#at - this.#sliceStart < sliceBytes) return false
    this.#sliceStart = this.#at
    return true
  }

  #span(span: Span): void {
    const length = this.#varint()
    if (length > this.end - this.#at) throw malformed('a key, value or header runs past the end of its record')
    span.isNull = length < 0
    span.start = this.#at
    if (length > 0) this.#at += length
    span.end = this.#at
  }

  /** Nearly all have one or two bytes, which need no floating point. */
  #varint(): number {
    const at = this.#at
    if (at + 2 > this.end) return this.#longVarint()
    const first = this.bytes[at] as number
    const second = first < 0x80 ? 0 : (this.bytes[at + 1] as number)
    if (second >= 0x80) return this.#longVarint()
    this.#at = at + 1 + (first >>> 7)
    const zigzag = (first & 0x7f) | (second << 7)
    return (zigzag >>> 1) ^ -(zigzag & 1)
  }

  #longVarint(): number {
    const { bytes } = this
    const limit = Math.min(this.end, this.#at + VARINT_BYTES_MAX)
    const isNegative = this.#at < limit && ((bytes[this.#at] as number) & 1) === 1
    let zigzag = 0
    for (let factor = 1; this.#at < limit; factor *= 128) {
      const byte = bytes[this.#at++] as number
      zigzag += (byte & 0x7f) * factor
      if (byte < 0x80) return isNegative ? -(zigzag + 1) / 2 : zigzag / 2
    }
    throw malformed('a number runs past the end of its record')
  }
}

const malformed = (why: string): PlatformError => new PlatformError(ERROR_CODES.invalid, `a batch of records is malformed: ${why}`)
