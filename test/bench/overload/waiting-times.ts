// SPDX-License-Identifier: Apache-2.0
// Samples an operation's latency repeatedly under background load.
import { setTimeout as sleep } from 'node:timers/promises'

/** Pause between two measurements of one kind. */
const PAUSE_MS = 5

/** Measures `once` until `over`. Returns the median, p99 and the longest time. */
export async function waitingTimes(over: () => boolean, once: () => Promise<void>): Promise<string> {
  const times: number[] = []
  while (!over()) {
    const beganMs = performance.now()
    await once()
    times.push(performance.now() - beganMs)
    await sleep(PAUSE_MS)
  }
  times.sort((a, b) => a - b)
  const at = (part: number): string => (times[Math.min(times.length - 1, Math.floor(times.length * part))] ?? 0).toFixed(1)
  return `${at(0.5)} / ${at(0.99)} / ${at(1)} ms of ${times.length}`
}
