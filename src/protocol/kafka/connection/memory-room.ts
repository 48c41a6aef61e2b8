// SPDX-License-Identifier: Apache-2.0
// Bounds the memory that all connections hold for one purpose. Those who need more wait in line; while some wait, those who only sit on theirs lose it (D-851).
import type { Clock, Timer } from '#base/port/clock'

export interface Tenant {
  /** Since when it holds memory that only its client can set free, on the monotonic clock; Infinity while it holds none. */
  readonly stalledSinceMs: number
  /** Closes the connection, which gives its memory back. */
  evict(): void
  /** It has waited, and may ask again. */
  onRoom(): void
}

export const STALL_MS = 5_000
const CHECK_MS = 1_000

export class MemoryRoom {
  readonly #clock: Clock
  readonly #bytesMax: number
  readonly #tenants = new Set<Tenant>()
  /** In the order in which they came, with the bytes that each needs. */
  readonly #waiting = new Map<Tenant, number>()
  #bytes = 0
  #askedCount = 0
  #timer: Timer | undefined
  #isWaking = false

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  get isFull(): boolean {
    return this.#bytes > this.#bytesMax
  }

  enter(tenant: Tenant): void {
    this.#tenants.add(tenant)
  }

  /** It gives back what it holds by `change`. */
  leave(tenant: Tenant): void {
    this.#tenants.delete(tenant)
    if (this.#waiting.delete(tenant)) this.#wakeSoon()
  }

  /** Whether the tenant may take so many bytes now. If not it is in line, and is told by `onRoom`. */
  ask(tenant: Tenant, bytes: number): boolean {
    this.#askedCount++
    const isNext = this.#waiting.size === 0 || this.#next?.[0] === tenant
    if (isNext && this.#bytes + bytes <= this.#bytesMax) {
      if (this.#waiting.delete(tenant)) this.#wakeSoon()
      return true
    }
    this.#waiting.set(tenant, bytes)
    this.#watch()
    return false
  }

  /** Counts bytes that are taken or given back, whether or not there is room. */
  change(bytes: number): void {
    this.#bytes += bytes
    if (bytes < 0) this.#wakeSoon()
    else if (this.isFull) this.#watch()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  get #next(): readonly [Tenant, number] | undefined {
    return this.#waiting.entries().next().value
  }

  #wakeSoon(): void {
    if (this.#isWaking || this.#waiting.size === 0) return
    this.#isWaking = true
    this.#clock.endOfJob(this.#wake)
  }

  readonly #wake = (): void => {
    for (let next = this.#next; next !== undefined && this.#bytes + next[1] <= this.#bytesMax; next = this.#next) {
      const [tenant] = next
      const asked = this.#askedCount
      tenant.onRoom()
      // One that has not asked again has no more need.
      if (this.#askedCount === asked) this.#waiting.delete(tenant)
    }
    this.#isWaking = false
  }

  #watch(): void {
    this.#timer ??= this.#clock.after(CHECK_MS, () => this.#clock.endOfTurn(this.#check))
  }

  /** At the end of a turn, so that a client is not blamed for the time in which this process stood still. */
  readonly #check = (): void => {
    this.#timer = undefined
    const isShort = (): boolean => this.#bytes + (this.#next?.[1] ?? 0) > this.#bytesMax
    const dueMs = this.#clock.monotonic() - STALL_MS
    const stalled = [...this.#tenants].filter(({ stalledSinceMs }) => stalledSinceMs <= dueMs)
    for (const tenant of stalled.sort((a, b) => a.stalledSinceMs - b.stalledSinceMs)) if (isShort()) tenant.evict()
    if (this.isFull || this.#waiting.size > 0) this.#watch()
  }
}
