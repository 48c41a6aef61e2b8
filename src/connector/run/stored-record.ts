// SPDX-License-Identifier: Apache-2.0
// A record that was read from a log for a connector. It is in memory until the target has it, so its payload is a copy and holds no page of the log.
import { valueOrUndefined } from '#base/value/json'
import type { Value } from '#base/value/value'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MessageProperties } from '#contract/client/message-client'
import type { SinkRecord } from '../sink/sink.ts'

/** What is the same for all records of a connector. */
export interface RecordFrame {
  /** What ids begin with: drawn once for each cluster. */
  readonly cluster: string
  /** The id prefix of a record that was stored before a restore. */
  inheritedPrefix?(log: LogId, position: Position): string | undefined
  decode(headers: Buffer): MessageProperties
}

/** The log that records come from. It is told what becomes of them. */
export interface Origin {
  readonly log: LogId
  /** In the order of the log. */
  begin(record: StoredRecord): void
  finish(record: StoredRecord): void
  /** Its records were dead letters before. */
  readonly isReplay?: boolean
}

const NOTHING: Readonly<Record<string, unknown>> = Object.freeze({})
const UNPARSED = Symbol('unparsed')
/** What a record takes in memory besides its payload and headers, about. */
const OVERHEAD_BYTES = 400

export class StoredRecord implements SinkRecord {
  readonly origin: Origin
  readonly position: Position
  readonly topic: string
  readonly payload: Buffer
  readonly timeMs: number
  readonly qos: number
  readonly retain: boolean
  fields = NOTHING
  /** Hash of the ordering key. */
  keyHash = 0
  /** When the record entered its lane, on the monotonic clock. */
  queuedMs = 0
  /** Why `where`, `set` or `key` could not be evaluated. */
  failure: string | undefined
  /** The target has it, or the dead letters. */
  isDone = false
  /** It is a dead letter. */
  isRefused = false
  readonly #frame: RecordFrame
  readonly #headers: Buffer
  #json: Value | undefined | typeof UNPARSED = UNPARSED

  constructor(
    frame: RecordFrame,
    origin: Origin,
    position: Position,
    topic: string,
    payload: Buffer,
    headers: Buffer,
    stored: { readonly timeMs: number; readonly qos: number; readonly retain: boolean },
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

  /** While it waits it takes no more memory than its payload: it is parsed again when it is written. */
  forgetJson(): void {
    this.#json = UNPARSED
  }

  /** In memory. */
  get sizeBytes(): number {
    return OVERHEAD_BYTES + this.payload.length + this.#headers.length
  }
}
