// SPDX-License-Identifier: Apache-2.0
// Runs seeds of the cluster simulation, and reports how to reproduce and minimize a failure.
import { inspect } from 'node:util'
import { explain, failureOf, kindOf, messageOf } from '../failure.ts'
import { addReached, type Reached, reachedLine } from '../reached.ts'
import { type Run, runFlags, runsOf, type SeedRange, scenarioIn, selectScenarios } from '../scenario.ts'
import { CLUSTER_PRESETS } from './cluster-presets.ts'
import { type ClusterOptions, type ClusterResult, ClusterSimulation } from './cluster-simulation.ts'
import { kindsOf, minimized, type Reduction } from './minimize.ts'
import { SCENARIOS } from './scenarios.ts'
import { TOPOLOGIES } from './topologies.ts'

export interface ClusterArguments extends SeedRange {
  /** Only some simulations of whole nodes have a choice. */
  readonly drawsInstallation: boolean
  readonly hash: boolean
  readonly minimize: boolean
  readonly brief: boolean
  readonly tailLines: number
}

const PROGRESS_MS = 5_000

interface Totals {
  runs: number
  events: number
  virtualMs: number
  calls: number
  elections: number
  membershipChanges: number
  readonly reached: Reached
  /** The virtual time simulated for three-node clusters, and its cost. */
  threeVirtualMs: number
  threeCpuMs: number
}

/** Resolves with the exit code. */
export async function runClusters(given: ClusterArguments): Promise<number> {
  const totals: Totals = {
    runs: 0,
    events: 0,
    virtualMs: 0,
    calls: 0,
    elections: 0,
    membershipChanges: 0,
    reached: new Map(),
    threeVirtualMs: 0,
    threeCpuMs: 0,
  }
  const startedMs = Date.now()
  let reportedMs = startedMs
  for (const run of runsOf(given, Object.keys(CLUSTER_PRESETS))) {
    const cpu = process.cpuUsage()
    const result = await runSeed(run, given)
    if (result === undefined) return 1
    if (result.voters === 3) {
      const { user, system } = process.cpuUsage(cpu)
      totals.threeCpuMs += (user + system) / 1000
      totals.threeVirtualMs += result.virtualMs
    }
    if (given.hash) process.stdout.write(`cluster ${run.seed} hash ${result.hash}\n`)
    add(totals, result)
    if (Date.now() - reportedMs < PROGRESS_MS || given.hash) continue
    reportedMs = Date.now()
    report(`${totals.runs} of ${given.count} clusters passed`, totals, startedMs)
  }
  if (!given.hash) report(`all ${given.count} clusters passed`, totals, startedMs)
  return 0
}

/** Runs each permanent partial failure (T11) and each scenario. The seed varies everything else. */
export async function runTopologies({ from, count, brief, scenario: named = '' }: ClusterArguments): Promise<number> {
  const selected = selectScenarios(
    [...TOPOLOGIES, ...SCENARIOS].map(({ name }) => name),
    named,
  )
  const topologies = TOPOLOGIES.filter(({ name }) => selected.includes(name))
  const scenarios = SCENARIOS.filter(({ name }) => selected.includes(name))
  for (let seed = from; seed < from + count; seed++) {
    for (const part of [...topologies.map((topology) => ({ topology })), ...scenarios.map((scenario) => ({ scenario }))]) {
      const failure = await failureOf(new ClusterSimulation({ seed, ...part }))
      if (failure === undefined) continue
      const { name } = 'scenario' in part ? part.scenario : part.topology
      if (brief) process.stdout.write(`found ${seed} ${kindOf(failure)}\n`)
      else
        process.stderr.write(`${inspect(failure)}\nrepeat: node dist/test/sim/main.js --topologies ${runFlags({ seed, scenario: name })}\n`)
      return 1
    }
  }
  process.stdout.write(`all ${topologies.length} topologies and ${scenarios.length} scenarios passed with ${count} seeds\n`)
  return 0
}

/** Reports a failure and then returns undefined. */
async function runSeed(run: Run, given: ClusterArguments): Promise<ClusterResult | undefined> {
  const { seed } = run
  const options = { seed, preset: scenarioIn(CLUSTER_PRESETS, run.scenario) }
  const simulation = new ClusterSimulation(options)
  try {
    return await simulation.run()
  } catch (error) {
    if (given.brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
    else if (given.hash) process.stdout.write(`cluster ${seed} hash ${simulation.hash()} failed: ${messageOf(error)}\n`)
    else await tell(run, given.minimize ? await smallest(options, error) : options, given.tailLines, error)
    return undefined
  }
}

const tell = (run: Run, options: ClusterOptions, tailLines: number, error: unknown): Promise<void> =>
  explain(error, {
    again: new ClusterSimulation({ ...options, recording: true }),
    name: `cluster ${options.seed}`,
    repeat: `--cluster ${runFlags(run)}${options.without === undefined ? '' : ' --minimize'}`,
    tailLines,
    sameBy: kindOf,
  })

/** The smallest run that fails in the same way. */
async function smallest(whole: ClusterOptions, failure: unknown): Promise<ClusterOptions> {
  const { faults, workload } = new ClusterSimulation(whole).configuration
  const isSame = async (reduction: Reduction): Promise<boolean> =>
    kindOf(await failureOf(new ClusterSimulation({ ...whole, ...reduction }))) === kindOf(failure)
  return { ...whole, ...(await minimized(kindsOf(faults), workload.durationMs, isSame)) }
}

function add(totals: Totals, { events, virtualMs, calls, elections, membershipChanges, faults, probes }: ClusterResult): void {
  totals.runs++
  totals.events += events
  totals.virtualMs += virtualMs
  totals.calls += calls
  totals.elections += elections
  totals.membershipChanges += membershipChanges
  addReached(totals.reached, [...faults, ...probes])
}

function report(what: string, totals: Totals, startedMs: number): void {
  const seconds = (Date.now() - startedMs) / 1000
  const speed = `${Math.round(totals.events / seconds)} events/s, ${Math.round(totals.virtualMs / 1000 / seconds)} x real time`
  const counts = `${totals.calls} calls, ${totals.elections} elections, ${totals.membershipChanges} changes of the membership`
  process.stdout.write(`${what}: ${totals.events} events, ${counts} in ${seconds.toFixed(1)} s (${speed})\n`)
  // Unlike wall time, CPU time is unaffected by other load.
  if (totals.threeCpuMs > 0)
    process.stdout.write(
      `  clusters of three: ${Math.round(totals.threeVirtualMs / totals.threeCpuMs)} virtual s in a second of processor time\n`,
    )
  process.stdout.write(reachedLine(totals.reached))
}
