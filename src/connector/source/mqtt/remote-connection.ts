// SPDX-License-Identifier: Apache-2.0
// One connection to a remote broker, and the messages that arrive on it. Messages are acknowledged once stored locally. QoS 2 messages
// are deduplicated by packet id, also across failover. The connection's owner subscribes and publishes.

import { generate, type IConnackPacket, type IConnectPacket, type IPublishPacket, type Packet } from 'mqtt-packet'
import { LoopShare } from '#base/async/loop-share'
import { isPlatformError, messageOf } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { OutgoingSocket, SocketHandler } from '#base/port/source-client'
import { withServerNameAdvice } from '#base/server-name'
import { CLUSTER_PROPERTY } from '#messaging'
import { peerOf, receivedFrom } from '../../sink/loop-detection.ts'
import { oversizeReason, ReceivedMessage } from '../received-message.ts'
import type { Ingress, OpenIngress, Receiver, SourceEnd, SourceServices } from '../source.ts'
import { PacketReader, type Publish, type RemotePacket } from './packet-reader.ts'
import { ReplyQueue } from './reply-queue.ts'
import type { Settings } from './settings.ts'

/** Timeout for connecting and subscribing. */
const ANSWER_MS_MAX = 30_000
/** Backpressure: reading pauses at this many unstored messages and resumes at half. */
const WAITING_MAX = 1_000
const PUBCOMP = 0x70
const PINGREQ = Buffer.of(0xc0, 0)
const DISCONNECT = Buffer.of(0xe0, 0)
/** CONNACK codes that need an operator, such as bad credentials or a ban. */
const CONFIG_ERRORS: readonly number[] = [2, 4, 5, 0x81, 0x82, 0x85, 0x86, 0x87, 0x8a, 0x8c, 0x9c, 0x9d]
/** CONNACK codes for an unsupported protocol version. */
const VERSION_REFUSED: readonly number[] = [1, 0x84]
const TAKEN_OVER = 0x8e

/** Reason codes from here on are failures. */
export const REFUSED_FROM = 0x80

export interface ConnectOptions
  extends Pick<
    Settings,
    'url' | 'username' | 'password' | 'client_id' | 'session_expiry' | 'ca' | 'server_name' | 'client_cert' | 'client_key'
  > {
  readonly protocolLevel: 3 | 4 | 5
  /** Before MQTT 5, the bridge bit asks the server to preserve the retain flag, and not to return the client's own messages. */
  readonly hasBridgeBit: boolean
  readonly isClean: boolean
  readonly keepAliveSeconds: number
  /** Asks for the remote cluster's id, and marks its messages with it. */
  readonly marksPeer?: boolean
  readonly will?: IConnectPacket['will']
  /** The recorded packet ids belong to a session at another server. */
  readonly isOtherServer?: boolean
  /** Asked after CONNACK, before any message. Resolves with why this server must not be used. */
  readonly checkServer?: () => Promise<string | undefined>
}

export interface ConnectionOwner {
  /** The remote broker has accepted the connection. The owner calls `established` once it has subscribed. */
  connected(connack: IConnackPacket): void
  /** An answer to a packet of the owner, or to a ping. */
  answered(packet: Packet): void
  /** The QoS at which to store the message, or undefined to skip it. */
  admit(message: ReceivedMessage, packet: IPublishPacket): ReceivedMessage['qos'] | undefined
  /** The write buffer is empty. */
  drained?(): void
}

export const clientIdOf = (configured: string | undefined, { cluster, name }: Pick<SourceServices, 'cluster' | 'name'>): string =>
  configured ?? `robustmq-${cluster}-${name}`

export class RemoteConnection implements SocketHandler, Receiver {
  isVersionRefused = false
  readonly #options: ConnectOptions
  readonly #owner: ConnectionOwner
  readonly #share: LoopShare
  readonly #services: SourceServices
  readonly #reader: PacketReader
  readonly #replies = new ReplyQueue()
  /** Packet ids of QoS 2 that are stored and not released. */
  #stored = new Set<number>()
  #ingress: Ingress | undefined
  #socket: OutgoingSocket | undefined
  /** Parsed packets that await processing. */
  #packets: RemotePacket[] = []
  #peer: string | undefined
  #isHeld = false
  #isPaused = false
  #timer: Timer | undefined
  #lastReceivedMs = 0
  #keepAliveSeconds: number
  #end: SourceEnd | undefined
  #resolve: (end: SourceEnd) => void = () => undefined

  constructor(options: ConnectOptions, owner: ConnectionOwner, services: SourceServices) {
    this.#options = options
    this.#owner = owner
    this.#share = new LoopShare(services.clock)
    this.#services = services
    this.#keepAliveSeconds = options.keepAliveSeconds
    this.#reader = new PacketReader(options.protocolLevel, services.messageBytesMax, (packet) => this.#packets.push(packet))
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
      const { url, ca, server_name: serverName, client_cert: cert, client_key: key } = this.#options
      const { protocol, hostname, port } = new URL(url)
      const isTls = protocol === 'mqtts:'
      const host = hostname.replace(/^\[(.*)\]$/, '$1')
      const bytes = (pem: string | undefined): Buffer | undefined => (pem === undefined ? undefined : Buffer.from(pem))
      const tls = isTls ? { ca: bytes(ca), cert: bytes(cert), key: bytes(key), isVerified: true, serverName } : undefined
      this.#expectAnswer()
      this.#socket = this.#services.socket({ host, port: Number(port) || (isTls ? 8883 : 1883), tls }, this)
    })
  }

  close(): void {
    this.finish('retry', 'the connector was stopped')
  }

  get isOpen(): boolean {
    return this.#end === undefined
  }

  /** Messages that have arrived on this connection, and how many of them are stored or skipped. */
  get counts(): { readonly received: number; readonly settled: number } {
    const { total, size } = this.#replies
    return { received: total, settled: total - size }
  }

  /** Ends the connect timeout, and reports the source healthy. */
  established(): void {
    if (!this.isOpen) return
    this.#ingress?.reportHealthy()
    this.#keepAlive()
  }

  encode(packet: Packet): Buffer {
    return generate(packet, { protocolVersion: this.#options.protocolLevel } as never)
  }

  /** False signals backpressure. */
  send(packet: Packet | Buffer): boolean {
    return this.isOpen && this.#socket?.write(Buffer.isBuffer(packet) ? packet : this.encode(packet)) === true
  }

  finish(kind: SourceEnd['kind'], reason: string): void {
    if (this.#end !== undefined) return
    this.#end = { kind, reason }
    this.#timer?.cancel()
    // DISCONNECT would discard the will message.
    if (this.#options.will === undefined) this.#socket?.write(DISCONNECT)
    this.#socket?.destroy()
    this.#resolve(this.#end)
  }

  // ---- the socket

  opened(): void {
    const { client_id: clientId, username, password, session_expiry: expiryMs, protocolLevel, hasBridgeBit, isClean, will } = this.#options
    const packet: IConnectPacket = {
      cmd: 'connect',
      protocolId: protocolLevel === 3 ? 'MQIsdp' : 'MQTT',
      protocolVersion: protocolLevel,
      clientId: clientIdOf(clientId, this.#services),
      clean: isClean,
      keepalive: this.#options.keepAliveSeconds,
      ...(will !== undefined && { will }),
      ...(username !== undefined && { username }),
      ...(password !== undefined && { password: Buffer.from(password) }),
      ...(protocolLevel === 5 && {
        properties: {
          sessionExpiryInterval: isClean ? 0 : Math.min(Math.ceil(expiryMs / 1000), 0xffff_ffff),
          receiveMaximum: WAITING_MAX,
          // No Maximum Packet Size: the remote broker would discard larger messages without telling anyone [MQTT-3.1.2-25].
          ...(this.#options.marksPeer === true && { userProperties: { [CLUSTER_PROPERTY]: this.#services.cluster } }),
        },
      }),
    }
    this.send({ ...packet, ...(hasBridgeBit && { bridgeMode: true }) } as Packet)
  }

  received(chunk: Buffer): void {
    if (this.#end !== undefined) return
    this.#lastReceivedMs = this.#services.clock.monotonic()
    try {
      this.#reader.push(chunk)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.finish('retry', `the remote broker sent a malformed packet: ${error.message}`)
    }
    this.#work()
    if (this.#isHeld) this.#socket?.pause()
  }

  drained(): void {
    this.#owner.drained?.()
  }

  closed(reason = 'the remote broker has closed the connection'): void {
    this.finish(/CERT|VERIFY|SIGNED/.test(reason) ? 'blocked' : 'retry', withServerNameAdvice(reason))
  }

  // ---- Receiver

  settled(tag: number, isSafe: boolean): void {
    if (this.#end !== undefined) return
    if (!isSafe) {
      this.finish('retry', 'a message could not be stored here; it will come again')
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
      (error: unknown) => this.finish('retry', messageOf(error)),
    )
  }

  #handle(packet: RemotePacket): void {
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
      case 'disconnect': {
        const { reasonCode = 0, properties } = packet
        const reason = reasonCode === TAKEN_OVER ? 'another client has connected with the same client id' : properties?.reasonString
        this.finish('retry', reason ?? `the remote broker ends the connection with code ${reasonCode}`)
        break
      }
      default:
        this.#owner.answered(packet)
    }
  }

  #connected(connack: IConnackPacket): void {
    const { reasonCode, returnCode, properties } = connack
    const { keepAliveSeconds, checkServer } = this.#options
    this.#peer = peerOf(properties?.userProperties)
    const code = reasonCode ?? returnCode ?? 0
    // A Server Keep Alive replaces the client's own [MQTT-3.2.2-21]. Pinging more often is allowed.
    this.#keepAliveSeconds = Math.min(properties?.serverKeepAlive || keepAliveSeconds, keepAliveSeconds)
    if (VERSION_REFUSED.includes(code)) {
      this.isVersionRefused = true
      this.finish('retry', 'the remote broker does not know this version of MQTT')
    } else if (code !== 0) {
      const reason = properties?.reasonString ?? 'the remote broker refuses the connection'
      this.finish(CONFIG_ERRORS.includes(code) ? 'blocked' : 'retry', `${reason} (code ${code})`)
    } else if (checkServer === undefined) this.#beginSession(connack)
    else {
      const checked = checkServer().then((problem) => {
        if (problem !== undefined) this.finish('blocked', problem)
      })
      this.#holdFor(checked, () => this.#beginSession(connack))
    }
  }

  #beginSession(connack: IConnackPacket): void {
    if (connack.sessionPresent && this.#options.isOtherServer !== true) this.#owner.connected(connack)
    else {
      // A new session reuses packet ids.
      const isKnown = this.#stored.size > 0
      this.#stored.clear()
      this.#holdFor(isKnown ? (this.#ingress as Ingress).forget() : Promise.resolve(), () => this.#owner.connected(connack))
    }
  }

  #take(packet: Publish): void {
    const { qos, dup, messageId = 0 } = packet
    // The remote broker reused a packet id whose release was never recorded locally.
    if (qos === 2 && !dup && this.#stored.has(messageId)) {
      this.#stored.delete(messageId)
      this.#holdFor((this.#ingress as Ingress).release(messageId), () => this.#take(packet))
      return
    }
    const tag = this.#replies.push(qos, messageId)
    const message = this.#messageOf(packet)
    const isRepeat = qos === 2 && this.#stored.has(messageId)
    const storedQos = isRepeat ? undefined : this.#owner.admit(message, packet)
    if (storedQos === undefined || packet.oversizeBytes !== undefined) {
      if (storedQos !== undefined) this.#ingress?.lose(oversizeReason(packet.topic, packet.oversizeBytes as number))
      else if (!isRepeat) this.#ingress?.skip()
      this.settled(tag, true)
    } else
      this.#ingress?.take(
        storedQos === qos ? message : this.#messageOf({ ...packet, qos: storedQos }),
        storedQos === 2 ? messageId : -1,
        tag,
      )
    const throttled = this.#ingress?.throttled()
    if (throttled !== undefined) this.#holdFor(throttled, () => {})
    if (this.#replies.size < WAITING_MAX || this.#isPaused) return
    this.#isPaused = true
    this.#socket?.pause()
  }

  #release(packetId: number): void {
    const released = (): void => {
      this.#stored.delete(packetId)
      if (this.#end === undefined) this.#socket?.write(Buffer.of(PUBCOMP, 2, packetId >>> 8, packetId & 0xff))
    }
    this.#ingress?.release(packetId).then(released, (error: unknown) => this.finish('retry', messageOf(error)))
  }

  #messageOf({ topic, payload, qos, retain, properties, forwarded }: Publish): ReceivedMessage {
    const { clock, cluster } = this.#services
    const flags = { timeMs: clock.realtime(), qos, retain, expirySeconds: properties?.messageExpiryInterval }
    return new ReceivedMessage(topic, payload, receivedFrom(forwarded, { cluster, peer: this.#peer }), flags)
  }

  // ---- time

  #expectAnswer(): void {
    this.#timer = this.#services.clock.after(ANSWER_MS_MAX, () => this.finish('retry', 'the remote broker does not answer'))
  }

  #keepAlive(): void {
    this.#timer?.cancel()
    this.#timer = this.#services.clock.after((this.#keepAliveSeconds * 1000) / 2, () => {
      const silentMs = this.#services.clock.monotonic() - this.#lastReceivedMs
      if (!this.#isPaused && !this.#isHeld && silentMs > this.#options.keepAliveSeconds * 1500)
        this.finish('retry', 'the remote broker does not answer')
      else {
        this.#socket?.write(PINGREQ)
        this.#keepAlive()
      }
    })
  }
}
