// SPDX-License-Identifier: Apache-2.0
// Accepts connections within the connect rate and the connection limits per node, listener and address.
import { hostOf } from '#base/address'
import type { ListenerSettings } from '#base/config/listener'
import type { Clock } from '#base/port/clock'
import type { Channel, ChannelHandler } from '#base/port/network'
import { RateLimit } from '#base/rate-limit'
import type { Limit } from '../metric/operation-metrics.ts'
import type { ListenerSet } from './listener-set.ts'

export interface AcceptLimits {
  /** Connections per second; 0 means unlimited. */
  readonly maxConnectRate: number
  /** 0 means unlimited. */
  readonly connectionsPerIpMax: number
}

/** Why a connection was rejected. */
export interface Refusal {
  readonly message: string
  /** The metric label; undefined for the node and listener limits. */
  readonly limit: Limit | undefined
}

const REFUSALS = Object.freeze({
  node: { message: 'a connection was closed: the node is at its connection limit (mqtt.connections_max, ulimit -n)', limit: undefined },
  listener: { message: 'a connection was closed: its listener is at its connection limit (connections_max)', limit: undefined },
  address: {
    message: 'a connection was closed: its address is at its connection limit (mqtt.connections_per_ip_max)',
    limit: 'connections_per_ip',
  },
  rate: { message: 'a connection was closed: the connect rate limit was exceeded (mqtt.max_connect_rate)', limit: 'connect_rate' },
} as const)

/** A connection that would be delayed longer is rejected, because its client is likely to time out. */
const WAIT_MS_MAX = 5_000
const LONG_WAIT_MS = 1_000
/** Delayed connections resume in batches, up to this much late, so that their sessions share one read, write and fsync. */
const GROUP_MS = 50
/** Batching continues this long after the last delay. Otherwise a gap in a connection storm would let the next clients in one by one. */
const STORM_MS = 100

export class Acceptor<L extends ListenerSettings> {
  readonly #listeners: ListenerSet<L>
  readonly #connectionsMax: number
  readonly #accept: (channel: Channel, listener: L) => ChannelHandler
  readonly #refused: (channel: Channel, refusal: Refusal, listener: L) => void
  readonly #limits: () => AcceptLimits
  readonly #clock: Clock
  readonly #rate: RateLimit
  readonly #counts = new Map<ListenerSettings, number>()
  /** Connections by address. */
  readonly #countsByAddress = new Map<string, number>()
  #connections = 0
  /** The newest batch of delayed connections. */
  #group: Channel[] = []
  #groupDueMs = Number.NEGATIVE_INFINITY
  #stormEndMs = Number.NEGATIVE_INFINITY

  /**
   * `accept` creates a connection's handler, and `refused` reports a connection over a limit. Call `released` when an accepted
   * connection closes.
   */
  constructor(
    listeners: ListenerSet<L>,
    connectionsMax: number,
    accept: (channel: Channel, listener: L) => ChannelHandler,
    refused: (channel: Channel, refusal: Refusal, listener: L) => void,
    limits: () => AcceptLimits,
    clock: Clock,
  ) {
    this.#listeners = listeners
    this.#connectionsMax = connectionsMax
    this.#accept = accept
    this.#refused = refused
    this.#limits = limits
    this.#clock = clock
    this.#rate = new RateLimit(clock)
  }

  /** Whether a new connection would be rejected by the node's limit, or wait long for the connect rate. */
  get hasBacklog(): boolean {
    return this.#connections >= this.#connectionsMax || this.#stormEndMs - this.#clock.monotonic() > LONG_WAIT_MS
  }

  /** Whether the node or one of the listeners is at its connection limit. */
  get isFull(): boolean {
    return this.#connections >= this.#connectionsMax || [...this.#counts].some(([listener, count]) => count >= listener.connectionsMax)
  }

  start(): Promise<void> {
    return this.#listeners.start((channel, listener) => this.#admit(channel, listener))
  }

  stop(): Promise<void> {
    return this.#listeners.stop()
  }

  released(channel: Channel, listener: ListenerSettings): void {
    const source = hostOf(channel.remote)
    const left = (this.#countsByAddress.get(source) ?? 0) - 1
    if (left > 0) this.#countsByAddress.set(source, left)
    else this.#countsByAddress.delete(source)
    this.#connections--
    this.#counts.set(listener, this.#countOf(listener) - 1)
  }

  #admit(channel: Channel, listener: L): ChannelHandler {
    const count = this.#countOf(listener)
    // Rejection is cheap: nothing is read or allocated for the client.
    if (this.#connections >= this.#connectionsMax) return this.#refuse(channel, REFUSALS.node, listener)
    if (count >= listener.connectionsMax) return this.#refuse(channel, REFUSALS.listener, listener)
    const { maxConnectRate, connectionsPerIpMax } = this.#limits()
    const source = hostOf(channel.remote)
    const fromSource = this.#countsByAddress.get(source) ?? 0
    if (connectionsPerIpMax > 0 && fromSource >= connectionsPerIpMax) return this.#refuse(channel, REFUSALS.address, listener)
    const waitMs = this.#rate.take(1, maxConnectRate)
    if (waitMs > WAIT_MS_MAX) {
      this.#rate.take(-1, maxConnectRate)
      return this.#refuse(channel, REFUSALS.rate, listener)
    }
    const nowMs = this.#clock.monotonic()
    if (waitMs > 0) this.#stormEndMs = nowMs + waitMs + STORM_MS
    if (nowMs < this.#stormEndMs) this.#delay(channel, waitMs)
    this.#countsByAddress.set(source, fromSource + 1)
    this.#connections++
    this.#counts.set(listener, count + 1)
    return this.#accept(channel, listener)
  }

  /** Pauses the channel for at least `waitMs`. */
  #delay(channel: Channel, waitMs: number): void {
    channel.pause()
    const dueMs = this.#clock.monotonic() + waitMs
    if (dueMs > this.#groupDueMs) {
      const group: Channel[] = []
      this.#group = group
      this.#groupDueMs = dueMs + GROUP_MS
      this.#clock.after(waitMs + GROUP_MS, () => {
        for (const held of group.splice(0)) held.resume()
      })
    }
    this.#group.push(channel)
  }

  #refuse(channel: Channel, refusal: Refusal, listener: L): ChannelHandler {
    this.#refused(channel, refusal, listener)
    channel.destroy('tryLater')
    return IGNORING_HANDLER
  }

  #countOf(listener: ListenerSettings): number {
    return this.#counts.get(listener) ?? 0
  }
}

export const IGNORING_HANDLER: ChannelHandler = Object.freeze({
  onData: () => undefined,
  onDrain: () => undefined,
  onEnd: () => undefined,
  onClose: () => undefined,
})
