// SPDX-License-Identifier: Apache-2.0
// Packs key-value pairs into backup records, and throttles a backup to leave most of the event loop to clients.

import { sleep } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import type { KvPair } from '#base/port/kv'
import { type BackupRecord, encodePairs } from './backup-format.ts'

export const RECORD_BYTES = 256 * 1024
/** Milliseconds of pause per millisecond of work. */
const PAUSE_RATIO = 2
/** Shorter pauses accumulate until they reach this length. */
const PAUSE_MS_MIN = 5

export async function* pairRecords(
  pages: AsyncIterable<readonly KvPair[]>,
  visit?: (pair: KvPair) => void,
): AsyncGenerator<BackupRecord, void> {
  let pairs: KvPair[] = []
  let bytes = 0
  for await (const page of pages)
    for (const pair of page) {
      visit?.(pair)
      pairs.push(pair)
      bytes += pair.key.length + pair.value.length
      if (bytes < RECORD_BYTES) continue
      yield { kind: 'pairs', bytes: encodePairs(pairs) }
      pairs = []
      bytes = 0
    }
  if (pairs.length > 0) yield { kind: 'pairs', bytes: encodePairs(pairs) }
}

/** Limits the share of time spent on producing the items, however fast their reader is. */
export async function* throttled<Item>(clock: Clock, items: AsyncIterable<Item>): AsyncGenerator<Item, void> {
  let pauseMs = 0
  let startedMs = clock.monotonic()
  for await (const item of items) {
    pauseMs += PAUSE_RATIO * (clock.monotonic() - startedMs)
    if (pauseMs >= PAUSE_MS_MIN) {
      await sleep(clock, pauseMs)
      pauseMs = 0
    }
    yield item
    startedMs = clock.monotonic()
  }
}
