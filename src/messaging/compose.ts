// SPDX-License-Identifier: Apache-2.0
// Puts together what protocols and connectors publish and consume through. Names every part and decides nothing.
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { DelayedWatch } from '#contract/client/cluster/state-watch'
import type { MetaClient } from '#contract/client/meta-client'
import type { ShareClient } from '#contract/client/share-client'
import { CursorSaver } from './consumer/cursor-saver.ts'
import { PatientReads } from './consumer/patient-reads.ts'
import { DelayedMessages, type DelayedPermission } from './delayed/delayed.ts'
import { FanOutTurns } from './delivery/fan-out-turns.ts'
import { SubscriptionTable } from './delivery/subscription-table.ts'
import { durableLogsOf, type LogSet } from './directory/durable-logs.ts'
import type { GuardOf } from './directory/shard.ts'
import { ShardRouter } from './directory/shard-router.ts'
import type { ShardStore } from './directory/shard-store.ts'
import { Laggards } from './producer/laggards.ts'
import { type AnswerMeter, Publisher } from './producer/publish.ts'
import { type RetainedLimits, RetainedQuota, type RetainedQuotaCounters } from './producer/retained-quota.ts'
import { ClusterShares, type ShareSide } from './share/cluster/cluster-shares.ts'
import type { ShareEvents } from './share/share-group.ts'
import { ShareGroups, type ShareMetrics, type ShareSettings } from './share/share-groups.ts'
import type { ShareRegistry } from './share/share-registry.ts'

/** One for each node, whatever its clients speak. */
export interface Messaging {
  readonly store: ShardStore
  /** The store as sessions read it. */
  readonly reads: PatientReads
  /** Logs that outlive the process. The others begin anew with it: there is nothing in them to come back to. */
  readonly durableLogs: LogSet
  readonly router: ShardRouter
  readonly laggards: Laggards
  readonly retainedQuota: RetainedQuota
  readonly publisher: Publisher
  readonly delayed: DelayedMessages
  readonly table: SubscriptionTable
  readonly fanOut: FanOutTurns
  readonly saver: CursorSaver
  readonly shares: ShareRegistry
}

/** Those that may be replaced while the node runs. */
export interface MessagingSettings extends RetainedLimits, ShareSettings {
  /** Subscribers that are served in one turn of the loop at most. */
  readonly fanOutTurn: number
}

/** What messaging asks of those who serve the clients. */
export interface MessagingHost {
  readonly logger: Logger
  readonly metrics: ShareMetrics & { readonly unretained: RetainedQuotaCounters; readonly answered: AnswerMeter }
  readonly events: ShareEvents
  /** Lets go of what the logs remember of delayed messages. On a single node that is the store itself. */
  readonly sequences: Pick<ShardStore, 'release'>
  /** Tells of what other brokers have taken to be published later; undefined on a single node. */
  readonly delayedWatch: DelayedWatch | undefined
  /** In force now. */
  readonly settings: () => MessagingSettings
  readonly mayPublishDelayed: DelayedPermission
  readonly guardOf: GuardOf
  /** Writes what subscribers have been given. */
  flush(): void
  /** By which the brokers of a cluster share groups. Absent on a single node. */
  readonly side?: ShareSide | undefined
}

export function composeMessaging(
  ports: Ports,
  config: Config,
  meta: MetaClient,
  store: ShardStore & ShareClient,
  host: MessagingHost,
): Messaging {
  const { clock, random } = ports
  const { logger, metrics, events, settings, sequences, mayPublishDelayed, delayedWatch, guardOf } = host
  const { defaultStorage, defaultModel, retention } = config.engine
  const { enable, storeQos0 } = config.mqttOfflineMessage
  const cluster = { storage: defaultStorage, model: defaultModel, offline: enable, storeQos0 }
  const router = new ShardRouter(store, cluster, config.topic, guardOf)
  const retainedQuota = new RetainedQuota(
    meta,
    settings,
    () => metrics.unretained,
    () => clock.realtime(),
  )
  const laggards = new Laggards(config.metaAddrs.length > 0)
  const publisher = new Publisher(store, clock, () => router.placeAgain(), retainedQuota, laggards, metrics.answered, ports.memory)
  const { mqtt } = config
  const delayed = new DelayedMessages(meta.delayed, publisher, router, sequences, ports, logger, mqtt, mayPublishDelayed, delayedWatch)
  const durableLogs = durableLogsOf(store)
  const saver = new CursorSaver(meta, clock, logger)
  const services = { clock, logger, metrics, events, saver, durableLogs }
  const { side } = host
  const shares = new ShareGroups(store, meta, services, random.stream('shared groups'), settings, retention.maxAge, side !== undefined)
  return {
    store,
    reads: new PatientReads(store, clock),
    durableLogs,
    router,
    laggards,
    retainedQuota,
    publisher,
    delayed,
    table: new SubscriptionTable(),
    fanOut: new FanOutTurns(
      clock,
      () => settings().fanOutTurn,
      () => host.flush(),
    ),
    saver,
    shares: side === undefined ? shares : new ClusterShares(shares, meta, services, side),
  }
}
