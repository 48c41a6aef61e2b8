// SPDX-License-Identifier: Apache-2.0
// The CPU time of a server, and of the commands that the benchmark runs. Linux only.
import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { JVM_COMPILER_THREAD, readUnlessExited } from '../kafka/beside/systems.ts'

const TICK_US = 10_000
/** A process below this share of a core has finished its deferred work. */
const QUIET = { share: 0.04, intervalMs: 50, attempts: 8 } as const

export class CpuMeter {
  readonly #pids: readonly number[]
  /** The last reading of every thread, so that the total does not fall when one exits. */
  readonly #threadUs = new Map<string, number>()

  constructor(pids: readonly number[]) {
    this.#pids = pids
  }

  get totalUs(): number {
    for (const pid of this.#pids)
      for (const thread of readdirSync(`/proc/${pid}/task`)) {
        const path = `/proc/${pid}/task/${thread}`
        const [ns] = readUnlessExited(`${path}/schedstat`).split(' ')
        if (ns && !JVM_COMPILER_THREAD.test(readUnlessExited(`${path}/comm`))) this.#threadUs.set(path, Number(ns) / 1000)
      }
    return [...this.#threadUs.values(), ...[...this.#pids, process.pid].map(exitedChildrenUs)].reduce((sum, us) => sum + us)
  }

  /** How long the main threads of the server and the benchmark have waited for a core. */
  get starvedMs(): number {
    return [...this.#pids, process.pid].reduce(
      (sum, pid) => sum + Number(readUnlessExited(`/proc/${pid}/schedstat`).split(' ')[1]) / 1e6,
      0,
    )
  }

  /** Waits for deferred work, and resolves with the idle CPU time in microseconds per millisecond. */
  async settle(): Promise<number> {
    let lowest = Number.POSITIVE_INFINITY
    for (let attempt = 0; attempt < QUIET.attempts && lowest > QUIET.share * 1000 * this.#pids.length; attempt++) {
      const [startUs, startMs] = [this.totalUs, performance.now()]
      await sleep(QUIET.intervalMs)
      lowest = Math.min(lowest, (this.totalUs - startUs) / (performance.now() - startMs))
    }
    return lowest
  }
}

function exitedChildrenUs(pid: number): number {
  const [user, system] = readUnlessExited(`/proc/${pid}/stat`).split(') ').at(-1)?.split(' ').slice(13, 15) ?? []
  return (Number(user) + Number(system)) * TICK_US
}
