// SPDX-License-Identifier: Apache-2.0
// A message received from a remote system. Templates and expressions treat it like a stored record.

import type { Value } from '#base/value/value'
import type { MessageProperties } from '#contract/client/message-client'
import { jsonOf, type PayloadType } from '#contract/record/payload'
import type { SinkRecord } from '../sink/sink.ts'

const NOTHING: Readonly<Record<string, unknown>> = Object.freeze({})
const UNPARSED = Symbol('unparsed')

const TOPIC_LENGTH_SHOWN = 200

export const oversizeReason = (topic: string, bytes: number): string =>
  `a message of ${bytes} bytes on '${topic.slice(0, TOPIC_LENGTH_SHOWN)}' exceeds mqtt.max_packet_size`

export class ReceivedMessage implements SinkRecord {
  /** Ids are assigned by storage. */
  readonly id = ''
  readonly topic: string
  readonly payload: Buffer
  readonly properties: MessageProperties
  readonly timeMs: number
  readonly qos: 0 | 1 | 2
  readonly retain: boolean
  /** Undefined when it does not expire. */
  readonly expirySeconds: number | undefined
  fields = NOTHING
  /** Must be set before `json` is read. */
  payloadType: PayloadType | undefined
  #json: Value | undefined | typeof UNPARSED = UNPARSED

  constructor(
    topic: string,
    payload: Buffer,
    properties: MessageProperties,
    { timeMs, qos, retain, expirySeconds }: Pick<ReceivedMessage, 'timeMs' | 'qos' | 'retain' | 'expirySeconds'>,
  ) {
    this.topic = topic
    this.payload = payload
    this.properties = properties
    this.timeMs = timeMs
    this.qos = qos
    this.retain = retain
    this.expirySeconds = expirySeconds
  }

  get json(): Value | undefined {
    if (this.#json === UNPARSED) this.#json = jsonOf(this)
    return this.#json
  }
}
