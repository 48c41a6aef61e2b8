// SPDX-License-Identifier: Apache-2.0
export { composeMessaging, type Messaging, type MessagingHost, type MessagingSettings } from './compose.ts'
export { Consumer, type ConsumerSink } from './consumer/consumer.ts'
export type { CursorSource, UnsavedCursors } from './consumer/cursor-saver.ts'
export { DeferredReads } from './consumer/deferred-reads.ts'
export { type FollowerDeps, type FollowerSink, LogFollower } from './consumer/log-follower.ts'
export type { OfflineLimits, OfflineReason } from './consumer/offline-backlog.ts'
export { QueueStarts } from './consumer/queue-starts.ts'
export { type AnnounceReader, type ReaderExpecter, readerAnnouncer } from './consumer/reader-announcer.ts'
export { Replay, type ReplaySession, type ReplayStart, replayStarts } from './consumer/replay.ts'
export type { RetryingReads } from './consumer/retrying-reads.ts'
export { ScanBudget } from './consumer/scan-budget.ts'
export { type MessageCount, ViewScanner } from './consumer/view-scanner.ts'
export { DELAYED_LOG, DelayedMessages } from './delayed/delayed.ts'
export { Delivery } from './delivery/delivery.ts'
export { type DeliveryGrant, mergeSubscriptions, type Subscriber, type Target } from './delivery/subscription-table.ts'
export { DirtyLogs } from './directory/dirty-logs.ts'
export { durableLogsOf, type LogSet } from './directory/durable-logs.ts'
export {
  CLUSTER_PROPERTY,
  extendIdHistory,
  ID_HISTORY_KEY,
  ID_PREFIX_KEY,
  IDENTITY_KEY,
  type IdHistory,
  inheritedPrefix,
  loadIdentity,
  loadIdHistory,
  loadIdPrefix,
  loadPublicId,
  loadRebuildCount,
  nextRebuildCount,
  REBUILD_COUNT_KEY,
} from './directory/id-history.ts'
export { MatchingLogs, startPositionIn } from './directory/matching-logs.ts'
export type { GuardOf, MessageAuthor, OnInvalid, PayloadGuard, PayloadProblem, Shard } from './directory/shard.ts'
export { type OfflineLimit, ShardRouter } from './directory/shard-router.ts'
export type { ShardSequences, ShardStore } from './directory/shard-store.ts'
export { Handovers } from './handover/handovers.ts'
export { handoverRoutes, storageChanges } from './handover/handovers-admin.ts'
export { type Pulled, PullScheduler, type PullTask, type RequestPulls } from './lease/pull-scheduler.ts'
export { DeferredReleases } from './nodes/deferred-releases.ts'
export { Duty } from './nodes/duty.ts'
export { SEQUENCE_SERVICE, SequenceTransfer, sequenceTransferService } from './nodes/sequence-transfer.ts'
export { SESSION_SERVICE, SessionTakeovers, TAKEOVER_WAIT_MS, takeoverService } from './nodes/session-takeovers.ts'
export type { PublishOwner } from './producer/batch-owners.ts'
export { DEAD_LETTER } from './producer/dead-letter.ts'
export { Draft, type OutgoingMessage, type SubmitMessage } from './producer/draft.ts'
export { LagTracker } from './producer/lag-tracker.ts'
export { Publisher } from './producer/publisher.ts'
export { SYSTEM_UID, SystemPublisher } from './producer/system-publisher.ts'
export type { TopicCount, TopicTraffic } from './producer/topic-traffic.ts'
export { changeRoutes } from './settings/changes-admin.ts'
export { configEffects } from './settings/config-effects.ts'
export { explainRoute } from './settings/explain-admin.ts'
export { HeldChanges, type TenantChanges } from './settings/held-changes.ts'
export { keptKafkaAges } from './settings/kafka-age-migration.ts'
export { LossEstimator } from './settings/loss-estimator.ts'
export { TopicEditor } from './settings/topic-editor.ts'
export { TopicHolds } from './settings/topic-holds.ts'
export { type ConfigFacts, TopicSettings } from './settings/topic-settings.ts'
export { topicSettingsRoutes } from './settings/topic-settings-admin.ts'
export { type ClusterShareDeps, ClusterShares } from './share/cluster/cluster-shares.ts'
export type { HeldRecord } from './share/held-record.ts'
export { isShared, parseShared, type SharedFilter } from './share/share-filter.ts'
export type { DispatcherWatch, JoinedGroup, Offered, SessionMember, ShareGroup } from './share/share-group.ts'
export { ShareGroups } from './share/share-groups.ts'
export type { ShareRegistry } from './share/share-registry.ts'
export { regionsUnder, type Stripes, stripesOf } from './view/view-placement.ts'
export { describeView, type View, ViewRegistry } from './view/view-registry.ts'
export { viewRoutes } from './view/views-admin.ts'
