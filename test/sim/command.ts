// SPDX-License-Identifier: Apache-2.0
// Runs the seeds that a command line asks for. A failing seed is run again with its trace.
import { UnknownScenario } from './scenario.ts'
import { type Arguments, type Runner, SIMULATIONS } from './simulations.ts'

const TAIL_LINES_DEFAULT = 60
/** `--brief` prints only a failure's seed and checker, and goes on with the next seed, for the mutation runner. */
const SWITCHES = ['--hash', '--minimize', '--reference', '--fixed-roles', '--new-installation', '--brief']
const NUMBERS = ['--seed', '--seeds', '--from', '--tail']
const SIMULATION_FLAGS = Object.keys(SIMULATIONS).map((name) => `--${name}`)
const USAGE = `usage: main.js (--seeds COUNT [--from SEED] | --seed SEED) [SIMULATION ...] [--story PART-OF-A-NAME] [OPTION ...]
       main.js --inject MUTANT (the arguments above)
       main.js --mutants [--check | [--from SEED] [--sample COUNT]] [PART-OF-A-NAME ...]
simulations: ${SIMULATION_FLAGS.join(' ')}
options: ${SWITCHES.join(' ')} --tail LINES
`

interface Command extends Arguments {
  /** The flags of the chosen simulations. If there are none, each simulation runs its share of the seeds. */
  readonly chosen: readonly string[]
}

/** Resolves with the exit code. */
export async function runCommand(words: readonly string[]): Promise<number> {
  const given = readCommand(words)
  if (given === undefined) {
    process.stderr.write(USAGE)
    return 2
  }
  // Nodes create and handle many errors whose stack traces are never shown.
  if (given.brief) Error.stackTraceLimit = 0
  for (const [name, simulation] of Object.entries(SIMULATIONS)) {
    if (given.chosen.length > 0 && !given.chosen.includes(`--${name}`)) continue
    const share = given.chosen.length > 0 ? 1 : simulation.share
    if (share === undefined) continue
    const run = await simulation.load()
    const seeds = { ...given, count: Math.ceil(given.count / share) }
    const exitCode = await (given.brief ? runEach(run, seeds, name) : run(seeds, name)).catch(reportUnknownScenario)
    if (exitCode !== 0) return exitCode
  }
  if (!given.hash) process.stdout.write(`passed: ${words.join(' ')}\n`)
  return 0
}

/** Announces each seed, so that the mutation runner knows which one hung or killed the process. */
async function runEach(run: Runner, given: Arguments, name: string): Promise<number> {
  let exitCode = 0
  for (let seed = given.from; seed < given.from + given.count; seed++) {
    process.stdout.write(`begin ${seed}\n`)
    exitCode = Math.max(exitCode, await run({ ...given, from: seed, count: 1 }, name))
    process.stdout.write(`end ${seed}\n`)
  }
  return exitCode
}

function reportUnknownScenario(error: unknown): number {
  if (!(error instanceof UnknownScenario)) throw error
  process.stderr.write(`${error.message}\n`)
  return 2
}

function readCommand(words: readonly string[]): Command | undefined {
  const numbers = new Map<string, number>()
  const chosen: string[] = []
  let scenario: string | undefined
  for (let at = 0; at < words.length; at++) {
    const word = words[at] as string
    if (SIMULATION_FLAGS.includes(word)) chosen.push(word)
    else if (word === '--story') scenario = words[++at]
    else if (NUMBERS.includes(word)) numbers.set(word, Number(words[++at]))
    else if (!SWITCHES.includes(word)) return undefined
  }
  const seed = numbers.get('--seed')
  const count = seed === undefined ? numbers.get('--seeds') : 1
  if (count === undefined || ![...numbers.values()].every(Number.isSafeInteger)) return undefined
  const reference = words.includes('--reference')
  if (scenario !== undefined && chosen.length === 0) chosen.push('--brokers')
  if (chosen.length === 0 && (reference || seed !== undefined)) chosen.push('--single')
  return {
    chosen,
    from: seed ?? numbers.get('--from') ?? 1,
    count,
    scenario,
    reference,
    hash: words.includes('--hash'),
    minimize: words.includes('--minimize'),
    drawsRoles: !words.includes('--fixed-roles'),
    drawsInstallation: !words.includes('--new-installation'),
    brief: words.includes('--brief'),
    tailLines: numbers.get('--tail') ?? TAIL_LINES_DEFAULT,
  }
}
