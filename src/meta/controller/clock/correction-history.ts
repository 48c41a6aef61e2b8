// SPDX-License-Identifier: Apache-2.0
// The corrections of the clock that a node applies. Every node notices them itself, so that it never follows a jump without its
// correction. The metadata leader stores its own, which then replace those of the other nodes.
import { type Correction, NOTICE_MS_MAX } from '#base/clock-correction'

/** A device without a real-time clock adds one at every start. */
const CORRECTIONS_MAX = 256

export const totalMsOf = (corrections: readonly Correction[]): number =>
  corrections.reduce((sum, { fromMs, toMs }) => sum + toMs - fromMs, 0)

/** `stored`, followed by the later ones of `own`. Those after `reachedMs` were undone, or have yet to be followed. */
export function mergeCorrections(stored: readonly Correction[], own: readonly Correction[], reachedMs: number): readonly Correction[] {
  const merged: Correction[] = []
  for (const next of [...stored, ...own]) {
    const last = merged.at(-1)
    const isKnown = last !== undefined && next.fromMs + NOTICE_MS_MAX < last.toMs
    if (!isKnown && next.toMs <= reachedMs) merged.push(next)
  }
  if (merged.length <= CORRECTIONS_MAX) return merged
  // Joining the oldest can only make data look younger.
  const oldest = merged.splice(0, merged.length - CORRECTIONS_MAX + 1)
  const { toMs } = oldest.at(-1) as Correction
  return [{ fromMs: toMs - totalMsOf(oldest), toMs }, ...merged]
}

export function readCorrections(value: unknown): readonly Correction[] | undefined {
  const isValid = Array.isArray(value) && value.every((item) => Number.isSafeInteger(item?.fromMs) && Number.isSafeInteger(item?.toMs))
  return isValid ? value : undefined
}
