// SPDX-License-Identifier: Apache-2.0
// One connection to a remote broker, with a persistent session. Messages are acknowledged once stored locally. QoS 2 messages are
// deduplicated by packet id, also across failover.

import {
  generate,
  type IConnackPacket,
  type IConnectPacket,
  type IPublishPacket,
  type ISubackPacket,
  type Packet,
  parser,
} from 'mqtt-packet'
import { LoopShare } from '#base/async/loop-share'
import { messageOf } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { OutgoingSocket, SocketHandler } from '#base/port/source-client'
import type { MessageProperties } from '#contract/client/message-client'
import { type BridgeRoute, mayEnter } from '../../sink/loop-detection.ts'
import { ReceivedMessage } from '../received-message.ts'
import type { Ingress, OpenIngress, Receiver, SourceEnd, SourceServices } from '../source.ts'
import { ReplyQueue } from './reply-queue.ts'
import type { Settings } from './settings.ts'

const KEEP_ALIVE_SECONDS = 60
/** Timeout for connecting and subscribing. */
const ANSWER_MS_MAX = 30_000
/** Backpressure: reading pauses at this many unstored messages and resumes at half. */
const WAITING_MAX = 1_000
const REFUSED_FROM = 0x80
const PUBCOMP = 0x70
const PINGREQ = Buffer.of(0xc0, 0)
const DISCONNECT = Buffer.of(0xe0, 0)
/** CONNACK codes that need an operator, such as bad credentials or a ban. */
const CONFIG_ERRORS: readonly number[] = [2, 4, 5, 0x81, 0x82, 0x85, 0x86, 0x87, 0x8a, 0x8c, 0x9c, 0x9d]
/** CONNACK codes for an unsupported protocol version. */
const VERSION_REFUSED: readonly number[] = [1, 0x84]
const TAKEN_OVER = 0x8e

export class Subscription implements SocketHandler, Receiver {
  /** The remote broker has the subscriptions. */
  isSubscribed: boolean
  isVersionRefused = false
  readonly #settings: Settings
  readonly #filters: readonly string[]
  readonly #share: LoopShare
  readonly #services: SourceServices
  readonly #isBridge: boolean
  readonly #passage: BridgeRoute
  readonly #parser: ReturnType<typeof parser>
  readonly #replies = new ReplyQueue()
  /** Packet ids of QoS 2 that are stored and not released. */
  #stored = new Set<number>()
  #ingress: Ingress | undefined
  #socket: OutgoingSocket | undefined
  /** Parsed packets that await processing. */
  #packets: Packet[] = []
  #isHeld = false
  #isPaused = false
  #timer: Timer | undefined
  #lastReceivedMs = 0
  #keepAliveSeconds = KEEP_ALIVE_SECONDS
  #end: SourceEnd | undefined
  #resolve: (end: SourceEnd) => void = () => undefined

  constructor(settings: Settings, filters: readonly string[], services: SourceServices, isBridge: boolean, isSubscribed: boolean) {
    this.#settings = settings
    this.#filters = filters
    this.#share = new LoopShare(services.clock)
    this.#services = services
    this.#isBridge = isBridge
    this.isSubscribed = isSubscribed
    this.#passage = { cluster: services.cluster, url: settings.url, hopsMax: settings.hops_max }
    this.#parser = parser({ protocolVersion: this.#version } as never)
    this.#parser.on('packet', (packet: Packet) => this.#packets.push(packet))
    this.#parser.on('error', (error: Error) => this.#finish('retry', `the remote broker sent a malformed packet: ${error.message}`))
  }

  async receive(open: OpenIngress): Promise<SourceEnd> {
    const ingress = open(this)
    this.#ingress = ingress
    this.#stored = new Set(await ingress.sequences())
    return await new Promise((resolve) => {
      if (this.#end !== undefined) {
        resolve(this.#end)
        return
      }
      this.#resolve = resolve
      const { url, ca, client_cert: cert, client_key: key } = this.#settings
      const { protocol, hostname, port } = new URL(url)
      const isTls = protocol === 'mqtts:'
      const host = hostname.replace(/^\[(.*)\]$/, '$1')
      const bytes = (pem: string | undefined): Buffer | undefined => (pem === undefined ? undefined : Buffer.from(pem))
      const tls = isTls ? { ca: bytes(ca), cert: bytes(cert), key: bytes(key), isVerified: true } : undefined
      this.#expectAnswer()
      this.#socket = this.#services.socket({ host, port: Number(port) || (isTls ? 8883 : 1883), tls }, this)
    })
  }

  close(): void {
    this.#finish('retry', 'the connector was stopped')
  }

  get #version(): 4 | 5 {
    return this.#settings.version === '5' ? 5 : 4
  }

  // ---- the socket

  opened(): void {
    const { client_id: clientId, username, password, session_expiry: expiryMs } = this.#settings
    const { name, cluster, messageBytesMax } = this.#services
    const packet: IConnectPacket = {
      cmd: 'connect',
      protocolId: 'MQTT',
      protocolVersion: this.#version,
      clientId: clientId ?? `robustmq-${cluster}-${name}`,
      clean: false,
      keepalive: KEEP_ALIVE_SECONDS,
      ...(username !== undefined && { username }),
      ...(password !== undefined && { password: Buffer.from(password) }),
      ...(this.#version === 5 && {
        properties: {
          sessionExpiryInterval: Math.min(Math.ceil(expiryMs / 1000), 0xffff_ffff),
          receiveMaximum: WAITING_MAX,
          maximumPacketSize: messageBytesMax,
        },
      }),
    }
    // In MQTT 3.1.1, the bridge bit asks the server to preserve the retain flag.
    const bridge = this.#version === 4 && this.#isBridge
    this.#send({ ...packet, ...(bridge && { bridgeMode: true }) } as Packet)
  }

  received(chunk: Buffer): void {
    if (this.#end !== undefined) return
    this.#lastReceivedMs = this.#services.clock.monotonic()
    this.#parser.parse(chunk)
    this.#work()
    if (this.#isHeld) this.#socket?.pause()
  }

  drained(): void {}

  closed(reason = 'the remote broker has closed the connection'): void {
    this.#finish(/CERT|VERIFY|SIGNED/.test(reason) ? 'blocked' : 'retry', reason)
  }

  // ---- Receiver

  settled(tag: number, isSafe: boolean): void {
    if (this.#end !== undefined) return
    if (!isSafe) {
      this.#finish('retry', 'a message could not be stored here; it will come again')
      return
    }
    if (this.#replies.isOfQos2(tag)) this.#stored.add(this.#replies.packetId(tag))
    this.#replies.settle(tag)
    const replies = this.#replies.take()
    if (replies !== undefined) this.#socket?.write(replies)
    if (this.#isPaused && this.#replies.size < WAITING_MAX / 2) {
      this.#isPaused = false
      if (!this.#isHeld) this.#socket?.resume()
    }
  }

  // ---- packets

  #work(): void {
    while (!this.#isHeld && this.#end === undefined) {
      const packet = this.#packets.shift()
      if (packet === undefined) {
        if (!this.#isPaused) this.#socket?.resume()
        return
      }
      const turn = this.#share.enter()
      if (turn === undefined) this.#handle(packet)
      else this.#holdFor(turn, () => this.#handle(packet))
    }
  }

  /** Suspends packet processing until `work` completes. */
  #holdFor(work: Promise<unknown>, after: () => void): void {
    this.#isHeld = true
    work.then(
      () => {
        this.#isHeld = false
        if (this.#end !== undefined) return
        after()
        this.#work()
      },
      (error: unknown) => this.#finish('retry', messageOf(error)),
    )
  }

  #handle(packet: Packet): void {
    switch (packet.cmd) {
      case 'publish':
        this.#take(packet)
        break
      case 'pubrel':
        this.#release(packet.messageId as number)
        break
      case 'connack':
        this.#connected(packet)
        break
      case 'suback':
        this.#subscribed(packet)
        break
      case 'disconnect': {
        const { reasonCode = 0, properties } = packet
        const reason = reasonCode === TAKEN_OVER ? 'another client has connected with the same client id' : properties?.reasonString
        this.#finish('retry', reason ?? `the remote broker ends the connection with code ${reasonCode}`)
        break
      }
      default:
    }
  }

  #connected({ reasonCode, returnCode, sessionPresent, properties }: IConnackPacket): void {
    const code = reasonCode ?? returnCode ?? 0
    // A Server Keep Alive replaces the client's own [MQTT-3.2.2-21]. Pinging more often is allowed.
    this.#keepAliveSeconds = Math.min(properties?.serverKeepAlive || KEEP_ALIVE_SECONDS, KEEP_ALIVE_SECONDS)
    if (VERSION_REFUSED.includes(code)) {
      this.isVersionRefused = true
      const next = this.#version === 5 ? 'set version to "3.1.1"' : 'retrying without the bridge bit'
      this.#finish(this.#version === 5 ? 'blocked' : 'retry', `the remote broker does not know this version of MQTT: ${next}`)
    } else if (code !== 0) {
      const reason = properties?.reasonString ?? 'the remote broker refuses the connection'
      this.#finish(CONFIG_ERRORS.includes(code) ? 'blocked' : 'retry', `${reason} (code ${code})`)
    } else if (sessionPresent) this.#subscribe()
    else {
      // A new session reuses packet ids.
      this.isSubscribed = false
      const isKnown = this.#stored.size > 0
      this.#stored.clear()
      this.#holdFor(isKnown ? (this.#ingress as Ingress).forget() : Promise.resolve(), () => this.#subscribe())
    }
  }

  #subscribe(): void {
    if (this.isSubscribed) {
      this.#established()
      return
    }
    const old = this.#services.filtersBefore.filter((filter) => !this.#filters.includes(filter))
    if (old.length > 0) this.#send({ cmd: 'unsubscribe', messageId: 2, unsubscriptions: [...old] })
    const { qos } = this.#settings
    // Retain As Published, and retained messages only for a new subscription.
    const options = this.#version === 5 ? { rap: true, rh: 1, nl: false } : {}
    this.#send({ cmd: 'subscribe', messageId: 1, subscriptions: this.#filters.map((topic) => ({ topic, qos, ...options })) })
  }

  #subscribed({ granted }: ISubackPacket): void {
    const codes = granted as readonly number[]
    const refused = this.#filters.filter((_, at) => (codes[at] ?? 0) >= REFUSED_FROM)
    if (refused.length > 0) this.#finish('blocked', `the remote broker refuses the subscription to ${refused.join(', ')}`)
    else {
      this.isSubscribed = true
      this.#established()
    }
  }

  #established(): void {
    this.#ingress?.reportHealthy()
    this.#keepAlive()
  }

  #take(packet: IPublishPacket): void {
    const { qos, dup, messageId = 0 } = packet
    // The remote broker reused a packet id whose release was never recorded locally.
    if (qos === 2 && !dup && this.#stored.has(messageId)) {
      this.#stored.delete(messageId)
      this.#holdFor((this.#ingress as Ingress).release(messageId), () => this.#take(packet))
      return
    }
    const tag = this.#replies.push(qos, messageId)
    const message = this.#messageOf(packet)
    if ((qos === 2 && this.#stored.has(messageId)) || !mayEnter(message.properties, this.#passage)) this.settled(tag, true)
    else this.#ingress?.take(message, qos === 2 ? messageId : -1, tag)
    if (this.#replies.size < WAITING_MAX || this.#isPaused) return
    this.#isPaused = true
    this.#socket?.pause()
  }

  #release(packetId: number): void {
    const released = (): void => {
      this.#stored.delete(packetId)
      if (this.#end === undefined) this.#socket?.write(Buffer.of(PUBCOMP, 2, packetId >>> 8, packetId & 0xff))
    }
    this.#ingress?.release(packetId).then(released, (error: unknown) => this.#finish('retry', messageOf(error)))
  }

  #messageOf({ topic, payload, qos, retain, properties }: IPublishPacket): ReceivedMessage {
    const { contentType, responseTopic, correlationData, payloadFormatIndicator, userProperties, messageExpiryInterval } = properties ?? {}
    const passed: MessageProperties = {
      ...(contentType !== undefined && { contentType }),
      ...(responseTopic !== undefined && { responseTopic }),
      ...(correlationData !== undefined && { correlationData }),
      ...(payloadFormatIndicator === true && { isText: true }),
      ...(userProperties !== undefined && {
        userProperties: Object.entries(userProperties).flatMap(([name, values]) => [values].flat().map((value) => [name, value] as const)),
      }),
    }
    const timeMs = this.#services.clock.realtime()
    return new ReceivedMessage(topic, payload as Buffer, passed, { timeMs, qos, retain, expirySeconds: messageExpiryInterval })
  }

  // ---- time

  #expectAnswer(): void {
    this.#timer = this.#services.clock.after(ANSWER_MS_MAX, () => this.#finish('retry', 'the remote broker does not answer'))
  }

  #keepAlive(): void {
    this.#timer?.cancel()
    this.#timer = this.#services.clock.after((this.#keepAliveSeconds * 1000) / 2, () => {
      const silentMs = this.#services.clock.monotonic() - this.#lastReceivedMs
      if (!this.#isPaused && !this.#isHeld && silentMs > KEEP_ALIVE_SECONDS * 1500)
        this.#finish('retry', 'the remote broker does not answer')
      else {
        this.#socket?.write(PINGREQ)
        this.#keepAlive()
      }
    })
  }

  #send(packet: Packet): void {
    this.#socket?.write(generate(packet, { protocolVersion: this.#version } as never))
  }

  #finish(kind: SourceEnd['kind'], reason: string): void {
    if (this.#end !== undefined) return
    this.#end = { kind, reason }
    this.#timer?.cancel()
    this.#socket?.write(DISCONNECT)
    this.#socket?.destroy()
    this.#resolve(this.#end)
  }
}
