// SPDX-License-Identifier: Apache-2.0
// Which test files run when, and in which process.
import { readFileSync } from 'node:fs'
import { cpus } from 'node:os'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { DETERMINISTIC, EXCLUSIVE, isIn, LONGEST_FIRST } from './tiers.mjs'

const FILES_PER_PROCESS = 25
/** Signs of a file that needs its own process. */
const NEEDS_PROCESS = [
  /^(before|after)(Each)?\(/m,
  // The mocks of a test's context end with the test, but those of the module stay.
  /\bmock\b.*'node:test'/,
  /\bglobalThis\.|\bprocess\.(?!env\b)\w|\bprocess\.env\S* = /,
  // Real time and I/O. Hashing, compression and randomness leave nothing running.
  /\b(Node(?!Hashing|Compression)|Prometheus|Rocks).*'#runtime'|^\} from '#runtime'/m,
  /'node:(child_process|net|v8|worker_threads)'|\/(server-process|admin-node)/,
]

const IDLE_SAMPLE_MS = 1_000
/** The spare lane starts a job when at least this much of a core was idle. */
const IDLE_CORES_MIN = 0.5

/** Splits the files into jobs, the longest first. A job is the files of one process. `exclusive` jobs need the machine to themselves. */
export function planJobs(root, sources, sharesProcesses) {
  const needsProcess = (text) => NEEDS_PROCESS.some((sign) => sign.test(text))
  const isShareable = (source) =>
    sharesProcesses && isIn(DETERMINISTIC, source) && !needsProcess(readFileSync(path.join(root, source), 'utf8'))
  const rank = (source) => [...LONGEST_FIRST, ''].findIndex((prefix) => isIn([prefix], source))
  const exclusive = sources.filter((source) => isIn(EXCLUSIVE, source))
  const others = sources.filter((source) => !exclusive.includes(source)).toSorted((a, b) => rank(a) - rank(b))
  const shared = others.filter(isShareable)
  const batches = Array.from({ length: Math.ceil(shared.length / FILES_PER_PROCESS) }, (_, at) =>
    shared.slice(at * FILES_PER_PROCESS, (at + 1) * FILES_PER_PROCESS),
  )
  const alone = others.filter((source) => !shared.includes(source)).map((source) => [source])
  return { parallel: [...batches, ...alone], exclusive: exclusive.map((source) => [source]) }
}

/** Runs `concurrency` jobs at a time. With `fillsIdleTime`, one more runs whenever those mostly wait. */
export async function runJobs({ parallel, exclusive }, { concurrency, fillsIdleTime }, run) {
  const waiting = [...parallel]
  const lane = async (jobs) => {
    while (jobs.length > 0) await run(jobs.shift())
  }
  const spareLane = async () => {
    while (fillsIdleTime && waiting.length > 0) if ((await idleCores()) >= IDLE_CORES_MIN) await lane(waiting.splice(0, 1))
  }
  await Promise.all([...Array.from({ length: concurrency }, () => lane(waiting)), spareLane()])
  await lane([...exclusive])
}

async function idleCores() {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0)
  const [beforeMs, startMs] = [idleMs(), performance.now()]
  await pause(IDLE_SAMPLE_MS)
  return (idleMs() - beforeMs) / (performance.now() - startMs)
}
