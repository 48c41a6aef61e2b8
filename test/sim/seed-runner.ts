// SPDX-License-Identifier: Apache-2.0
// Runs the seeds of a simulation, and reports a failure so that it can be repeated.

import type { ClusterArguments } from './cluster/cluster-main.ts'
import { explain, type InspectableRun, installationFlag, kindOf } from './failure.ts'
import { addReached, type Reached, reachedLine } from './reached.ts'
import { type Run, runFlags, runsOf } from './scenario.ts'
import type { InstallationOptions } from './upgrade/installation.ts'

interface ProbedRun extends InspectableRun {
  /** Resolves with the probes reached. */
  run(): Promise<ReadonlyMap<string, number>>
}

export interface SeedOptions extends Run, InstallationOptions {
  readonly recording?: boolean
}

interface SimulationClass {
  new (options: SeedOptions): ProbedRun
  /** The names that `SeedOptions.scenario` may have. */
  readonly scenarios?: readonly string[]
}

/** The runner takes the name of its command-line flag, and resolves with the exit code. */
export function seedRunner(Simulation: SimulationClass) {
  return async (given: ClusterArguments, name: string): Promise<number> => {
    const { count, hash, brief, tailLines, drawsInstallation } = given
    const reached: Reached = new Map()
    for (const run of runsOf(given, Simulation.scenarios)) {
      const { seed } = run
      try {
        const simulation = new Simulation({ ...run, drawsInstallation })
        addReached(reached, await simulation.run())
        if (hash) process.stdout.write(`${name} ${seed} hash ${simulation.world.trace.hash()}\n`)
      } catch (error) {
        const again = new Simulation({ ...run, drawsInstallation, recording: true })
        const repeat = `--${name}${installationFlag({ drawsInstallation })} ${runFlags(run)}`
        if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
        else await explain(error, { again, name: `${name} ${seed}`, repeat, tailLines, sameBy: kindOf })
        return 1
      }
    }
    process.stdout.write(`all ${count} runs with ${name} passed\n${reachedLine(reached)}`)
    return 0
  }
}
