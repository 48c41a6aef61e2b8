// SPDX-License-Identifier: Apache-2.0
// Builds the MQTT protocol on the broker's shared services.

import { BufferPool } from '#base/binary/buffer-pool'
import type { Component } from '#base/component'
import { closedListeners, type ListenerSettings, listenersOf } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import {
  type BrokerEvents,
  type BrokerServices,
  createListenerMetrics,
  type Endpoint,
  type Frontend,
  ListenerTraffic,
  type Protocol,
  topicRescue,
} from '#broker'
import { EXPIRY_NEVER } from '#contract/record/session'
import { Draft, loadPublicId, SESSION_SERVICE, SessionTakeovers, takeoverService } from '#messaging'
import { MQTT_ACCESS } from './access-checker.ts'
import { LargePayloads, OutgoingPublish, PACKET_SIZE_MAX, PropertyCursor, prepareReplies, READER_LIMITS } from './codec/index.ts'
import { Connection } from './connection/connection.ts'
import { type MqttContext, type MqttSettings, PROTOCOL_NAME } from './context.ts'
import { MemorySessions } from './memory/memory-sessions.ts'
import { SessionReader } from './memory/session-reader.ts'
import { usesMemorySessions } from './memory/storage-rules.ts'
import { missedTakeovers } from './presence/missed-takeovers.ts'
import { OfflineSessions } from './presence/offline-sessions.ts'
import { RefusedPublishers } from './presence/refused-publishers.ts'
import { SessionRegistry } from './presence/session-registry.ts'
import { UnsettledAppends } from './presence/unsettled-appends.ts'
import { WillPublisher } from './presence/will.ts'
import { FeedScheduler } from './retained/feed-scheduler.ts'
import { reportLeftBehind } from './session/dropped-messages.ts'
import { reportSessionHolds } from './session/retention-holds.ts'
import { unstoredSubscriptionsOf } from './subscribe/subscription-limits.ts'
import { AutoSubscriber } from './topic/auto-subscribe.ts'
import { TopicRewriter } from './topic/rewrite.ts'

/** Only this file may replace the settings. */
type OwnedContext = Omit<MqttContext, 'config'> & { config: MqttSettings }

export function mqttProtocol(services: BrokerServices): Protocol {
  prepareReplies()
  const { ports, cluster } = services
  const yields = cluster && new SessionTakeovers(cluster.client, ports.clock, cluster.liveness, services.meta.compatibility)
  const context = createContext(services, yields)
  const { sessions, offlineSessions, memorySessions, rewriter, autoSubscriber, connections } = context
  cluster?.server.register(
    SESSION_SERVICE,
    takeoverService(ports.clock, ({ clientId }, epoch) => sessions.displace(clientId, epoch)),
  )
  context.quota?.countLocal('subscriptions', unstoredSubscriptionsOf(context))
  ports.metrics.gauge('robustmq_connections', 'Open MQTT connections.', () => connections.countAccepted(PROTOCOL_NAME))

  let catchUpTakeovers: (() => Promise<void>) | undefined
  const closeMoved = async (): Promise<void> => {
    if (!sessions.isEmpty) await catchUpTakeovers?.()
    sessions.abandonDisplaced()
  }
  const lifecycle: Component = {
    name: PROTOCOL_NAME,
    start: async () => {
      const { meta, identity } = context
      if (cluster !== undefined) catchUpTakeovers = meta.duties.follow('takeover', identity().node, missedTakeovers(sessions, meta))
      context.lease?.closers.add(closeMoved)
      await offlineSessions.start(identity())
      memorySessions.start(usesMemorySessions(context.config))
    },
    reload: (config) => {
      context.config = settingsOf(config)
      rewriter.setRules(config.mqtt.rewrite)
      autoSubscriber.setRules(config.mqtt.autoSubscribe)
    },
    reportAlarms: (alarms) => context.refusedPublishers.reportAlarms(alarms),
    stop: async () => {
      // An expiring session waits for its delayed messages, which are retried until this call.
      await context.delayed.stop()
      memorySessions.stop()
      await offlineSessions.stop()
      yields?.stop()
      context.lease?.closers.delete(closeMoved)
    },
  }
  const traced = () => connections.list(PROTOCOL_NAME).map((connection) => (connection as Connection).traced)
  return {
    name: PROTOCOL_NAME,
    components: [lifecycle],
    routes: [],
    accessChecker: MQTT_ACCESS,
    rescue: () => topicRescue(services),
    sessionAdmin: { sessions, expiry: offlineSessions, reader: context.sessionReader, traced },
    // A node without the broker role still publishes will messages and expires sessions.
    frontend: services.config().roles.includes('broker') ? createFrontend(services, context) : undefined,
    sessions: { connected: () => sessions.connected, offline: () => offlineSessions.size },
    reportRetentionHolds: (sink) => reportSessionHolds(context, sink),
  }
}

function createContext(services: BrokerServices, yields: SessionTakeovers | undefined): OwnedContext {
  const { ports, meta, shared, cluster, config, nodes } = services
  const { clock } = ports
  const logger = ports.logger.scope('broker')
  const { scopes } = shared
  const { producerSequences, durableLogs, delayed, shares, store } = shared.messaging
  const { events } = shared.observers
  const { security } = shared.scopes
  const settings = settingsOf(config())
  const { topicLevelsMax } = settings
  const unsettled = cluster && new UnsettledAppends(cluster.liveness.appendRights)
  const sessions = new SessionRegistry(() => unsettled?.withdrawMoved())
  const wills = new WillPublisher(
    scopes.deferred,
    producerSequences,
    durableLogs,
    meta,
    clock,
    ({ clientId }, will) => scopes.deferredPermissions.mayPublish('will', { ...will, clientId }),
    cluster && store,
  )
  // A session's sequences outlive the session while one of its delayed messages is being published.
  const sequences = { forget: (uids: readonly number[]) => delayed.forget(uids, () => producerSequences.forget(uids)) }
  const emitExpired: BrokerEvents['emit'] = (...event) => {
    shared.observers.metrics.sessionsExpired.add(1)
    events.emit(...event)
  }
  const offlineSessions = new OfflineSessions(meta, sequences, wills, shares, { emit: emitExpired }, clock, logger, cluster?.liveness)
  offlineSessions.onOrphanClosed = ({ clientId, owner, user }, timeMs) =>
    events.onConnection?.({ event: 'disconnected', node: owner?.node, timeMs, clientId, reason: 'node_lost', userName: user?.userName })
  const memorySessions = createMemorySessions(services, sessions, offlineSessions)
  return {
    ...shared.messaging,
    ...shared.network,
    ...shared.observers,
    scopes,
    security,
    handOvers: services.handOvers,
    quota: shared.quota,
    compatibility: meta.compatibility,
    clusterId: () => loadPublicId(meta.kv, ports.random.stream('connector ids')),
    meta,
    clock,
    logger,
    random: ports.random.stream('broker'),
    config: settings,
    feedScheduler: new FeedScheduler(),
    sessions,
    sequences,
    displace: yields?.displace,
    unsettled,
    offlineSessions,
    memorySessions,
    sessionReader: new SessionReader(meta, memorySessions.holders, { self: nodes.self, store, clock }),
    allLogs: { has: (log) => store.describe(log) !== undefined },
    wills,
    refusedPublishers: new RefusedPublishers(clock),
    rewriter: new TopicRewriter(topicLevelsMax, settings.rewrite),
    autoSubscriber: new AutoSubscriber(settings.autoSubscribe),
    readerLimits: { ...READER_LIMITS, packetSizeMax: settings.maxPacketSize, topicLevelsMax },
    propertyCursor: new PropertyCursor(READER_LIMITS.userPropertiesMax),
    draft: new Draft(),
    outgoingPublish: new OutgoingPublish(),
    bufferPool: new BufferPool(),
    largePayloads: new LargePayloads(),
  }
}

function createMemorySessions(services: BrokerServices, sessions: SessionRegistry, offlineSessions: OfflineSessions): MemorySessions {
  const { ports, meta, nodes, shared, config } = services
  const logger = ports.logger.scope('broker')
  const memorySessions = new MemorySessions({
    meta,
    nodes,
    sessions,
    offlineSessions,
    logger,
    store: shared.messaging.store,
    changes: shared.network.changes,
    clock: ports.clock,
    metrics: ports.metrics,
    bytesMax: () => config().mqtt.memorySessionsBytes,
    leftBehind: (clientId, count) => reportLeftBehind({ context: { ...shared.observers, logger }, clientId }, count),
  })
  offlineSessions.onMemorySessionEnded = (session) => memorySessions.release(session)
  return memorySessions
}

function logListenerProblems({ ports, config }: BrokerServices, logger: Logger): void {
  const { connectionsMax } = config().mqtt
  const closed = closedListeners(config()).join(' ')
  if (closed !== '') logger.log('info', 'no certificate, no TLS: set tls.cert and tls.key', { closed })
  if (ports.network.channelsMax < connectionsMax) {
    logger.log('warn', 'there can be fewer connections than mqtt.connections_max', {
      possible: ports.network.channelsMax,
      configured: connectionsMax,
      advice: 'raise the limit on open files (ulimit -n)',
    })
  }
}

function createFrontend(services: BrokerServices, context: MqttContext): Frontend {
  const { ports, config, tenancy } = services
  const { clock, logger, metrics, connections } = context
  const { connectionsMax, maxPacketSize } = config().mqtt
  if (tenancy.kind === 'default') logListenerProblems(services, logger)
  const endpointOf = (settings: ListenerSettings): Endpoint => {
    const { name, admission } = settings
    const meters = createListenerMetrics(ports.metrics, name, () => connections.countAccepted(endpoint))
    const traffic = new ListenerTraffic(clock, settings, meters)
    const listener = { name, admission, traffic }
    const accept: Endpoint['accept'] = (channel, shared = traffic) =>
      new Connection(context, channel, shared === traffic ? listener : { ...listener, traffic: shared })
    const endpoint: Endpoint = { ...settings, traffic, alpn: ['mqtt'], accept }
    return endpoint
  }
  return {
    endpoints: listenersOf(config()).map(endpointOf),
    inWorkers: true,
    connectionsMax,
    packetBytesMax: maxPacketSize,
    onRejected: (limit) => {
      metrics.connectionsRefused.add(1)
      if (limit !== undefined) metrics.limits[limit].add(1)
    },
  }
}

const settingsOf = ({ mqtt, mqttOfflineMessage }: Config): MqttSettings => ({
  ...mqtt,
  maxPacketSize: Math.min(mqtt.maxPacketSize, PACKET_SIZE_MAX),
  storeQos0: mqttOfflineMessage.storeQos0,
  offline: {
    maxAge: mqttOfflineMessage.maxAge,
    maxMessages: mqttOfflineMessage.maxMessages === 0 ? Number.POSITIVE_INFINITY : mqttOfflineMessage.maxMessages,
  },
  sessionExpiryMaxSeconds: Math.min(Math.floor(mqtt.sessionExpiryMax / 1000), EXPIRY_NEVER),
})
