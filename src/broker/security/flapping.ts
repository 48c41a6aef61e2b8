// SPDX-License-Identifier: Apache-2.0
// Temporarily bans clients that reconnect too often, because each connection costs commits that delay other clients.
import type { Clock } from '#base/port/clock'

export interface FlappingSettings {
  readonly enable: boolean
  /** Connections allowed per client id and window. */
  readonly maxConnects: number
  /** Connections allowed per address and window; 0 means unlimited. */
  readonly maxConnectsPerIp: number
  /** In milliseconds. */
  readonly window: number
  readonly banTime: number
}

interface Count {
  /** On the monotonic clock. */
  windowEndsMs: number
  connects: number
}

/** Bounds the counters and the bans. The oldest entry is evicted. */
const COUNTS_MAX = 50_000

export class Flapping {
  readonly #clock: Clock
  #settings: FlappingSettings
  /** By `clientKey` or `addressKey`, oldest window first. Excludes banned keys. */
  readonly #counts = new Map<string, Count>()
  /** Ban expiry times by the same keys, oldest first. */
  readonly #bans = new Map<string, number>()

  constructor(clock: Clock, settings: FlappingSettings) {
    this.#clock = clock
    this.#settings = settings
  }

  set settings(settings: FlappingSettings) {
    this.#settings = settings
    if (settings.enable) return
    this.#counts.clear()
    this.#bans.clear()
  }

  /** Client ids and addresses that are banned now. */
  get banned(): number {
    this.#expire()
    return this.#bans.size
  }

  get counted(): number {
    return this.#counts.size
  }

  /** Counts a connection against its address, before authentication. Returns false if the address or the claimed identity is banned. */
  receive(address: string, clientId: string, userName: string | undefined): boolean {
    const { enable, maxConnectsPerIp } = this.#settings
    if (!enable) return true
    this.#expire()
    const source = addressKey(address)
    if (this.#isBanned(source) || this.#isBanned(clientKey(clientId, userName))) return false
    return maxConnectsPerIp === 0 || !this.#count(source, maxConnectsPerIp)
  }

  /**
   * Counts a connection against its client id, after authentication, so that nobody can get another user's client banned. Returns
   * false if the client is banned. An empty id is not counted.
   */
  admit(clientId: string, userName: string | undefined): boolean {
    const { enable, maxConnects } = this.#settings
    if (!enable || clientId === '') return true
    this.#expire()
    const client = clientKey(clientId, userName)
    return !this.#isBanned(client) && !this.#count(client, maxConnects)
  }

  #isBanned(key: string): boolean {
    const untilMs = this.#bans.get(key)
    return untilMs !== undefined && untilMs > this.#clock.monotonic()
  }

  /** Returns true if this connection triggers a ban. */
  #count(key: string, connectsMax: number): boolean {
    const nowMs = this.#clock.monotonic()
    const before = this.#counts.get(key)
    if (before === undefined || before.windowEndsMs <= nowMs) {
      this.#counts.delete(key)
      evictOldestIfFull(this.#counts)
      this.#counts.set(key, { windowEndsMs: nowMs + this.#settings.window, connects: 1 })
      return false
    }
    before.connects++
    if (before.connects <= connectsMax) return false
    this.#counts.delete(key)
    evictOldestIfFull(this.#bans)
    this.#bans.set(key, nowMs + this.#settings.banTime)
    return true
  }

  /** Bans expire in insertion order, unless the ban time was changed. */
  #expire(): void {
    const nowMs = this.#clock.monotonic()
    for (const [key, untilMs] of this.#bans) {
      if (untilMs > nowMs) return
      this.#bans.delete(key)
    }
  }
}

const addressKey = (address: string): string => `a${address}`
/** There is no line break in a user name. */
const clientKey = (clientId: string, userName = ''): string => `c${userName}\n${clientId}`

function evictOldestIfFull(table: Map<string, unknown>): void {
  if (table.size < COUNTS_MAX) return
  for (const first of table.keys()) {
    table.delete(first)
    return
  }
}
