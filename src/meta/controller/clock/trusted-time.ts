// SPDX-License-Identifier: Apache-2.0
// The time by which stored data expires. It follows the wall time through small steps. After a jump it runs on from where it was, at the
// pace of the monotonic clock, until the jump is undone or has lasted for the hold time (D-1701).
//
// Times are kept as offsets from the monotonic clock, which are constant until a clock is set.

/** A larger step of a running clock is a jump. */
export const STEP_MS_MAX = 5 * 60_000
/** A wrong clock at start-up looks like downtime. A longer gap since the last checkpoint is a jump. */
export const DOWNTIME_MS_MAX = 24 * 3_600_000

/** The trusted time as it is stored, so that it survives a restart. */
export interface Checkpoint {
  readonly timeMs: number
  /** Set during a hold: how long it has lasted. */
  readonly heldMs?: number
}

export interface Jump {
  /** Negative for a jump backward. */
  readonly sizeMs: number
  /** Until the new time is accepted. */
  readonly leftMs: number
}

export class TrustedTime {
  holdMs: number
  /** Undefined until there is a checkpoint or a wall time. */
  #offsetMs: number | undefined
  #forwardMsMax = STEP_MS_MAX
  /** The wall time that is waiting to be accepted. Its offset is unknown if the hold began before a restart. */
  #hold: { readonly offsetMs: number | undefined; readonly sinceMs: number } | undefined

  constructor(holdMs: number) {
    this.holdMs = holdMs
  }

  get isKnown(): boolean {
    return this.#offsetMs !== undefined
  }

  /** Resumes from a checkpoint. Call before `follow`. */
  restore({ timeMs, heldMs }: Checkpoint, monotonicMs: number): void {
    this.#offsetMs = timeMs - monotonicMs
    if (heldMs === undefined) this.#forwardMsMax = DOWNTIME_MS_MAX
    else this.#hold = { offsetMs: undefined, sinceMs: monotonicMs - heldMs }
  }

  /** Takes a reading of the wall time. Returns false while it is not accepted. */
  follow(wallMs: number, monotonicMs: number): boolean {
    const offsetMs = wallMs - monotonicMs
    const stepMs = offsetMs - (this.#offsetMs ?? offsetMs)
    if ((stepMs > this.#forwardMsMax || stepMs < -STEP_MS_MAX) && this.#holds(offsetMs, monotonicMs)) return false
    this.#offsetMs = offsetMs
    this.#forwardMsMax = STEP_MS_MAX
    this.#hold = undefined
    return true
  }

  /** While unknown, a time so early that nothing has expired. */
  at(monotonicMs: number): number {
    return Math.floor((this.#offsetMs ?? 0) + monotonicMs)
  }

  jump(monotonicMs: number): Jump | undefined {
    if (this.#hold?.offsetMs === undefined) return undefined
    return { sizeMs: this.#hold.offsetMs - (this.#offsetMs ?? 0), leftMs: this.#hold.sinceMs + this.holdMs - monotonicMs }
  }

  checkpoint(monotonicMs: number): Checkpoint {
    return { timeMs: this.at(monotonicMs), ...(this.#hold && { heldMs: Math.floor(monotonicMs - this.#hold.sinceMs) }) }
  }

  /** Begins or continues a hold. A further jump restarts it. Returns false once it is over. */
  #holds(offsetMs: number, monotonicMs: number): boolean {
    const known = this.#hold
    const isSameJump = known !== undefined && Math.abs(offsetMs - (known.offsetMs ?? offsetMs)) <= STEP_MS_MAX
    const sinceMs = isSameJump ? known.sinceMs : monotonicMs
    if (!isSameJump || known.offsetMs === undefined) this.#hold = { offsetMs, sinceMs }
    return monotonicMs - sinceMs < this.holdMs
  }
}
