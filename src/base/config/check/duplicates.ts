// SPDX-License-Identifier: Apache-2.0
// Finds duplicates in one pass, since a file may hold 100,000 rules.

export interface Duplicate {
  readonly index: number
  /** Index of the first occurrence. */
  readonly first: number
}

export function findDuplicates(values: readonly unknown[]): readonly Duplicate[] {
  const firsts = new Map<unknown, number>()
  const duplicates: Duplicate[] = []
  for (const [index, value] of values.entries()) {
    const first = firsts.get(value)
    if (first === undefined) firsts.set(value, index)
    else duplicates.push({ index, first })
  }
  return duplicates
}
