// SPDX-License-Identifier: Apache-2.0
// An AMQP message and its stored form. The body is the record's payload, and everything else is in the record's headers:
//
//   headers := flags-u8 exchange routing-key [cc bcc] properties      names are short strings, as on the wire
//   cc, bcc := count-u32 short-string*                                present with EXTRA_KEYS

/** Further routing keys, from the headers CC and BCC. */
export interface ExtraKeys {
  readonly cc: readonly string[]
  readonly bcc: readonly string[]
}

/** Names and routing keys are UTF-8 of at most 255 bytes. */
export interface AmqpMessage {
  readonly exchange: string
  readonly routingKey: string
  /** The property flags and property list of the content header. */
  readonly properties: Buffer
  readonly body: Buffer
  readonly extraKeys?: ExtraKeys | undefined
  /** The broker wrote the header x-death. A publisher's x-death is passed on, but never interpreted. */
  readonly isDeadLetter?: boolean | undefined
  /** Bits of TOPIC_DENIAL. */
  readonly topicDenials?: number | undefined
}

const EXTRA_KEYS = 0x01
const DEAD_LETTER = 0x02

/**
 * The publisher's broker has found that the message may not enter amq.topic later: with its own routing keys, or with the dead-letter
 * routing key of its queue (D-1783).
 */
export const TOPIC_DENIAL = Object.freeze({ ownKeys: 0x04, deadLetterKey: 0x08 })

/** The exchange and the routing key lie between this offset and `addressEnd`, encoded as in basic.deliver. */
export const ADDRESS_START = 1

export const addressEnd = (headers: Buffer): number => skipName(headers, skipName(headers, ADDRESS_START))

/** The properties extend from this offset to the end of the headers. */
export function propertiesStart(headers: Buffer): number {
  const at = addressEnd(headers)
  return headers.readUInt8(0) & EXTRA_KEYS ? readKeys(headers, readKeys(headers, at).end).end : at
}

export const isDeadLetterRecord = (headers: Buffer): boolean => (headers.readUInt8(0) & DEAD_LETTER) !== 0

/** `exchange` must be ASCII. Decodes nothing unless the lengths agree. */
export const isRecordOf = (exchange: string, headers: Buffer): boolean =>
  headers[ADDRESS_START] === exchange.length && readName(headers, ADDRESS_START) === exchange

export function encodeRecordHeaders({ exchange, routingKey, properties, extraKeys, isDeadLetter, topicDenials = 0 }: AmqpMessage): Buffer {
  const extraBytes = extraKeys === undefined ? 0 : keysBytes(extraKeys.cc) + keysBytes(extraKeys.bcc)
  const headers = Buffer.allocUnsafe(ADDRESS_START + nameBytes(exchange) + nameBytes(routingKey) + extraBytes + properties.length)
  headers[0] = (extraKeys === undefined ? 0 : EXTRA_KEYS) | (isDeadLetter === true ? DEAD_LETTER : 0) | topicDenials
  let at = writeName(headers, writeName(headers, ADDRESS_START, exchange), routingKey)
  if (extraKeys !== undefined) at = writeKeys(headers, writeKeys(headers, at, extraKeys.cc), extraKeys.bcc)
  headers.set(properties, at)
  return headers
}

/** The properties are a view of `headers`. */
export function decodeMessage(headers: Buffer, body: Buffer): AmqpMessage {
  const flags = headers.readUInt8(0)
  const cc = flags & EXTRA_KEYS ? readKeys(headers, addressEnd(headers)) : undefined
  return {
    exchange: readName(headers, ADDRESS_START),
    routingKey: readName(headers, skipName(headers, ADDRESS_START)),
    properties: headers.subarray(propertiesStart(headers)),
    body,
    extraKeys: cc && { cc: cc.keys, bcc: readKeys(headers, cc.end).keys },
    isDeadLetter: (flags & DEAD_LETTER) !== 0,
    topicDenials: flags & (TOPIC_DENIAL.ownKeys | TOPIC_DENIAL.deadLetterKey),
  }
}

const nameBytes = (name: string): number => 1 + Buffer.byteLength(name)
const keysBytes = (keys: readonly string[]): number => keys.reduce((sum, key) => sum + nameBytes(key), 4)
const skipName = (bytes: Buffer, at: number): number => at + 1 + bytes.readUInt8(at)
const readName = (bytes: Buffer, at: number): string => bytes.toString('utf8', at + 1, skipName(bytes, at))

function writeName(bytes: Buffer, at: number, name: string): number {
  const length = name === '' ? 0 : bytes.write(name, at + 1)
  return bytes.writeUInt8(length, at) + length
}

const writeKeys = (bytes: Buffer, start: number, keys: readonly string[]): number =>
  keys.reduce((at, key) => writeName(bytes, at, key), bytes.writeUInt32BE(keys.length, start))

function readKeys(bytes: Buffer, start: number): { readonly keys: readonly string[]; readonly end: number } {
  const keys: string[] = []
  let at = start + 4
  for (let left = bytes.readUInt32BE(start); left > 0; left--) {
    keys.push(readName(bytes, at))
    at = skipName(bytes, at)
  }
  return { keys, end: at }
}
