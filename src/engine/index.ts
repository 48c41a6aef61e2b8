// SPDX-License-Identifier: Apache-2.0
// The engine's interface for `roles`. Other layers use contract/client/engine-client.

export { clusterTopicDirectory } from './admin/cluster-topic-directory.ts'
export { storageRoutes } from './admin/storage-admin.ts'
export { topicRoutes } from './admin/topics-admin.ts'
export type { ArchiveReport } from './archive/archive-report.ts'
export type { ArchiveOptions } from './archive/archiving.ts'
export { LostLogs } from './archive/lost/lost-logs.ts'
export {
  appendTimeOf,
  isNodeRow,
  isQueueRow,
  isTransactionRow,
  packetIdRetirements,
  rewindRetainedMark,
  withoutNodes,
} from './archive/restore/copied-log.ts'
export { logTablePairs, SnapshotLogs } from './archive/restore/log-tables.ts'
export { continuesPacks, type PackLoss, type PacksFound, searchPacks } from './archive/restore/pack-search.ts'
export { RESTORED_INDEX, RestoredLog } from './archive/restore/restored-log.ts'
export { createEmptyLog, droppedLogOf, SurvivingLog } from './archive/restore/surviving-log.ts'
export type { EngineClusterOptions } from './cluster/engine-cluster.ts'
export type { BrokerIncarnations } from './cluster/fences.ts'
export type { ProposalWaiter, Proposer } from './log/append/append.ts'
export type { CorruptRange, FileScrub, ScrubTargets } from './log/maintenance/scrubber.ts'
export type { SegmentPressure, SegmentStore } from './log/maintenance/segment-retention.ts'
export { MemoryProposer } from './log/memory-proposer.ts'
export { isBatch } from './log/state/control-record.ts'
export { restorePolicyOf } from './log/state/table-set.ts'
export type { EntryReader } from './log/store/entry-batches.ts'
export { isRunKey, keysOfLog, storedEndOf } from './log/store/key-layout.ts'
export { LogInventory, logIndexOf } from './log/store/log-inventory.ts'
export { unqualified } from './log/tenant-name.ts'
export type { LogGroups, LogLayout, OpenedGroup, ReplicatedGroup } from './service/dynamic/dynamic-logs.ts'
export { isQueueLogName, stripeNamed } from './service/dynamic/dynamic-stripe.ts'
export type { EngineMachine, EngineMeta, EngineOptions, EnginePorts } from './service/engine-options.ts'
export { EngineService } from './service/engine-service.ts'
export { kindOfLog, type LogKind } from './service/log-kind.ts'
export { STORAGE_TYPES } from './service/log-table.ts'
export { NodeScrubber } from './service/maintenance/node-scrubber.ts'
export { partitionNamed } from './service/partition/partition-name.ts'
export { ReplicaCounts } from './service/replica-counts.ts'
export { clusterStripeSplitter } from './service/split/cluster-splitter.ts'
export type { LogReport } from './service/storage-report.ts'
export { stripeLoadProbe } from './service/stripe-load.ts'
export type { TenantStorage } from './service/tenant/storage-quotas.ts'
export type { MessagingEngine, TenantEngine } from './service/tenant/tenant-engine.ts'
