// SPDX-License-Identifier: Apache-2.0
// A message on its way into a log.
import type { LogId } from '#contract/client/engine-client'
import type { OriginMark } from '#contract/record/origin-mark'
import { ATTRIBUTE } from '#contract/record/record-batch'
import type { MessageAuthor, Shard } from '../directory/shard.ts'
import type { PublishOwner } from './batch-owners.ts'

/** A message published off the hot path, such as a will, delayed or connector message. */
export interface OutgoingMessage {
  readonly topic: string
  readonly qos: number
  /** See `Draft.qosFloor`. */
  readonly qosFloor?: 0 | 1
  readonly retain: boolean
  /** At a limit on retained messages, the message is refused. Otherwise it is published without being retained. */
  readonly mustRetain?: boolean
  readonly publisher: number
  /** Absolute, ms since 1970; 0 for none. */
  readonly expiryMs: number
  /** Deduplication sequence; -1 for none. */
  readonly sequence: number
  readonly headers: Buffer
  readonly payload: Buffer
  /** Reported if the payload fails schema validation, and stored if a connector needs it. */
  readonly author?: MessageAuthor | undefined
  /** See `Draft.isAlwaysStored`. */
  readonly isAlwaysStored?: boolean
  /** See `Draft.mark`. */
  readonly mark?: OriginMark | undefined
  /** See `Draft.isAcknowledged`. */
  readonly isAcknowledged?: boolean
}

/** Validates and publishes a message, and returns its log. `owner` receives the outcome under `tag`. */
export type SubmitMessage = (message: OutgoingMessage, owner: PublishOwner | undefined, tag: number) => LogId

const EMPTY: Buffer = Buffer.alloc(0)
const UNKNOWN_AUTHOR: MessageAuthor = Object.freeze({ clientId: undefined, address: '' })

/** The mutable form of an `OutgoingMessage`. No callee retains a draft, so a hot path can reuse one for all its messages. */
export class Draft {
  qos = 0
  /**
   * A topic's `max_qos` does not lower the QoS below this. QoS 0 messages are usually not stored, so only a publisher that speaks in
   * MQTT's QoS levels passes 0. The acknowledgements of other protocols promise storage (D-2053).
   */
  qosFloor: 0 | 1 = 1
  retain = false
  publisher = 0
  expiryMs = 0
  sequence = -1
  /** If not 0, the log drops the message once it has the will message of the connection with this epoch. */
  willEpoch = 0
  /** Takes the durable log even at QoS 0, unless the topic's settings rule that out. */
  isAlwaysStored = false
  /** A marked message is stored whatever its QoS, and only once. A log in memory ignores the mark. */
  mark: OriginMark | undefined = undefined
  headers = EMPTY
  /** The payload is `bytes[start, end)`. */
  bytes = EMPTY
  start = 0
  end = 0
  author = UNKNOWN_AUTHOR
  /** The publisher cannot be told of a refusal, so a message that its schema refuses becomes a dead letter. */
  isAcknowledged = false
  /** Set by validation: why the message was not accepted. */
  problem = ''
  /** Set by validation when it has turned the message into a dead letter for this shard. */
  deadLetterShard: Shard | undefined = undefined

  static of(message: OutgoingMessage): Draft {
    const { qos, qosFloor = 1, retain, publisher, expiryMs, sequence, headers, payload, author = UNKNOWN_AUTHOR } = message
    const draft = new Draft()
    draft.qos = qos
    draft.qosFloor = qosFloor
    draft.retain = retain
    draft.publisher = publisher
    draft.expiryMs = expiryMs
    draft.sequence = sequence
    draft.headers = headers
    draft.bytes = payload
    draft.end = payload.length
    draft.author = author
    draft.mark = message.mark
    draft.isAlwaysStored = message.isAlwaysStored === true
    draft.isAcknowledged = message.isAcknowledged === true
    return draft
  }

  /** The log that stores the message, unless it has to follow an earlier one elsewhere. */
  logIn(shard: Shard): LogId {
    if (this.retain) return shard.retained
    return shard.logFor(this.mark === undefined && !(this.isAlwaysStored && shard.maxQos > 0) ? this.qos : 1)
  }

  /** Whether the record has no attribute but its QoS. */
  get isPlain(): boolean {
    return this.attributes === this.qos && this.willEpoch === 0 && this.mark === undefined
  }

  /** The record attributes that follow from the fields. */
  get attributes(): number {
    return (
      this.qos |
      (this.retain ? ATTRIBUTE.retain : 0) |
      (this.expiryMs === 0 ? 0 : ATTRIBUTE.expiry) |
      (this.sequence < 0 ? 0 : ATTRIBUTE.sequence) |
      (this.headers.length === 0 ? 0 : ATTRIBUTE.headers)
    )
  }

  /** Lets go of the last message's buffers, which may be large. */
  release(): void {
    this.headers = this.bytes = EMPTY
  }
}
