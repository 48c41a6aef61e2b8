// SPDX-License-Identifier: Apache-2.0
// Options and dependencies of the engine.
import type { Compatibility } from '#base/compatibility/compatibility'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogDescription } from '#contract/client/engine-client'
import type { LogCatalogueClient, MetaClient } from '#contract/client/meta-client'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { StateMachine } from '#raft'
import type { ArchiveOptions } from './archive/archiving.ts'
import type { AppendReserve } from './log/append/append.ts'
import type { ScrubTargets } from './log/maintenance/scrubber.ts'
import type { RelocateLog } from './maintenance/replica-reconciler.ts'
import type { DiskSpaceOptions } from './maintenance/space-reclaimer.ts'
import type { SpillOptions } from './queue/memory/memory-budget.ts'
import type { SplitOptions } from './split/stripe-splits.ts'

export interface EngineOptions {
  readonly node: NodeId
  /** The initial number of stripes per storage type. */
  readonly stripes: number
  /** Enables stripe splits. */
  readonly splits: SplitOptions | undefined
  /** Memory budget, applied separately to the in-memory logs of topics and to the memory queues. */
  readonly memoryBytes: number
  /** Where memory queues keep their backlog beyond that budget. */
  readonly spill: SpillOptions & Pick<DiskSpaceOptions, 'queueBytesMax'>
  /** Memory budget for recent records, applied separately to the rocksdb logs and the segment logs. */
  readonly tailBytes: number
  /** Memory budget for the topics of all logs. */
  readonly topicCacheBytes: number
  /**
   * How long applied batches accumulate before a store write. Defaults to a chunk's maximum time span, because one write costs as much
   * as several single messages.
   */
  readonly lingerMs?: number
  /** The settings of the default tenant until the first `setTopics`. */
  readonly topics: TopicResolver
  readonly retentionIntervalMs: number
  /** False on a node without data, which keeps the newest records in memory. */
  readonly keepsRecords: boolean
  /** Scrub rate in bytes per second. 0 disables scrubbing. */
  readonly scrubRate: number
  /** Maximum number of dedicated topic logs. */
  readonly independentLogsMax: number
  /** Enables purging when disk space is low. */
  readonly diskSpace: DiskSpaceOptions | undefined
  /** Disk admission, for an engine that stores records and accepts appends from peers. */
  readonly reserve: AppendReserve | undefined
  /** Undefined on a node without data. */
  readonly archives: ArchiveOptions | undefined
  /** Archive access for external topics. Set on every node, because brokers write and read these payloads directly. */
  readonly external: ArchiveOptions | undefined
  readonly relocateLog: RelocateLog
  /** Additional files and key ranges to scrub. */
  readonly scrubbed: ScrubTargets
}

export type EnginePorts = Pick<Ports, 'kv' | 'clock' | 'logger' | 'metrics' | 'crash' | 'probe' | 'counterStart' | 'random'>

/**
 * A log whose Raft group the caller creates: in the write-ahead log for rocksdb, in the segment files for segment. An in-memory log
 * gets a `MemoryProposer` instead.
 */
export interface EngineMachine extends LogDescription {
  readonly machine: StateMachine
}

/** With undefined `tables`, the stripes cannot be split. */
export type EngineMeta = Pick<MetaClient, 'retain'> &
  LogCatalogueClient & {
    readonly compatibility: Pick<Compatibility, 'topicHashing' | 'allows'>
    readonly tables: SplitOptions['tables'] | undefined
  }
