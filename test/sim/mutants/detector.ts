// SPDX-License-Identifier: Apache-2.0
// Decides whether the simulation detects a mutant: an expected checker must fail a seed that passes without the mutant. Any other failure
// would also happen if the checkers were blind.
import { ASSERTION, CRASH } from '../failure.ts'
import type { PinnedMutant } from './mutant.ts'

/** Seeds that one process runs. */
const SEEDS_TOGETHER = 20
/** The search gives up after this many failures that do not count. */
const REJECTED_MAX = 5

export interface Seeds {
  /** The command-line options that select the simulation. */
  readonly flags: readonly string[]
  readonly from: number
  readonly count: number
}

/** A run stops at its first failing seed. 'aborted' means that the process died or hung. */
export type RunResult =
  | { readonly kind: 'passed' }
  | { readonly kind: 'failed'; readonly seed: number; readonly reason: string }
  | { readonly kind: 'aborted'; readonly reason: string }

export type Simulate = (seeds: Seeds) => Promise<RunResult>

export interface Verdict {
  /** The detecting seed, if there is one. */
  readonly seed?: number
  readonly detail: string
}

export interface SearchOptions {
  /** The search is for a new seed to pin, and goes on past any number of unexpected failures. */
  readonly updates?: boolean
  /** Another process checks that the pinned seed passes unmutated. Any other detecting seed is still checked here. */
  readonly trustsPinnedSeed?: boolean
}

/** An assertion must be named in full: nearly any bug trips some assertion, and its sentence may contain a checker's name. */
function isExpected(reason: string, expected: readonly string[]): boolean {
  if (reason.startsWith(ASSERTION)) return expected.includes(reason)
  return !reason.startsWith(CRASH) && expected.some((checker) => reason.includes(checker))
}

const detected = (seed: number, reason: string): Verdict => ({ seed, detail: `seed ${seed}: ${reason}` })

export class Detector {
  readonly #options: SearchOptions
  readonly #unmutated: Simulate
  /** Results of the unmutated program. Many mutants are detected by the same seed. */
  readonly #baselines = new Map<string, RunResult>()

  constructor(unmutated: Simulate, options: SearchOptions = {}) {
    this.#options = options
    this.#unmutated = unmutated
  }

  async search(
    mutant: Pick<PinnedMutant, 'expected' | 'seedFirst' | 'seedsMax'>,
    flags: readonly string[],
    mutated: Simulate,
  ): Promise<Verdict> {
    const { updates, trustsPinnedSeed } = this.#options
    const end = mutant.seedFirst + mutant.seedsMax
    const rejected: string[] = []
    for (let from = mutant.seedFirst; from < end && (updates || rejected.length < REJECTED_MAX); ) {
      const result = await mutated({ flags, from, count: Math.min(SEEDS_TOGETHER, end - from) })
      if (result.kind === 'aborted') return { detail: `seed ${from} or later: ${result.reason}` }
      if (result.kind === 'passed') {
        from += SEEDS_TOGETHER
        continue
      }
      const { seed, reason } = result
      if (isExpected(reason, mutant.expected))
        return trustsPinnedSeed && seed === mutant.seedFirst ? detected(seed, reason) : this.#confirm(flags, seed, reason)
      rejected.push(`seed ${seed}: ${reason}`)
      from = seed + 1
    }
    const detail = rejected.length === 0 ? `survived ${mutant.seedsMax} seeds` : `no expected checker: ${rejected.join('; ')}`
    return { detail }
  }

  async #confirm(flags: readonly string[], seed: number, reason: string): Promise<Verdict> {
    const key = JSON.stringify([flags, seed])
    const baseline = this.#baselines.get(key) ?? (await this.#unmutated({ flags, from: seed, count: 1 }))
    this.#baselines.set(key, baseline)
    if (baseline.kind === 'passed') return detected(seed, reason)
    return { detail: `${flags.join(' ')} --seed ${seed} fails without the mutant: ${baseline.reason}` }
  }
}
