// SPDX-License-Identifier: Apache-2.0
// A message received from a remote system. Templates and expressions treat it like a stored record.
import { valueOrUndefined } from '#base/value/json'
import type { Value } from '#base/value/value'
import type { MessageProperties } from '#contract/client/message-client'
import type { SinkRecord } from '../sink/sink.ts'

const NOTHING: Readonly<Record<string, unknown>> = Object.freeze({})
const UNPARSED = Symbol('unparsed')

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
    if (this.#json === UNPARSED) this.#json = valueOrUndefined(this.payload)
    return this.#json
  }
}
