// SPDX-License-Identifier: Apache-2.0
// Adapts the `mqtt` package for `robustmq pub` and `robustmq sub`. Loaded only by these commands.

import { type MqttClient as Client, connect, type ErrorWithReasonCode, type IClientOptions, type IPublishPacket } from 'mqtt'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { mqttUrlOptions } from '#base/mqtt-url'
import type { Connection, Message, MessageProperties, MqttClient, MqttEvents, Subscription } from '#cli'
import { MqttAuthentication } from './mqtt-authentication.ts'
import { logPackets } from './mqtt-packet-log.ts'
import { inOrder, userPropertiesIn } from './mqtt-user-properties.ts'

const RECONNECT_MS = 1000
const CONNECT_MS = 10_000
const TAKEN_OVER = 142
const SKIP_ACK = new Error('the message stays with the broker')

export async function openMqtt(connection: Connection, events: MqttEvents): Promise<MqttClient> {
  const authentication = new MqttAuthentication(connection)
  const client = connect({ ...mqttUrlOptions(connection.url), ...optionsOf(connection, authentication.begin()) })
  if (events.debug !== undefined) logPackets(client, events.debug)
  const opened = new MqttJsClient(client, connection, events, authentication)
  await opened.connected()
  return opened
}

class MqttJsClient implements MqttClient {
  readonly #client: Client
  readonly #connection: Connection
  /** Rejects when the connection is permanently lost. */
  readonly #terminated: Promise<never>
  /** Resolves once the most recent message has been handled and acknowledged. */
  #lastDelivery: Promise<void> = Promise.resolve()
  #isConnected = false
  #wasLost = false
  #isClosing = false
  /** The reason in the broker's last DISCONNECT. */
  #reason = ''

  constructor(client: Client, connection: Connection, events: MqttEvents, authentication: MqttAuthentication) {
    this.#client = client
    this.#connection = connection
    client.handleMessage = (packet, done) => {
      // Passing an error makes the package skip the acknowledgement.
      this.#lastDelivery = events.received(messageOf(packet)).then((isAccepted) => done(isAccepted ? undefined : SKIP_ACK))
    }
    this.#terminated = new Promise((_, reject) => {
      const end = (error: PlatformError): void => {
        if (this.#isClosing) return
        this.#isClosing = true
        client.end(true)
        events.ended(error.message)
        reject(error)
      }
      authentication.attach(client, (reason) => end(new PlatformError(ERROR_CODES.notAuthenticated, reason)))
      client.on('disconnect', ({ reasonCode = 0 }) => {
        this.#reason = `the broker has closed the connection: ${reasonText(reasonCode)}`
        if (reasonCode === TAKEN_OVER)
          end(new PlatformError(ERROR_CODES.fenced, `another client with the id '${client.options.clientId}' has connected`))
      })
      client.on('error', (error) => {
        if (!this.#isConnected || !connection.reconnects || !isRetriable(error)) end(this.#failure(error))
      })
      client.on('close', () => {
        if (this.#isClosing) return
        const reason = this.#reason || `the connection to ${connection.url} is lost`
        this.#reason = ''
        if (!this.#isConnected) end(new PlatformError(ERROR_CODES.unreachable, `${connection.url} closed the connection without a CONNACK`))
        else if (!connection.reconnects) end(new PlatformError(ERROR_CODES.unreachable, reason))
        else if (this.#isFirstLoss()) events.lost(reason)
      })
    })
    // Avoids an unhandled rejection when no operation is pending.
    this.#terminated.catch(() => undefined)
  }

  /** Failed reconnects also emit 'close'; only the first loss is reported. */
  #isFirstLoss(): boolean {
    const isNew = !this.#wasLost
    this.#wasLost = true
    return isNew
  }

  async connected(): Promise<void> {
    const isOpen = new Promise<void>((resolve) => {
      this.#client.on('connect', () => {
        this.#isConnected = true
        this.#wasLost = false
        resolve()
      })
    })
    await Promise.race([isOpen, this.#terminated])
  }

  async publish({ topic, payload, qos, retain, properties }: Message): Promise<void> {
    const publishing = this.#client.publishAsync(topic, payload, { qos, retain, ...this.#withProperties(publishProperties(properties)) })
    await this.#awaitAck(`'${topic}' is not published`, publishing)
  }

  async subscribe({ filter, qos, noLocal, retainAsPublished, retainHandling, identifier, userProperties }: Subscription): Promise<void> {
    const properties = {
      ...(identifier !== undefined && { subscriptionIdentifier: identifier }),
      ...(userProperties.length > 0 && { userProperties: inOrder(userProperties) }),
    }
    const options = { qos, nl: noLocal, rap: retainAsPublished, rh: retainHandling, ...this.#withProperties(properties) }
    await this.#awaitAck(`'${filter}' is not subscribed`, this.#client.subscribeAsync(filter, options))
  }

  async unsubscribe(filter: string): Promise<void> {
    await this.#awaitAck(`'${filter}' is still subscribed`, this.#client.unsubscribeAsync(filter))
  }

  async close(): Promise<void> {
    if (this.#isClosing) return
    this.#isClosing = true
    await this.#lastDelivery
    await this.#client.endAsync()
  }

  #withProperties<Properties extends object>(properties: Properties): { readonly properties?: Properties } {
    return this.#connection.version === 5 && Object.keys(properties).length > 0 ? { properties } : {}
  }

  async #awaitAck(problem: string, answer: Promise<unknown>): Promise<void> {
    try {
      await Promise.race([answer, this.#terminated])
    } catch (error) {
      if (isPlatformError(error)) throw error
      const { code, message } = error as ErrorWithReasonCode
      // The package rejects before it emits the event that carries the reason.
      if (message === 'Connection closed' && !this.#connection.reconnects) await this.#terminated
      throw new PlatformError(ERROR_CODES.notPermitted, `${problem}: ${typeof code === 'number' ? reasonText(code) : message}`)
    }
  }

  #failure(error: Error | ErrorWithReasonCode): PlatformError {
    const { url, username, password } = this.#connection
    const { code } = error as { readonly code?: string | number }
    if (typeof code === 'number') {
      // The password prompt only appears on a terminal.
      const advice = username !== undefined && password === undefined ? '; no password was given: -P PASSWORD' : ''
      return new PlatformError(ERROR_CODES.notPermitted, `${url} refuses the connection: ${reasonText(code)}${advice}`)
    }
    return new PlatformError(ERROR_CODES.unreachable, `${url} cannot be reached: ${systemText(code ?? '', error)}`)
  }
}

function optionsOf(
  { version, clientId, username, password, isClean, keepaliveSeconds, ...more }: Connection,
  authentication: ReturnType<MqttAuthentication['begin']>,
): IClientOptions {
  const { sessionExpirySeconds, receiveMaximum, packetBytesMax, userProperties, tls, will, reconnects } = more
  const properties = {
    ...authentication,
    ...(sessionExpirySeconds !== undefined && { sessionExpiryInterval: sessionExpirySeconds }),
    ...(receiveMaximum !== undefined && { receiveMaximum }),
    ...(packetBytesMax !== undefined && { maximumPacketSize: packetBytesMax }),
    ...(userProperties.length > 0 && { userProperties: inOrder(userProperties) }),
  }
  const isExchange = more.authentication !== undefined && more.authentication.data === undefined
  return {
    protocolVersion: version,
    ...(version === 3 && { protocolId: 'MQIsdp' }),
    ...(clientId !== undefined && { clientId }),
    // With SCRAM, the credentials are not sent in CONNECT.
    ...(username !== undefined && !isExchange && { username }),
    ...(password !== undefined && !isExchange && { password }),
    clean: isClean,
    keepalive: keepaliveSeconds,
    reconnectPeriod: reconnects ? RECONNECT_MS : 0,
    reconnectOnConnackError: reconnects,
    connectTimeout: CONNECT_MS,
    ...(version === 5 && { properties }),
    ...(tls.ca !== undefined && { ca: tls.ca }),
    ...(tls.cert !== undefined && { cert: tls.cert }),
    ...(tls.key !== undefined && { key: tls.key }),
    ...(tls.minVersion !== undefined && { minVersion: tls.minVersion, wsOptions: { minVersion: tls.minVersion } }),
    rejectUnauthorized: tls.isVerified,
    ...(will !== undefined && {
      will: {
        topic: will.topic,
        payload: will.payload,
        qos: will.qos,
        retain: will.retain,
        ...(version === 5 && {
          properties: {
            ...publishProperties(will.properties),
            ...(will.delaySeconds !== undefined && { willDelayInterval: will.delaySeconds }),
          },
        }),
      },
    }),
  }
}

type Packet = IPublishPacket['properties']

function publishProperties(properties: MessageProperties): NonNullable<Packet> {
  const { isText, expirySeconds, topicAlias, responseTopic, correlationData, contentType, userProperties } = properties
  return {
    ...(isText !== undefined && { payloadFormatIndicator: isText }),
    ...(expirySeconds !== undefined && { messageExpiryInterval: expirySeconds }),
    ...(topicAlias !== undefined && { topicAlias }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData }),
    ...(contentType !== undefined && { contentType }),
    ...(userProperties.length > 0 && { userProperties: inOrder(userProperties) }),
  }
}

function messageOf({ topic, payload, qos, retain, properties = {} }: IPublishPacket): Message {
  const { payloadFormatIndicator, messageExpiryInterval, responseTopic, correlationData, contentType, subscriptionIdentifier } = properties
  return {
    topic,
    payload: Buffer.from(payload),
    qos,
    retain,
    properties: {
      userProperties: userPropertiesIn(properties),
      ...(payloadFormatIndicator !== undefined && { isText: payloadFormatIndicator }),
      ...(messageExpiryInterval !== undefined && { expirySeconds: messageExpiryInterval }),
      ...(responseTopic !== undefined && { responseTopic }),
      ...(correlationData !== undefined && { correlationData }),
      ...(contentType !== undefined && { contentType }),
      ...(subscriptionIdentifier !== undefined && { subscriptionIds: [subscriptionIdentifier].flat() }),
    },
  }
}

/** Common return codes of MQTT 3.1.1 and reason codes of MQTT 5. */
const REASONS: ReadonlyMap<number, string> = new Map([
  [1, 'unsupported protocol version: try -V 3.1.1'],
  [2, 'client id rejected'],
  [4, 'wrong user name or password'],
  [5, 'not authorized: check the user name and password'],
  [128, 'unspecified error'],
  [130, 'protocol error'],
  [132, 'unsupported protocol version: try -V 3.1.1'],
  [133, 'client id rejected'],
  [134, 'wrong user name or password'],
  [135, 'not authorized'],
  [140, 'unsupported authentication method'],
  [136, 'server unavailable'],
  [137, 'server busy'],
  [138, 'this client is banned'],
  [139, 'server shutting down'],
  [141, 'keep alive timeout'],
  [142, 'another client with the same id has connected'],
  [143, 'the filter is not valid'],
  [144, 'the topic is not valid'],
  [148, 'the topic alias exceeds the maximum'],
  [149, 'the packet is too large'],
  [151, 'a quota is exceeded'],
  [152, 'an operator has disconnected this client'],
  [153, 'invalid payload format'],
])

/** Reason codes of a broker that is starting, busy or stopping. */
const RETRIABLE_CODES: ReadonlySet<unknown> = new Set([3, 136, 137, 139])

/** System errors, whose codes are strings, are always retriable. */
function isRetriable(error: Error): boolean {
  const { code } = error as { readonly code?: unknown }
  return typeof code === 'string' || RETRIABLE_CODES.has(code)
}

const reasonText = (code: number): string => REASONS.get(code) ?? `reason code ${code}`

function certificateNames(error: Error): string {
  const { host, cert } = error as { readonly host?: string; readonly cert?: { readonly subjectaltname?: string } }
  return `it does not name ${host}${cert?.subjectaltname === undefined ? '' : `, only ${cert.subjectaltname}`}`
}

function systemText(code: string, error: Error): string {
  const { message } = error
  if (code === 'ECONNREFUSED') return 'connection refused; is the broker running?'
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return 'unknown host'
  if (/alert protocol version|unsupported protocol/.test(message)) return 'it does not support the TLS version: see --tls-version'
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `its certificate is not accepted (${code}): ${certificateNames(error)}. Connect by a name that it has, or issue one for this address`
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return `its certificate is not accepted (${code}): renew it, or correct the clock of this machine`
  if (/CERT|SIGNATURE|ERR_TLS/.test(code)) return `its certificate is not accepted (${code}): pass the CA certificate with --cafile`
  return code === '' ? `the server does not speak MQTT (${message})` : `${code} ${message}`
}
