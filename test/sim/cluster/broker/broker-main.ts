// SPDX-License-Identifier: Apache-2.0
// Runs seeds of the MQTT cluster simulation, and reports how to reproduce a failure.
import { explain, failureOf, installationFlag, kindOf } from '../../failure.ts'
import { addReached, type Reached, reachedLine } from '../../reached.ts'
import { type Run, runFlags, runsOf, scenarioIn } from '../../scenario.ts'
import type { ClusterArguments } from '../cluster-main.ts'
import { kindsOf, minimized, type Reduction } from '../minimize.ts'
import { BROKER_PRESETS } from './broker-presets.ts'
import { type BrokerOptions, type BrokerResult, BrokerSimulation } from './broker-simulation.ts'
import type { BrokerScenario } from './scenario/scenario.ts'
import { ScenarioSimulation } from './scenario/scenario-simulation.ts'
import { BROKER_SCENARIOS } from './scenario/scenarios.ts'

export interface BrokerArguments extends ClusterArguments {
  readonly drawsRoles: boolean
}

/** Resolves with the exit code. Runs that scale or split have no scenarios. */
export async function runBrokerClusters(given: BrokerArguments, { scales = false, splits = false } = {}): Promise<number> {
  const { count, hash, minimize, brief, tailLines, drawsRoles } = given
  const names = scales || splits ? [] : [...BROKER_SCENARIOS.map(({ name }) => name), ...Object.keys(BROKER_PRESETS)]
  const totals = { events: 0, published: 0, deliveries: 0, stored: 0, virtualMs: 0 }
  const reached: Reached = new Map()
  const startedMs = Date.now()
  for (const run of runsOf(given, names)) {
    const { seed } = run
    const script = BROKER_SCENARIOS.find(({ name }) => name === run.scenario)
    if (script !== undefined) {
      if (await play(seed, script, brief, tailLines)) continue
      return 1
    }
    const adapt = scenarioIn(BROKER_PRESETS, run.scenario)
    const options = adapt === undefined ? { seed, scales, splits, drawsRoles, drawsInstallation: given.drawsInstallation } : { seed, adapt }
    let result: BrokerResult
    try {
      result = await new BrokerSimulation(options).run()
    } catch (error) {
      if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
      else await reportFailure(run, minimize ? await smallest(options, error) : options, tailLines, error)
      return 1
    }
    if (hash) process.stdout.write(`brokers ${seed} hash ${result.hash}\n`)
    totals.events += result.events
    totals.published += result.published
    totals.deliveries += result.deliveries
    totals.stored += result.stored
    totals.virtualMs += result.virtualMs
    addReached(reached, [...result.faults, ...result.probes])
  }
  if (hash || totals.events === 0) return 0
  const seconds = (Date.now() - startedMs) / 1000
  const { user, system } = process.cpuUsage()
  const { events, published, deliveries, stored } = totals
  const done = `${events} events, ${published} messages, ${stored} stored, ${deliveries} deliveries in ${seconds.toFixed(1)} s`
  const cost = `${((user + system) / 1e6 / count).toFixed(1)} s of processor time each`
  process.stdout.write(`all ${count} clusters of brokers passed: ${done} (${cost})\n`)
  process.stdout.write(reachedLine(reached))
  return 0
}

/** Reports any failure, and returns whether the scenario passed. */
async function play(seed: number, scenario: BrokerScenario, brief: boolean, tailLines: number): Promise<boolean> {
  const failure = await failureOf(new ScenarioSimulation({ seed, scenario }))
  if (failure === undefined) return true
  if (brief) process.stdout.write(`found ${seed} ${kindOf(failure)}\n`)
  else {
    const again = new ScenarioSimulation({ seed, scenario, recording: true })
    await explain(failure, {
      again,
      name: `scenario ${seed}, ${scenario.name},`,
      repeat: runFlags({ seed, scenario: scenario.name }),
      tailLines,
      sameBy: kindOf,
    })
  }
  return false
}

/** The smallest run that fails in the same way. */
async function smallest(whole: BrokerOptions, failure: unknown): Promise<BrokerOptions> {
  const { faults, workload } = new BrokerSimulation(whole).configuration
  const isSame = async (reduction: Reduction): Promise<boolean> =>
    kindOf(await failureOf(new BrokerSimulation({ ...whole, ...reduction }))) === kindOf(failure)
  return { ...whole, ...(await minimized(kindsOf(faults), workload.durationMs, isSame)) }
}

/** Repeats the failed run and prints its trace. */
const reportFailure = (run: Run, options: BrokerOptions, tailLines: number, error: unknown): Promise<void> =>
  explain(error, {
    again: new BrokerSimulation({ ...options, recording: true }),
    name: `cluster of brokers ${options.seed}`,
    repeat: `${options.scales === true ? '--scaling' : options.splits === true ? '--splits' : '--brokers'}${options.drawsRoles === true ? '' : ' --fixed-roles'}${installationFlag(options)} ${runFlags(run)}${options.without === undefined ? '' : ' --minimize'}`,
    tailLines,
    sameBy: kindOf,
  })
