// SPDX-License-Identifier: Apache-2.0
// The largest messages that a cluster carries. A Raft entry travels between nodes in one frame, and a frame above the receiver's limit
// would stall its log for good.

const MIB = 1024 * 1024

/** The ceiling of `amqp.message_bytes_max` and `kafka.batch_bytes_max`. */
const MESSAGE_BYTES_MAX = 64 * MIB
/** The rest of a queue log's entry, and the framing. */
const FRAME_MARGIN_BYTES = 16 * MIB

/** Ignores the configured AMQP and Kafka limits, because nodes may differ in them, and stored messages outlive them. */
export const peerFrameBytesMax = (mqttPacketBytesMax: number): number => replicatedBytesMax(mqttPacketBytesMax) + FRAME_MARGIN_BYTES

/** The largest batch that every node of the cluster accepts. */
export const replicatedBytesMax = (mqttPacketBytesMax: number): number => Math.max(MESSAGE_BYTES_MAX, mqttPacketBytesMax)
