// SPDX-License-Identifier: Apache-2.0
// The simulator's entry point. `command.ts` describes the arguments.
import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import type * as Command from './command.ts'
import { type Files, link } from './linker.ts'
import { MUTANTS, selectMutants } from './mutants/catalog.ts'
import { huntMutants, sampleMutants } from './mutants/mutant-hunt.ts'
import { mutate } from './mutants/mutated-program.ts'

const FIRST_SEED_MAX = 1_000_000_000
const MUTANT_OPTIONS = { from: { type: 'string' }, sample: { type: 'string' }, check: { type: 'boolean' } } as const

const loadSimulator = (replaced?: Files) => link<typeof Command>('test/sim/command.js', replaced)

async function main(words: readonly string[]): Promise<number> {
  if (words[0] === '--mutants') return runMutants(words.slice(1))
  if (words[0] !== '--inject') return loadSimulator().runCommand(words)
  const mutant = MUTANTS.find(({ name }) => name === words[1])
  return mutant === undefined ? refuse(`no mutant is named ${words[1]}`) : loadSimulator(mutate(mutant)).runCommand(words.slice(2))
}

async function runMutants(args: string[]): Promise<number> {
  const { values, positionals } = parseArgs({ args, options: MUTANT_OPTIONS, allowPositionals: true })
  const unknown = positionals.find((part) => selectMutants([part]).length === 0)
  if (unknown !== undefined) return refuse(`no mutant matches ${unknown}`)
  if (![values.from, values.sample].every((value) => value === undefined || /^\d+$/.test(value)))
    return refuse('--from and --sample take a whole number')
  const mutants = selectMutants(positionals)
  if (values.check) return (await import('./mutants/source-check.ts')).checkMutants(mutants)
  const from = Number(values.from ?? randomInt(1, FIRST_SEED_MAX))
  process.stdout.write(`first seed ${from}\n`)
  // Exiting, unlike dying of the signal, stops the simulation.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130))
  if (values.sample === undefined) return huntMutants(mutants, from)
  await sampleMutants(mutants, from, Number(values.sample))
  return 0
}

function refuse(reason: string): number {
  process.stderr.write(`${reason}\n`)
  return 2
}

process.exitCode = await main(process.argv.slice(2))
