// SPDX-License-Identifier: Apache-2.0
// Wires up the publish and consume paths that protocols and connectors share.

import type { Config } from '#base/config/schema'
import { expiryTime } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { MetaClient } from '#contract/client/meta-client'
import type { QuotaGuard } from '#contract/client/quota-guard'
import type { ShareClient } from '#contract/client/share-client'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { CursorSaver } from './consumer/cursor-saver.ts'
import type { AnnounceReader } from './consumer/reader-announcer.ts'
import { RetryingReads } from './consumer/retrying-reads.ts'
import { DelayedMessages, type DelayedPermission } from './delayed/delayed.ts'
import { FanOutScheduler } from './delivery/fan-out-scheduler.ts'
import { SubscriptionTable } from './delivery/subscription-table.ts'
import { durableLogsOf, type LogSet } from './directory/durable-logs.ts'
import type { GuardOf } from './directory/shard.ts'
import { ShardRouter } from './directory/shard-router.ts'
import type { ShardStore } from './directory/shard-store.ts'
import type { SubmitMessage } from './producer/draft.ts'
import { LagTracker } from './producer/lag-tracker.ts'
import { type AckLatencyMeter, Publisher } from './producer/publisher.ts'
import { type RetainedLimits, RetainedQuota, type RetainedQuotaCounters } from './producer/retained-quota.ts'
import { type ClusterShareDeps, ClusterShares } from './share/cluster/cluster-shares.ts'
import type { ShareEvents } from './share/share-group.ts'
import { ShareGroups, type ShareMetrics, type ShareSettings } from './share/share-groups.ts'
import type { ShareRegistry } from './share/share-registry.ts'
import { type ViewMeta, ViewRegistry } from './view/view-registry.ts'

/** The messaging services of one node, shared by all protocols. */
export interface Messaging {
  readonly store: ShardStore
  /** The store as sessions read it: temporary failures are retried. */
  readonly reads: RetryingReads
  /** Logs that survive a restart. Cursors are saved only for these. */
  readonly durableLogs: LogSet
  readonly router: ShardRouter
  readonly lagTracker: LagTracker
  readonly retainedQuota: RetainedQuota
  readonly publisher: Publisher
  readonly delayed: DelayedMessages
  readonly table: SubscriptionTable
  readonly fanOut: FanOutScheduler
  readonly saver: CursorSaver
  readonly shares: ShareRegistry
  readonly views: ViewRegistry
  readonly announceReader: AnnounceReader
}

/** Settings that can be reloaded at runtime. */
export interface MessagingSettings extends RetainedLimits, ShareSettings {
  /** Maximum subscribers served per event-loop turn. */
  readonly fanOutTurn: number
}

/** What messaging needs from the broker. */
export interface MessagingHost {
  readonly logger: Logger
  readonly metrics: ShareMetrics & { readonly unretained: RetainedQuotaCounters; readonly answered: AckLatencyMeter }
  readonly events: ShareEvents
  /** Releases the deduplication sequences of delayed messages. On a single node this is the store itself. */
  readonly sequences: Pick<ShardStore, 'release'>
  readonly settings: () => MessagingSettings
  readonly mayPublishDelayed: DelayedPermission
  readonly submitDelayed: SubmitMessage
  readonly guardOf: GuardOf
  readonly announceReader: AnnounceReader
  readonly onShareOpened: () => void
  readonly quota: QuotaGuard | undefined
  /** Flushes buffered output to subscribers. */
  flush(): void
  /** Cluster services for shared subscriptions. Undefined on a single node. */
  readonly shareDeps: ClusterShareDeps | undefined
}

export function composeMessaging(
  ports: Ports,
  config: Config,
  meta: MetaClient & ViewMeta,
  store: ShardStore & ShareClient,
  host: MessagingHost,
): Messaging {
  const { clock, random } = ports
  const { logger, metrics, events, settings, sequences, mayPublishDelayed, guardOf } = host
  const router = new ShardRouter(store, TopicResolver.ofConfig(config), guardOf)
  const retainedQuota = new RetainedQuota(
    meta,
    settings,
    () => metrics.unretained,
    () => expiryTime(clock),
    host.quota,
  )
  const lagTracker = new LagTracker(config.metaAddrs.length > 0)
  const publisher = new Publisher(store, clock, () => router.invalidate(), retainedQuota, lagTracker, metrics.answered, ports.memory)
  publisher.qos0BatchMs = config.engine.qos0BatchTime
  const { mqtt } = config
  const delayed = new DelayedMessages(meta, host.submitDelayed, sequences, ports, logger, mqtt, mayPublishDelayed, host.quota)
  const durableLogs = durableLogsOf(store)
  const saver = new CursorSaver(meta, clock, logger)
  const services = { clock, logger, metrics, events, saver, durableLogs, onOpened: host.onShareOpened }
  const { shareDeps } = host
  const shares = new ShareGroups(store, meta, services, random.stream('shared groups'), settings, shareDeps !== undefined)
  return {
    store,
    reads: new RetryingReads(store, clock),
    durableLogs,
    router,
    lagTracker,
    retainedQuota,
    publisher,
    delayed,
    table: new SubscriptionTable(),
    fanOut: new FanOutScheduler(
      clock,
      () => settings().fanOutTurn,
      () => host.flush(),
      lagTracker,
    ),
    saver,
    shares: shareDeps === undefined ? shares : new ClusterShares(shares, meta, services, shareDeps, ports.counterStart),
    announceReader: host.announceReader,
    views: new ViewRegistry(config, meta, router, random.stream('views')),
  }
}
