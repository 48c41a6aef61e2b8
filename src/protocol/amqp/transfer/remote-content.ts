// SPDX-License-Identifier: Apache-2.0
// Assembles one delivery of a remote server. A message that this cluster cannot store is skipped frame by frame and marked with its
// defect, so that it ends neither the connection nor the messages behind it.
import { ByteReader } from '#base/binary/byte-reader'
import type { RemoteMessage } from '#contract/client/amqp-gateway'
import { AmqpError } from '../codec/amqp-error.ts'
import { FRAME_BYTES_MAX, FRAME_OVERHEAD_BYTES, PROPERTIES_OFFSET } from '../codec/frame.ts'
import { getLongLong, METHOD_ID_BYTES, malformedMethod } from '../codec/methods.ts'
import { peekExpirationMs, peekHeader, validateProperties } from '../codec/properties.ts'
import { isUtf8, readShortString } from '../codec/short-string.ts'

const EMPTY: Buffer = Buffer.alloc(0)

export class RemoteContent {
  readonly #address: Pick<RemoteMessage, 'deliveryTag' | 'exchange' | 'routingKey'>
  readonly #isRedelivered: boolean
  #properties: Buffer | undefined
  #body = EMPTY
  #size = 0
  #received = 0
  #defect: string | undefined

  /** `deliver` is the payload of basic.deliver. */
  constructor(deliver: Buffer) {
    const reader = new ByteReader(deliver, malformedMethod, METHOD_ID_BYTES)
    reader.bytes(reader.uint8())
    const deliveryTag = getLongLong(reader.bytes(8), 0)
    this.#isRedelivered = (reader.uint8() & 1) === 1
    const [exchange, routingKey] = [readShortString(reader), readShortString(reader)]
    this.#address = { deliveryTag, exchange, routingKey }
    if (!isUtf8(exchange) || !isUtf8(routingKey)) this.#defect = 'the exchange or the routing key of a message is not UTF-8'
  }

  /** Returns the message if it has no body. */
  onHeader(payload: Buffer, bodyBytesMax: number): RemoteMessage | undefined {
    if (this.#properties !== undefined || payload.length < PROPERTIES_OFFSET)
      throw new AmqpError('UNEXPECTED_FRAME', 'a content header is repeated or truncated')
    const properties = payload.subarray(PROPERTIES_OFFSET)
    const defect = defectOf(properties)
    this.#size = getLongLong(payload, 4)
    this.#properties = defect === undefined ? Buffer.from(properties) : EMPTY
    this.#defect ??= defect
    if (this.#size > bodyBytesMax) this.#defect ??= `a message of ${this.#size} bytes exceeds amqp.message_bytes_max`
    if (this.#defect === undefined) this.#body = Buffer.allocUnsafe(this.#size)
    return this.onBody(EMPTY)
  }

  /** Returns the message after its last frame. */
  onBody(payload: Buffer): RemoteMessage | undefined {
    const properties = this.#properties
    if (properties === undefined || this.#received + payload.length > this.#size)
      throw new AmqpError('UNEXPECTED_FRAME', 'a content body does not match its header')
    if (this.#defect === undefined) payload.copy(this.#body, this.#received)
    this.#received += payload.length
    if (this.#received < this.#size) return undefined
    // Unreadable properties may hide a count.
    const isCounted = this.#isRedelivered && (properties === EMPTY || peekHeader(properties, 'x-delivery-count') !== undefined)
    return { ...this.#address, properties, body: this.#body, defect: this.#defect, isCounted }
  }
}

function defectOf(properties: Buffer): string | undefined {
  if (FRAME_OVERHEAD_BYTES + PROPERTIES_OFFSET + properties.length > FRAME_BYTES_MAX)
    return `the properties of a message take ${properties.length} bytes, which exceeds one frame`
  try {
    validateProperties(properties)
    peekExpirationMs(properties)
    return undefined
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error
    return `a message has invalid properties: ${error.text}`
  }
}
