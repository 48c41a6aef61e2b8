// SPDX-License-Identifier: Apache-2.0
// Finds duplicates in one pass, since a file may hold 100,000 rules.

export interface Repetition {
  readonly index: number
  /** Index of the first occurrence. */
  readonly first: number
}

export function repetitionsOf(values: readonly unknown[]): readonly Repetition[] {
  const firsts = new Map<unknown, number>()
  const repetitions: Repetition[] = []
  for (const [index, value] of values.entries()) {
    const first = firsts.get(value)
    if (first === undefined) firsts.set(value, index)
    else repetitions.push({ index, first })
  }
  return repetitions
}
