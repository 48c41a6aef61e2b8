// SPDX-License-Identifier: Apache-2.0
// Encodes key-value pairs as backup records, throttled to leave most of the event loop to clients.

import { sleep } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import type { KvPair } from '#base/port/kv'
import { type BackupWriter, encodePairs } from './backup-format.ts'
import type { Inventory } from './inventory.ts'

export const RECORD_BYTES = 256 * 1024
/** Milliseconds of pause per millisecond of work. */
const PAUSE_RATIO = 2
/** Shorter pauses accumulate until they reach this length. */
const PAUSE_MS_MIN = 5

export async function* pairRecords(
  clock: Clock,
  pages: AsyncIterable<readonly KvPair[]>,
  writer: BackupWriter,
  inventory: Inventory,
): AsyncGenerator<Buffer, void> {
  const throttle = new Throttle(clock)
  let pairs: KvPair[] = []
  let bytes = 0
  for await (const page of pages)
    for (const pair of page) {
      inventory.count(pair)
      pairs.push(pair)
      bytes += pair.key.length + pair.value.length
      if (bytes < RECORD_BYTES) continue
      const record = writer.record('pairs', encodePairs(pairs))
      pairs = []
      bytes = 0
      await throttle.pause()
      yield* record
      throttle.start()
    }
  yield* writer.record('pairs', encodePairs(pairs))
}

/** Limits a backup's share of the event loop, however fast its reader is. */
export class Throttle {
  readonly #clock: Clock
  #startedMs: number
  #owedMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#startedMs = clock.monotonic()
  }

  start(): void {
    this.#startedMs = this.#clock.monotonic()
  }

  async pause(): Promise<void> {
    this.#owedMs += PAUSE_RATIO * (this.#clock.monotonic() - this.#startedMs)
    if (this.#owedMs < PAUSE_MS_MIN) return
    const pauseMs = this.#owedMs
    this.#owedMs = 0
    await sleep(this.#clock, pauseMs)
  }
}
