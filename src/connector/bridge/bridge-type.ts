// SPDX-License-Identifier: Apache-2.0
// The `mqtt-bridge` connector type: its settings, and how a message is translated in each direction.
import { isBridgeable } from '#base/bridge-topic'
import { isValidTopic, matches } from '#base/topic-filter'
import { publishProperties } from '../sink/mqtt-properties.ts'
import { RecordError } from '../sink/record-error.ts'
import type { SinkRecord, SinkType } from '../sink/sink.ts'
import { ReceivedMessage } from '../source/received-message.ts'
import type { SourceType } from '../source/source.ts'
import type { OutgoingMessage } from './outbox.ts'
import { BRIDGE_SETTINGS, type BridgeSettings } from './settings.ts'
import { LEVELS_MAX, type Qos } from './topic-routes.ts'

/** A record or a retained message. */
export type LocalMessage = Pick<SinkRecord, 'topic' | 'payload' | 'properties' | 'qos' | 'retain' | 'expiryMs'> & { readonly id?: string }

/** The bridge's connection state, whose topic is already a local one. */
export class StateMessage extends ReceivedMessage {}

/** Undefined for an expired message. Throws a RecordError if it has no valid remote topic. */
export function outgoingOf({ topics, retain }: BridgeSettings, message: LocalMessage, nowMs: number): OutgoingMessage | undefined {
  const { id, payload, expiryMs = 0 } = message
  if (expiryMs !== 0 && expiryMs <= nowMs) return undefined
  // A replayed dead letter has not passed the filters.
  if (!topics.localFilters.some((filter) => matches(filter, message.topic)))
    throw new RecordError('no outgoing topic line matches the topic')
  const topic = topics.outgoing.rename(message.topic)
  if (!isValidTopic(topic, LEVELS_MAX)) throw new RecordError(`'${topic}' is not a valid topic name`)
  const properties = publishProperties(message.properties, expiryMs === 0 ? undefined : expiryMs - nowMs)
  const qos = topics.outgoing.qosOf(message.topic, message.qos)
  return { id, packet: { topic, payload, qos, retain: retain && message.retain, properties } }
}

const localTopicOf = ({ topics }: BridgeSettings, message: SinkRecord): string =>
  message instanceof StateMessage ? message.topic : topics.incoming.rename(message.topic)

const isPublishable = (topic: string): boolean => isValidTopic(topic, LEVELS_MAX) && isBridgeable(topic)

/** A sink type and a source type, except that `MqttBridge` opens both at once. */
type BridgeType = Omit<SinkType & SourceType, 'open' | 'batch'> & {
  batch(): ReturnType<SinkType['batch']>
}

export const MQTT_BRIDGE: BridgeType = {
  type: 'mqtt-bridge',
  summary: 'Exchanges messages with another MQTT broker over one connection, like a Mosquitto bridge.',
  schema: BRIDGE_SETTINGS,
  secrets: ['password', 'client_key'],
  defects: (settings: BridgeSettings) =>
    (['ca', 'client_cert'] as const)
      .filter((key) => settings[key] !== undefined && [settings.url, ...settings.fallback_urls].some((url) => url.startsWith('mqtt:')))
      .map((key) => `${key}: needs URLs that begin with mqtts://`),
  batch: () => ({ records: 1000, waitMs: 0 }),
  preview: (settings: BridgeSettings, record) => {
    const { topic, qos, retain } = outgoingOf(settings, record, record.timeMs)?.packet ?? {}
    return { topic, payload: record.payload.toString(), qos, retain }
  },
  publishedAs: (settings: BridgeSettings, message) => {
    const topic = localTopicOf(settings, message)
    if (!isPublishable(topic)) throw new RecordError(`'${topic}' is not a topic that a bridge may publish to`)
    const { payload, qos, retain, properties } = message
    return { topic, payload, qos: qos as Qos, retain, properties }
  },
  destinationOf: (settings: BridgeSettings, message) => {
    const topic = localTopicOf(settings, message)
    return isPublishable(topic) ? topic : '#'
  },
}
