// SPDX-License-Identifier: Apache-2.0
// Tells a leak from a cache that is still filling.
import type { Reachable } from './reachable.ts'

const KIB = 1024
/** Over all nodes of a role. Buffers change by whole slabs, and by the reads in flight. */
const TOLERANCE = { heapBytes: 8 * KIB, bufferBytes: 320 * KIB } as const
/** The run's messages are smaller than this in all, so a holder of more pins what it does not need. */
const BUFFER_BYTES_MAX = 1024 * KIB

/** The holders that fill for longer than the run, with their limits per node. */
const LIMITS: readonly (readonly [holder: RegExp, limit: string])[] = [
  [/\((BoundedMap|Lru)\)$/, 'that of its class'],
  [/ (EntryBatches.#cached|EntryCache.#slots)$/, '4 MiB'],
  [/ Tail.#contents$/, 'the budget of all tails'],
  [/ IndexPages.#cache$/, '1 MiB per log store'],
  [/ ExtentCache.#byPiece$/, '32 MiB and engine.archive_cache_bytes'],
  [/ PayloadResolver.#idle$/, 'the keys of its cache'],
  [/ Unpacker.#(cache|idle)$/, '32 MiB'],
  [/ RemovedRecords.#removals$/, '131,072 topics per log'],
  [/ (ShardRouter.#shards|PlacedShard\..*)$/, 'twice 100,000 topics'],
  [/ ClientHistory.#ends$/, '10,000 clients'],
  [/ DataIndex.#notices$/, '4,096 of each kind'],
  [/ ChangeChain.#checkpoints$/, '64 per group'],
  [/ DeadlineWheel.#slots$/, '256 slots'],
  [/ (PeakRing\..*|BacklogTable.#series)$/, 'a fixed number of series'],
  [/ SystemTopics.#sorted$/, 'the topics under $SYS'],
]

export function* growthBetween(before: Reachable, after: Reachable): Generator<{ readonly text: string; readonly isAllowed: boolean }> {
  for (const [holder, now] of after) {
    const { heapBytes = 0, bufferBytes = 0 } = before.get(holder) ?? {}
    const text = `${holder}: heap ${heapBytes} to ${now.heapBytes} bytes, buffers ${bufferBytes} to ${now.bufferBytes}`
    const limit = LIMITS.find(([pattern]) => pattern.test(holder))?.[1]
    const hasGrown = now.heapBytes - heapBytes > TOLERANCE.heapBytes || now.bufferBytes - bufferBytes > TOLERANCE.bufferBytes
    if (now.bufferBytes > BUFFER_BYTES_MAX) yield { text: `${text}; pins too much`, isAllowed: false }
    else if (hasGrown) yield { text: `${text}; limit: ${limit ?? 'none'}`, isAllowed: limit !== undefined }
  }
}
