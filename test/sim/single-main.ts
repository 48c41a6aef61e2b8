// SPDX-License-Identifier: Apache-2.0
// Runs seeds of one node and its MQTT clients.

import type { ClusterArguments } from './cluster/cluster-main.ts'
import { composeProduction } from './composition.ts'
import { explain, installationFlag, kindOf, messageOf } from './failure.ts'
import { addReached, type Reached, reachedLine } from './reached.ts'
import { composeReference } from './reference/reference-broker.ts'
import { type Run, runFlags, runsOf } from './scenario.ts'
import { type ComposeConfigured, Simulation, type SimulationResult } from './simulation.ts'
import { SINGLE_PRESETS } from './single-presets.ts'

const PROGRESS_MS = 5_000

export interface SingleArguments extends ClusterArguments {
  /** Puts the reference broker in the node's place. */
  readonly reference: boolean
}

interface Totals {
  events: number
  virtualMs: number
  deliveries: number
  readonly probes: Reached
}

/** Resolves with the exit code. */
export async function runSingle(given: SingleArguments): Promise<number> {
  const compose = given.reference ? composeReference() : composeProduction
  const totals: Totals = { events: 0, virtualMs: 0, deliveries: 0, probes: new Map() }
  const startedMs = Date.now()
  let reportedMs = startedMs
  for (const run of runsOf(given, Object.keys(SINGLE_PRESETS))) {
    const { seed } = run
    const result = await runSeed(run, compose, given)
    if (result === undefined) return 1
    add(totals, result)
    if (given.hash) process.stdout.write(`seed ${seed} hash ${result.hash}\n`)
    if (Date.now() - reportedMs < PROGRESS_MS) continue
    reportedMs = Date.now()
    report(`${seed - given.from + 1} of ${given.count} seeds passed`, totals, startedMs)
  }
  if (!given.hash) report(`all ${given.count} seeds passed`, totals, startedMs)
  return 0
}

/** Reports a failure and then returns undefined. */
async function runSeed(run: Run, compose: ComposeConfigured, given: SingleArguments): Promise<SimulationResult | undefined> {
  const { seed } = run
  const options = { ...run, compose, shares: !given.reference, drawsInstallation: given.drawsInstallation && !given.reference }
  const simulation = new Simulation(options)
  try {
    return await simulation.run()
  } catch (error) {
    if (given.brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
    else if (given.hash) process.stdout.write(`seed ${seed} hash ${simulation.hash()} failed: ${messageOf(error)}\n`)
    else
      await explain(error, {
        again: new Simulation({ ...options, recording: true }),
        name: `seed ${seed}`,
        repeat: `--single ${runFlags(run)}${given.reference ? ' --reference' : installationFlag(given)}`,
        tailLines: given.tailLines,
        sameBy: messageOf,
      })
    return undefined
  }
}

function add(totals: Totals, { events, virtualMs, deliveries, probes }: SimulationResult): void {
  totals.events += events
  totals.virtualMs += virtualMs
  totals.deliveries += deliveries
  addReached(totals.probes, probes)
}

function report(what: string, totals: Totals, startedMs: number): void {
  const seconds = (Date.now() - startedMs) / 1000
  const speed = `${Math.round(totals.events / seconds)} events/s, ${Math.round(totals.virtualMs / 1000 / seconds)} x real time`
  process.stdout.write(`${what}: ${totals.events} events, ${totals.deliveries} deliveries in ${seconds.toFixed(1)} s (${speed})\n`)
  process.stdout.write(reachedLine(totals.probes))
}
