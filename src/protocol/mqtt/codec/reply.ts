// SPDX-License-Identifier: Apache-2.0
// Encodes infrequent server packets with mqtt-packet. To fit the client's Maximum Packet Size, user properties are dropped first, then
// the reason string, and finally the packet, which yields an empty buffer [MQTT-3.1.2-24].
import { generate, type Packet, type UserProperties, writeToStream } from 'mqtt-packet'
import { PACKET, type ProtocolVersion, type UserProperty } from './packet.ts'
import { connackReturnCode, subackReturnCode } from './reason-code.ts'

const EMPTY = Buffer.alloc(0)
/** Bytes of a DISCONNECT without properties, as generated. */
const BARE_DISCONNECT_SIZE = 4

/** Optional diagnostics. Sent only in MQTT 5, and only if they fit. */
export interface ReplyNotes {
  readonly reasonString?: string | undefined
  readonly userProperties?: readonly UserProperty[] | undefined
}

/** Absent members are not sent, so the specification's defaults apply. */
export interface ConnackProperties extends ReplyNotes {
  readonly sessionExpirySeconds?: number | undefined
  readonly receiveMaximum?: number | undefined
  readonly maximumQos?: 0 | 1 | undefined
  readonly retainAvailable?: boolean | undefined
  readonly maximumPacketSize?: number | undefined
  readonly assignedClientId?: string | undefined
  readonly topicAliasMaximum?: number | undefined
  readonly wildcardAvailable?: boolean | undefined
  readonly identifiersAvailable?: boolean | undefined
  readonly sharedAvailable?: boolean | undefined
  readonly keepAliveSeconds?: number | undefined
  readonly responseInformation?: string | undefined
  readonly serverReference?: string | undefined
  readonly authenticationMethod?: string | undefined
  readonly authenticationData?: Buffer | undefined
}

export interface DisconnectProperties extends ReplyNotes {
  readonly serverReference?: string | undefined
}

export interface AuthProperties extends ReplyNotes {
  readonly authenticationMethod: string
  readonly authenticationData?: Buffer | undefined
}

/** Call before the first reply, which mqtt-packet would otherwise delay by allocating a buffer for each of the 65,536 packet ids. */
export function prepareReplies(): void {
  writeToStream.cacheNumbers = false
}

/** Takes a reason code of MQTT 5. For 3.x it becomes a return code; where none fits, nothing may be sent and the buffer is empty. */
export function encodeConnack(
  version: ProtocolVersion,
  sessionPresent: boolean,
  reasonCode: number,
  properties: ConnackProperties,
  sizeMax: number,
): Buffer {
  if (version !== 5) {
    const returnCode = connackReturnCode(reasonCode)
    // MQTT 3.1 has no session present flag: the byte is reserved.
    return returnCode === undefined ? EMPTY : generate({ cmd: 'connack', sessionPresent: sessionPresent && version === 4, returnCode })
  }
  const own = {
    sessionExpiryInterval: properties.sessionExpirySeconds,
    receiveMaximum: properties.receiveMaximum,
    maximumQoS: properties.maximumQos,
    retainAvailable: properties.retainAvailable,
    maximumPacketSize: properties.maximumPacketSize,
    assignedClientIdentifier: properties.assignedClientId,
    topicAliasMaximum: properties.topicAliasMaximum,
    wildcardSubscriptionAvailable: properties.wildcardAvailable,
    subscriptionIdentifiersAvailable: properties.identifiersAvailable,
    sharedSubscriptionAvailable: properties.sharedAvailable,
    serverKeepAlive: properties.keepAliveSeconds,
    responseInformation: properties.responseInformation,
    serverReference: properties.serverReference,
    authenticationMethod: properties.authenticationMethod,
    authenticationData: properties.authenticationData,
  }
  return fitted({ cmd: 'connack', sessionPresent, reasonCode }, own, properties, sizeMax)
}

/** One reason code of MQTT 5 for each filter. */
export function encodeSuback(
  version: ProtocolVersion,
  packetId: number,
  reasonCodes: readonly number[],
  notes: ReplyNotes,
  sizeMax: number,
): Buffer {
  if (version !== 5) return generate({ cmd: 'suback', messageId: packetId, granted: reasonCodes.map(subackReturnCode) })
  return fitted({ cmd: 'suback', messageId: packetId, granted: [...reasonCodes] }, {}, notes, sizeMax)
}

/** One reason code of MQTT 5 for each filter; 3.x has none. */
export function encodeUnsuback(
  version: ProtocolVersion,
  packetId: number,
  reasonCodes: readonly number[],
  notes: ReplyNotes,
  sizeMax: number,
): Buffer {
  if (version !== 5) return generate({ cmd: 'unsuback', messageId: packetId, granted: [] })
  return fitted({ cmd: 'unsuback', messageId: packetId, granted: [...reasonCodes] }, {}, notes, sizeMax)
}

/** Empty for 3.x, where servers just close. */
export function encodeDisconnect(version: ProtocolVersion, reasonCode: number, properties: DisconnectProperties, sizeMax: number): Buffer {
  if (version !== 5) return EMPTY
  const bytes = fitted({ cmd: 'disconnect', reasonCode }, { serverReference: properties.serverReference }, properties, sizeMax)
  // The generator writes the length of an empty property section, which may be left out (section 3.14.2.2.1).
  return bytes.length === BARE_DISCONNECT_SIZE ? Buffer.from([PACKET.disconnect << 4, 1, reasonCode]) : bytes
}

/** MQTT 5 only. */
export function encodeAuth(reasonCode: number, properties: AuthProperties, sizeMax: number): Buffer {
  const { authenticationMethod, authenticationData } = properties
  return fitted({ cmd: 'auth', reasonCode }, { authenticationMethod, authenticationData }, properties, sizeMax)
}

export const encodePingresp = (): Buffer => Buffer.from([PACKET.pingresp << 4, 0])

type GeneratedProperties = Readonly<Record<string, number | boolean | string | Buffer | UserProperties | undefined>>

/** Generates a packet with as many of the notes as fit into `sizeMax` bytes. */
function fitted(packet: object, own: GeneratedProperties, notes: ReplyNotes, sizeMax: number): Buffer {
  const reasonString = notes.reasonString
  const userProperties = notes.userProperties?.length ? userPropertiesOf(notes.userProperties) : undefined
  const candidates: GeneratedProperties[] = [{ ...own, reasonString, userProperties }]
  if (userProperties !== undefined) candidates.push({ ...own, reasonString })
  if (reasonString !== undefined) candidates.push(own)
  for (const properties of candidates) {
    const bytes = generate({ ...packet, properties: present(properties) } as Packet, { protocolVersion: 5 })
    if (bytes.length <= sizeMax) return bytes
  }
  return EMPTY
}

/** Drops undefined members, which mqtt-packet rejects. */
const present = (properties: GeneratedProperties): GeneratedProperties =>
  Object.fromEntries(Object.entries(properties).filter(([, value]) => value !== undefined))

/** Groups values by name for mqtt-packet. The object has no prototype, since names may come from clients. */
function userPropertiesOf(list: readonly UserProperty[]): UserProperties {
  const byName: Record<string, string[]> = Object.create(null)
  for (const [name, value] of list) {
    const values = byName[name]
    if (values === undefined) byName[name] = [value]
    else values.push(value)
  }
  return byName
}
