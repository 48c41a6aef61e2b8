// SPDX-License-Identifier: Apache-2.0
// Preloaded into the node under test. Records the longest gap between two ticks of a timer, and prints it on SIGUSR2. Linux only.
import { readFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'

/** Maxima since the previous report. */
export interface Stall {
  wallMs: number
  /** CPU time of the main thread, which other load on the machine hardly changes. */
  cpuMs: number
  heapMiB: number
}

const threadCpuMs = (): number => Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10) / 1e6

if (isMainThread) {
  let worst: Stall = { wallMs: 0, cpuMs: 0, heapMiB: 0 }
  let last = { wallMs: performance.now(), cpuMs: threadCpuMs() }
  const sample = (): void => {
    const now = { wallMs: performance.now(), cpuMs: threadCpuMs() }
    worst.wallMs = Math.max(worst.wallMs, now.wallMs - last.wallMs)
    worst.cpuMs = Math.max(worst.cpuMs, now.cpuMs - last.cpuMs)
    worst.heapMiB = Math.max(worst.heapMiB, getHeapStatistics().used_heap_size / 2 ** 20)
    last = now
  }
  setInterval(sample, 2).unref()
  process.on('SIGUSR2', () => {
    sample()
    process.stdout.write(`stall ${JSON.stringify(worst)}\n`)
    worst = { wallMs: 0, cpuMs: 0, heapMiB: 0 }
  })
}
