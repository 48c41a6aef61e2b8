// SPDX-License-Identifier: Apache-2.0
// Reads stored times across corrections of the clock. When a clock that was behind is set, no time passes, so the skipped interval must
// not count towards any age or lifetime. Stored times are never rewritten: every comparison uses these functions (D-2670).

/** The clock was set forward from `fromMs` to `toMs`. */
export interface Correction {
  readonly fromMs: number
  readonly toMs: number
}

/** The part of a `Clock` that knows its corrections, oldest first. */
export interface CorrectedClock {
  readonly expiry?: { readonly corrections?: readonly Correction[] } | undefined
}

const NONE: readonly Correction[] = Object.freeze([])
/** Nodes notice a correction some seconds apart, so a deadline just before `toMs` may already come from the corrected clock. */
export const NOTICE_MS_MAX = 60_000

const correctionsOf = (clock: CorrectedClock | undefined): readonly Correction[] => clock?.expiry?.corrections ?? NONE

/** The age at `nowMs` of data that was stamped with `stampMs`. */
export function ageOf(clock: CorrectedClock | undefined, nowMs: number, stampMs: number): number {
  let timeMs = stampMs
  for (const { fromMs, toMs } of correctionsOf(clock)) if (timeMs < toMs) timeMs = Math.min(toMs, timeMs + toMs - fromMs)
  return nowMs - timeMs
}

/** The stamp before which data is older than `ageMs` at `nowMs`. May be negative. */
export function ageCutoff(clock: CorrectedClock, nowMs: number, ageMs: number): number {
  return correctionsOf(clock).reduceRight((timeMs, { fromMs, toMs }) => (timeMs <= toMs ? timeMs - toMs + fromMs : timeMs), nowMs - ageMs)
}

/** A stored deadline on the present clock. 0, which stands for none, stays 0. */
export function correctedDeadline(clock: CorrectedClock | undefined, deadlineMs: number): number {
  if (deadlineMs === 0) return 0
  let timeMs = deadlineMs
  for (const { fromMs, toMs } of correctionsOf(clock)) if (timeMs < toMs - NOTICE_MS_MAX) timeMs += toMs - fromMs
  return timeMs
}

/** Whether a stored deadline has passed at `nowMs`. */
export const hasExpired = (clock: CorrectedClock | undefined, nowMs: number, deadlineMs: number): boolean =>
  deadlineMs !== 0 && deadlineMs <= nowMs && correctedDeadline(clock, deadlineMs) <= nowMs

/** For a reader that cannot ask `hasExpired`: every stored deadline up to this time has passed. */
export const expiredThrough = (clock: CorrectedClock, nowMs: number): number => Math.min(nowMs, correctionsOf(clock)[0]?.fromMs ?? nowMs)
