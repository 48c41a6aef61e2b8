// SPDX-License-Identifier: Apache-2.0
// The simulator's share of the full tier, as units for the test runner's queue. Loads no product code.
import { MUTANTS } from './mutants/catalog.ts'
import { SIMULATIONS, type SimulationName } from './simulations.ts'

const MAIN = 'dist/test/sim/main.js'
/** Each simulation gets as many seeds as in `ROUNDS` runs of `--seeds SEEDS_PER_ROUND`. */
const ROUNDS = 4
const SEEDS_PER_ROUND = 25
/** Simulations that would take more than a few minutes as one unit. Every further unit pays for JIT warm-up again. */
const UNIT_COUNTS: Readonly<Record<string, number>> = {
  single: 2,
  cluster: 2,
  brokers: 2,
  splits: 2,
  scaling: 2,
  external: 2,
  restores: 2,
  operations: 3,
  points: 3,
  'stripe-splits': 2,
} satisfies Partial<Record<SimulationName, number>>

export interface Unit {
  /** Unique, and independent of seeds. */
  readonly name: string
  /** Arguments for node, in the repository's root. Exit code 0 is a pass, and the last line of output a summary. */
  readonly argv: readonly string[]
}

export function seedUnits(firstSeed: number): readonly Unit[] {
  return Object.entries(SIMULATIONS).flatMap(([name, { share }]) => {
    if (share === undefined) return []
    const units = UNIT_COUNTS[name] ?? 1
    const seeds = Math.ceil((ROUNDS * Math.ceil(SEEDS_PER_ROUND / share)) / units)
    return Array.from({ length: units }, (_, at) => ({
      name: `seeds/${name}-${at + 1}`,
      argv: [MAIN, `--${name}`, '--from', String(firstSeed + at * seeds), '--seeds', String(seeds)],
    }))
  })
}

/** The check that the mutants apply to the program, then one unit per mutant. */
export function mutantUnits(firstSeed: number): readonly Unit[] {
  return [
    { name: 'mutants/source-check', argv: [MAIN, '--mutants', '--check'] },
    ...MUTANTS.map(({ name }) => ({ name: `mutant/${name}`, argv: [MAIN, '--mutants', '--from', String(firstSeed), name] })),
  ]
}
