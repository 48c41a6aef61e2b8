// SPDX-License-Identifier: Apache-2.0
// A record buffered for a sink. The payload is a copy, so that a waiting record does not pin a log page in memory.

import { valueOrUndefined } from '#base/value/json'
import type { Value } from '#base/value/value'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MessageProperties } from '#contract/client/message-client'
import type { RecordAuthor } from '#contract/record/record-author'
import type { SinkRecord } from '../sink/sink.ts'

/** Context shared by all records of a connector. */
export interface RecordContext {
  /** The record id prefix, generated once per cluster. */
  readonly cluster: string
  /** The id prefix of a record that was stored before a restore. */
  inheritedPrefix?(log: LogId, position: Position): string | undefined
  decode(headers: Buffer): MessageProperties
}

/** Tracks the completion of records from one log or replay. */
export interface Origin {
  readonly log: LogId
  /** Called in log order. */
  start(record: StoredRecord): void
  finish(record: StoredRecord): void
  /** The records are replayed dead letters. */
  readonly isReplay?: boolean
}

const NOTHING: Readonly<Record<string, unknown>> = Object.freeze({})
const UNPARSED = Symbol('unparsed')
/** Approximate memory per record, excluding payload and headers. */
const OVERHEAD_BYTES = 400

export class StoredRecord implements SinkRecord {
  readonly origin: Origin
  readonly position: Position
  readonly topic: string
  readonly payload: Buffer
  readonly timeMs: number
  readonly qos: number
  readonly retain: boolean
  readonly expiryMs: number | undefined
  readonly publisher: number | undefined
  readonly author: RecordAuthor | undefined
  fields = NOTHING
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
  readonly #frame: RecordContext
  readonly #headers: Buffer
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
    this.#headers = headers
    this.timeMs = stored.timeMs
    this.qos = stored.qos
    this.retain = stored.retain
    this.expiryMs = stored.expiryMs
    this.publisher = stored.publisher
    this.author = stored.author
  }

  get id(): string {
    const prefix = this.#frame.inheritedPrefix?.(this.origin.log, this.position) ?? this.#frame.cluster
    return `${prefix}-${this.origin.log}-${this.position}`
  }

  get properties(): MessageProperties {
    return this.#headers.length === 0 ? NOTHING : this.#frame.decode(this.#headers)
  }

  get json(): Value | undefined {
    if (this.#json === UNPARSED) this.#json = valueOrUndefined(this.payload)
    return this.#json
  }

  /** Frees the parsed payload while the record is queued. It is parsed again on demand. */
  forgetJson(): void {
    this.#json = UNPARSED
  }

  /** Approximate memory use. */
  get sizeBytes(): number {
    const authorBytes = (this.author?.clientId?.length ?? 0) + (this.author?.userName?.length ?? 0)
    return OVERHEAD_BYTES + authorBytes + this.payload.length + this.#headers.length
  }
}
