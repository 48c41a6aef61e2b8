// SPDX-License-Identifier: Apache-2.0
// Metrics of a node's log files. The store label is 'durable' (metadata and rocksdb logs), 'retained' (shared segment logs) or 'own'
// (the sum of all dedicated segment logs).
import type { Metrics } from '#base/port/metrics'
import type { LogUsage } from './log-store.ts'

interface MeasuredLane {
  readonly name: string
  readonly usage: LogUsage | undefined
}

const STORES = ['durable', 'retained', 'own'] as const

/** `lanes` is read at every scrape. */
export function registerLogGauges(metrics: Metrics, lanes: () => readonly MeasuredLane[]): void {
  for (const store of STORES) {
    const gauge = (name: string, help: string, of: (usage: LogUsage) => number): void => {
      const read = (): number =>
        lanes().reduce((sum, { name, usage }) => (name === store && usage !== undefined ? sum + of(usage) : sum), 0)
      metrics.gauge(`robustmq_raft_log_${name}`, help, read, { store })
    }
    gauge('files', 'Files of logs, without their indexes.', ({ files }) => files)
    gauge('bytes', 'Bytes of log files and of their indexes.', ({ bytes }) => bytes)
    gauge('index_memory_bytes', 'Estimated memory of the entry indexes.', ({ memoryBytes }) => memoryBytes)
    gauge('index_page_hits_total', 'Pages of log indexes that were found in memory, since the start.', ({ pageHits }) => pageHits)
    gauge('index_page_misses_total', 'Pages of log indexes that were read from the disk, since the start.', ({ pageMisses }) => pageMisses)
  }
}
