// SPDX-License-Identifier: Apache-2.0
// Runs seeds of the archive simulation, and reports how to reproduce a failure.
import type { ClusterArguments } from '../cluster/cluster-main.ts'
import { explain, kindOf } from '../failure.ts'
import { addReached, type Reached, reachedLine } from '../reached.ts'
import { runFlags, runsOf } from '../scenario.ts'
import { ArchiveSimulation } from './archive-simulation.ts'
import { type HistoryResult, LongHistory } from './long-history.ts'

/** Resolves with the exit code. */
export async function runArchives(given: ClusterArguments): Promise<number> {
  const { count, hash, brief, tailLines } = given
  const totals = { events: 0, records: 0, reads: 0 }
  const reached: Reached = new Map()
  for (const run of runsOf(given, ArchiveSimulation.scenarios)) {
    const { seed } = run
    try {
      const result = await new ArchiveSimulation(run).run()
      if (hash) process.stdout.write(`archive ${seed} hash ${result.hash}\n`)
      totals.events += result.events
      totals.records += result.records
      totals.reads += result.reads
      addReached(reached, result.reached)
    } catch (error) {
      const again = new ArchiveSimulation({ ...run, recording: true })
      if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
      else
        await explain(error, { again, name: `run with archives ${seed}`, repeat: `--archive ${runFlags(run)}`, tailLines, sameBy: kindOf })
      return 1
    }
  }
  if (hash) return 0
  const { user, system } = process.cpuUsage()
  const cost = `${((user + system) / 1e6 / count).toFixed(1)} s of processor time each`
  const done = `${totals.events} events, ${totals.records} records, ${totals.reads} read (${cost})`
  process.stdout.write(`all ${count} runs with archives passed: ${done}\n${reachedLine(reached)}`)
  return 0
}

/** Resolves with the exit code. */
export async function runLongHistory(given: ClusterArguments): Promise<number> {
  const { brief, tailLines } = given
  for (const run of runsOf(given)) {
    const { seed } = run
    try {
      process.stdout.write(`history ${seed} passed: ${summaryOf(await new LongHistory(run).run())}\n`)
    } catch (error) {
      const again = new LongHistory({ ...run, recording: true })
      if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
      else await explain(error, { again, name: `history ${seed}`, repeat: `--history ${runFlags(run)}`, tailLines, sameBy: kindOf })
      return 1
    }
  }
  return 0
}

const summaryOf = (result: HistoryResult): string =>
  [
    `${result.storage}; ${result.historyBytes} bytes in ${result.packs} packs`,
    `at most ${result.usedBytesMax} on a disk of ${result.diskBytes}`,
    `without the backend ${result.outageBytes} were taken, then publishers waited ${Math.round(result.waitedMs / 1000)} s`,
    `in the end the store has ${result.listBytes} of lists of packs and ${result.tablesBytes} of the rest`,
  ].join('; ')
