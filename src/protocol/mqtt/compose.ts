// SPDX-License-Identifier: Apache-2.0
// Adds the parts of MQTT to those that all protocols share. Names every part and decides nothing.
import type { Alarms } from '#base/alarms'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import { type BrokerEvents, composeShared, type Operation } from '#broker'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { MetaClient } from '#contract/client/meta-client'
import type { ShareClient } from '#contract/client/share-client'
import { type BrokerIdentity, EXPIRY_NEVER } from '#contract/record/session'
import type { ShardStore } from '#messaging'
import {
  encodeMessageProperties,
  LargePayloads,
  OutgoingPublish,
  PACKET_SIZE_MAX,
  PropertyCursor,
  prepareReplies,
  READER_LIMITS,
  SpareBuffers,
} from './codec/index.ts'
import { type ClusterParts, composeCluster } from './compose-cluster.ts'
import type { BrokerContext, MqttSettings } from './context.ts'
import { AwaySessions } from './presence/away-sessions.ts'
import type { ClusterSide } from './presence/membership.ts'
import { SessionRegistry } from './presence/session-registry.ts'
import { WillPublisher } from './presence/will.ts'
import { FeedTurns } from './retained/feed-turns.ts'
import { AutoSubscriber } from './topic/auto-subscribe.ts'
import { TopicRewriter } from './topic/rewrite.ts'

/** A context whose settings can be replaced, by the broker only. */
export type OwnedContext = Omit<BrokerContext, 'config'> & { config: MqttSettings }

/** What the broker itself answers. */
export interface BrokerAnswers {
  /** Of the node. */
  readonly alarms: Alarms
  readonly identity: () => BrokerIdentity
  readonly tables: ClusterTables
  /** Connections that are open. */
  readonly connections: () => number
  /** Closes all of them, so that the clients go to other nodes. */
  readonly sendAway: () => Promise<void>
}

export interface BrokerParts {
  readonly context: OwnedContext
  readonly operation: Operation
  /** Absent on a single node. */
  readonly cluster: ClusterParts | undefined
}

export const settingsOf = ({ mqtt, mqttOfflineMessage }: Config): MqttSettings => ({
  ...mqtt,
  maxPacketSize: Math.min(mqtt.maxPacketSize, PACKET_SIZE_MAX),
  storeQos0: mqttOfflineMessage.storeQos0,
  offline: {
    maxAge: mqttOfflineMessage.maxAge,
    maxMessages: mqttOfflineMessage.maxMessages === 0 ? Number.POSITIVE_INFINITY : mqttOfflineMessage.maxMessages,
  },
  sessionExpiryMaxSeconds: Math.min(Math.floor(mqtt.sessionExpiryMax / 1000), EXPIRY_NEVER),
})

export function composeBroker(
  ports: Ports,
  config: Config,
  meta: MetaClient,
  store: ShardStore & ShareClient,
  answers: BrokerAnswers,
  side?: ClusterSide,
): BrokerParts {
  prepareReplies()
  const { mqtt } = config
  const settings = settingsOf(config)
  const sessions = new SessionRegistry()
  const cluster = side && composeCluster(ports, ports.logger.scope('broker'), side, store, { sendAway: answers.sendAway, sessions })
  const remembered = cluster?.sequences ?? store
  const { shared, operation } = composeShared(ports, config, meta, store, {
    ...answers,
    encodeProperties: encodeMessageProperties,
    sequences: remembered,
    delayedWatch: side?.delayedWatch,
    side,
    settings: () => context.config,
    connected: () => sessions.connected,
    away: () => context.away.size,
  })
  const { clock, logger, publisher, router, durableLogs, delayed, shares, events, security } = shared
  const wills = new WillPublisher(publisher, router, remembered, durableLogs, meta, clock, ({ clientId }, will) =>
    security.mayPublishLater('will', { ...will, clientId }),
  )
  // The sequences of a session outlive it as long as a message of its is being published under one.
  const sequences = { forget: (uids: readonly number[]) => delayed.forget(uids, () => remembered.forget(uids)) }
  const tellExpired: BrokerEvents['tell'] = (...event) => {
    shared.metrics.sessionsExpired.add(1)
    events.tell(...event)
  }
  const context: OwnedContext = {
    ...shared,
    random: ports.random.stream('broker'),
    config: settings,
    feedTurns: new FeedTurns(),
    sessions,
    sequences,
    membership: cluster?.membership,
    away: new AwaySessions(meta, sequences, wills, shares, { tell: tellExpired }, clock, logger, cluster?.presence),
    wills,
    rewriter: new TopicRewriter(mqtt.topicLevelsMax, mqtt.rewrite),
    autoSubscriber: new AutoSubscriber(mqtt.autoSubscribe),
    readerLimits: { ...READER_LIMITS, packetSizeMax: settings.maxPacketSize, topicLevelsMax: mqtt.topicLevelsMax },
    propertyCursor: new PropertyCursor(READER_LIMITS.userPropertiesMax),
    outgoingPublish: new OutgoingPublish(),
    spareBuffers: new SpareBuffers(),
    largePayloads: new LargePayloads(),
  }
  return { context, operation, cluster }
}
