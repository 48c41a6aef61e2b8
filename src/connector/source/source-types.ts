// SPDX-License-Identifier: Apache-2.0
// The registry of source types.
import { HTTP_SOURCE } from './http/http-source.ts'
import { KAFKA_SOURCE } from './kafka/kafka-source.ts'
import { KAFKA_MIRROR } from './kafka-mirror/mirror-type.ts'
import { MQTT_SOURCE } from './mqtt/mqtt-source.ts'
import { RABBITMQ_SOURCE } from './rabbitmq/rabbitmq-source.ts'
import type { MirrorType, SourceType } from './source.ts'

export const SOURCE_TYPES: readonly (SourceType | MirrorType)[] = Object.freeze([
  MQTT_SOURCE,
  KAFKA_SOURCE,
  KAFKA_MIRROR,
  RABBITMQ_SOURCE,
  HTTP_SOURCE,
])

export const sourceTypeOf = (type: string): SourceType | MirrorType | undefined => SOURCE_TYPES.find((known) => known.type === type)
