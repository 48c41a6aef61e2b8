// SPDX-License-Identifier: Apache-2.0
// Runs seeds of the archive simulation, and reports how to reproduce a failure.
import type { ClusterArguments } from '../cluster/cluster-main.ts'
import { explain, kindOf } from '../failure.ts'
import { addReached, type Reached, reachedLine } from '../reached.ts'
import { ArchiveSimulation } from './archive-simulation.ts'
import { type HistoryResult, LongHistory } from './long-history.ts'

/** Resolves with the exit code. */
export async function runArchives({ from, count, hash, brief, tailLines }: ClusterArguments): Promise<number> {
  const totals = { events: 0, records: 0, reads: 0 }
  const reached: Reached = new Map()
  for (let seed = from; seed < from + count; seed++) {
    try {
      const result = await new ArchiveSimulation({ seed }).run()
      if (hash) process.stdout.write(`archive ${seed} hash ${result.hash}\n`)
      totals.events += result.events
      totals.records += result.records
      totals.reads += result.reads
      addReached(reached, result.reached)
    } catch (error) {
      const again = new ArchiveSimulation({ seed, recording: true })
      if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
      else await explain(error, { again, name: `run with archives ${seed}`, repeat: `--archive --seed ${seed}`, tailLines, sameBy: kindOf })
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
export async function runLongHistory({ from, count, brief, tailLines }: ClusterArguments): Promise<number> {
  for (let seed = from; seed < from + count; seed++) {
    try {
      process.stdout.write(`history ${seed} passed: ${summaryOf(await new LongHistory({ seed }).run())}\n`)
    } catch (error) {
      const again = new LongHistory({ seed, recording: true })
      if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
      else await explain(error, { again, name: `history ${seed}`, repeat: `--history --seed ${seed}`, tailLines, sameBy: kindOf })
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
