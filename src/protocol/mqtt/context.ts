// SPDX-License-Identifier: Apache-2.0
// The services and settings that all MQTT connections of a node share.

import type { BufferPool } from '#base/binary/buffer-pool'
import type { Compatibility } from '#base/compatibility/compatibility'
import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Random } from '#base/port/random'
import type { ClientScopes, HandOvers, MessagingServices, NetworkServices, Observers, Security } from '#broker'
import type { Displace, MetaClient } from '#contract/client/meta-client'
import type { QuotaGuard } from '#contract/client/quota-guard'
import type { ExpirySeconds } from '#contract/record/session'
import type { Draft, LogSet, OfflineLimit, ShardSequences } from '#messaging'
import type { LargePayloads, OutgoingPublish, PropertyCursor, ReaderLimits } from './codec/index.ts'
import type { MemorySessions } from './memory/memory-sessions.ts'
import type { SessionReader } from './memory/session-reader.ts'
import type { OfflineSessions } from './presence/offline-sessions.ts'
import type { RefusedPublishers } from './presence/refused-publishers.ts'
import type { SessionRegistry } from './presence/session-registry.ts'
import type { UnsettledAppends } from './presence/unsettled-appends.ts'
import type { WillPublisher } from './presence/will.ts'
import type { FeedScheduler } from './retained/feed-scheduler.ts'
import type { AutoSubscriber } from './topic/auto-subscribe.ts'
import type { TopicRewriter } from './topic/rewrite.ts'

export const PROTOCOL_NAME = 'mqtt'

/** The `[mqtt]` settings, plus derived ones and those of related sections. */
export type MqttSettings = Config['mqtt'] & {
  readonly storeQos0: boolean
  readonly sessionExpiryMaxSeconds: ExpirySeconds
  /** Limits on the backlog of offline sessions. Topic settings may add their own. */
  readonly offline: OfflineLimit
}

/** Flat, so that the hot path reaches a service with one load. */
export interface MqttContext
  extends Omit<MessagingServices, 'producerSequences'>,
    Omit<NetworkServices, 'allClients' | 'memoryBudget'>,
    Omit<Observers, 'allTraffic'> {
  /** Undefined for `default`. */
  readonly quota: QuotaGuard | undefined
  readonly scopes: ClientScopes
  readonly security: Security
  /** Undefined in a tenant other than `default`. */
  readonly handOvers: HandOvers | undefined
  readonly meta: MetaClient
  /** The id by which other clusters' connectors know this one. */
  readonly clusterId: () => Promise<string>
  readonly compatibility: Compatibility
  readonly clock: Clock
  readonly logger: Logger
  readonly random: Random
  /** Replaced on reload, so it must not be cached. */
  readonly config: MqttSettings
  readonly feedScheduler: FeedScheduler
  readonly sessions: SessionRegistry
  /** Drops the QoS 2 state of ended sessions. A cluster delays this, since another node may still have one of their messages in flight. */
  readonly sequences: Pick<ShardSequences, 'forget'>
  /** Asks another broker to release a session that is being taken over. Undefined on a single node. */
  readonly displace: Displace | undefined
  /** Undefined on a single node. */
  readonly unsettled: UnsettledAppends | undefined
  readonly offlineSessions: OfflineSessions
  readonly memorySessions: MemorySessions
  readonly sessionReader: SessionReader
  /** Every log that exists, durable or not. */
  readonly allLogs: LogSet
  readonly wills: WillPublisher
  readonly refusedPublishers: RefusedPublishers
  readonly rewriter: TopicRewriter
  readonly autoSubscriber: AutoSubscriber
  readonly readerLimits: ReaderLimits
  /** Reused for every incoming packet. */
  readonly propertyCursor: PropertyCursor
  /** Reused for every incoming message. */
  readonly draft: Draft
  /** Reused for every outgoing message. */
  readonly outgoingPublish: OutgoingPublish
  readonly bufferPool: BufferPool
  readonly largePayloads: LargePayloads
}
