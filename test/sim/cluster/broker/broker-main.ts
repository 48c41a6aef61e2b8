// SPDX-License-Identifier: Apache-2.0
// Runs seeds of the MQTT cluster simulation, and reports how to reproduce a failure.
import { explain, failureOf, installationFlag, kindOf } from '../../failure.ts'
import { addReached, type Reached, reachedLine } from '../../reached.ts'
import type { ClusterArguments, ScenarioArguments } from '../cluster-main.ts'
import { kindsOf, minimized, type Reduction } from '../minimize.ts'
import { type BrokerOptions, type BrokerResult, BrokerSimulation } from './broker-simulation.ts'
import type { BrokerScenario } from './scenario/scenario.ts'
import { ScenarioSimulation } from './scenario/scenario-simulation.ts'
import { BROKER_SCENARIOS } from './scenario/scenarios.ts'

/** One in this many seeds also runs a scenario. */
const SCENARIO_SHARE = 3

export interface BrokerArguments extends ScenarioArguments {
  readonly drawsRoles: boolean
}

/** Resolves with the exit code. Runs that scale or split have no scenarios. */
export async function runBrokerClusters(given: BrokerArguments, { scales = false, splits = false } = {}): Promise<number> {
  const { from, count, hash, minimize, brief, tailLines, scenario: named, drawsRoles } = given
  if (named !== undefined) return runScenarios(named, given)
  const totals = { events: 0, published: 0, deliveries: 0, stored: 0, virtualMs: 0 }
  const reached: Reached = new Map()
  const startedMs = Date.now()
  for (let seed = from; seed < from + count; seed++) {
    const options = { seed, scales, splits, drawsRoles, drawsInstallation: given.drawsInstallation }
    let result: BrokerResult
    try {
      result = await new BrokerSimulation(options).run()
    } catch (error) {
      if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
      else await reportFailure(minimize ? await smallest(options, error) : options, tailLines, error)
      return 1
    }
    const scenario = scales || splits ? undefined : scenarioOf(seed)
    if (scenario !== undefined && !(await play(seed, scenario, brief, tailLines))) return 1
    if (hash) process.stdout.write(`brokers ${seed} hash ${result.hash}\n`)
    totals.events += result.events
    totals.published += result.published
    totals.deliveries += result.deliveries
    totals.stored += result.stored
    totals.virtualMs += result.virtualMs
    addReached(reached, [...result.faults, ...result.probes])
  }
  if (hash) return 0
  const seconds = (Date.now() - startedMs) / 1000
  const { user, system } = process.cpuUsage()
  const { events, published, deliveries, stored } = totals
  const done = `${events} events, ${published} messages, ${stored} stored, ${deliveries} deliveries in ${seconds.toFixed(1)} s`
  const cost = `${((user + system) / 1e6 / count).toFixed(1)} s of processor time each`
  process.stdout.write(`all ${count} clusters of brokers passed: ${done} (${cost})\n`)
  process.stdout.write(reachedLine(reached))
  return 0
}

function scenarioOf(seed: number): BrokerScenario | undefined {
  return seed % SCENARIO_SHARE === 0 ? BROKER_SCENARIOS[(seed / SCENARIO_SHARE) % BROKER_SCENARIOS.length] : undefined
}

async function runScenarios(named: string, { from, count, brief, tailLines }: ClusterArguments): Promise<number> {
  const scenarios = BROKER_SCENARIOS.filter(({ name }) => name.includes(named))
  for (let seed = from; seed < from + count; seed++)
    for (const scenario of scenarios) if (!(await play(seed, scenario, brief, tailLines))) return 1
  process.stdout.write(`${scenarios.length} scenarios passed with ${count} seeds\n`)
  return scenarios.length === 0 ? 2 : 0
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
      repeat: `--story '${scenario.name}' --seed ${seed}`,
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
const reportFailure = (options: BrokerOptions, tailLines: number, error: unknown): Promise<void> =>
  explain(error, {
    again: new BrokerSimulation({ ...options, recording: true }),
    name: `cluster of brokers ${options.seed}`,
    repeat: `${options.scales === true ? '--scaling' : options.splits === true ? '--splits' : '--brokers'}${options.drawsRoles === true ? '' : ' --fixed-roles'}${installationFlag(options)} --seed ${options.seed}${options.without === undefined ? '' : ' --minimize'}`,
    tailLines,
    sameBy: kindOf,
  })
