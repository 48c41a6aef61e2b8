// SPDX-License-Identifier: Apache-2.0
// Reports how busy the machine is. A cluster that is short of CPU misses the soak's deadlines with the same errors as one that is stuck.
import { cpus, loadavg } from 'node:os'

function readCpuTimes(): { readonly idleMs: number; readonly totalMs: number } {
  let [idleMs, totalMs] = [0, 0]
  for (const { times } of cpus()) {
    idleMs += times.idle
    totalMs += times.user + times.nice + times.sys + times.irq + times.idle
  }
  return { idleMs, totalMs }
}

export class MachineLoad {
  #last = readCpuTimes()

  /** The idle time is measured since the previous sample. */
  sample(): string {
    const [before, now] = [this.#last, readCpuTimes()]
    this.#last = now
    const idlePercent = (100 * (now.idleMs - before.idleMs)) / Math.max(1, now.totalMs - before.totalMs)
    return `load average ${loadavg()[0]?.toFixed(1)} on ${cpus().length} cores, ${idlePercent.toFixed(0)} % idle`
  }
}
