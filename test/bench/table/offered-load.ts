// SPDX-License-Identifier: Apache-2.0
// Load that does not slow down with the broker, and the measurements that frame it.
import { setTimeout as sleep } from 'node:timers/promises'
import { median } from './row.ts'

/** A login or a publish. Resolves with whether it has succeeded. */
export type Operation = () => Promise<boolean>

const CLOSED_LOOP_WIDTH = 128
/** Bounds the generator's sockets and memory. Operations beyond it are not offered. */
const OUTSTANDING_MAX = 8192
/** Operations between two reads of the responses. */
const BURST_MAX = 512
const LATENCY_SAMPLES = 9

/** Successes per second when each operation follows an earlier one's response. */
export async function capacityOf(operation: Operation, seconds: number): Promise<number> {
  const startMs = performance.now()
  let succeeded = 0
  const repeat = async (): Promise<void> => {
    while (performance.now() < startMs + 1000 * seconds) if (await operation()) succeeded++
  }
  await Promise.all(Array.from({ length: CLOSED_LOOP_WIDTH }, repeat))
  return (1000 * succeeded) / (performance.now() - startMs)
}

/** Starts `rate` operations per second. Resolves with the actual rates when the time is over, while operations may be outstanding. */
export async function offer(operation: Operation, rate: number, seconds: number): Promise<Readonly<Record<'offered' | 'useful', number>>> {
  const startMs = performance.now()
  const elapsed = (): number => (performance.now() - startMs) / 1000
  let [started, ended, succeeded] = [0, 0, 0]
  const onEnded = (isSuccess: boolean): void => {
    ended++
    if (isSuccess) succeeded++
  }
  while (elapsed() < seconds) {
    const due = Math.min(rate * elapsed(), started + BURST_MAX, ended + OUTSTANDING_MAX)
    for (; started < due; started++) void operation().then(onEnded)
    await sleep(1)
  }
  return { offered: started / elapsed(), useful: succeeded / elapsed() }
}

/** The median in ms of a few sequential operations; Infinity if one fails. */
export async function latencyOf(operation: Operation): Promise<number> {
  const timesMs: number[] = []
  while (timesMs.length < LATENCY_SAMPLES) {
    const startMs = performance.now()
    if (!(await operation())) return Number.POSITIVE_INFINITY
    timesMs.push(performance.now() - startMs)
  }
  return median(timesMs)
}
