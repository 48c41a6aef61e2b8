// SPDX-License-Identifier: Apache-2.0
// What every connection of MQTT shares. Made once by compose.ts.
import type { Config } from '#base/config/schema'
import type { Random } from '#base/port/random'
import type { SharedParts } from '#broker'
import type { Displace } from '#contract/client/meta-client'
import type { ExpirySeconds } from '#contract/record/session'
import type { OfflineLimit, ShardSequences } from '#messaging'
import type { LargePayloads, OutgoingPublish, PropertyCursor, ReaderLimits, SpareBuffers } from './codec/index.ts'
import type { AwaySessions } from './presence/away-sessions.ts'
import type { SessionRegistry } from './presence/session-registry.ts'
import type { WillPublisher } from './presence/will.ts'
import type { FeedTurns } from './retained/feed-turns.ts'
import type { AutoSubscriber } from './topic/auto-subscribe.ts'
import type { TopicRewriter } from './topic/rewrite.ts'

/** The settings of MQTT, and those of other sections that its rules depend on. */
export type MqttSettings = Config['mqtt'] & {
  readonly storeQos0: boolean
  readonly sessionExpiryMaxSeconds: ExpirySeconds
  /** What sessions are given of the time when they were away, besides the settings of topics. */
  readonly offline: OfflineLimit
}

export interface BrokerContext extends SharedParts {
  readonly random: Random
  /** Replaced as a whole when the configuration is reloaded: to be read at use. */
  readonly config: MqttSettings
  readonly feedTurns: FeedTurns
  readonly sessions: SessionRegistry
  /** What logs remember of sessions that are over: in a cluster for a while longer, as another node may have one of their messages under way. */
  readonly sequences: Pick<ShardSequences, 'forget'>
  /** Asks another broker to release a session that is being taken over. Undefined on a single node. */
  readonly displace: Displace | undefined
  readonly away: AwaySessions
  readonly wills: WillPublisher
  readonly rewriter: TopicRewriter
  readonly autoSubscriber: AutoSubscriber
  readonly readerLimits: ReaderLimits
  /** Used again for every packet with properties that is read. */
  readonly propertyCursor: PropertyCursor
  /** Used again for every message that is sent. */
  readonly outgoingPublish: OutgoingPublish
  readonly spareBuffers: SpareBuffers
  readonly largePayloads: LargePayloads
}
