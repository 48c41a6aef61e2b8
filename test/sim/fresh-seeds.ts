// SPDX-License-Identifier: Apache-2.0
// Seeds for the tests that run a simulation. Every test counts up from a random seed, or from TEST_SEED.
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import type { BrokerConfiguration } from './cluster/broker/broker-configuration.ts'
import { messageOf } from './failure.ts'
import type { World } from './world/world.ts'

const FIRST_SEED = Number(process.env['TEST_SEED'] || randomInt(1, 1e9))
/** A probe that one run in six reaches is missed by all of these in fewer than 1 of 10,000 tests. */
const RUNS_MAX = 51
/** Only a `where` that no seed satisfies exhausts this. */
const DRAWS_MAX = 20_000

type Probes = ReadonlyMap<string, number>
type Probed = Probes | { readonly probes: Probes } | { readonly reached: Probes }

const probesOf = (result: Probed): Probes => ('probes' in result ? result.probes : 'reached' in result ? result.reached : result)

interface Run<Result = unknown> {
  run(): Promise<Result>
}

interface Selection<Chosen> {
  /** The least number of runs; 1 by default. */
  readonly count?: number
  /** Chooses a kind of run by its drawn configuration. The other seeds are skipped without running. */
  readonly where?: (simulation: Chosen) => boolean
}

interface Search<Chosen> extends Selection<Chosen> {
  /** For probes that fewer than one run in six reaches: at least 9.3 divided by the share of runs that do. */
  readonly runsMax?: number
}

/** Three nodes with all roles: the quickest cluster to run. */
export const isSmallCluster = ({ voters, brokers, layout }: BrokerConfiguration): boolean =>
  voters === 3 && brokers === 0 && layout === undefined

export class FreshSeeds {
  readonly #file: string

  /** Takes the test file's `import.meta.url`, for the repeat command. */
  constructor(url: string) {
    this.#file = url.replace(/^.*\/test\/|\.[jt]s$/g, '')
  }

  /** Calls `test` with each of `count` seeds. */
  async each(test: (seed: number) => Promise<unknown>, count = 1): Promise<void> {
    await this.pass((seed) => ({ run: () => test(seed) }), { count })
  }

  /** Runs the simulations, which must pass. */
  pass<Chosen extends Run>(create: (seed: number) => Chosen, selection: Selection<Chosen> = {}): Promise<void> {
    return this.#search(create, selection, () => [])
  }

  /** Runs simulations, which must pass, until each of the probes has been reached by one of them. */
  reach<Chosen extends Run<Probed>>(
    create: (seed: number) => Chosen,
    probes: readonly string[],
    search: Search<Chosen> = {},
  ): Promise<void> {
    let missing = probes
    return this.#search(create, search, (result) => {
      missing = missing.filter((probe) => !probesOf(result).get(probe))
      return missing
    })
  }

  /** Runs one seed twice. Both runs must pass, with the same trace. */
  repeat<Chosen extends Run & { readonly world: World }>(
    create: (seed: number) => Chosen,
    selection: Selection<Chosen> = {},
  ): Promise<void> {
    return this.#search(create, selection, async (_, first, seed) => {
      const second = create(seed)
      await second.run()
      assert.equal(second.world.trace.hash(), first.world.trace.hash())
      return []
    })
  }

  /** `check` follows each run, and returns what the test still waits for. */
  async #search<Chosen extends Run>(
    create: (seed: number) => Chosen,
    { count = 1, where = () => true, runsMax = RUNS_MAX }: Search<Chosen>,
    check: (result: Awaited<ReturnType<Chosen['run']>>, simulation: Chosen, seed: number) => readonly string[] | Promise<readonly string[]>,
  ): Promise<void> {
    let missing: readonly string[] = ['a run of the chosen kind']
    let runs = 0
    for (let seed = FIRST_SEED; runs < Math.max(count, runsMax) && seed < FIRST_SEED + DRAWS_MAX; seed++) {
      try {
        const simulation = create(seed)
        if (!where(simulation)) continue
        missing = await check((await simulation.run()) as Parameters<typeof check>[0], simulation, seed)
      } catch (cause) {
        throw new Error(`seed ${seed} failed: ${messageOf(cause)}\n${this.#repeatCommand(seed)}`, { cause })
      }
      if (++runs >= count && missing.length === 0) return
    }
    assert.fail(`${runs} runs from seed ${FIRST_SEED} on did not reach: ${missing.join(', ')}\n${this.#repeatCommand(FIRST_SEED)}`)
  }

  #repeatCommand(seed: number): string {
    return `repeat: TEST_SEED=${seed} npm test -- ${this.#file}`
  }
}
