// SPDX-License-Identifier: Apache-2.0
// The record batch format. The ingress broker encodes a message once; it is replicated and stored in that form until delivery.
//
//   batch   := header records topics
//   header  := magic u32 | length u32 | crc32c u32 | base position u64 | append time u64 | term u64          set by the leader: the last three
//              version u8 | flags u8 | topic count u16 | record count u32 | records length u32               48 bytes
//   record  := length u32 | topic u16 | attributes u16 | position delta u32 | publisher u64                  20 bytes
//              (packed [headers length u32, headers] | [expiry u64] [sequence u32] [epoch u64] [headers length u32, headers] [key length u16, key] [mark]) payload
//   packed  := count u32 | newest time u64 | producer u64 | first sequence u32 | producer epoch u16 | transaction u16
//   topics  := (length u16, UTF-8)*
//
//   flags   := bit 0: a record enters the retained view | bit 1: a record has a sequence | bit 2: a record has a key | bit 3: forwarded by another node | bits 4-5: highest QoS
//              | bit 6: a record must come before the will of its connection | bit 7: earlier messages of one of its topics were forwarded without being stored
//
// The CRC covers everything from `version` on: what the ingress broker wrote. All integers are big-endian; `length` counts
// from the start of its own structure. `topic` is an index into the batch's own topics. `record count` counts positions: a packed record has many.
// The version is 1, plus 1 with a packed record, plus 2 with an external one, plus 4 with a marked one (`origin-mark`).

import { viewOf } from '#base/binary/byte-copier'
import { getUint16, getUint32, readUint64, setUint32, writeUint64 } from '#base/binary/bytes'
import { crc32c } from '#base/binary/crc32c'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { AT, BATCH_FLAG, BATCH_HEADER_BYTES, BATCH_MAGIC, BATCH_VERSION, BATCH_VERSION_MAX, VERSION_STEP } from './batch-header.ts'
import { isCopyTopic } from './copy-origin.ts'
import { MARK_BYTES, markOf } from './origin-mark.ts'
import { hasTransactionAt, isMisplacedAt, PACKED_FIELDS_BYTES, type PackedFields, readPackedFields } from './packed-record.ts'
import { ATTRIBUTE } from './record-fields.ts'

export { ATTRIBUTE, BATCH_FLAG, BATCH_HEADER_BYTES, BATCH_MAGIC, BATCH_VERSION }

export const RECORD_HEADER_BYTES = 20
/** Spare bytes after each built batch, so that the log entry's trailer can be added without a copy. */
export const ENTRY_SPARE_BYTES = 24
/** A packed record is delivered at QoS 1. */
export const PACKED_ATTRIBUTES = ATTRIBUTE.packed | 1
/** Limited by the 16-bit topic index. */
export const BATCH_TOPICS_MAX = 0xffff

/** Limited by the 16-bit key length. */
export const KEY_BYTES_MAX = 0xffff

/** The publisher id of messages that the server generates. */
export const PUBLISHER_NONE = 0

/** An encoded batch. Immutable but for its CRC and the three fields that the leader sets when it appends. */
export class RecordBatch {
  readonly bytes: Buffer
  readonly recordCount: number
  readonly topics: readonly string[]
  /** Unused bytes after `bytes` in the same allocation. */
  readonly spareBytes: number
  /** Whether one of the topics holds dead letters, whose delivery needs a further permission check. */
  readonly hasCopies: boolean
  /** How long the producer waits for the outcome of appending this batch; 0 if it does not say. Not part of `bytes`. */
  appendTimeoutMs = 0
  #isSealed: boolean
  #view: DataView | undefined
  /** Offset of each topic's length field. */
  #topicOffsets: readonly number[] | undefined

  /** Wraps trusted bytes. Use `parse` for data from a disk or a peer. */
  constructor(bytes: Buffer, topics: readonly string[], spareBytes = 0, isSealed = true) {
    this.bytes = bytes
    this.recordCount = getUint32(bytes, AT.recordCount)
    this.topics = topics
    this.hasCopies = topics.some(isCopyTopic)
    this.spareBytes = spareBytes
    this.#isSealed = isSealed
  }

  /** A cached DataView of `bytes`. */
  get view(): DataView {
    this.#view ??= viewOf(this.bytes)
    return this.#view
  }

  /** Offset of a topic in `bytes`: a 16-bit length followed by UTF-8. */
  topicOffset(index: number): number {
    this.#topicOffsets ??= topicOffsetsOf(this)
    return this.#topicOffsets[index] as number
  }

  get basePosition(): number {
    return readUint64(this.bytes, AT.basePosition)
  }

  get appendTimeMs(): number {
    return readUint64(this.bytes, AT.appendTime)
  }

  get term(): number {
    return readUint64(this.bytes, AT.term)
  }

  get hasRetained(): boolean {
    return ((this.bytes[AT.flags] as number) & BATCH_FLAG.retained) !== 0
  }

  get hasSequences(): boolean {
    return ((this.bytes[AT.flags] as number) & BATCH_FLAG.sequences) !== 0
  }

  get hasKeys(): boolean {
    return ((this.bytes[AT.flags] as number) & BATCH_FLAG.keys) !== 0
  }

  /** Whether any record must precede its connection's will message. */
  get hasBeforeWill(): boolean {
    return ((this.bytes[AT.flags] as number) & BATCH_FLAG.beforeWill) !== 0
  }

  /** Whether earlier messages on one of the topics were forwarded without being stored, and may still be in flight to other nodes. */
  get followsForwarded(): boolean {
    return ((this.bytes[AT.flags] as number) & BATCH_FLAG.followsForwarded) !== 0
  }

  get hasPacked(): boolean {
    return (((this.bytes[AT.version] as number) - BATCH_VERSION) & VERSION_STEP.packed) !== 0
  }

  /** Whether a record may hold a pointer in place of its payload. The engine hands no such batch to its clients. */
  get hasPointers(): boolean {
    return (((this.bytes[AT.version] as number) - BATCH_VERSION) & VERSION_STEP.external) !== 0
  }

  get hasMarks(): boolean {
    return (((this.bytes[AT.version] as number) - BATCH_VERSION) & VERSION_STEP.mark) !== 0
  }

  /** Whether an appended batch is part of a transaction. Such a batch has one packed record. */
  get isTransactional(): boolean {
    if (!this.hasPacked || (getUint16(this.bytes, BATCH_HEADER_BYTES + 6) & ATTRIBUTE.packed) === 0) return false
    return hasTransactionAt(this.bytes, BATCH_HEADER_BYTES + RECORD_HEADER_BYTES)
  }

  /** Whether a batch to append is a copied record that does not belong at this position. */
  isMisplacedAt(position: number): boolean {
    if (!this.hasPacked || (getUint16(this.bytes, BATCH_HEADER_BYTES + 6) & ATTRIBUTE.packed) === 0) return false
    return isMisplacedAt(this.bytes, BATCH_HEADER_BYTES + RECORD_HEADER_BYTES, position)
  }

  /** The highest QoS of the records; at least 1 if the builder's `keep` was called. */
  get qosMax(): number {
    return ((this.bytes[AT.flags] as number) >>> BATCH_FLAG.qosShift) & ATTRIBUTE.qosMask
  }

  /** Where the records end and the topics begin. */
  get recordsEnd(): number {
    return BATCH_HEADER_BYTES + getUint32(this.bytes, AT.recordsLength)
  }

  /** Copies the batch into its own allocation, followed by `spareBytes`. */
  copy(spareBytes = 0): RecordBatch {
    return new RecordBatch(ownCopy(this.bytes, this.bytes.length, spareBytes), this.topics, spareBytes, this.#isSealed)
  }

  /** Computes the CRC if it is missing. An in-memory batch needs one only when it leaves the process. */
  seal(): this {
    if (!this.#isSealed) setUint32(this.bytes, AT.crc, crc32c(this.bytes, 0, AT.checked))
    this.#isSealed = true
    return this
  }

  /** Sets the fields that the leader assigns, which the CRC does not cover. */
  stamp(basePosition: number, appendTimeMs: number, term: number): void {
    writeUint64(this.bytes, basePosition, AT.basePosition)
    writeUint64(this.bytes, appendTimeMs, AT.appendTime)
    writeUint64(this.bytes, term, AT.term)
  }

  get isForwarded(): boolean {
    return ((this.bytes[AT.flags] as number) & BATCH_FLAG.forwarded) !== 0
  }

  /** Marks a forwarded copy. Sequences and retained values remain the ingress node's responsibility. */
  markForwarded(): void {
    this.bytes[AT.flags] = ((this.bytes[AT.flags] as number) & ~(BATCH_FLAG.retained | BATCH_FLAG.sequences)) | BATCH_FLAG.forwarded
    this.#isSealed = false
  }

  /** Validates length, version, CRC and structure. Throws dataDamaged or dataVersion. */
  static parse(bytes: Buffer): RecordBatch {
    checkHeader(bytes)
    if (bytes.readUInt32BE(AT.crc) !== crc32c(bytes, 0, AT.checked)) throw corrupt('the CRC does not match the content')
    return new RecordBatch(bytes, parseTopics(bytes))
  }

  /** `parse` for a batch that a peer wants appended. Also checks every record: a malformed one would stop each replica that applies it. */
  static parseForAppend(bytes: Buffer): RecordBatch {
    const batch = RecordBatch.parse(bytes)
    try {
      checkRecords(batch)
    } catch (error) {
      throw error instanceof RangeError ? corrupt('the fields of a record run past the end of the batch') : error
    }
    return batch
  }

  /** `parse` without the CRC check, for bytes that an enclosing checksum has just verified. */
  static parseVerified(bytes: Buffer): RecordBatch {
    checkHeader(bytes)
    return new RecordBatch(bytes, parseTopics(bytes))
  }
}

/** The length declared in the batch header, or `bytes.length` if the header is incomplete. */
export const batchLengthOf = (bytes: Buffer): number => (bytes.length < BATCH_HEADER_BYTES ? bytes.length : bytes.readUInt32BE(AT.length))

function checkHeader(bytes: Buffer): void {
  if (bytes.length < BATCH_HEADER_BYTES) throw corrupt(`${bytes.length} bytes are too few for a batch header`)
  if (bytes.readUInt32BE(AT.magic) !== BATCH_MAGIC) throw corrupt('no record batch begins here')
  if (bytes.readUInt32BE(AT.length) !== bytes.length) throw corrupt('the length in the header is not the length of the batch')
  const version = bytes[AT.version] as number
  if (version < BATCH_VERSION || version > BATCH_VERSION_MAX)
    throw new PlatformError(ERROR_CODES.dataVersion, `record batch format ${version} is not supported by this version`)
}

function checkRecords(batch: RecordBatch): void {
  const cursor = new RecordCursor()
  const { view, topics, hasPacked, hasPointers } = batch
  let count = 0
  for (cursor.reset(batch); cursor.next(); count += cursor.count) {
    if (cursor.topic >= topics.length) throw corrupt('a record names a topic that the batch lacks')
    const delta = view.getUint32(cursor.start + 8)
    if (cursor.count === 0 || delta !== count) throw corrupt('the positions of the records are not consecutive')
    if (!hasPacked && cursor.attributes & ATTRIBUTE.packed) throw corrupt('a packed record is in a batch of version 1')
    if (!hasPointers && cursor.attributes & ATTRIBUTE.external) throw corrupt('an external record is in a batch of version 1 or 2')
    const mark = markOf(batch.bytes, cursor)
    if (mark !== undefined && !(batch.hasMarks && mark.floor <= mark.position && mark.origin >= 0))
      throw corrupt('a record has an invalid origin mark')
  }
  if (count === 0 || count !== batch.recordCount) throw corrupt('the record count does not match the records')
}

function parseTopics(bytes: Buffer): string[] {
  const topics: string[] = []
  let at = BATCH_HEADER_BYTES + bytes.readUInt32BE(AT.recordsLength)
  for (let left = bytes.readUInt16BE(AT.topicCount); left > 0; left--) {
    if (at + 2 > bytes.length) throw corrupt('the topics run past the end of the batch')
    const end = at + 2 + bytes.readUInt16BE(at)
    if (end > bytes.length) throw corrupt('a topic runs past the end of the batch')
    topics.push(bytes.toString('utf8', at + 2, end))
    at = end
  }
  if (at !== bytes.length) throw corrupt('bytes follow the topics')
  return topics
}

function topicOffsetsOf({ bytes, topics, recordsEnd }: RecordBatch): readonly number[] {
  const offsets: number[] = []
  for (let at = recordsEnd; offsets.length < topics.length; at += 2 + getUint16(bytes, at)) offsets.push(at)
  return offsets
}

/** Length of the record at offset `at`. Throws dataDamaged if it is out of bounds. */
export function recordLengthAt(view: DataView, at: number, recordsEnd: number): number {
  const length = at + RECORD_HEADER_BYTES <= recordsEnd ? view.getUint32(at) : 0
  if (length < RECORD_HEADER_BYTES || at + length > recordsEnd) throw corrupt('a record runs past the end of its batch')
  return length
}

/** Number of log positions that the record at offset `at` occupies. */
export const positionsAt = (view: DataView, at: number): number =>
  view.getUint16(at + 6) & ATTRIBUTE.packed ? view.getUint32(at + RECORD_HEADER_BYTES) : 1

const corrupt = (what: string): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, `record batch: ${what}`)

/**
 * An allocation-free iterator whose fields describe the current record. It pins the last batch passed to `reset`, so numerous objects
 * such as sessions should not own one.
 */
export class RecordCursor {
  #bytes: Buffer = EMPTY
  #view = NO_VIEW
  #base = 0
  #next = 0
  #end = 0
  /** Start of the record in the batch's bytes. */
  start = 0
  /** End of the record, and of its payload. */
  end = 0
  /** Index into the batch's topics. */
  topic = 0
  attributes = 0
  position = 0
  /** Positions occupied; more than one only for a packed record. */
  count = 1
  publisher = 0
  expiryMs = 0
  sequence = -1
  /** 0 for none. */
  epoch = 0
  headersStart = 0
  headersEnd = 0
  /** The key's range. `attributes` distinguishes an empty key from none. */
  keyStart = 0
  keyEnd = 0
  payloadStart = 0

  reset(batch: RecordBatch): void {
    this.#bytes = batch.bytes
    this.#view = batch.view
    this.#base = batch.basePosition
    this.#next = BATCH_HEADER_BYTES
    this.#end = batch.recordsEnd
  }

  get qos(): number {
    return this.attributes & ATTRIBUTE.qosMask
  }

  get retain(): boolean {
    return (this.attributes & ATTRIBUTE.retain) !== 0
  }

  /** Undefined unless the record is packed. */
  get packed(): PackedFields | undefined {
    return this.attributes & ATTRIBUTE.packed ? readPackedFields(this.#bytes, this.start + RECORD_HEADER_BYTES) : undefined
  }

  /** Advances to the next record; false at the end. Throws dataDamaged on an invalid length. */
  next(): boolean {
    const at = this.#next
    if (at >= this.#end) return false
    const view = this.#view
    this.end = this.#next = at + recordLengthAt(view, at, this.#end)
    this.start = at
    this.topic = view.getUint16(at + 4)
    const attributes = view.getUint16(at + 6)
    this.attributes = attributes
    this.position = this.#base + view.getUint32(at + 8)
    this.publisher = view.getUint32(at + 12) * 0x1_0000_0000 + view.getUint32(at + 16)
    let body = at + RECORD_HEADER_BYTES
    this.count = 1
    this.expiryMs = 0
    this.sequence = -1
    this.epoch = 0
    if ((attributes & ~(ATTRIBUTE.qosMask | ATTRIBUTE.retain)) !== 0) body = this.#readOptional(body, attributes)
    else this.headersStart = this.headersEnd = this.keyStart = this.keyEnd = body
    if (body > this.end) throw corrupt('the fields of a record run past its end')
    this.payloadStart = body
    return true
  }

  #readOptional(from: number, attributes: number): number {
    const bytes = this.#bytes
    let at = from
    if (attributes & ATTRIBUTE.packed) {
      this.count = bytes.readUInt32BE(at)
      at += PACKED_FIELDS_BYTES
    }
    if (attributes & ATTRIBUTE.expiry) {
      this.expiryMs = readUint64(bytes, at)
      at += 8
    }
    if (attributes & ATTRIBUTE.sequence) {
      this.sequence = bytes.readUInt32BE(at)
      at += 4
    }
    if (attributes & ATTRIBUTE.epoch) {
      this.epoch = readUint64(bytes, at)
      at += 8
    }
    this.headersStart = at
    if (attributes & ATTRIBUTE.headers) {
      this.headersStart = at + 4
      at += 4 + bytes.readUInt32BE(at)
    }
    this.headersEnd = this.keyStart = at
    if (attributes & ATTRIBUTE.key) {
      this.keyStart = at + 2
      at += 2 + bytes.readUInt16BE(at)
    }
    this.keyEnd = at
    return attributes & ATTRIBUTE.mark ? at + MARK_BYTES : at
  }
}

const EMPTY = Buffer.alloc(0)
export const NO_VIEW = viewOf(EMPTY)

export function ownCopy(bytes: Buffer, size: number, spareBytes: number): Buffer {
  const memory = Buffer.allocUnsafeSlow(size + spareBytes)
  bytes.copy(memory, 0, 0, size)
  return memory.subarray(0, size)
}
