// SPDX-License-Identifier: Apache-2.0
// Admits the costly steps of a login by the work that is outstanding, for all protocols and tenants (D-2860).
//
// Steps that wait for the same dependency share a lane. A lane runs as many of them at once as it finishes promptly, which also bounds
// what they add to the event loop and the Raft groups. The others wait, and cost nothing if their client leaves meanwhile.

import { LoopShare } from '#base/async/loop-share'
import { Waves } from '#base/async/waves'
import type { Clock, Timer } from '#base/port/clock'
import type { Counter, Metrics } from '#base/port/metrics'

export interface LoginClient {
  /** The client has closed its connection, and has sent nothing that needs the login. */
  readonly hasLeft: boolean
  /** The client has published and closed without waiting, so it would not learn of a refusal. */
  readonly cannotRetry?: boolean
}

/** Why a step did not run. After 'busy', the client is told to try again. */
export type Dropped = 'busy' | 'left'

interface Slot {
  readonly startedMs: number
}

interface Waiter {
  readonly client: LoginClient
  readonly sinceMs: number
  readonly resolve: (turn: Slot | Dropped) => void
}

/** The sessions of all tenants share the metadata groups. */
const SESSION_LANE = 'sessions'
const RUNNING = Object.freeze({ min: 16, initial: 64, max: 512 })
const WAITING_MAX = 10_000
/** Below the ten seconds after which many clients give up. */
const WAIT_MS_MAX = 8_000
/** A step or a wait that takes longer indicates overload. */
export const SLOW_LOGIN_MS = 1_000
const SWEEP_MS = 250
/** A step is stuck on a dependency of its own once it has run this many times as long as another one needed. */
const STUCK_FACTOR = 4

export class LoginQueue {
  readonly #clock: Clock
  readonly #share: LoopShare
  readonly #waves: Waves
  /** Only lanes with work exist. */
  readonly #lanes = new Map<string, Lane>()
  readonly #dropped: Readonly<Record<Dropped, Counter | undefined>>

  constructor(clock: Clock, metrics?: Metrics) {
    this.#clock = clock
    this.#share = new LoopShare(clock)
    this.#waves = new Waves(clock)
    const dropped = (reason: Dropped): Counter | undefined =>
      metrics?.counter('robustmq_logins_dropped_total', 'Logins that the login queue did not run, by reason.', { reason })
    this.#dropped = { busy: dropped('busy'), left: dropped('left') }
    metrics?.gauge('robustmq_logins_waiting', 'Logins in the login queue.', () => this.waiting)
  }

  get waiting(): number {
    return [...this.#lanes.values()].reduce((sum, lane) => sum + lane.waiting, 0)
  }

  get hasBacklog(): boolean {
    return [...this.#lanes.values()].some((lane) => lane.hasBacklog)
  }

  /** Runs `step` when the lane has capacity. A step must not wait for its client, or a slow client would hold a slot. */
  async run<T>(laneName: string, client: LoginClient, step: () => Promise<T>, waitingMax = WAITING_MAX): Promise<T | Dropped> {
    if (client.hasLeft) return this.#drop('left')
    const lane = this.#lanes.get(laneName) ?? new Lane(this.#clock, this.#share)
    this.#lanes.set(laneName, lane)
    const turn = lane.tryStart() ?? (lane.waiting >= waitingMax ? 'busy' : await lane.wait(client))
    if (typeof turn === 'string') return this.#drop(turn)
    let isServed = false
    try {
      const result = await step()
      isServed = !client.hasLeft
      return result
    } finally {
      lane.finish(turn, isServed)
      if (lane.isIdle && this.#lanes.get(laneName) === lane) this.#lanes.delete(laneName)
    }
  }

  /** Like `run`, for the step that commits a client's session. */
  openSession<T>(client: LoginClient, step: () => Promise<T>): Promise<T | Dropped> {
    return this.run(SESSION_LANE, client, () => this.#waves.run(step))
  }

  #drop(reason: Dropped): Dropped {
    this.#dropped[reason]?.add(1)
    return reason
  }
}

class Lane {
  readonly #clock: Clock
  readonly #share: LoopShare
  /** Oldest first, like `#waiters`. */
  readonly #running = new Set<Slot>()
  #waiters: Waiter[] = []
  #limit: number = RUNNING.initial
  /** The shortest step so far. A dependency that is always slow would gain nothing from a lower limit. */
  #fastestMs: number | undefined
  #lastStartMs = 0
  #timer: Timer | undefined

  constructor(clock: Clock, share: LoopShare) {
    this.#clock = clock
    this.#share = share
  }

  get waiting(): number {
    return this.#waiters.length
  }

  get hasBacklog(): boolean {
    const [oldest] = this.#waiters
    return oldest !== undefined && this.#clock.monotonic() - oldest.sinceMs >= SLOW_LOGIN_MS
  }

  /** Nothing waits unless something runs. */
  get isIdle(): boolean {
    return this.#running.size === 0
  }

  tryStart(): Slot | undefined {
    return this.#running.size < this.#limit ? this.#start() : undefined
  }

  wait(client: LoginClient): Promise<Slot | Dropped> {
    this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
    return new Promise((resolve) => this.#waiters.push({ client, sinceMs: this.#clock.monotonic(), resolve }))
  }

  /** A step that failed or was abandoned may have ended early, so it does not show that the lane is fast. */
  finish(slot: Slot, isServed: boolean): void {
    if (!this.#running.delete(slot)) return
    const nowMs = this.#clock.monotonic()
    const tookMs = nowMs - slot.startedMs
    if (isServed) this.#fastestMs = Math.min(this.#fastestMs ?? tookMs, tookMs)
    if (tookMs > Math.max(SLOW_LOGIN_MS, 2 * (this.#fastestMs ?? 0))) this.#limit = Math.max(this.#limit - 1, RUNNING.min)
    else if (isServed && this.waiting > 0) this.#limit = Math.min(this.#limit + 1, RUNNING.max)
    if (isServed) this.#releaseStartedBefore(nowMs - Math.max(SLOW_LOGIN_MS, STUCK_FACTOR * tookMs))
    while (this.waiting > 0 && this.#running.size < this.#limit) this.#startNext()
  }

  #start(): Slot {
    const slot = { startedMs: this.#clock.monotonic() }
    this.#lastStartMs = slot.startedMs
    this.#running.add(slot)
    return slot
  }

  /** Under overload the newest login goes first, because the oldest one's client is about to give up. */
  #startNext(): void {
    const [oldest] = this.#waiters
    if (oldest === undefined) return
    const isInOrder = !this.hasBacklog || oldest.client.cannotRetry === true
    const { client, resolve } = (isInOrder ? this.#waiters.shift() : this.#waiters.pop()) as Waiter
    const turn = client.hasLeft ? 'left' : this.#start()
    this.#share.run(() => resolve(turn))
  }

  #releaseStartedBefore(timeMs: number): void {
    for (const slot of this.#running) {
      if (slot.startedMs >= timeMs) return
      this.#running.delete(slot)
    }
  }

  readonly #sweep = (): void => {
    const nowMs = this.#clock.monotonic()
    this.#waiters = this.#waiters.filter(({ client: { hasLeft, cannotRetry }, sinceMs, resolve }) => {
      const stays = !hasLeft && (nowMs - sinceMs < WAIT_MS_MAX || cannotRetry === true)
      if (!stays) this.#share.run(() => resolve(hasLeft ? 'left' : 'busy'))
      return stays
    })
    // Every running step may be stuck, which only one more step can show.
    if (nowMs - this.#lastStartMs >= SWEEP_MS) this.#startNext()
    this.#timer = this.waiting === 0 ? undefined : this.#clock.after(SWEEP_MS, this.#sweep)
  }
}
