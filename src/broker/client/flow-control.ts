// SPDX-License-Identifier: Apache-2.0
// Decides whether one publisher must pause: for an alarm, a rate limit or backpressure.
import type { Clock } from '#base/port/clock'
import { RateLimit } from '#base/rate-limit'
import type { LogIntake } from '#contract/client/log-intake'
import type { PublisherHold } from '../alarm/publisher-hold.ts'
import type { ListenerTraffic } from '../listener/listener-traffic.ts'
import type { OperationMetrics } from '../metric/operation-metrics.ts'
import type { Backpressure } from '../network/backpressure.ts'
import type { RateAccounts, TenantQuota } from '../quota/tenant-quota.ts'
import type { EntryPoint } from './entry-point.ts'

/** 'quota': the tenant has used up its `stored_bytes`. */
export type Pause = 'none' | 'disk' | 'memory' | 'quota' | 'rate' | 'backlog'

type Alarm = Pick<PublisherHold, 'raised' | 'wait' | 'forget'>

export interface FlowDeps {
  readonly clock: Clock
  readonly alarms: Readonly<Record<'disk' | 'memory', Alarm>>
  readonly backpressure: Backpressure
  readonly limits: OperationMetrics['limits']
  /** Undefined for `default`. */
  readonly quota: TenantQuota | undefined
}

/** What a protocol may add to the node's reasons for a pause. */
export interface FlowClient {
  /** False while the connection's own buffers are over their limits. */
  readonly relieved?: boolean
  /** The session uid, by which congested subscribers hold back their publishers. */
  readonly publisher?: number
  /** The rate limits that the clients of a listener share. */
  readonly listenerTraffic?: ListenerTraffic
}

const NO_SESSION = -1
/** A tenant's quota may be raised during a pause. */
export const RECHECK_MS = 1_000

export class FlowControl {
  /** The result of the last check. */
  pause: Pause = 'none'
  /** An external store that the client has written to since the store last had capacity. Backpressure is per store. */
  #intake: LogIntake | undefined
  readonly #deps: FlowDeps
  readonly #client: FlowClient
  /** Created when a limit first applies. */
  #messageRate: RateLimit | undefined
  #byteRate: RateLimit | undefined
  /** When the debt of the rate limits is repaid, on the monotonic clock. */
  #throttledUntilMs: number | undefined
  readonly #accounts: RateAccounts | undefined
  /** The tenant's rates pause only a client that has a message to publish, so that its other packets and its close are seen. */
  #hasMessage = false
  /** Alarms pause only publishers, because consumers free the resources. */
  #isPublishing = false
  #resumed: Promise<void> | undefined
  #cancelWait: (() => void) | undefined
  #isClosed = false

  constructor(deps: FlowDeps, client: FlowClient, accounts: RateAccounts | undefined) {
    this.#accounts = accounts
    this.#deps = deps
    this.#client = client
  }

  /** How much longer the rate limits pause the client. */
  get throttleMs(): number {
    return Math.max(this.#ownThrottleMs, this.#accounts?.messageRate.waitMs() ?? 0, this.#accounts?.byteRate.waitMs() ?? 0)
  }

  /** The rate quota of the tenant that pauses the client, if any. */
  get exceededRate(): 'messageRate' | 'byteRate' | undefined {
    if (this.#accounts === undefined) return undefined
    if (this.#accounts.messageRate.waitMs() > 0) return 'messageRate'
    return this.#accounts.byteRate.waitMs() > 0 ? 'byteRate' : undefined
  }

  get #ownThrottleMs(): number {
    if (this.#throttledUntilMs === undefined) return 0
    const leftMs = Math.ceil(this.#throttledUntilMs - this.#deps.clock.monotonic())
    if (leftMs <= 0) this.#throttledUntilMs = undefined
    return Math.max(0, leftMs)
  }

  /** Takes input from the rate limits. Returns whether one of them is exceeded. */
  take({ messageRate, byteRate }: EntryPoint, messages: number, bytes: number): boolean {
    const { clock } = this.#deps
    let isOver = this.#throttle('listener_rate', this.#client.listenerTraffic?.take(messages, bytes) ?? 0)
    if (messageRate > 0 && messages > 0) {
      this.#messageRate ??= new RateLimit(clock)
      isOver = this.#throttle('message_rate', this.#messageRate.take(messages, messageRate)) || isOver
    }
    if (byteRate > 0) {
      this.#byteRate ??= new RateLimit(clock)
      isOver = this.#throttle('byte_rate', this.#byteRate.take(bytes, byteRate)) || isOver
    }
    return isOver
  }

  noteExternal(intake: LogIntake): void {
    if (this.#intake?.isFull !== true) this.#intake = intake
  }

  /** Before a message. `storage` is the reason why it cannot be stored, if there is one. */
  gate(storage?: 'disk' | 'quota'): Pause {
    this.#hasMessage = true
    return this.#update(true, storage)
  }

  /** After input. */
  check(isPublishing: boolean): Pause {
    this.#hasMessage &&= this.#resumed !== undefined
    return this.#update(isPublishing)
  }

  #update(isPublishing: boolean, storage?: 'disk' | 'quota'): Pause {
    this.#isPublishing = isPublishing || (this.#resumed !== undefined && this.#isPublishing)
    const pause = storage ?? this.#reason()
    if (pause === this.pause) return pause
    if (pause === 'disk' || pause === 'memory') this.#deps.limits[pause === 'disk' ? 'disk_free' : 'memory_high'].add(1)
    if (pause === 'quota') this.#deps.quota?.refuse('storedBytes')
    this.pause = pause
    return pause
  }

  /** Resolves when no reason for a pause is left, or after `close`. */
  resumed(): Promise<void> {
    if (this.pause === 'none' || this.#isClosed) return Promise.resolve()
    this.#resumed ??= this.#waitOut()
    return this.#resumed
  }

  close(): void {
    this.#isClosed = true
    this.#cancelWait?.()
  }

  #throttle(limit: keyof FlowDeps['limits'], waitMs: number): boolean {
    if (waitMs === 0) return false
    this.#deps.limits[limit].add(1)
    this.#throttledUntilMs = Math.max(this.#throttledUntilMs ?? 0, this.#deps.clock.monotonic() + waitMs)
    return true
  }

  #reason(): Pause {
    const { alarms, backpressure } = this.#deps
    if (this.#isPublishing && alarms.disk.raised) return 'disk'
    if (this.#isPublishing && alarms.memory.raised) return 'memory'
    if ((this.#hasMessage ? this.throttleMs : this.#ownThrottleMs) > 0) return 'rate'
    if (this.#intake?.isFull === false) this.#intake = undefined
    return backpressure.holds(this.#client.publisher ?? NO_SESSION) || !this.#isRelieved() ? 'backlog' : 'none'
  }

  #isRelieved(): boolean {
    return this.#client.relieved !== false && this.#intake?.isFull !== true
  }

  async #waitOut(): Promise<void> {
    do {
      await new Promise<void>((resolve) => {
        const stop = this.#watch(this.#reason(), resolve)
        this.#cancelWait = () => {
          stop()
          resolve()
        }
      })
    } while (!this.#isClosed && this.check(false) !== 'none')
    this.#resumed = this.#cancelWait = undefined
  }

  /** Calls `resumeReading` when the reason has ended. Returns a function that stops watching. */
  #watch(reason: Pause, resumeReading: () => void): () => void {
    const { clock, alarms, backpressure } = this.#deps
    const isRelieved = (): boolean => this.#isRelieved()
    const waiter = {
      resumeReading,
      publisher: this.#client.publisher ?? NO_SESSION,
      get relieved() {
        return isRelieved()
      },
    }
    if (reason === 'none' || reason === 'rate' || reason === 'quota') {
      const timer = clock.after(Math.max(this.#ownThrottleMs, Math.min(this.throttleMs, RECHECK_MS)), resumeReading)
      return () => timer.cancel()
    }
    if (reason === 'backlog') return backpressure.wait(waiter)
    alarms[reason].wait(waiter)
    return () => alarms[reason].forget(waiter)
  }
}
