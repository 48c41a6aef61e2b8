// SPDX-License-Identifier: Apache-2.0
// Load that does not slow down with the broker, and the measurements that frame it.
import { setTimeout as sleep } from 'node:timers/promises'
import { median } from './row.ts'

/** A login or a publish. Resolves with whether it has succeeded. */
export type Operation = () => Promise<boolean>

const CLOSED_LOOP_WIDTHS = [128, 512, 2048] as const
/** The clients' send buffers. In publishes, this is twice what the broker reads before it applies backpressure. */
const OUTSTANDING_MAX = 8192
/** Operations between two reads of the responses. */
const BURST_MAX = 512
const LATENCY_SAMPLES = 9

/** The best of several passes: the node needs to warm up, and its batches grow with the outstanding operations. */
export async function capacityOf(operation: Operation, seconds: number): Promise<number> {
  let best = 0
  for (const width of CLOSED_LOOP_WIDTHS) best = Math.max(best, await closedLoopRate(operation, width, seconds))
  return best
}

/** Successes per second when each operation follows an earlier one's response. */
async function closedLoopRate(operation: Operation, width: number, seconds: number): Promise<number> {
  const startMs = performance.now()
  let succeeded = 0
  const repeat = async (): Promise<void> => {
    while (performance.now() < startMs + 1000 * seconds) if (await operation()) succeeded++
  }
  await Promise.all(Array.from({ length: width }, repeat))
  return (1000 * succeeded) / (performance.now() - startMs)
}

/**
 * Operations arrive on a fixed schedule, whatever the broker does. No client can send faster than TCP lets it, so under backpressure
 * the excess overflows the send buffers and fails, as in a real producer.
 */
export class OfferedLoad {
  readonly #operation: Operation
  readonly #rate: number
  #outstanding = 0
  #succeeded = 0

  constructor(operation: Operation, rate: number) {
    this.#operation = operation
    this.#rate = rate
  }

  /** Resolves with rates per second, while operations may be outstanding. `offered` falls short only if the generator is too slow. */
  async run(seconds: number): Promise<Readonly<Record<'offered' | 'sent' | 'useful', number>>> {
    const startMs = performance.now()
    let [sent, overflowed, elapsed] = [0, 0, 0]
    this.#succeeded = 0
    while (elapsed < seconds) {
      await sleep(1)
      elapsed = (performance.now() - startMs) / 1000
      const due = Math.floor(this.#rate * elapsed) - overflowed
      for (const last = Math.min(due, sent + BURST_MAX); sent < last && this.#outstanding < OUTSTANDING_MAX; sent++) void this.#send()
      if (this.#outstanding === OUTSTANDING_MAX) overflowed += due - sent
    }
    return { offered: (sent + overflowed) / elapsed, sent: sent / elapsed, useful: this.#succeeded / elapsed }
  }

  async #send(): Promise<void> {
    this.#outstanding++
    if (await this.#operation()) this.#succeeded++
    this.#outstanding--
  }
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
