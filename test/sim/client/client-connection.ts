// SPDX-License-Identifier: Apache-2.0
// One connection of a simulated client: framing, keep-alive, and every way of closing.
import { generate, type Packet, type Parser, parser } from 'mqtt-packet'
import { must } from '#base/assert'
import { messageOf } from '#base/error'
import type { Endpoint } from '../port/connection.ts'
import type { SimNetwork } from '../port/network.ts'
import type { SimRandom } from '../world/random.ts'
import { SimFailure, type World } from '../world/world.ts'

/** The client drops the connection if PINGREQ or CONNECT is unanswered for this long. */
const ANSWER_MS_MAX = 20_000
/** The timeout of a graceful disconnect, longer than any network stall. */
const DISCONNECT_MS_MAX = 120_000

export interface ConnectionOptions {
  readonly client: string
  readonly port: number
  readonly version: 4 | 5
  /** 0 disables keep-alive. */
  readonly keepAliveMs: number
}

export interface ConnectionOwner {
  opened(): void
  packet(packet: Packet): void
  /** Called once when the connection ends, except after `drop`. It is the only callback after `closeWith`. */
  lost(reason: string): void
}

export class ClientConnection {
  readonly #world: World
  readonly #login: SimNetwork['login']
  readonly #random: SimRandom
  readonly #options: ConnectionOptions
  readonly #owner: ConnectionOwner
  readonly #parser: Parser
  #endpoint: Endpoint | undefined
  /** Set once nothing more is sent or received. */
  #over = false
  #leaving = false
  #lastSentMs: number
  #confirmedMs: number
  /** When the oldest unanswered CONNECT or PINGREQ was sent. */
  #waitingSinceMs: number | undefined

  constructor(world: World, network: SimNetwork, random: SimRandom, options: ConnectionOptions, owner: ConnectionOwner) {
    this.#world = world
    this.#random = random
    this.#login = network.login
    this.#options = options
    this.#owner = owner
    this.#lastSentMs = this.#confirmedMs = world.nowMs
    this.#parser = parser({ protocolVersion: options.version })
    this.#parser.on('packet', (packet) => this.#received(packet))
    this.#parser.on('error', (error: unknown) => this.#malformed(error))
    network.connect(options.port, {
      opened: (endpoint) => this.#opened(endpoint),
      refused: () => this.#lost('refused'),
    })
  }

  /** The latest virtual time at which the server certainly had the connection. A response may be read long after it was written. */
  get confirmedMs(): number {
    return this.#confirmedMs
  }

  /** The node that still holds this connection, regardless of the client's end. */
  get servedBy(): number | undefined {
    return this.#endpoint?.peer.holder?.node
  }

  send(packet: Packet): void {
    if (this.#over || this.#endpoint === undefined) return
    this.#note('>', packet)
    this.#lastSentMs = this.#world.nowMs
    const login = packet.cmd === 'connect' && this.#login
    const sent = login ? { ...packet, username: login.username, password: Buffer.from(login.password) } : packet
    this.#endpoint.write(generate(sent, { protocolVersion: this.#options.version }))
  }

  /** Stops reading for a while: a slow consumer. */
  stall(durationMs: number): void {
    const endpoint = this.#endpoint
    if (this.#over || endpoint === undefined) return
    endpoint.pause()
    this.#world.schedule('client', undefined, durationMs, () => endpoint.resume())
  }

  /** Ends without a DISCONNECT: with a reset, or silently, which leaves the server half-open. */
  drop(how: 'reset' | 'vanish'): void {
    this.#leaving = false
    if (this.#over) return
    this.#over = true
    if (how === 'reset') this.#endpoint?.destroy()
    else this.#endpoint?.vanish()
  }

  /** Sends the last packet and waits for the end of the connection. */
  closeWith(packet: Packet): void {
    this.send(packet)
    this.#over = true
    this.#leaving = true
    this.#endpoint?.end(DISCONNECT_MS_MAX)
  }

  #opened(endpoint: Endpoint) {
    this.#endpoint = endpoint
    if (this.#over) endpoint.destroy()
    else {
      this.#waitingSinceMs = this.#world.nowMs
      this.#owner.opened()
      this.#watch()
    }
    return {
      onData: (chunk: Buffer) => {
        if (!this.#over) this.#parser.parse(chunk)
      },
      onDrain: () => {},
      onEnd: () => {},
      onClose: (error: Error | undefined) => this.#lost(error?.message ?? 'closed'),
    }
  }

  #received(packet: Packet): void {
    if (this.#over) return
    this.#note('<', packet)
    if (packet.cmd === 'connack' || packet.cmd === 'pingresp') {
      this.#confirmedMs = this.#waitingSinceMs ?? this.#confirmedMs
      this.#waitingSinceMs = undefined
    }
    if (packet.cmd !== 'pingresp') this.#owner.packet(packet)
  }

  #lost(reason: string): void {
    if (this.#over && !this.#leaving) return
    this.#over = true
    this.#leaving = false
    this.#owner.lost(reason)
  }

  /** Sends PINGREQ in time, and gives up on a server that does not answer. */
  #watch(): void {
    if (this.#over) return
    const nowMs = this.#world.nowMs
    const { keepAliveMs } = this.#options
    if (this.#waitingSinceMs !== undefined && nowMs - this.#waitingSinceMs > ANSWER_MS_MAX) {
      must(this.#endpoint, 'an open connection has an endpoint').destroy()
      this.#lost('no answer')
      return
    }
    if (keepAliveMs > 0 && nowMs - this.#lastSentMs >= keepAliveMs / 2) {
      this.#waitingSinceMs ??= nowMs
      this.send({ cmd: 'pingreq' })
    }
    const periodMs = keepAliveMs > 0 ? Math.min(keepAliveMs / 4, 2_500) : 2_500
    this.#world.schedule('client', undefined, periodMs * (0.5 + this.#random.fraction() / 2), () => this.#watch())
  }

  #malformed(error: unknown): void {
    throw new SimFailure(`server to ${this.#options.client}: malformed packet: ${messageOf(error)}`)
  }

  #note(direction: '<' | '>', packet: Packet): void {
    const { trace } = this.#world
    trace.mix(packet.cmd.length * 70_000 + (packet.messageId ?? 0))
    if (trace.recording) trace.line(`${this.#world.nowMs.toFixed(3).padStart(12)} ${this.#options.client} ${direction} ${describe(packet)}`)
  }
}

function describe(packet: Packet): string {
  const id = packet.messageId === undefined ? '' : ` ${packet.messageId}`
  switch (packet.cmd) {
    case 'publish': {
      const flags = `q${packet.qos}${packet.dup ? ' dup' : ''}${packet.retain ? ' retain' : ''}`
      return `publish${id} ${flags} ${packet.topic} ${String(packet.payload).slice(0, 24)}`
    }
    case 'connect':
      return `connect ${packet.clean ? 'clean' : 'resume'}${packet.will === undefined ? '' : ` will=${String(packet.will.payload)}`}`
    case 'connack':
      return `connack code=${packet.reasonCode ?? packet.returnCode} present=${packet.sessionPresent}`
    case 'subscribe':
      return `subscribe${id} ${packet.subscriptions.map(({ topic, qos }) => `${topic}@${qos}`).join(' ')}`
    case 'unsubscribe':
      return `unsubscribe${id} ${packet.unsubscriptions.join(' ')}`
    case 'disconnect':
      return `disconnect ${packet.reasonCode ?? 0}`
    default:
      return `${packet.cmd}${id}`
  }
}
