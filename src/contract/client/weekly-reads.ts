// SPDX-License-Identifier: Apache-2.0
// Paces the verification of stored objects. A hash of its name gives each object a fixed time in the week, so one stored time tells which
// objects were read, whichever node continues and however the set has changed (D-4161).
import { crc32c } from '#base/binary/crc32c'
import type { Clock } from '#base/port/clock'

const HOUR_MS = 3_600_000
export const WEEK_MS = 168 * HOUR_MS
/** 1.2 TB a week, at under 1 % of a core. More data takes longer than a week. */
const BYTES_PER_MS = 2_000
const SAVED_BYTES_MAX = BYTES_PER_MS * (HOUR_MS / 4)
/** What a request costs, whatever its size. */
const REQUEST_BYTES = 256 * 1024
/** Bounds the objects that a round has in memory. */
const ROUND_MS_MAX = 24 * HOUR_MS
/** What an operator who waits gets read, regardless of the schedule. */
const URGENT = { bytes: 64 * 1024 * 1024, ms: 5_000 }

/** Listing an object takes up to 0.1 ms of CPU time, so a pause of this length for each keeps listings at 0.5 % of a core. */
export const PAUSE_MS_PER_LISTED = 20

/** Resolves with false if it has stopped early, and must be called again. */
type Read = () => Promise<boolean>

export class WeeklyReads {
  /** The objects that were due up to this time have been read. */
  toMs: number
  readonly #clock: Clock
  #endMs = 0
  #due: { readonly dueMs: number; readonly read: Read }[] = []
  #bytes = 0
  #filledMs: number

  constructor(clock: Clock, toMs = Math.floor(clock.realtime())) {
    this.#clock = clock
    this.toMs = toMs
    this.#filledMs = clock.monotonic()
  }

  /** Whether the pace has not kept up with the schedule. */
  get isBehind(): boolean {
    return this.#bytes < 0 && this.#clock.realtime() - this.toMs > HOUR_MS
  }

  get mayRead(): boolean {
    return this.#bytes > 0
  }

  /** Begins a round. Offer every object, and then call `run`. */
  begin(): void {
    const nowMs = Math.floor(this.#clock.realtime())
    const lagMs = nowMs - this.toMs
    // Only whole weeks are skipped, or the same objects could miss every turn.
    this.toMs = lagMs < 0 ? nowMs : this.toMs + WEEK_MS * Math.max(0, Math.floor(lagMs / WEEK_MS) - 1)
    this.#endMs = Math.min(nowMs, this.toMs + ROUND_MS_MAX)
    this.#due = []
  }

  offer(name: string, read: Read): void {
    const phaseMs = crc32c(Buffer.from(name)) % WEEK_MS
    const dueMs = this.toMs + WEEK_MS - ((this.toMs + WEEK_MS - phaseMs) % WEEK_MS)
    if (dueMs <= this.#endMs) this.#due.push({ dueMs, read })
  }

  /** Call for each request. */
  spend(bytes: number): void {
    this.#bytes -= Math.max(bytes, REQUEST_BYTES)
  }

  /** Reads what is due, as far as the pace allows. Resolves with whether `toMs` is worth storing. */
  async run(): Promise<boolean> {
    const nowMs = this.#clock.monotonic()
    this.#bytes = Math.min(SAVED_BYTES_MAX, this.#bytes + BYTES_PER_MS * (nowMs - this.#filledMs))
    this.#filledMs = nowMs
    const due = this.#due.splice(0).sort((a, b) => a.dueMs - b.dueMs)
    for (const { dueMs, read } of due) {
      this.toMs = dueMs - 1
      if (!this.mayRead || !(await read())) return true
    }
    const isLong = this.#endMs - this.toMs >= ROUND_MS_MAX
    this.toMs = this.#endMs
    return due.length > 0 || isLong
  }
}

/** Returns a function that tells whether an object of some size may still be read for an operator who waits. */
export function urgentReads(clock: Clock): (bytes: number) => boolean {
  const endMs = clock.monotonic() + URGENT.ms
  let left = URGENT.bytes
  return (bytes) => {
    const cost = Math.max(bytes, REQUEST_BYTES)
    if (cost > left || clock.monotonic() >= endMs) return false
    left -= cost
    return true
  }
}
