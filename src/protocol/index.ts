// SPDX-License-Identifier: Apache-2.0
export { composeKafka } from './kafka/compose.ts'
export { decompress } from './kafka/record/compression/decompress.ts'
export { KafkaFormat } from './kafka/record/kafka-format.ts'
export { Broker } from './mqtt/broker.ts'
export { decodeMessageProperties, encodeMessageProperties } from './mqtt/codec/message-properties.ts'
export type { ClusterSide } from './mqtt/presence/membership.ts'
