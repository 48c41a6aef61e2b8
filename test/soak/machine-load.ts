// SPDX-License-Identifier: Apache-2.0
// Measures how busy the machine is. A cluster that is short of CPU misses the soak's deadlines with the same errors as one that is stuck.
import { cpus, loadavg } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'

/** Two cores, less a margin for the system's own services. */
const IDLE_CORES_MIN = 1.7
const IDLE_WINDOW_MS = 5000

function readCpuTimes(): { readonly idleMs: number; readonly totalMs: number } {
  let [idleMs, totalMs] = [0, 0]
  for (const { times } of cpus()) {
    idleMs += times.idle
    totalMs += times.user + times.nice + times.sys + times.irq + times.idle
  }
  return { idleMs, totalMs }
}

/** Each measurement covers the time since the previous one. */
export class MachineLoad {
  #last = readCpuTimes()

  sample(): string {
    return `load average ${loadavg()[0]?.toFixed(1)} on ${cpus().length} cores, ${(100 * this.#idleFraction()).toFixed(0)} % idle`
  }

  async untilIdle(log: (text: string) => void): Promise<void> {
    for (;;) {
      await pause(IDLE_WINDOW_MS)
      const idleCores = this.#idleFraction() * cpus().length
      if (idleCores >= IDLE_CORES_MIN) return
      log(`waiting for two idle cores; ${idleCores.toFixed(1)} are idle`)
    }
  }

  #idleFraction(): number {
    const [before, now] = [this.#last, readCpuTimes()]
    this.#last = now
    return (now.idleMs - before.idleMs) / Math.max(1, now.totalMs - before.totalMs)
  }
}
