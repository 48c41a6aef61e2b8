// SPDX-License-Identifier: Apache-2.0
// Translates Mosquitto's limits and other broker-wide options.
import { SCHEMA } from '#base/config/schema'
import type { Table } from '../../text/toml.ts'
import type { Scope } from './conf-file.ts'
import type { Listener } from './listeners.ts'
import { wordsOf } from './source-files.ts'

const MQTT = SCHEMA.entries.mqtt.entries
const OFFLINE = SCHEMA.entries.mqttOfflineMessage.entries
const SECONDS: Readonly<Record<string, number>> = { h: 3600, d: 86_400, w: 7 * 86_400, m: 30 * 86_400, y: 365 * 86_400 }

interface TargetKey {
  readonly expected: string
  parse(value: unknown): unknown
}

/** Returns the keys of [mqtt] and [mqtt_offline_message]. */
export function translateLimits(broker: Scope, listeners: readonly Listener[]): { readonly mqtt: Table; readonly offline: Table } {
  /** Reports a value that the key does not accept. In Mosquitto 0 mostly means "no limit", which leaves the default here. */
  const limit = (name: string, key: TargetKey, value = broker.number(name)): number | undefined => {
    if (value === undefined || key.parse(value) !== undefined) return value
    broker.warn(name, `not imported, so the default applies: RobustMQ takes ${key.expected}`)
    return undefined
  }
  const lowestOfListeners = (name: string): number | undefined => {
    const values = listeners.map(({ scope }) => scope.number(name))
    if (new Set(values).size > 1) for (const { scope } of listeners) scope.warn(name, 'the lowest value applies to all listeners')
    return lowest(values)
  }
  const payloadMax = limit('message_size_limit', MQTT.maxPacketSize)
  if (payloadMax !== undefined)
    broker.warn('message_size_limit', 'imported as mqtt.max_packet_size, which also counts the topic and properties')
  const queuedMax = limit('max_queued_messages', OFFLINE.maxMessages)
  if (queuedMax) broker.warn('max_queued_messages', 'a full queue keeps the newest messages, not the oldest')
  if (broker.flag('persistence') === false) broker.warn('persistence', 'not imported: sessions and retained messages are always stored')
  return {
    mqtt: {
      max_packet_size: lowest([payloadMax, limit('max_packet_size', MQTT.maxPacketSize)]),
      max_qos: lowestOfListeners('max_qos'),
      topic_alias_maximum: lowestOfListeners('max_topic_alias'),
      inflight_max: limit('max_inflight_messages', MQTT.inflightMax),
      keep_alive_max: limit('max_keepalive', MQTT.keepAliveMax),
      session_expiry_max: limit('persistent_client_expiration', MQTT.sessionExpiryMax, expirySeconds(broker)),
      retain_available: broker.flag('retain_available'),
      sys_interval: limit('sys_interval', MQTT.sysInterval),
    },
    offline: { max_messages: queuedMax, store_qos0: broker.flag('queue_qos0_messages') },
  }
}

const lowest = (values: readonly (number | undefined)[]): number | undefined =>
  values.filter((value) => value !== undefined).sort((a, b) => a - b)[0]

/** NaN for an invalid duration. */
function expirySeconds(broker: Scope): number | undefined {
  const directive = broker.last('persistent_client_expiration')
  if (directive === undefined) return undefined
  const [word = ''] = wordsOf(directive.value)
  return Number(word.slice(0, -1)) * (SECONDS[word.slice(-1)] ?? Number.NaN)
}
