// SPDX-License-Identifier: Apache-2.0
// Encodes key-value pairs as backup records, throttled to leave most of the event loop to clients.

import { sleep } from '#base/pace/sleep'
import type { Clock } from '#base/port/clock'
import type { KvPair } from '#base/port/kv'
import { type BackupWriter, encodePairs } from './backup-format.ts'
import type { Census } from './census.ts'

export const RECORD_BYTES = 256 * 1024
/** Milliseconds of pause per millisecond of work. */
const REST = 2
/** Shorter pauses accumulate until they reach this length. */
const REST_MS_MIN = 5

export async function* pairRecords(
  clock: Clock,
  pages: AsyncIterable<readonly KvPair[]>,
  writer: BackupWriter,
  census: Census,
): AsyncGenerator<Buffer, void> {
  const pace = new Pace(clock)
  let pairs: KvPair[] = []
  let bytes = 0
  for await (const page of pages)
    for (const pair of page) {
      census.count(pair)
      pairs.push(pair)
      bytes += pair.key.length + pair.value.length
      if (bytes < RECORD_BYTES) continue
      const record = writer.record('pairs', encodePairs(pairs))
      pairs = []
      bytes = 0
      await pace.rest()
      yield* record
      pace.begin()
    }
  yield* writer.record('pairs', encodePairs(pairs))
}

/** Limits a backup's share of the event loop, however fast its reader is. */
export class Pace {
  readonly #clock: Clock
  #begunMs: number
  #owedMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#begunMs = clock.monotonic()
  }

  begin(): void {
    this.#begunMs = this.#clock.monotonic()
  }

  async rest(): Promise<void> {
    this.#owedMs += REST * (this.#clock.monotonic() - this.#begunMs)
    if (this.#owedMs < REST_MS_MIN) return
    const restMs = this.#owedMs
    this.#owedMs = 0
    await sleep(this.#clock, restMs)
  }
}
