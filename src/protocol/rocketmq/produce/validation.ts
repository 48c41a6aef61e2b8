// SPDX-License-Identifier: Apache-2.0
// Validates a sent message, and converts it to its stored form.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Compression } from '#base/port/compression'
import type { Message, SystemProperties } from '#contract/proto/generated/rocketmq'
import { encodeMessageProperties } from '#contract/record/message-properties'
import { UNFIT_CHARACTER } from '#contract/record/property-headers'
import { PROPERTY, SYSTEM_PROPERTIES, storedPropertiesOf } from '../message.ts'
import { PROPERTIES_MAX } from '../request-limits.ts'
import { type CODE, StatusError } from '../status.ts'
import { ENCODING, MESSAGE_TYPE } from '../wire.ts'

const PROPERTIES_BYTES_MAX = 32 * 1024
/** For ids, tags and message groups. */
const LABEL_LENGTH_MAX = 255
const GZIP_FIRST_BYTE = 0x1f

const CODE_OF_PROPERTY: ReadonlyMap<string, keyof typeof CODE> = new Map([
  [PROPERTY.id, 'ILLEGAL_MESSAGE_ID'],
  [PROPERTY.tag, 'ILLEGAL_MESSAGE_TAG'],
  [PROPERTY.key, 'ILLEGAL_MESSAGE_KEY'],
  [PROPERTY.messageGroup, 'ILLEGAL_MESSAGE_GROUP'],
] as const)

export function validateType({ messageType, messageGroup, deliveryTimestamp }: SystemProperties): void {
  if (messageType < MESSAGE_TYPE.unspecified || messageType > MESSAGE_TYPE.transaction)
    throw new StatusError('UNSUPPORTED', 'only normal, FIFO, delayed and transactional messages are supported')
  const isFifo = Boolean(messageGroup)
  const isDelayed = deliveryTimestamp !== undefined
  if (Number(isFifo) + Number(isDelayed) + Number(messageType === MESSAGE_TYPE.transaction) > 1)
    throw new StatusError('MESSAGE_PROPERTY_CONFLICT_WITH_TYPE', 'a message group, a delivery time and a transaction exclude each other')
  if (messageType === MESSAGE_TYPE.fifo && !isFifo) throw new StatusError('ILLEGAL_MESSAGE_GROUP', 'a FIFO message needs a message group')
  if (messageType === MESSAGE_TYPE.delay && !isDelayed)
    throw new StatusError('ILLEGAL_DELIVERY_TIME', 'a delayed message needs a delivery time')
}

export function headersOf(message: Message): Buffer {
  const { messageId, tag = '', messageGroup = '' } = message.systemProperties
  if (messageId === '' || messageId.length > LABEL_LENGTH_MAX)
    throw new StatusError('ILLEGAL_MESSAGE_ID', `a message id has 1 to ${LABEL_LENGTH_MAX} characters`)
  if (tag.includes('|') || tag !== tag.trim() || tag.length > LABEL_LENGTH_MAX)
    throw new StatusError('ILLEGAL_MESSAGE_TAG', `a tag has up to ${LABEL_LENGTH_MAX} characters, without '|' or surrounding spaces`)
  if (messageGroup.length > LABEL_LENGTH_MAX)
    throw new StatusError('ILLEGAL_MESSAGE_GROUP', `a message group has up to ${LABEL_LENGTH_MAX} characters`)
  for (const { key } of message.userProperties)
    if (SYSTEM_PROPERTIES.has(key)) throw new StatusError('ILLEGAL_MESSAGE_PROPERTY_KEY', `the property '${key}' is reserved`)
  const userProperties = storedPropertiesOf(message)
  let bytes = 0
  for (const [name, value] of userProperties) {
    bytes += Buffer.byteLength(name) + Buffer.byteLength(value)
    if (bytes > PROPERTIES_BYTES_MAX || userProperties.length > PROPERTIES_MAX)
      throw new StatusError(
        'MESSAGE_PROPERTIES_TOO_LARGE',
        `a message has up to ${PROPERTIES_MAX} properties and keys, of ${PROPERTIES_BYTES_MAX} bytes in all`,
      )
    if (UNFIT_CHARACTER.test(name) || UNFIT_CHARACTER.test(value))
      throw new StatusError(
        CODE_OF_PROPERTY.get(name) ?? 'ILLEGAL_MESSAGE_PROPERTY_KEY',
        `the property '${name}' contains a control character`,
      )
  }
  return encodeMessageProperties({ userProperties })
}

/** Bodies are stored decompressed, so that other protocols can read them. */
export function payloadOf(compression: Compression, { body, systemProperties }: Message, bytesMax: number): Buffer {
  const { bodyEncoding } = systemProperties
  if (bodyEncoding > ENCODING.gzip) throw new StatusError('UNSUPPORTED', `unknown body encoding ${bodyEncoding}`)
  if (body.length > bytesMax) throw tooLarge()
  if (bodyEncoding !== ENCODING.gzip) return body
  try {
    // The C++ client labels zlib's format as gzip.
    return body[0] === GZIP_FIRST_BYTE ? compression.gunzip(body, bytesMax) : compression.inflate(body, bytesMax)
  } catch (error) {
    throw isPlatformError(error, ERROR_CODES.tooLarge)
      ? tooLarge()
      : new StatusError('MESSAGE_CORRUPTED', 'the body is not valid gzip or zlib')
  }
}

const tooLarge = (): StatusError => new StatusError('MESSAGE_BODY_TOO_LARGE', 'the bodies of the request exceed rocketmq.message_bytes_max')
