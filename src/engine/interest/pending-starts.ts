// SPDX-License-Identifier: Apache-2.0
// The start positions of subscriptions in logs whose end was unknown when they were made. Each starts at what this node has of the log, and
// moves to the position at its time once the log answers. Until then, reads of the log wait and its live batches are deferred (D-2751).
import { CoalescedCall } from '#base/async/coalesced-call'
import { ignoreFailure } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import { silentLogError } from '#contract/client/confirmation'
import type { LogId, LogPosition, Position } from '#contract/client/engine-client'

/** Allows for a host whose clock is behind the cluster's. Starting early repeats a message, whereas starting late loses one. */
const CLOCK_MARGIN_MS = 1_000
/** Subscriptions within this time share a start. */
const SHARED_MS = 500
/** Per log. Further subscriptions share the newest start, which is exact unless the log was written meanwhile. */
const STARTS_MAX = 256
const POLL_MS = 1_000

export interface PendingStartsDeps {
  /** Resolves with whether this node now has everything committed before the call. */
  catchUp(log: LogId): Promise<boolean>
  endOf(log: LogId): Position
  positionAt(log: LogId, timeMs: number): Promise<Position>
}

interface Start extends LogPosition {
  position: Position
  isPending: boolean
  readonly realtimeMs: number
  readonly monotonicMs: number
}

interface PendingLog {
  /** The oldest first. */
  readonly starts: Start[]
  /** Resolves with whether the log has answered. */
  readonly settling: CoalescedCall<boolean>
}

export class PendingStarts {
  readonly #clock: Clock
  readonly #deps: PendingStartsDeps
  readonly #logs = new Map<LogId, PendingLog>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(clock: Clock, deps: PendingStartsDeps) {
    this.#clock = clock
    this.#deps = deps
  }

  has(log: LogId): boolean {
    return this.#logs.has(log)
  }

  /** The start of a subscription that is made now. */
  add(log: LogId): LogPosition {
    const pending = this.#logs.get(log) ?? { starts: [], settling: new CoalescedCall(() => this.#settle(log)) }
    const { starts }: PendingLog = pending
    this.#logs.set(log, pending)
    this.#schedule()
    const monotonicMs = this.#clock.monotonic()
    const newest = starts.at(-1)
    if (newest !== undefined && (monotonicMs - newest.monotonicMs < SHARED_MS || starts.length === STARTS_MAX)) return newest
    const start = { log, position: this.#deps.endOf(log), isPending: true, realtimeMs: this.#clock.realtime(), monotonicMs }
    starts.push(start)
    return start
  }

  /** Holds back a page until the starts in its log are settled. Rejects with notReady if the log is silent again. */
  async afterSettling<Page>(log: LogId, reading: Promise<Page>): Promise<Page> {
    const page = await reading
    if (this.#deps.endOf(log) > 0 && (await this.#logs.get(log)?.settling.join()) === false) throw silentLogError(log)
    return page
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  #schedule(): void {
    if (this.#isStopped || this.#logs.size === 0) return
    this.#timer ??= this.#clock.after(POLL_MS, () => {
      this.#timer = undefined
      for (const { settling } of this.#logs.values()) void settling.join()
      this.#schedule()
    })
  }

  async #settle(log: LogId): Promise<boolean> {
    const starts = this.#logs.get(log)?.starts
    if (starts === undefined) return true
    if (!(await this.#deps.catchUp(log))) return false
    const end = this.#deps.endOf(log)
    let found = 0
    try {
      for (const start of starts) {
        if (found < end) found = Math.min(end, await this.#deps.positionAt(log, this.#timeOf(start)))
        start.position = Math.max(start.position, found)
      }
    } catch (error) {
      // The remaining subscriptions start early, so that a corrupt index or an archive that is down does not block the log.
      ignoreFailure(error)
    }
    for (const start of starts) start.isPending = false
    this.#logs.delete(log)
    return true
  }

  /** The earlier of two readings, because the clock may have been set since. */
  #timeOf({ realtimeMs, monotonicMs }: Start): number {
    const elapsedMs = this.#clock.monotonic() - monotonicMs
    return Math.max(0, Math.floor(Math.min(realtimeMs, this.#clock.realtime() - elapsedMs)) - CLOCK_MARGIN_MS)
  }
}
