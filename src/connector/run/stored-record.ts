// SPDX-License-Identifier: Apache-2.0
// A record buffered for a sink. The payload is a copy, so that a waiting record does not pin a log page in memory.

import type { Value } from '#base/value/value'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MessageProperties } from '#contract/client/message-client'
import { jsonOf, type PayloadType } from '#contract/record/payload'
import type { RecordAuthor } from '#contract/record/record-author'
import type { Output } from '../definition/transform.ts'
import type { InputPlace, SinkRecord } from '../sink/sink.ts'

/** Context shared by all records of a connector. */
export interface RecordContext {
  /** The record id prefix, generated once per cluster. */
  readonly cluster: string
  /** The id prefix of a record that was stored before a restore. */
  inheritedPrefix?(log: LogId, position: Position): string | undefined
  decode(headers: Buffer): MessageProperties
  /** Distinguishes the origins of records whose positions the cluster has assigned again. */
  readonly generation?: number | undefined
}

/** Tracks the completion of records from one log or replay. */
export interface Origin {
  readonly log: LogId
  /** Called in log order. */
  start(record: StoredRecord): void
  finish(record: StoredRecord): void
  /** Called instead of `start` for an input without an output. */
  skip?(record: StoredRecord): void
  /** All records before this position are finished. Undefined for replayed dead letters. */
  readonly finishedUpTo?: Position
  /** The records are replayed dead letters. */
  readonly isReplay?: boolean
}

const NOTHING: Readonly<Record<string, unknown>> = Object.freeze({})
const UNPARSED = Symbol('unparsed')
/** Approximate memory per record, excluding payload and headers. */
const OVERHEAD_BYTES = 400
/** Approximate memory of a parsed payload, per byte of the original. */
const PARSED_FACTOR = 8

export class StoredRecord implements SinkRecord {
  readonly origin: Origin
  readonly position: Position
  readonly topic: string
  readonly payload: Buffer
  readonly headers: Buffer
  readonly timeMs: number
  readonly qos: number
  readonly retain: boolean
  readonly expiryMs: number | undefined
  readonly publisher: number | undefined
  readonly author: RecordAuthor | undefined
  fields = NOTHING
  /** Must be set before `json` is read. */
  payloadType: PayloadType | undefined
  /** Set for an output of `decode` or `each`: the stored message, which is what a dead letter keeps. */
  original: StoredRecord | undefined
  /** The element of `each`. In a replayed dead letter, the one that was refused. */
  index: number | undefined
  whole: Value | undefined
  parent: SinkRecord | undefined
  isJson: boolean | undefined
  /** Hash of the ordering key. */
  keyHash = 0
  /** When the record entered its lane, on the monotonic clock. */
  queuedMs = 0
  /** Why `where`, `set` or `key` could not be evaluated. */
  failure: string | undefined
  /** Written or dead-lettered. */
  isDone = false
  /** Dead-lettered. */
  isRefused = false
  /** Finished without being sent. */
  isSkipped = false
  /** The inputs without an output between this record and the next buffered one of its log. */
  filteredAfter = 0
  readonly #frame: RecordContext
  /** The memory that a message's outputs share, which the last of them accounts for. */
  #sharedBytes = 0
  #json: Value | undefined | typeof UNPARSED = UNPARSED

  constructor(
    frame: RecordContext,
    origin: Origin,
    position: Position,
    topic: string,
    payload: Buffer,
    headers: Buffer,
    stored: Pick<SinkRecord, 'timeMs' | 'qos' | 'retain' | 'expiryMs' | 'publisher' | 'author'>,
  ) {
    this.#frame = frame
    this.origin = origin
    this.position = position
    this.topic = topic
    this.payload = payload
    this.headers = headers
    this.timeMs = stored.timeMs
    this.qos = stored.qos
    this.retain = stored.retain
    this.expiryMs = stored.expiryMs
    this.publisher = stored.publisher
    this.author = stored.author
  }

  get id(): string {
    return `${this.#source}-${this.position}${this.index === undefined ? '' : `.${this.index}`}`
  }

  get input(): InputPlace | undefined {
    const floor = this.origin.finishedUpTo
    if (floor === undefined) return undefined
    const { generation = 0 } = this.#frame
    const source = generation > 0 ? `${this.#source}.${generation}` : this.#source
    return { source, position: this.position, index: this.index ?? 0, floor: Math.min(floor, this.position) }
  }

  get #source(): string {
    return `${this.#frame.inheritedPrefix?.(this.origin.log, this.position) ?? this.#frame.cluster}-${this.origin.log}`
  }

  get properties(): MessageProperties {
    const properties = this.headers.length === 0 ? NOTHING : this.#frame.decode(this.headers)
    const isRewritten = 'contentType' in properties && this.original !== undefined && this.payload !== this.original.payload
    return isRewritten ? { ...properties, contentType: 'application/json' } : properties
  }

  /** The records that a sink gets for this message. */
  derive(outputs: readonly Output[]): readonly StoredRecord[] {
    return outputs.map(({ index, payload, payloadType, json, whole, parent, fields }, at) => {
      const record = new StoredRecord(this.#frame, this.origin, this.position, this.topic, payload, this.headers, this)
      record.original = this
      record.index = index
      record.whole = whole
      record.parent = parent
      record.payloadType = payloadType
      record.fields = fields
      record.#json = json
      if (at === outputs.length - 1) record.#sharedBytes = this.sizeBytes * (whole === undefined ? 1 : PARSED_FACTOR)
      return record
    })
  }

  get json(): Value | undefined {
    if (this.#json === UNPARSED) this.#json = jsonOf(this)
    return this.#json
  }

  /** Frees the parsed payload while the record is queued. It is parsed again on demand. */
  forgetJson(): void {
    if (this.whole === undefined) this.#json = UNPARSED
  }

  /** Approximate memory use. */
  get sizeBytes(): number {
    const authorBytes = (this.author?.clientId?.length ?? 0) + (this.author?.userName?.length ?? 0)
    return OVERHEAD_BYTES + this.#sharedBytes + authorBytes + (this.parent ?? this).payload.length + this.headers.length
  }
}
