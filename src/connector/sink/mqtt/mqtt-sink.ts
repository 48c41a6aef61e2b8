// SPDX-License-Identifier: Apache-2.0
// Publishes messages to a remote MQTT broker. Marks in user properties prevent loops between bridged brokers.

import type { IClientOptions, IClientPublishOptions, IConnackPacket, MqttClient } from 'mqtt'
import * as z from 'zod'
import { urlEndpoint } from '#base/allowed-hosts'
import { PlatformError } from '#base/error'
import { parseIpAddress } from '#base/ip-network'
import { mqttUrlOptions } from '#base/mqtt-url'
import { loadOptional } from '#base/optional-package'
import type { Dialer } from '#base/port/dialer'
import { serverNameOptions } from '#base/server-name'
import { CLUSTER_PROPERTY } from '#messaging'
import { type BridgeRoute, HOPS_SETTING, markLeaving, mayLeave, peerOf } from '../loop-detection.ts'
import { publishProperties } from '../mqtt-properties.ts'
import { encodeEach, lifetimeOf, SKIP } from '../record-error.ts'
import { CA_CERTIFICATE, CLIENT_CERTIFICATE, connectionOutcome, SERVER_NAME } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type Refusal, type Sink, type SinkRecord, type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'
import { PAYLOAD_TEMPLATE, TEMPLATE } from '../template.ts'
import { payloadFor } from '../template-bytes.ts'
import { STRIP_PREFIX, topicFor } from '../topic-name.ts'
import { ConnectionLock } from './connection-lock.ts'

const SCHEMA = z.strictObject({
  url: z
    .string()
    .regex(/^(mqtts?|wss?):\/\//, 'expected an address that begins with mqtt:// or mqtts://')
    .describe('The remote broker: mqtt://host:1883, mqtts://host:8883.')
    .meta({ examples: ['mqtt://host:1883'] }),
  username: z.string().optional().describe('User name at the remote broker.'),
  password: z.string().optional().describe('Password, such as "${env:CONNECTOR_BRIDGE}".'),
  client_id: z
    .string()
    .optional()
    .describe('Client id at the remote broker. By default made from the cluster and the name of the connector.'),
  topic: TEMPLATE.prefault('${topic}').describe(
    'Remote topic: site-7/${topic}. Values other than the topic must not contain "/", "+" or "#".',
  ),
  strip_prefix: STRIP_PREFIX,
  payload: PAYLOAD_TEMPLATE.optional().describe('Payload template. By default the payload is unchanged.'),
  qos: z
    .union([z.literal(0), z.literal(1), z.literal(2)])
    .default(1)
    .describe('QoS at the remote broker. At 0, messages in flight when the connection breaks are lost.'),
  retain: z.boolean().default(true).describe('Preserve the retain flag.'),
  hops_max: HOPS_SETTING,
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  ...CLIENT_CERTIFICATE,
  timeout: DURATION.prefault('30s').describe('Messages without an acknowledgement are published again after this time.'),
})
type Settings = z.output<typeof SCHEMA>

interface Message {
  /** The record's index in the batch. */
  readonly index: number
  readonly topic: string
  readonly payload: Buffer
  readonly options: IClientPublishOptions
}

type Failure = Exclude<WriteOutcome, { readonly kind: 'done' | 'stopped' }>

/** By the record's index in the batch. */
type Refused = Map<number, Refusal>

interface Published {
  /** How many leading messages are finished. */
  readonly count: number
  /** Why the remaining messages failed. */
  readonly trouble?: Failure
  /** One of the messages may have caused the disconnect. */
  readonly isOfMessage?: boolean
}

interface Connection {
  readonly client: MqttClient
  readonly window: SendWindow
}

/** The default when CONNACK has none. */
const RECEIVE_MAXIMUM = 65_535

class MqttSink implements Sink {
  readonly #settings: Settings
  readonly #services: Pick<SinkServices, 'name' | 'cluster' | 'clock' | 'dialer'>
  /** Has the peer of the latest connection. */
  #route: BridgeRoute
  #connection: Promise<Connection> | undefined
  readonly #lock = new ConnectionLock()
  /** The smallest payload size that has caused a disconnect. */
  #refusedBytes = Number.POSITIVE_INFINITY

  constructor(settings: Settings, services: Pick<SinkServices, 'name' | 'cluster' | 'clock' | 'dialer'>) {
    this.#settings = settings
    this.#services = services
    this.#route = { cluster: services.cluster, url: settings.url, hopsMax: settings.hops_max }
  }

  async reach(): Promise<WriteOutcome> {
    const { trouble } = await this.#lock.take(false, () => this.#publish([], new Map()))
    return trouble ?? { kind: 'done' }
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    // Loop detection needs the peer's id from CONNACK.
    const reached = await this.reach()
    if (reached.kind !== 'done') return reached
    const { encoded, refused: unsent } = encodeEach(records, (record) => {
      const lifetimeMs = lifetimeOf(record, this.#services.clock)
      return lifetimeMs === SKIP || !mayLeave(record.properties, this.#route)
        ? SKIP
        : messageOf(this.#settings, record, this.#route, lifetimeMs)
    })
    const refused: Refused = new Map(unsent.map((refusal) => [refusal.index, refusal]))
    const messages = encoded.map(({ index, value }) => ({ index, ...value }))
    const { count, trouble } = await this.#publishAll(messages, refused)
    if (trouble === undefined) return { kind: 'done', refused: refusalsOf(refused, records.length) }
    if (count === 0) return trouble
    const finished = messages[count]?.index ?? records.length
    return { kind: 'retry', reason: trouble.reason, taken: { count: finished, refused: refusalsOf(refused, finished) } }
  }

  async close(): Promise<void> {
    const connection = await this.#connection?.catch(() => undefined)
    await connection?.client.endAsync(true)
  }

  /**
   * Pipelines messages on the shared connection. A broker that disconnects over a message does not name it, so the rest is bisected
   * with exclusive use of the connection. Later messages of the rejected size are sent alone from the start.
   */
  async #publishAll(messages: readonly Message[], refused: Refused): Promise<Published> {
    let atOnce = Number.POSITIVE_INFINITY
    let count = 0
    while (count < messages.length) {
      const rest = messages.slice(count, count + atOnce)
      const large = rest.findIndex(({ payload }) => payload.length >= this.#refusedBytes)
      const some = large === -1 ? rest : rest.slice(0, Math.max(1, large))
      const isAlone = atOnce !== Number.POSITIVE_INFINITY || large === 0
      const { count: more, trouble, isOfMessage = false } = await this.#lock.take(isAlone, () => this.#publish(some, refused))
      count += more
      if (trouble === undefined) {
        if (large === 0) this.#refusedBytes = Number.POSITIVE_INFINITY
      } else if (isOfMessage && !(isAlone && some.length === 1)) atOnce = isAlone ? Math.ceil(some.length / 2) : some.length
      else if (trouble.kind !== 'refused') return { count, trouble }
      else {
        const { index, payload } = some[0] as Message
        refused.set(index, { index, reason: trouble.reason })
        this.#refusedBytes = Math.min(this.#refusedBytes, payload.length)
        count++
        atOnce = Number.POSITIVE_INFINITY
      }
    }
    return { count }
  }

  async #publish(messages: readonly Message[], refused: Refused): Promise<Published> {
    const finished = new Set<Message>()
    let isConnected = false
    const forget = (): void => {
      if (this.#connection === connecting) this.#connection = undefined
    }
    this.#connection ??= this.#connect(forget)
    const connecting = this.#connection
    try {
      const { client, window } = await connecting
      isConnected = true
      const denied: Refusal[] = []
      const publish = async (message: Message): Promise<void> => {
        const { index, topic, payload, options } = message
        try {
          await window.pass(() => client.publishAsync(topic, payload, options))
        } catch (error) {
          const { code, message: reason } = error as MqttError
          if (code === NOT_AUTHORIZED) {
            denied.push({ index, reason })
            return
          }
          if (!MESSAGE_ERRORS.includes(code)) throw error
          refused.set(index, { index, reason })
        }
        finished.add(message)
      }
      await this.#whileConnected(client, Promise.all(messages.map(publish)))
      // When everything is denied, the user's permissions may be at fault rather than the topics.
      if (denied[0] !== undefined && finished.size === 0) return { count: 0, trouble: { kind: 'suspect', reason: denied[0].reason } }
      for (const refusal of denied) refused.set(refusal.index, refusal)
      return { count: messages.length }
    } catch (error) {
      forget()
      void connecting.then(({ client }) => client.end(true)).catch(() => undefined)
      if (error instanceof PlatformError) throw error
      const count = messages.findIndex((message) => !finished.has(message))
      if (count === -1 && messages.length > 0) return { count: messages.length }
      const trouble = (isConnected ? publishFailure : connectFailure)(error as MqttError)
      return { count, trouble, isOfMessage: trouble.kind === 'refused' || trouble.kind === 'suspect' }
    }
  }

  /**
   * Rejects on disconnect or timeout. MQTT.js would silently keep unacknowledged messages for a reconnect, but retries belong to the
   * runtime.
   */
  #whileConnected(client: MqttClient, published: Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new Error('the connection was closed'))
      const timer = this.#services.clock.after(this.#settings.timeout, () =>
        reject(Object.assign(new Error('no acknowledgement in time'), { code: 'ETIMEDOUT' })),
      )
      client.once('close', fail)
      const say = ({ reasonCode }: { readonly reasonCode?: number }): void =>
        reject(Object.assign(new Error(`the remote broker has ended the connection with the code ${reasonCode}`), { code: reasonCode }))
      client.once('disconnect', say)
      // A protocol error.
      client.once('error', reject)
      void published.then(resolve, reject).finally(() => {
        timer.cancel()
        client.off('close', fail)
        client.off('disconnect', say)
        client.off('error', reject)
      })
    })
  }

  async #connect(lost: () => void): Promise<Connection> {
    // A CommonJS package's exports are under `default`, in the bundle too.
    const { default: mqtt } = await loadOptional('mqtt', () => import('mqtt'))
    const { name, cluster, dialer } = this.#services
    const {
      url,
      username,
      password,
      ca,
      server_name: serverName,
      client_cert: cert,
      client_key: key,
      client_id: clientId = `robustmq-${cluster}-${name}`,
      timeout,
    } = this.#settings
    const options = { clientId, protocolVersion: 5, clean: true, reconnectPeriod: 0, connectTimeout: timeout } as const
    const confined = dialer && (await confinedOptions(new URL(url), dialer))
    const named = serverNameOptions(serverName, ca)
    const client = mqtt.connect({
      ...mqttUrlOptions(url),
      ...options,
      properties: { userProperties: { [CLUSTER_PROPERTY]: cluster } },
      ...confined,
      ...named,
      wsOptions: { ...confined?.wsOptions, ...named },
      ...(ca !== undefined && { ca }),
      ...(cert !== undefined && { cert }),
      ...(key !== undefined && { key }),
      ...(username !== undefined && { username }),
      ...(password !== undefined && { password }),
    })
    // A closed client would queue the next batch until the timeout.
    client.once('close', lost)
    try {
      const { properties } = await new Promise<IConnackPacket>((resolve, reject) => {
        client.once('connect', resolve)
        client.on('error', reject)
        client.once('close', () => reject(new Error('the remote broker can not be reached')))
      })
      this.#route = { ...this.#route, peer: peerOf(properties?.userProperties) }
      return { client, window: new SendWindow(properties?.receiveMaximum ?? RECEIVE_MAXIMUM) }
    } catch (error) {
      client.end(true)
      throw error
    }
  }
}

/** MQTT.js passes socket options on only for a WebSocket, so other transports are given the address itself. */
async function confinedOptions(url: URL, dialer: Dialer): Promise<IClientOptions> {
  const { host, port } = urlEndpoint(url)
  if (url.protocol.startsWith('ws')) return { hostname: url.hostname, port, wsOptions: dialer.options({ host, port }) }
  const address = await dialer.resolve({ host, port })
  return { host: address, hostname: address, port, ...(parseIpAddress(host) === undefined && { servername: host }) }
}

/** The rejections among the first `count` records. */
const refusalsOf = (refused: Refused, count: number): Refusal[] => [...refused.values()].filter(({ index }) => index < count)

/** Throws a RecordError when a template cannot be filled. */
function messageOf(
  { topic, strip_prefix: stripPrefix, payload, qos, retain }: Settings,
  record: SinkRecord,
  route: BridgeRoute,
  lifetimeMs?: number,
): Omit<Message, 'index'> {
  const { properties } = record
  return {
    topic: topicFor(topic, record, stripPrefix),
    payload: payloadFor(payload, record),
    options: {
      qos,
      retain: retain && record.retain,
      properties: publishProperties({ ...properties, userProperties: markLeaving(properties, route) }, lifetimeMs),
    },
  }
}

/** Codes of PUBACK and PUBREC for what is wrong with a message: its topic, its size, its payload. */
const MESSAGE_ERRORS: readonly unknown[] = [0x90, 0x95, 0x99]

/** CONNACK codes that need an operator, such as bad credentials or a ban. */
const CONFIG_ERRORS: readonly unknown[] = [1, 2, 4, 5, 0x81, 0x82, 0x84, 0x85, 0x86, 0x87, 0x8a, 0x8c, 0x9c, 0x9d]

const NOT_AUTHORIZED = 0x87
const QOS_NOT_SUPPORTED = 0x9b

/** Timeouts, and reason codes for shutdown, session takeover, throttling and redirection. */
const TRANSIENT: readonly unknown[] = ['ETIMEDOUT', 0, 0x89, 0x8b, 0x8d, 0x8e, 0x93, 0x96, 0x97, 0x98, 0x9c, 0x9d, 0x9f, 0xa0]

type MqttError = Error & { readonly code?: unknown }

const connectFailure = (error: MqttError): Failure =>
  CONFIG_ERRORS.includes(error.code) ? { kind: 'blocked', reason: error.message } : connectionOutcome(error)

/** A broker may reject a message by closing the connection without a reason. */
function publishFailure({ code, message }: MqttError): Failure {
  const reason = message || String(code)
  // Mosquitto answers messages that are too large with a code that PUBACK does not have.
  if (MESSAGE_ERRORS.includes(code) || /^Invalid pub(ack|rec) reason code/.test(reason)) return { kind: 'refused', reason }
  if (code === QOS_NOT_SUPPORTED) return { kind: 'blocked', reason: 'the remote broker does not support this QoS: lower `qos`' }
  return { kind: TRANSIENT.includes(code) ? 'retry' : 'suspect', reason }
}

export const MQTT_SINK = sinkType({
  type: 'mqtt',
  summary: 'Publishes messages at another MQTT broker (bridge).',
  schema: SCHEMA,
  secrets: ['password', 'client_key'],
  defects: (settings) =>
    (['ca', 'client_cert'] as const)
      .filter((key) => settings[key] !== undefined && /^(mqtt|ws):/.test(settings.url))
      .map((key) => `${key}: needs a URL that begins with mqtts:// or wss://`),
  keepsLogOrder: true,
  batch: () => ({ records: 400, waitMs: 0 }),
  open: (settings, services) => new MqttSink(settings, services),
  preview: (settings, record) => {
    const { topic, payload, options } = messageOf(settings, record, { cluster: '', url: settings.url, hopsMax: settings.hops_max })
    return { topic, payload: payload.toString(), qos: options.qos, retain: options.retain }
  },
})

/** Limits in-flight messages to the remote broker's Receive Maximum [MQTT-3.3.4-9]. */
class SendWindow {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(size: number) {
    this.#free = size
  }

  /** Sends in call order as slots become free. `send` resolves on acknowledgement. */
  async pass(send: () => Promise<unknown>): Promise<void> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      await send()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#free++
      else next()
    }
  }
}
