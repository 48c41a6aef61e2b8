// SPDX-License-Identifier: Apache-2.0
// The records of a shared subscription that no connected member may read. They stay unacknowledged, so that later records pass them, and
// are offered again when a member joins, and periodically in case permissions have changed (D-3923).
import { Backoff } from '#base/async/backoff'
import type { Clock, Timer } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'

/** Each is listed in the group's saved cursors. */
export const UNREADABLE_MAX = 10_000
/** How long a record waits for a new member, if the group has no offline ones. */
export const UNREADABLE_WAIT_MS = 300_000
const RETRY_BACKOFF = { initialMs: 1_000, maxMs: 30_000 }

interface WaitingRecord {
  readonly log: LogId
  readonly position: Position
  readonly sinceMs: number
}

export class UnreadableRecords {
  readonly #clock: Clock
  readonly #requeue: (records: readonly WaitingRecord[]) => void
  readonly #backoff = new Backoff(RETRY_BACKOFF)
  #waiting = new Map<string, WaitingRecord>()
  /** The records of the last retry, which keep their `sinceMs` if they return. */
  #retried = new Map<string, WaitingRecord>()
  #timer: Timer | undefined

  constructor(clock: Clock, requeue: (records: readonly WaitingRecord[]) => void) {
    this.#clock = clock
    this.#requeue = requeue
  }

  /** `isAwaited`: an offline member may be allowed to read the record, so it waits indefinitely. */
  add(log: LogId, position: Position, isAwaited: boolean): 'added' | 'expired' | 'full' {
    const name = `${log} ${position}`
    const nowMs = this.#clock.monotonic()
    const sinceMs = this.#retried.get(name)?.sinceMs ?? nowMs
    if (!isAwaited && nowMs - sinceMs >= UNREADABLE_WAIT_MS) return 'expired'
    if (this.#waiting.size >= UNREADABLE_MAX) return 'full'
    if (this.#waiting.size === 0 && sinceMs === nowMs) this.#backoff.reset()
    this.#waiting.set(name, { log, position, sinceMs })
    this.#timer ??= this.#clock.after(this.#backoff.next(), () => this.retry())
    return 'added'
  }

  retry(): void {
    if (this.#waiting.size === 0) return
    this.stop()
    this.#retried = this.#waiting
    this.#waiting = new Map()
    this.#requeue([...this.#retried.values()])
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
