// SPDX-License-Identifier: Apache-2.0
// Decides whether the simulation detects a mutant: an expected checker must fail a seed that passes without the mutant. Any other failure
// would also happen if the checkers were blind.
import { ASSERTION, CRASH } from '../failure.ts'
import { shellWord } from '../scenario.ts'
import type { Mutant } from './mutant.ts'

export interface Seeds {
  /** The command-line options that select the simulation. */
  readonly flags: readonly string[]
  readonly from: number
  readonly count: number
}

export interface Failure {
  readonly seed: number
  /** What `kindOf` returns. A process that dies or hangs counts as a crash. */
  readonly reason: string
}

/** Yields every failing seed in order. Leaving the loop stops the simulation. */
export type Simulate = (seeds: Seeds) => AsyncIterable<Failure>

export interface Verdict {
  readonly isDetected: boolean
  readonly detail: string
  /** The options that repeat a failure of the unmutated program. */
  readonly bug?: string
}

/** An assertion must be named in full: nearly any bug trips some assertion, and its sentence may contain a checker's name. */
export function isExpected(reason: string, expected: readonly string[]): boolean {
  if (reason.startsWith(ASSERTION)) return expected.includes(reason)
  return !reason.startsWith(CRASH) && expected.some((checker) => reason.includes(checker))
}

/** Each distinct reason with its count and its first seed. */
export function summarize(failures: readonly Failure[]): string {
  const firsts = failures.filter(({ reason }, at) => failures.findIndex((other) => other.reason === reason) === at)
  return firsts
    .map(({ seed, reason }) => `${failures.filter((other) => other.reason === reason).length} x ${reason} (seed ${seed})`)
    .join('; ')
}

export class Detector {
  readonly #unmutated: Simulate
  /** Failures of the unmutated program by command line, or undefined for a pass. Many mutants are detected by the same seed. */
  readonly #unmutatedRuns = new Map<string, Failure | undefined>()

  constructor(unmutated: Simulate) {
    this.#unmutated = unmutated
  }

  async search({ expected }: Pick<Mutant, 'expected'>, seeds: Seeds, mutated: Simulate): Promise<Verdict> {
    const others: Failure[] = []
    const detection = await find(mutated(seeds), (failure) => {
      if (isExpected(failure.reason, expected)) return true
      others.push(failure)
      return false
    })
    const note = others.length === 0 ? '' : `, not counting ${summarize(others)}`
    if (detection === undefined) return { isDetected: false, detail: `survived ${seeds.count} seeds${note}` }
    const { seed, reason } = detection
    const command = `${seeds.flags.map(shellWord).join(' ')} --seed ${seed}`
    if (!this.#unmutatedRuns.has(command))
      this.#unmutatedRuns.set(command, await find(this.#unmutated({ ...seeds, from: seed, count: 1 }), () => true))
    const bug = this.#unmutatedRuns.get(command)
    if (bug !== undefined) return { isDetected: false, detail: `seed ${seed} fails without the mutant: ${bug.reason}`, bug: command }
    return { isDetected: true, detail: `${seed - seeds.from + 1} of ${seeds.count} seeds, seed ${seed}: ${reason}${note}` }
  }
}

async function find(failures: AsyncIterable<Failure>, matches: (failure: Failure) => boolean): Promise<Failure | undefined> {
  for await (const failure of failures) if (matches(failure)) return failure
  return undefined
}
