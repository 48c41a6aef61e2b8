// SPDX-License-Identifier: Apache-2.0
// A timing wheel with one-second resolution for the CONNECT, keep-alive and drain deadlines of connections. Extending a deadline costs
// one assignment, because an item is only checked when its old slot comes up.
//
// A pause of this process must not time out a client that sent in time. Pending input is therefore read before deadlines are checked.
// One read may bring only a part of it, so the deadlines that passed during a pause also wait for the next tick.
import type { Clock, Timer } from '#base/port/clock'

export interface Expiring {
  /** Monotonic time; Infinity for no deadline. */
  readonly deadlineMs: number
  /** Called after the deadline has passed and the item has been removed. */
  onDeadline(): void
}

const TICK_MS = 1_000
/** A tick that is later than this follows a pause. */
const LATENESS_MS_MAX = 250
const SLOTS = 256

export class DeadlineWheel {
  readonly #clock: Clock
  /** Created on demand, because every tenant has a wheel. */
  readonly #slots = new Map<number, Set<Expiring>>()
  /** The slot of each item. */
  readonly #placed = new Map<Expiring, number>()
  #tick = 0
  #armedMs = 0
  /** Stays set until its tick has been processed; undefined while the wheel is idle. */
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
    this.#tick = Math.floor(clock.monotonic() / TICK_MS)
  }

  /** Watches a deadline. A deadline that moves closer must be removed and added again. */
  add(item: Expiring): void {
    if (this.#timer === undefined) {
      this.#tick = Math.floor(this.#clock.monotonic() / TICK_MS)
      this.#arm()
    }
    this.#place(item)
  }

  /** `item` need not be in the wheel any more. */
  remove(item: Expiring): void {
    const slot = this.#placed.get(item)
    if (slot === undefined) return
    this.#placed.delete(item)
    this.#slots.get(slot)?.delete(item)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#slots.clear()
    this.#placed.clear()
  }

  /** A deadline beyond the wheel's range goes in the farthest slot. */
  #place(item: Expiring): void {
    const due = Math.ceil(Math.min(item.deadlineMs, Number.MAX_SAFE_INTEGER) / TICK_MS)
    const ticks = Math.min(Math.max(due - this.#tick, 1), SLOTS - 1)
    const slot = (this.#tick + ticks) % SLOTS
    this.#slots.set(slot, (this.#slots.get(slot) ?? new Set<Expiring>()).add(item))
    this.#placed.set(item, slot)
  }

  #arm(): void {
    this.#armedMs = this.#clock.monotonic()
    this.#timer = this.#clock.after(TICK_MS, this.#onTick)
  }

  readonly #onTick = (): void => this.#clock.endOfTurn(this.#onInputRead)

  readonly #onInputRead = (): void => {
    const nowMs = this.#clock.monotonic()
    const untilMs = nowMs - this.#armedMs > TICK_MS + LATENESS_MS_MAX ? this.#armedMs : nowMs
    const last = Math.floor(untilMs / TICK_MS)
    // After a stall the wheel catches up, but goes round at most once.
    this.#tick = Math.max(this.#tick, last - SLOTS)
    while (this.#tick < last) {
      this.#tick++
      this.#expireSlot(this.#tick % SLOTS, untilMs)
    }
    if (this.#placed.size > 0) this.#arm()
    else this.#timer = undefined
  }

  #expireSlot(slot: number, untilMs: number): void {
    const items = this.#slots.get(slot)
    if (items === undefined) return
    this.#slots.delete(slot)
    for (const item of items) {
      // An earlier callback may have removed this item.
      if (this.#placed.get(item) !== slot) continue
      if (item.deadlineMs > untilMs) {
        this.#place(item)
        continue
      }
      this.#placed.delete(item)
      item.onDeadline()
    }
  }
}
