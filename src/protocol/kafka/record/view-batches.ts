// SPDX-License-Identifier: Apache-2.0
// Converts stored MQTT messages to Kafka batches for views: the topic becomes the key, the position the offset and the append time the
// timestamp. Results are cached, since several groups often read the same range.

import { must } from '#base/assert'
import { type CorrectedClock, correctedDeadline } from '#base/clock-correction'
import { IdleKeys } from '#base/collection/idle-keys'
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { isCopyTopic } from '#contract/record/copy-origin'
import { decodeMessageProperties } from '#contract/record/message-properties'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { encodeHeaders, KafkaBatchWriter } from './kafka-batch-writer.ts'
import { headersOf } from './property-mapping.ts'

/** A Kafka batch on its way to a consumer. */
export interface ServedBatch {
  /** Shared, so never modified. The base offset and the leader epoch in its header are meaningless. */
  readonly bytes: Buffer
  readonly baseOffset: Position
  /** The offset after the last record. */
  readonly end: Position
  readonly messages: number
  /** Set by the partition's reader. */
  readonly leaderEpoch?: number
}

/** Whether the consumer may read a record, which may be a copy of a message that it is denied. */
export type CopyFilter = (topic: string, headers: Buffer, position: Position) => boolean

interface Converted {
  readonly batches: readonly ServedBatch[]
  /** When the first of its messages expires. */
  readonly untilMs: number
  readonly sizeBytes: number
}

/** Batches stay small so that fetch size limits can be honoured. */
const BATCH_BYTES = 32 * 1024
const CACHE_BYTES_MAX = 16 * 1024 * 1024
/** Estimated overhead of a cache entry. */
const OVERHEAD_BYTES = 512

export class ViewBatches {
  readonly #cacheBytesMax: number
  readonly #cursor = new RecordCursor()
  readonly #writer = new KafkaBatchWriter()
  /** The oldest first. */
  readonly #cache = new Map<string, Converted>()
  #cacheBytes = 0
  readonly #clock: CorrectedClock
  readonly #idle: IdleKeys<string>
  /** The previous message's headers, which the next usually shares. */
  #last = { properties: Buffer.alloc(0), kind: -1, headers: Buffer.alloc(0) as Buffer }

  constructor(clock: Pick<Clock, 'monotonic' | 'expiry'>, cacheBytesMax = CACHE_BYTES_MAX) {
    this.#clock = clock
    this.#cacheBytesMax = cacheBytesMax
    this.#idle = new IdleKeys(clock, (key) => this.#drop(key))
  }

  /**
   * `batch`: as a read of `log` with the filter of the view has returned it. Messages that have expired at `nowMs` are left out. No
   * batch is empty, or spans a message that `mayRead` refuses.
   */
  of(viewId: string, log: LogId, batch: RecordBatch, nowMs: number, mayRead?: CopyFilter): readonly ServedBatch[] {
    // The result depends on the consumer, so it is not cached.
    if (batch.topics.some(isCopyTopic)) return this.#convert(batch, nowMs, mayRead).batches
    this.#cursor.reset(batch)
    this.#cursor.next()
    const first = this.#cursor.position
    let last = first
    // After a deletion, as many records from the same position may be different ones.
    while (this.#cursor.next()) last = this.#cursor.position
    const key = `${viewId}/${log}/${first}/${last}/${batch.recordCount}`
    this.#idle.touch(key)
    const known = this.#cache.get(key)
    if (known !== undefined && nowMs < known.untilMs) return known.batches
    const converted = this.#convert(batch, nowMs)
    this.#cache.set(key, converted)
    this.#cacheBytes += converted.sizeBytes - (known?.sizeBytes ?? 0)
    if (this.#cacheBytes > this.#cacheBytesMax) this.#evict()
    return converted.batches
  }

  /** Evicts a quarter at a time, because iterating a Map rescans its deleted leading slots. */
  #evict(): void {
    for (const key of this.#cache.keys()) {
      if (this.#cacheBytes <= 0.75 * this.#cacheBytesMax) return
      this.#drop(key)
    }
  }

  #drop(key: string): void {
    this.#cacheBytes -= this.#cache.get(key)?.sizeBytes ?? 0
    this.#cache.delete(key)
    this.#idle.forget(key)
  }

  #convert(batch: RecordBatch, nowMs: number, mayRead?: CopyFilter): Converted {
    const cursor = this.#cursor
    const writer = this.#writer
    const { bytes, appendTimeMs } = batch
    const keys = batch.topics.map((topic) => Buffer.from(topic))
    const batches: ServedBatch[] = []
    let untilMs = Number.POSITIVE_INFINITY
    let baseOffset = 0
    let end = 0
    const finish = (): void => {
      const messages = writer.count
      if (messages > 0) batches.push({ bytes: writer.finish(true), baseOffset, end, messages })
    }
    cursor.reset(batch)
    while (cursor.next()) {
      const expiryMs = correctedDeadline(this.#clock, cursor.expiryMs)
      if (expiryMs !== 0 && expiryMs <= nowMs) continue
      if (
        mayRead?.(batch.topics[cursor.topic] as string, bytes.subarray(cursor.headersStart, cursor.headersEnd), cursor.position) === false
      ) {
        finish()
        continue
      }
      if (expiryMs !== 0) untilMs = Math.min(untilMs, expiryMs)
      if (writer.size + cursor.end - cursor.start > BATCH_BYTES) finish()
      if (writer.count === 0) baseOffset = cursor.position
      end = cursor.position + 1
      const isTombstone = cursor.retain && cursor.payloadStart === cursor.end
      const key = must(keys[cursor.topic], 'a record has a topic of its batch')
      writer.add(
        cursor.position,
        appendTimeMs,
        key,
        isTombstone ? null : bytes.subarray(cursor.payloadStart, cursor.end),
        this.#headers(bytes),
      )
    }
    finish()
    return { batches, untilMs, sizeBytes: batches.reduce((sum, { bytes }) => sum + bytes.length, OVERHEAD_BYTES) }
  }

  /** Encodes the current record's headers. */
  #headers(bytes: Buffer): Buffer {
    const { headersStart, headersEnd, qos, retain } = this.#cursor
    const kind = 2 * qos + Number(retain)
    const last = this.#last
    const isAsLong = last.kind === kind && last.properties.length === headersEnd - headersStart
    if (isAsLong && (headersStart === headersEnd || last.properties.compare(bytes, headersStart, headersEnd) === 0)) return last.headers
    const properties = Buffer.from(bytes.subarray(headersStart, headersEnd))
    this.#last = { properties, kind, headers: encodeHeaders(headersOf(decodeMessageProperties(properties), qos, retain)) }
    return this.#last.headers
  }
}
