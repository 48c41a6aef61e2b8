// SPDX-License-Identifier: Apache-2.0
// Metrics of archive reads and the pack cache.
import type { Counter, Metrics } from '#base/port/metrics'

/** Where a piece of a pack was found. */
export type PieceOrigin = 'memory' | 'disk' | 'archive'

export interface PackMetrics {
  readonly requests: Counter
  readonly failures: Counter
  readonly bytes: Counter
  readonly pieces: Readonly<Record<PieceOrigin, Counter>>
  readonly cacheFaults: Counter
}

export function packMetrics(metrics: Metrics, cachedBytes: Readonly<Record<'memory' | 'disk', () => number>>): PackMetrics {
  for (const [place, read] of Object.entries(cachedBytes))
    metrics.gauge('robustmq_archive_cache_bytes', 'Bytes of packs that are cached.', read, { place })
  const pieces = (from: PieceOrigin): Counter =>
    metrics.counter('robustmq_archive_pieces_total', 'Pieces of packs that readers needed, by where they were found.', { from })
  return {
    requests: metrics.counter('robustmq_archive_read_requests_total', 'Ranges of packs that were requested from archives.'),
    failures: metrics.counter('robustmq_archive_read_failures_total', 'Requests for ranges of packs that failed.'),
    bytes: metrics.counter('robustmq_archive_read_bytes_total', 'Bytes of packs that came from archives.'),
    pieces: { memory: pieces('memory'), disk: pieces('disk'), archive: pieces('archive') },
    cacheFaults: metrics.counter(
      'robustmq_archive_cache_faults_total',
      'Pieces fetched again because their copy in the disk cache was corrupt or unreadable.',
    ),
  }
}
