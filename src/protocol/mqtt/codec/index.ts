// SPDX-License-Identifier: Apache-2.0
// The MQTT codec: bytes to values and back. No session, no clock.

export { LARGE_PAYLOAD_BYTES_MIN, LargePayloads, QueuedPayloads } from './large-payloads.ts'
export {
  type AckType,
  type AuthPacket,
  type ConnectPacket,
  type DisconnectPacket,
  PACKET,
  PACKET_SIZE_MAX,
  PACKET_SIZE_UNLIMITED,
  type PacketHandler,
  type ProtocolVersion,
  type PublishView,
  type SubscribePacket,
  type SubscriptionRequest,
  type UnsubscribePacket,
  type UserProperty,
} from './packet.ts'
export { summarizePackets } from './packet-summary.ts'
export { PropertyCursor } from './property.ts'
export { countPackets } from './read/frame.ts'
export { PacketReader, READER_LIMITS, type ReaderLimits } from './read/reader.ts'
export { connackReturnCode, isFailure, REASON, RETURN_CODE, subackReturnCode } from './reason-code.ts'
export {
  type AuthProperties,
  type ConnackProperties,
  type DisconnectProperties,
  encodeAuth,
  encodeConnack,
  encodeDisconnect,
  encodePingresp,
  encodeSuback,
  encodeUnsuback,
  prepareReplies,
  type ReplyNotes,
} from './reply.ts'
export { ProtocolViolation, VIOLATION } from './violation.ts'
export { type EncodedPublish, encodePublish, encodePublishHead, OutgoingPublish, PacketWriter } from './writer.ts'
