// SPDX-License-Identifier: Apache-2.0
// The queue of every tier. It starts the longest work first, for as long as the summed CPU shares fit the cores (D-3220).
//
//   unit := {id, source | argv, pool?, sharesNodes?, share?, node?, env?, allowsSkips?}
//
// A unit is a test file or a command. The units of one `pool` run one after another in shared processes. A `share` is the
// number of cores to reserve, and replaces the measured one.
import { createHash } from 'node:crypto'
import { costOf } from './costs.mjs'
import { runAlone, runShared } from './test-process.mjs'

/** A test that mostly waits still needs a core in bursts, such as when it starts its nodes. */
const SHARE_MIN = 0.4
/** Background threads take a busy process slightly above one core, which must not leave the next core idle. */
const SHARE_MAX = 1
/** Fewer files do not pay for loading their modules in another process. */
const FILES_PER_PROCESS_MIN = 10

/** With a `seed`, the files of a pool run in a shuffled order, which exposes dependencies between them. */
export async function runUnits(units, { cores, seed }, onResult) {
  const rank = ({ id }) => (seed === undefined ? -costOf(id).seconds : createHash('sha256').update(`${seed} ${id}`).digest().readUInt32BE())
  const jobs = []
  for (const key of new Set(units.map((unit) => unit.pool ?? unit))) {
    const members = units.filter((unit) => (unit.pool ?? unit) === key).sort((a, b) => rank(a) - rank(b))
    const total = (name) => members.reduce((sum, { id }) => sum + costOf(id)[name], 0)
    const share = members[0].share ?? Math.min(SHARE_MAX, Math.max(SHARE_MIN, total('cpuSeconds') / total('seconds')))
    const processes = members[0].sharesNodes ? 1 : Math.ceil(Math.min(cores, members.length / FILES_PER_PROCESS_MIN))
    const run = members.length > 1 ? () => runShared(members, onResult) : async () => onResult(await runAlone(members[0]))
    jobs.push(...Array.from({ length: processes }, () => ({ seconds: total('seconds') / processes, share, run })))
  }
  await runJobs(jobs, cores)
}

/** A job that exceeds the capacity runs alone. */
export async function runJobs(jobs, capacity) {
  const waiting = jobs.toSorted((a, b) => b.seconds - a.seconds)
  const running = new Map()
  while (waiting.length > 0 || running.size > 0) {
    const used = [...running.keys()].reduce((sum, { share }) => sum + share, 0)
    const job = waiting.find(({ share }) => running.size === 0 || used + share <= capacity)
    if (job === undefined) await Promise.race(running.values())
    else {
      waiting.splice(waiting.indexOf(job), 1)
      const ended = job.run().then(() => running.delete(job))
      running.set(job, ended)
    }
  }
}
