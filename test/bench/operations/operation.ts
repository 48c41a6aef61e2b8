// SPDX-License-Identifier: Apache-2.0
// How the rows of `npm run bench -- operations` are declared.
import type { TestScope } from '../../cluster/server-process.ts'
import type { Server } from './server.ts'

/** One row at one size on one server. `scope` ends after the measurement. */
export interface Run<S extends Server = Server> {
  readonly server: S
  readonly size: number
  readonly scope: TestScope
}

/** Performs the operation, checks its effect, and resolves with the number of units. */
export type Round = () => Promise<number>

/** A round is repeated until the time is up. `before` precedes each round, and is not measured. */
export type Workload = Round | { readonly before: () => Promise<unknown>; readonly round: Round }

export type Prepare<S extends Server = Server> = (run: Run<S>) => Promise<Workload>

/** What a row is compared with. */
export interface Baseline {
  readonly name: string
  /** By default the baseline runs on the measured node. Resolves with undefined if the program is not installed. */
  readonly start?: (scope: TestScope) => Promise<Server | undefined>
  /** By default the row's own workload. */
  readonly prepare?: Prepare<never>
}

/** The smaller of the two sizes, and what it counts. */
export type Size = readonly [count: number, of: string]

export interface Operation {
  readonly name: string
  readonly unit: string
  readonly size: Size
  readonly prepare: Prepare<never>
  /** By default the suite's peer. */
  readonly baseline?: Baseline
  /** Set if a tenant cannot perform the operation. */
  readonly isClusterWide?: boolean
}

/** Rows that share their servers. All of them run at the smaller size before any runs at the larger one, so fixtures only grow. */
export interface Suite {
  readonly name: string
  readonly peer?: Baseline
  /** Tables of the nodes' configuration file. */
  readonly config?: (scope: TestScope) => Readonly<Record<string, unknown>>
  readonly rows: readonly Operation[]
}

export const row = <S extends Server = Server>(
  name: string,
  unit: string,
  size: Size,
  prepare: Prepare<S>,
  options: Pick<Operation, 'baseline' | 'isClusterWide'> = {},
): Operation => ({ name, unit, size, prepare, ...options })

/** A round of one unit. */
export const once =
  (operation: () => Promise<unknown>): Round =>
  () =>
    operation().then(() => 1)

/** A round of `count` units. */
export const counting =
  (count: number, operation: () => Promise<unknown>): Round =>
  () =>
    operation().then(() => count)

export const times = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, index) => make(index))

let nameCount = 0

export const unique = (prefix: string): string => `${prefix}${++nameCount}`

/** A JSON payload of about 100 bytes. */
export const sample = (index: number): string =>
  JSON.stringify({
    sensor: `pump-${index % 100}`,
    celsius: 15.25 + (index % 30),
    flow: (index * 613) % 5000,
    hall: 'east',
    on: true,
    time: '2026-03-01T12:00:00Z',
  })
