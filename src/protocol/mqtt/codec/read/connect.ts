// SPDX-License-Identifier: Apache-2.0
// CONNECT (MQTT 5 section 3.1).
//
//   CONNECT := name text | level u8 | flags u8 | keep alive u16 | [properties] | client id text
//              [[will properties] will topic text, will payload binary] [user name text] [password binary]
//   level   := 3, 4 or 5; of a 3.x bridge with 0x80 added
//   flags   := user name 0x80 | password 0x40 | will retain 0x20 | will QoS 0x18 | will 0x04 | clean start 0x02 | reserved 0x01
//
// Sections in inner brackets are in MQTT 5 only.
import { EXPIRY_NEVER, type Will } from '#contract/record/session'
import { type ConnectPacket, PACKET_SIZE_UNLIMITED, type ProtocolVersion } from '../packet.ts'
import { ALLOWED, PROPERTY, type PropertyCursor } from '../property.ts'
import type { TopicLimits } from '../text.ts'
import { type ProtocolViolation, VIOLATION } from '../violation.ts'
import { FieldReader, PropertyValues } from './field-reader.ts'

const FLAG = Object.freeze({
  reserved: 0x01,
  cleanStart: 0x02,
  will: 0x04,
  willQos: 0x18,
  willRetain: 0x20,
  password: 0x40,
  userName: 0x80,
})

/** Set in the protocol level by Mosquitto-style bridges; see `bridgeRequest`. */
const BRIDGE_FLAG = 0x80

const RECEIVE_MAXIMUM_DEFAULT = 0xffff

const EMPTY = Buffer.alloc(0)
const NAMES: ReadonlyMap<string, readonly ProtocolVersion[]> = new Map([
  ['MQTT', [4, 5]],
  ['MQIsdp', [3]],
])

/** Body bytes needed to know the protocol version: the longest name plus the level. */
export const CONNECT_BEGINNING_SIZE = 2 + 'MQIsdp'.length + 1

/**
 * The protocol version in which to answer a CONNECT, even a malformed one; 0 if it is not MQTT. A future level is answered in the
 * version whose fields it has, and an invalid low level in 3.1.1.
 */
export function replyVersionOf(bytes: Buffer, start: number, end: number): ProtocolVersion | 0 {
  if (end - start < 3) return 0
  const levelAt = start + 2 + bytes.readUInt16BE(start)
  // The shortest name and a level: four letters, one byte.
  if (levelAt >= end || levelAt > start + 2 + 'MQIsdp'.length) return 0
  const name = bytes.toString('latin1', start + 2, levelAt)
  if (name === 'MQIsdp') return 3
  if (name !== 'MQTT') return 0
  const level = bytes[levelAt] as number
  if (level < 5 || level >= BRIDGE_FLAG) return 4
  return level > 5 && hasFieldsOf4(bytes, levelAt + 1, end) ? 4 : 5
}

/** Whether what follows the level, `bytes[start, end)`, is complete without the properties of MQTT 5. */
function hasFieldsOf4(bytes: Buffer, start: number, end: number): boolean {
  const flags = bytes[start] as number
  let left = 1 + ((flags & FLAG.will) === 0 ? 0 : 2) + ((flags & FLAG.userName) === 0 ? 0 : 1) + ((flags & FLAG.password) === 0 ? 0 : 1)
  let at = start + 3
  for (; left > 0 && at + 2 <= end; left--) at += 2 + bytes.readUInt16BE(at)
  return left === 0 && at === end
}

/** Decodes the body of a CONNECT, which is `bytes[start, end)`. */
export function decodeConnect(
  bytes: Buffer,
  start: number,
  end: number,
  cursor: PropertyCursor,
  limits: TopicLimits,
): ConnectPacket | ProtocolViolation {
  const fields = new FieldReader(bytes, start, end, cursor, limits)
  const versions = NAMES.get(fields.text())
  if (versions === undefined) fields.fail(VIOLATION.protocolName)
  const level = fields.uint8()
  const version = versionOf(versions, level)
  if (version === undefined) fields.fail(VIOLATION.protocolVersion)
  const packet = readFields(fields, version ?? 4, level >= BRIDGE_FLAG)
  return fields.violation ?? packet
}

const versionOf = (versions: readonly ProtocolVersion[] = [], level: number): ProtocolVersion | undefined =>
  versions.find((known) => known === level || (known !== 5 && (known | BRIDGE_FLAG) === level))

/** Reads the fields after the level. The values are meaningless after a violation. */
function readFields(fields: FieldReader, version: ProtocolVersion, isBridge: boolean): ConnectPacket {
  const flags = fields.uint8()
  const violation = flagsViolation(flags, version)
  if (violation !== undefined) fields.fail(violation)
  const keepAliveSeconds = fields.uint16()
  const properties = version === 5 ? fields.properties(ALLOWED.connect) : new PropertyValues()
  const clientId = fields.text()
  const will = (flags & FLAG.will) === 0 ? undefined : readWill(fields, flags, version)
  const userName = isPresent(fields, flags & FLAG.userName, version) ? fields.text() : undefined
  const password = isPresent(fields, flags & FLAG.password, version) ? fields.binary() : undefined
  fields.finish()
  const cleanStart = (flags & FLAG.cleanStart) !== 0
  const authenticationMethod = properties.text(PROPERTY.authenticationMethod)
  const authenticationData = properties.binary(PROPERTY.authenticationData)
  if (authenticationData !== undefined && authenticationMethod === undefined) fields.fail(VIOLATION.authenticationMethod)
  return {
    version,
    isBridge,
    clientId,
    cleanStart,
    keepAliveSeconds,
    userName,
    password,
    will,
    sessionExpirySeconds: properties.number(PROPERTY.sessionExpiryInterval) ?? (version === 5 || cleanStart ? 0 : EXPIRY_NEVER),
    receiveMaximum: properties.number(PROPERTY.receiveMaximum) ?? RECEIVE_MAXIMUM_DEFAULT,
    maximumPacketSize: properties.number(PROPERTY.maximumPacketSize) ?? PACKET_SIZE_UNLIMITED,
    topicAliasMaximum: properties.number(PROPERTY.topicAliasMaximum) ?? 0,
    requestResponseInformation: properties.number(PROPERTY.requestResponseInformation) === 1,
    requestProblemInformation: properties.number(PROPERTY.requestProblemInformation) !== 0,
    userProperties: properties.userProperties,
    authenticationMethod,
    authenticationData,
  }
}

function flagsViolation(flags: number, version: ProtocolVersion): ProtocolViolation | undefined {
  // 3.1 leaves the bit open, and some of its clients set it.
  if (version !== 3 && (flags & FLAG.reserved) !== 0) return VIOLATION.connectReserved
  const hasWill = (flags & FLAG.will) !== 0
  if (hasWill ? (flags & FLAG.willQos) === FLAG.willQos : (flags & (FLAG.willQos | FLAG.willRetain)) !== 0) return VIOLATION.willFlags
  if (version !== 5 && (flags & (FLAG.userName | FLAG.password)) === FLAG.password) return VIOLATION.passwordAlone
  return undefined
}

/** In MQTT 3.1 the length of the packet takes precedence over the flags: a field may be announced and missing. */
const isPresent = (fields: FieldReader, flag: number, version: ProtocolVersion): boolean => flag !== 0 && !(version === 3 && fields.isAtEnd)

function readWill(fields: FieldReader, flags: number, version: ProtocolVersion): Will {
  const properties = version === 5 ? fields.properties(ALLOWED.will) : new PropertyValues()
  const headers = version === 5 ? fields.forwarded() : EMPTY
  return {
    topic: fields.topic(),
    qos: (flags & FLAG.willQos) >> 3,
    retain: (flags & FLAG.willRetain) !== 0,
    payload: fields.binary(),
    headers,
    delaySeconds: properties.number(PROPERTY.willDelayInterval) ?? 0,
    messageExpirySeconds: properties.number(PROPERTY.messageExpiryInterval),
  }
}
