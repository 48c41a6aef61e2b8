// SPDX-License-Identifier: Apache-2.0
// The only source of time, so that all higher layers run unchanged in the simulator's virtual time.

import type { Coalescer } from '../async/coalescing.ts'
import type { IdleFastPath } from '../async/idle-fast-path.ts'
import { type Correction, correctedDeadline } from '../clock-correction.ts'
import type { Hold } from '../clock-hold.ts'

export interface Timer {
  /** Does nothing if the timer has fired. */
  cancel(): void
}

export interface Clock {
  /** Milliseconds since an arbitrary point; never goes back. */
  monotonic(): number
  /** Milliseconds since 1970-01-01T00:00:00Z; may jump either way. Stamp data with it, but expire data by `expiryTime`. */
  realtime(): number
  /** Fires once, at least `delayMs` from now. */
  after(delayMs: number, fire: () => void): Timer
  /** Fires after the current callback and its microtasks, before any further input is read. */
  endOfJob(fire: () => void): void
  /** Fires at the end of the event-loop turn, after all ready input. Batches are closed here. */
  endOfTurn(fire: () => void): void
  /** Lets input on an idle loop bypass `endOfJob` and `endOfTurn`. */
  readonly fastPath?: IdleFastPath | undefined
  /** Makes fewer, larger turns out of steady input from many clients. */
  readonly coalescer?: Coalescer | undefined
  /** Shares timers between the callers of `poll` in `async/poller.ts`. */
  readonly poller?: { poll(intervalMs: number, fire: () => void, isDue: () => boolean): Timer } | undefined
  /** Set on a clock that guards stored data against jumps of the time. */
  readonly expiry?: ExpiryClock | undefined
}

export interface ExpiryClock {
  expiryTime(): number
  /** Undefined while `expiryTime` equals `realtime`. */
  hold(): Hold | undefined
  /** The corrections that `expiryTime` has followed, oldest first. */
  readonly corrections?: readonly Correction[]
}

/**
 * The time by which stored data expires. It equals `realtime`, except that it follows a jump only after a hold. Compare stored times
 * with it through `clock-correction.ts`.
 */
export const expiryTime = (clock: Pick<Clock, 'realtime' | 'expiry'>): number => clock.expiry?.expiryTime() ?? clock.realtime()

/** The time from which a message's remaining lifetime counts. After a jump, the message may have time left only on the earlier clock. */
export function lifetimeBase(clock: Pick<Clock, 'realtime' | 'expiry'>, expiryMs = 0): number {
  if (expiryMs === 0) return 0
  const nowMs = clock.realtime()
  return expiryMs > nowMs ? nowMs : expiryTime(clock) - (correctedDeadline(clock, expiryMs) - expiryMs)
}
