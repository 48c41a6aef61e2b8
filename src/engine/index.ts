// SPDX-License-Identifier: Apache-2.0
// The engine's interface for `roles`. Other layers use contract/client/engine-client.

export { clusterTopicDirectory } from './admin/cluster-topic-directory.ts'
export { storageRoutes } from './admin/storage-admin.ts'
export { topicRoutes } from './admin/topics-admin.ts'
export { unreadAlarm, unreadRoute } from './admin/unread-admin.ts'
export { ARCHIVE_OWNER_KEY } from './archive/archive-owner.ts'
export type { ArchiveReport } from './archive/archive-report.ts'
export type { ArchiveOptions } from './archive/archiving.ts'
export { LostLogs } from './archive/lost/lost-logs.ts'
export { PackReader } from './archive/pack/pack-reader.ts'
export { packPrefixesOf } from './archive/pack-name.ts'
export {
  appendTimeOf,
  isNodeRow,
  isQueueRow,
  isTransactionRow,
  packetIdRetirements,
  retainedMarkAt,
  rewindRetainedMark,
  withoutNodes,
  withRetainedMarkAtMost,
} from './archive/restore/copied-log.ts'
export { logTablePairs, SnapshotLogs } from './archive/restore/log-tables.ts'
export { continuesPacks, type PackLoss, type PacksFound, searchPacks } from './archive/restore/pack-search.ts'
export { originPairs, type PackedMarks, readPackedMarks } from './archive/restore/packed-marks.ts'
export { type CheckDepth, ReferencedObjects } from './archive/restore/referenced-objects.ts'
export { RESTORED_INDEX, RestoredLog } from './archive/restore/restored-log.ts'
export { createEmptyLog, droppedLogOf, SurvivingLog } from './archive/restore/surviving-log.ts'
export type { LogGroups, LogLayout, OpenedGroup, ReplicatedGroup } from './catalogue/dynamic-logs.ts'
export { isQueueLogName, stripeNamed } from './catalogue/dynamic-stripe.ts'
export { kindOfLog, type LogKind } from './catalogue/log-kind.ts'
export { STORAGE_TYPES } from './catalogue/log-table.ts'
export { partitionNamed } from './catalogue/partition-name.ts'
export { ReplicaCounts } from './catalogue/replica-counts.ts'
export type { EngineClusterOptions } from './cluster/engine-cluster.ts'
export type { BrokerIncarnations } from './cluster/fences.ts'
export { EngineService } from './compose/engine-service.ts'
export type { EngineMachine, EngineMeta, EngineOptions, EnginePorts } from './engine-options.ts'
export type { ProposalWaiter, Proposer } from './log/append/append.ts'
export type { CorruptRange, FileScrub, ScrubTargets } from './log/maintenance/scrubber.ts'
export type { SegmentPressure, SegmentStore } from './log/maintenance/segment-retention.ts'
export { MemoryProposer } from './log/memory-proposer.ts'
export { isBatch } from './log/state/control-record.ts'
export { restorePolicyOf } from './log/state/table-set.ts'
export type { EntryReader } from './log/store/entry-batches.ts'
export { describeLogKey, isRunKey, keysOfLog, storedEndOf } from './log/store/key-layout.ts'
export { LogInventory, logIndexOf } from './log/store/log-inventory.ts'
export { unqualified } from './log/tenant-name.ts'
export { NodeScrubber } from './maintenance/node-scrubber.ts'
export type { LogReport } from './maintenance/storage-report.ts'
export { clusterStripeSplitter } from './split/cluster-splitter.ts'
export { stripeLoadProbe } from './split/stripe-load.ts'
export type { TenantStorage } from './tenant/storage-quotas.ts'
export type { MessagingEngine, TenantEngine } from './tenant/tenant-engine.ts'
