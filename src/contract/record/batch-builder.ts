// SPDX-License-Identifier: Apache-2.0
// Encodes record batches; `record-batch` defines the format. `append` and `build` are on the hot path, so they avoid Buffer methods,
// which validate their arguments and often call into C++.
import { assert } from '#base/assert'
import { BY_VIEW_MAX, CachedView, copyBytes, copyByViews, viewOf } from '#base/binary/byte-copier'
import { setUint16, writeUint64 } from '#base/binary/bytes'
import { BATCH_HEADER_BYTES, writeBatchHeader } from './batch-header.ts'
import { MARK_BYTES, type OriginMark, writeMark } from './origin-mark.ts'
import { PACKED_FIELDS_BYTES, type PackedFields, writePackedFields } from './packed-record.ts'
import {
  BATCH_TOPICS_MAX,
  ENTRY_SPARE_BYTES,
  ownCopy,
  PACKED_ATTRIBUTES,
  PUBLISHER_NONE,
  positionsAt,
  RECORD_HEADER_BYTES,
  RecordBatch,
  type RecordCursor,
} from './record-batch.ts'
import { ATTRIBUTE, optionalBytes, writeOptional } from './record-fields.ts'

const EMPTY = Buffer.alloc(0)
const EMPTY_VIEW = viewOf(EMPTY)
/** A larger buffer is released after a small batch, so that one large batch does not pin memory. */
const BUFFER_KEPT_BYTES_MAX = 128 * 1024
/** An allocation of its own costs a small batch more than all its other work. The slab is per builder, so one log's batches fill it. */
const SLAB = { bytes: 16 * 1024, batchBytesMax: 1024 } as const
/** Scanning this many topics costs less than building a Map of them. */
const SCANNED_TOPICS_MAX = 8

/** A reusable builder. It copies its input, so callers may reuse their buffers immediately. */
export class RecordBatchBuilder {
  /** Sets the flag of the same name on the current batch. */
  followsForwarded = false
  readonly #initialBytes: number
  /** Allocated by the first write, because every log owns several builders and may never use them. */
  #bytes: Buffer = EMPTY
  #view = EMPTY_VIEW
  #at = BATCH_HEADER_BYTES
  #recordCount = 0
  #qosMax = 0
  /** Union of the records' attributes. */
  #attributes = 0
  #topics: string[] = []
  /** Built once a batch has more than SCANNED_TOPICS_MAX topics. */
  #topicIndex: Map<string, number> | undefined
  /** Caches the last lookup: consecutive messages usually share a topic. */
  #lastTopic = 0
  readonly #source = new CachedView()
  #slab: Buffer = EMPTY
  #slabAt = 0

  constructor(initialBytes = 4096) {
    this.#initialBytes = initialBytes
  }

  get recordCount(): number {
    return this.#recordCount
  }

  /** Bytes so far, without the topics. */
  get size(): number {
    return this.#at
  }

  /** Index of a topic in the batch being built; -1 when no further topic fits. */
  topic(name: string): number {
    const last = this.#lastTopic
    return last < this.#topics.length && this.#topics[last] === name ? last : this.#findOrAddTopic(name)
  }

  #findOrAddTopic(name: string): number {
    const topics = this.#topics
    let index = this.#topicIndex === undefined ? topics.indexOf(name) : (this.#topicIndex.get(name) ?? -1)
    if (index < 0) {
      if (topics.length === BATCH_TOPICS_MAX) return -1
      index = topics.push(name) - 1
      if (index === SCANNED_TOPICS_MAX) this.#topicIndex = new Map(topics.map((topic, at) => [topic, at]))
      else this.#topicIndex?.set(name, index)
    }
    this.#lastTopic = index
    return index
  }

  /**
   * Appends a record with payload `source[start, end)` and returns its index. Pass `delta` only when copying with gaps. `key` (at most
   * KEY_BYTES_MAX) and `epoch` are written only if their attribute is set. `mark` must come with its attribute.
   */
  append(
    topic: number,
    attributes: number,
    publisher: number,
    expiryMs: number,
    sequence: number,
    headers: Buffer,
    source: Buffer,
    start: number,
    end: number,
    delta = this.#recordCount,
    key = EMPTY,
    epoch = 0,
    mark?: OriginMark,
  ): number {
    const payload = end - start
    const optional = attributes & ~(ATTRIBUTE.qosMask | ATTRIBUTE.retain)
    const fields = optional === 0 ? 0 : optionalBytes(optional, headers, key) + (mark === undefined ? 0 : MARK_BYTES)
    const length = RECORD_HEADER_BYTES + payload + fields
    const bytes = this.#reserve(length)
    const view = this.#view
    let at = this.#at
    view.setUint32(at, length)
    view.setUint32(at + 4, (topic << 16) | attributes)
    view.setUint32(at + 8, delta)
    view.setUint32(at + 12, publisher / 0x1_0000_0000)
    view.setUint32(at + 16, publisher)
    at += RECORD_HEADER_BYTES
    if (optional !== 0) at = writeOptional(bytes, at, optional, expiryMs, sequence, epoch, headers, key)
    if (mark !== undefined) at = writeMark(bytes, at, mark)
    const sourceView = payload > BY_VIEW_MAX ? undefined : this.#source.of(source)
    this.#at = sourceView === undefined ? copyBytes(bytes, at, source, start, end) : copyByViews(view, at, sourceView, start, end)
    this.#note(attributes)
    return this.#recordCount++
  }

  /** Appends a packed record. `delta` as in `append`. */
  appendPacked(topic: number, fields: PackedFields, payload: Buffer, delta = this.#recordCount): void {
    const length = packedRecordBytes(payload)
    writePackedRecord(this.#reserve(length), this.#at, { topic, delta }, fields, payload)
    this.#at += length
    this.#note(PACKED_ATTRIBUTES)
    this.#recordCount += fields.count
  }

  /** Appends a packed record with the headers of a shared partition (`shared-record`). */
  appendShared(topic: number, fields: PackedFields, headers: Buffer, payload: Buffer, delta = this.#recordCount): void {
    const length = packedRecordBytes(payload) + 4 + headers.length
    const bytes = this.#reserve(length)
    const at = this.#at
    const headersAt = at + packedRecordBytes(EMPTY) + 4
    writePackedRecord(bytes, at, { topic, delta }, fields, EMPTY)
    bytes.writeUInt32BE(length, at)
    bytes.writeUInt16BE(PACKED_ATTRIBUTES | ATTRIBUTE.headers, at + 6)
    bytes.writeUInt32BE(headers.length, headersAt - 4)
    bytes.set(headers, headersAt)
    bytes.set(payload, headersAt + headers.length)
    this.#at += length
    this.#note(PACKED_ATTRIBUTES)
    this.#recordCount += fields.count
  }

  #note(attributes: number): void {
    this.#attributes |= attributes
    const qos = attributes & ATTRIBUTE.qosMask
    if (qos > this.#qosMax) this.#qosMax = qos
  }

  /** Highest QoS among the records so far. */
  get qosMax(): number {
    return this.#qosMax
  }

  /** Makes an in-memory log keep this batch for later reads, even if it holds only QoS 0 records. */
  keep(): void {
    if (this.#qosMax === 0) this.#qosMax = 1
  }

  /** Copies the current record of `cursor`, a record of `batch`, keeping its distance to `basePosition`. */
  copy(batch: RecordBatch, cursor: RecordCursor, topic: number, basePosition: number): void {
    const length = cursor.end - cursor.start
    const bytes = this.#reserve(length)
    batch.bytes.copy(bytes, this.#at, cursor.start, cursor.end)
    bytes.writeUInt16BE(topic, this.#at + 4)
    bytes.writeUInt32BE(cursor.position - basePosition, this.#at + 8)
    this.#at += length
    this.#note(cursor.attributes)
    this.#recordCount += cursor.count
  }

  /** Copies the already validated records in `source[start, end)`, setting their topic and adding `shift` to their position deltas. */
  copySpan(source: Buffer, start: number, end: number, topic: number, shift: number): void {
    const bytes = this.#reserve(end - start)
    const last = this.#at + end - start
    source.copy(bytes, this.#at, start, end)
    const view = this.#view
    for (let at = this.#at; at < last; ) {
      view.setUint16(at + 4, topic)
      view.setUint32(at + 8, view.getUint32(at + 8) + shift)
      this.#note(view.getUint16(at + 6))
      const length = view.getUint32(at)
      assert(length >= RECORD_HEADER_BYTES && at + length <= last, 'copied records are contiguous')
      this.#recordCount += positionsAt(view, at)
      at += length
    }
    this.#at = last
  }

  /** Returns the batch with its CRC and resets the builder. */
  build(): RecordBatch {
    return this.#finish('own').seal()
  }

  /** Like `build`, for in-memory logs: the CRC is deferred until `seal`. */
  buildUnsealed(): RecordBatch {
    return this.#finish(this.#qosMax > 0 ? 'slab' : 'pool')
  }

  /** Node's buffer pool suits only a batch that is not kept, which would pin memory of others that no limit accounts for. */
  #finish(memory: 'own' | 'slab' | 'pool'): RecordBatch {
    assert(this.#recordCount > 0, 'a batch has at least one record')
    const recordsEnd = this.#at
    const topics = this.#topics
    for (let at = 0; at < topics.length; at++) this.#writeTopic(topics[at] as string)
    const size = this.#at
    const isCopied = size + (size >>> 3) < this.#bytes.length
    let bytes: Buffer
    let spareBytes = 0
    if (!isCopied) {
      bytes = this.#bytes.subarray(0, size)
      spareBytes = this.#bytes.length - size
    } else if (memory === 'pool') bytes = pooledCopy(this.#bytes, size)
    else if (memory === 'slab' && size <= SLAB.batchBytesMax) bytes = this.#slabCopy(size)
    else {
      spareBytes = ENTRY_SPARE_BYTES
      bytes = ownCopy(this.#bytes, size, spareBytes)
    }
    const content = { attributes: this.#attributes, qosMax: this.#qosMax, topicCount: topics.length, recordCount: this.#recordCount }
    writeBatchHeader(bytes, content, recordsEnd, this.followsForwarded)
    this.#reset(isCopied)
    return new RecordBatch(bytes, topics, spareBytes, false)
  }

  #slabCopy(size: number): Buffer {
    if (this.#slabAt + size > this.#slab.length) {
      this.#slab = Buffer.allocUnsafeSlow(SLAB.bytes)
      this.#slabAt = 0
    }
    const start = this.#slabAt
    this.#slabAt = copyBytes(this.#slab, start, this.#bytes, 0, size)
    return this.#slab.subarray(start, this.#slabAt)
  }

  #writeTopic(topic: string): void {
    const isAscii = this.#writeAscii(topic)
    const size = isAscii ? topic.length : Buffer.byteLength(topic)
    const bytes = this.#reserve(2 + size)
    if (!isAscii) bytes.write(topic, this.#at + 2, 'utf8')
    setUint16(bytes, this.#at, size)
    this.#at += 2 + size
  }

  /** Writes the topic after its length field. False if it is not ASCII. */
  #writeAscii(topic: string): boolean {
    const bytes = this.#reserve(2 + topic.length)
    const start = this.#at + 2
    let bits = 0
    for (let at = 0; at < topic.length; at++) {
      const code = topic.charCodeAt(at)
      bytes[start + at] = code
      bits |= code
    }
    return bits < 0x80
  }

  /** Unless copied, the buffer now belongs to the batch. Its replacement is sized for a similar batch. */
  #reset(copied: boolean): void {
    if (!copied || this.#bytes.length > BUFFER_KEPT_BYTES_MAX)
      this.#use(Buffer.allocUnsafeSlow(Math.max(4096, Math.min(this.#at + (this.#at >>> 2), 1 << 20))))
    this.#at = BATCH_HEADER_BYTES
    this.#recordCount = 0
    this.#qosMax = 0
    this.#attributes = 0
    this.followsForwarded = false
    this.#topics = []
    this.#topicIndex = undefined
    this.#source.forget()
  }

  #reserve(length: number): Buffer {
    if (this.#at + length > this.#bytes.length) this.#grow(length)
    return this.#bytes
  }

  #grow(length: number): void {
    const needed = this.#at + length
    const larger = Buffer.allocUnsafe(needed <= this.#initialBytes ? this.#initialBytes : Math.max(this.#bytes.length * 2, needed + 1024))
    this.#bytes.copy(larger, 0, 0, this.#at)
    this.#use(larger)
  }

  #use(bytes: Buffer): void {
    this.#bytes = bytes
    this.#view = viewOf(bytes)
  }
}

export const packedRecordBytes = (payload: Buffer): number => RECORD_HEADER_BYTES + PACKED_FIELDS_BYTES + payload.length

export function writePackedRecord(
  bytes: Buffer,
  at: number,
  { topic, delta }: { readonly topic: number; readonly delta: number },
  fields: PackedFields,
  payload: Buffer,
): void {
  bytes.writeUInt32BE(packedRecordBytes(payload), at)
  bytes.writeUInt16BE(topic, at + 4)
  bytes.writeUInt16BE(PACKED_ATTRIBUTES, at + 6)
  bytes.writeUInt32BE(delta, at + 8)
  writeUint64(bytes, PUBLISHER_NONE, at + 12)
  writePackedFields(bytes, at + RECORD_HEADER_BYTES, fields)
  payload.copy(bytes, at + RECORD_HEADER_BYTES + PACKED_FIELDS_BYTES)
}

function pooledCopy(bytes: Buffer, size: number): Buffer {
  const copy = Buffer.allocUnsafe(size)
  copyBytes(copy, 0, bytes, 0, size)
  return copy
}
