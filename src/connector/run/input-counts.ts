// SPDX-License-Identifier: Apache-2.0
// What became of a connector's inputs. Each finished input has exactly one of three outcomes.

export interface InputCounts {
  /** All of its outputs were written. */
  readonly forwarded: number
  /** It had no output. */
  readonly filtered: number
  /** The input or one of its outputs became a dead letter. */
  readonly deadLettered: number
}

export function sumInputs(counts: readonly (InputCounts | undefined)[]): InputCounts {
  const sum = (key: keyof InputCounts): number => counts.reduce((total, one) => total + (one?.[key] ?? 0), 0)
  return { forwarded: sum('forwarded'), filtered: sum('filtered'), deadLettered: sum('deadLettered') }
}

export const totalInputs = (counts: InputCounts | undefined): number =>
  counts === undefined ? 0 : counts.forwarded + counts.filtered + counts.deadLettered
