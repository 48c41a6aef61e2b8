// SPDX-License-Identifier: Apache-2.0
// A row of the table of `compare`: one scenario, measured on several subjects.
import type { Contenders } from './contenders.ts'

/** Values by name and unit, such as 'p99 ms'. */
export type Figures = Readonly<Record<string, number>>

/** Figures by subject. The first subject is what the row is about; the others are what it is compared with. */
export type Readings = Map<string, Figures>

export interface Row {
  readonly name: string
  /** How long a load is measured unless `--seconds` is given. */
  readonly seconds?: number
  /** One round. `seconds`: how long a load is measured. */
  measure(contenders: Contenders, seconds: number): Promise<Readings>
}

/** The quantile `part` of values that are sorted in ascending order. */
export const percentile = (values: ArrayLike<number>, part: number): number =>
  values[Math.min(values.length - 1, Math.floor(values.length * part))] ?? Number.NaN

export const median = (values: readonly number[]): number =>
  percentile(
    values.toSorted((a, b) => a - b),
    0.5,
  )
