// SPDX-License-Identifier: Apache-2.0
// The simulator's entry point. `command.ts` describes the arguments.
import type * as Command from './command.ts'
import { type Files, link } from './linker.ts'
import { baselinesOf, MUTANTS, selectMutants } from './mutants/catalog.ts'
import type { PinnedMutant } from './mutants/mutant.ts'
import { huntMutants } from './mutants/mutant-hunt.ts'
import { mutate } from './mutants/mutated-program.ts'

const MUTANT_MODES = ['--update', '--baselines', '--no-baselines'] as const

const loadSimulator = (replaced?: Files) => link<typeof Command>('test/sim/command.js', replaced)

async function main(words: readonly string[]): Promise<number> {
  if (words[0] === '--mutants') return runMutants(words.slice(1))
  if (words[0] !== '--inject') return loadSimulator().runCommand(words)
  const mutant = MUTANTS.find(({ name }) => name === words[1])
  return mutant === undefined ? reportNoMatch() : loadSimulator(mutate(mutant)).runCommand(words.slice(2))
}

async function runMutants(words: readonly string[]): Promise<number> {
  const mode = MUTANT_MODES.find((flag) => words.includes(flag))
  const mutants = selectMutants(words.filter((word) => word !== mode))
  if (mutants.length === 0) return reportNoMatch()
  if (mode === '--baselines') return runBaselines(mutants)
  return huntMutants(mutants, { updates: mode === '--update', trustsPinnedSeed: mode === '--no-baselines' })
}

async function runBaselines(mutants: readonly PinnedMutant[]): Promise<number> {
  const { runCommand } = loadSimulator()
  const baselines = baselinesOf(mutants)
  for (const words of baselines) if ((await runCommand(words)) !== 0) return 1
  process.stdout.write(`${baselines.length} pinned seeds pass unmutated\n`)
  return 0
}

function reportNoMatch(): number {
  process.stderr.write('no mutant matches\n')
  return 2
}

process.exitCode = await main(process.argv.slice(2))
