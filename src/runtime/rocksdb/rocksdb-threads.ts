// SPDX-License-Identifier: Apache-2.0
// Lowers the priority of RocksDB's background threads in a process that has one CPU. At equal priority, a flush or compaction takes half
// of that CPU for hundreds of milliseconds, and an event loop that needs more falls behind (D-1405).
import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism, constants, getPriority, setPriority } from 'node:os'

/** Leaves such a thread a sixth of the CPU beside a saturated event loop. */
const NICE_INCREMENT = 7
const THREADS = '/proc/self/task'

/** Call after opening a store, which starts the threads. Only Linux has a priority per thread. */
export function deprioritizeBackgroundThreads(): void {
  if (process.platform !== 'linux' || availableParallelism() > 1) return
  try {
    const priority = Math.min(getPriority() + NICE_INCREMENT, constants.priority.PRIORITY_LOW)
    for (const thread of readdirSync(THREADS))
      if (readFileSync(`${THREADS}/${thread}/comm`, 'latin1').startsWith('rocksdb:')) setPriority(Number(thread), priority)
  } catch {
    // A sandbox may hide /proc or refuse the call, which only costs latency.
  }
}
