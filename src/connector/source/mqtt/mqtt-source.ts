// SPDX-License-Identifier: Apache-2.0
// Subscribes to a remote MQTT broker, with a persistent session, and publishes locally.
import type { IConnackPacket, Packet } from 'mqtt-packet'
import type { MessageProperties } from '#contract/client/message-client'
import { type BridgeRoute, markEntering, mayEnter } from '../../sink/loop-detection.ts'
import { payloadFor } from '../../sink/template-bytes.ts'
import { destinationFor, topicFor } from '../../sink/topic-name.ts'
import type { ReceivedMessage } from '../received-message.ts'
import { type OpenIngress, type Source, type SourceEnd, type SourceServices, sourceType } from '../source.ts'
import { type ConnectionOwner, REFUSED_FROM, RemoteConnection } from './remote-connection.ts'
import { MQTT_SETTINGS, type Settings } from './settings.ts'

const KEEP_ALIVE_SECONDS = 60

class MqttSource implements Source, ConnectionOwner {
  readonly #settings: Settings
  readonly #filters: readonly string[]
  readonly #services: SourceServices
  readonly #route: BridgeRoute
  #connection: RemoteConnection | undefined
  /** The remote session has exactly the current subscriptions. */
  #isSubscribed = false
  /** Cleared when the server rejects the bridge bit. */
  #hasBridgeBit: boolean

  constructor(settings: Settings, filters: readonly string[], services: SourceServices) {
    this.#settings = settings
    this.#filters = filters
    this.#services = services
    this.#route = { cluster: services.cluster, url: settings.url, hopsMax: settings.hops_max }
    this.#hasBridgeBit = settings.version !== '5'
  }

  async receive(open: OpenIngress): Promise<SourceEnd> {
    const protocolLevel = this.#settings.version === '5' ? 5 : 4
    const connection = new RemoteConnection(
      {
        ...this.#settings,
        protocolLevel,
        hasBridgeBit: this.#hasBridgeBit,
        isClean: false,
        marksPeer: true,
        keepAliveSeconds: KEEP_ALIVE_SECONDS,
      },
      this,
      this.#services,
    )
    this.#connection = connection
    const end = await connection.receive(open)
    if (!connection.isVersionRefused) return end
    this.#hasBridgeBit = false
    return protocolLevel === 5
      ? { kind: 'blocked', reason: `${end.reason}: set version to "3.1.1"` }
      : { kind: 'retry', reason: `${end.reason}: retrying without the bridge bit` }
  }

  close(): void {
    this.#connection?.close()
  }

  // ---- ConnectionOwner

  connected({ sessionPresent }: IConnackPacket): void {
    const connection = this.#connection as RemoteConnection
    this.#isSubscribed &&= sessionPresent
    if (this.#isSubscribed) {
      connection.established()
      return
    }
    const old = this.#services.filtersBefore.filter((filter) => !this.#filters.includes(filter))
    if (old.length > 0) connection.send({ cmd: 'unsubscribe', messageId: 2, unsubscriptions: [...old] })
    const { qos, version } = this.#settings
    // Retain As Published, and retained messages only for a new subscription.
    const options = version === '5' ? { rap: true, rh: 1, nl: false } : {}
    connection.send({ cmd: 'subscribe', messageId: 1, subscriptions: this.#filters.map((topic) => ({ topic, qos, ...options })) })
  }

  answered(packet: Packet): void {
    if (packet.cmd !== 'suback') return
    const codes = packet.granted as readonly number[]
    const refused = this.#filters.filter((_, at) => (codes[at] ?? 0) >= REFUSED_FROM)
    this.#isSubscribed = refused.length === 0
    if (this.#isSubscribed) this.#connection?.established()
    else this.#connection?.finish('blocked', `the remote broker refuses the subscription to ${refused.join(', ')}`)
  }

  admit({ properties, qos }: ReceivedMessage): ReceivedMessage['qos'] | undefined {
    return mayEnter(properties, this.#route) ? qos : undefined
  }
}

export const MQTT_SOURCE = sourceType({
  type: 'mqtt-source',
  summary: 'Subscribes at another MQTT broker and publishes here (bridge).',
  schema: MQTT_SETTINGS,
  secrets: ['password', 'client_key'],
  open: (settings, filters, services) => new MqttSource(settings, filters, services),
  destinationOf: ({ topic, strip_prefix: stripPrefix }, message) => destinationFor(topic, message, stripPrefix),
  publishedAs: ({ topic, strip_prefix: stripPrefix, payload, retain, url, hops_max: hopsMax }, message, cluster) => ({
    topic: topicFor(topic, message, stripPrefix),
    payload: payloadFor(payload, message),
    qos: message.qos as 0 | 1 | 2,
    retain: retain && message.retain,
    properties: passedOn(message.properties, markEntering(message.properties, { cluster, url, hopsMax })),
  }),
})

const passedOn = (properties: MessageProperties, userProperties: MessageProperties['userProperties']): MessageProperties => ({
  ...properties,
  userProperties,
})
