// SPDX-License-Identifier: Apache-2.0
// The broker role: puts its layers together, and starts and stops them in order.

import { hostOf } from '#base/address'
import type { Alarms } from '#base/alarms'
import { must } from '#base/assert'
import type { Component } from '#base/component'
import { closedListeners, type ListenerSettings, listenersOf } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import { inTurns, spread } from '#base/pace/turns'
import type { Channel, ChannelHandler, Network } from '#base/port/network'
import type { Ports } from '#base/port/ports'
import {
  Acceptor,
  BanList,
  brokerRoutes,
  createListenerMetrics,
  ListenerSet,
  ListenerTraffic,
  ManagedSecurity,
  type Operation,
  type SecuritySettings,
  type SharedParts,
  securitySettings,
} from '#broker'
import type { ClaimSink } from '#contract/client/claims'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { EveryNode } from '#contract/client/cluster/every-node'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'
import type { LogId } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { SearchClient } from '#contract/client/search-client'
import type { ShareClient } from '#contract/client/share-client'
import type { ApiRoute } from '#contract/http/route'
import type { BrokerIdentity } from '#contract/record/session'
import { DeferredReads, Delivery, type OutgoingMessage, type PublishOwner, type ShardStore, type TopicPolicy } from '#messaging'
import { decodeMessageProperties, encodeMessageProperties, REASON } from './codec/index.ts'
import { type BrokerAnswers, composeBroker, type OwnedContext, settingsOf } from './compose.ts'
import type { ClusterParts } from './compose-cluster.ts'
import { Connection } from './connection/connection.ts'
import type { Entrance } from './connection/entrance.ts'
import { TENANT } from './context.ts'
import type { ClusterSide } from './presence/membership.ts'
import { tellClaims } from './session/session-claims.ts'
import { reviewAll } from './subscribe/access-review.ts'

export class Broker implements Component {
  readonly name = 'broker'
  readonly #nodeId: number
  readonly #context: OwnedContext
  readonly #operation: Operation
  readonly #listeners: ListenerSet
  readonly #acceptor: Acceptor
  readonly #entrances: ReadonlyMap<ListenerSettings, Entrance<Connection>>
  readonly #connections = new Set<Connection>()
  readonly #hashing: Pick<Ports, 'hashing' | 'random'>
  readonly #managed: ManagedSecurity
  /** Of the configuration file. */
  #security: SecuritySettings
  readonly #cluster: ClusterParts | undefined
  /** Whether there are other nodes that serve clients. */
  readonly #hasOthers: () => boolean
  /** Other processes serve the connections that are accepted here. */
  readonly #isFront: boolean
  /** Of a single node. */
  #identity: BrokerIdentity | undefined

  /** `side`: what a broker needs that is one of several. */
  constructor(
    ports: Ports,
    config: Config,
    meta: MetaClient & { readonly tables: ClusterTables },
    store: ShardStore & ShareClient,
    alarms: Alarms,
    side?: ClusterSide,
  ) {
    const answers: BrokerAnswers = {
      alarms,
      identity: () => this.#cluster?.membership.life ?? must(this.#identity, 'the broker accepts connections after it has registered'),
      tables: meta.tables,
      connections: () => this.connections,
      sendAway: () => inTurns(ports.clock, [...this.#connections], (connection) => connection.disconnect(REASON.useAnotherServer)),
    }
    const { context, operation, cluster } = composeBroker(ports, config, meta, store, answers, side)
    this.#cluster = cluster
    this.#isFront = ports.network.servesElsewhere === true
    this.#hasOthers = () => side !== undefined && side.others().length > 0 && !side.isAlone()
    const { clock, logger, metrics, table, fanOut } = context
    this.#context = context
    this.#operation = operation
    this.#nodeId = config.nodeId
    this.#hashing = ports
    this.#security = securitySettings(config)
    this.#managed = new ManagedSecurity(meta.tables, context.clock, () => this.#secure())
    // Without the role it does for clients what is due without them.
    const servesClients = config.roles.includes('broker')
    const closed = servesClients ? closedListeners(config).join(' ') : ''
    if (closed !== '') logger.log('info', 'no certificate, no TLS: set tls.cert and tls.key', { closed })
    const listeners = servesClients ? listenersOf(config) : []
    const trafficOf = (listener: ListenerSettings) =>
      new ListenerTraffic(
        clock,
        listener,
        createListenerMetrics(ports.metrics, listener.name, () => (this.#isFront ? 0 : this.#acceptor.connectionsOf(listener))),
      )
    this.#entrances = new Map(listeners.map((listener) => [listener, this.#entranceOf(listener, trafficOf(listener))]))
    this.#listeners = new ListenerSet({ ...ports, logger }, listeners, config.mqtt.maxPacketSize, ({ admission }) =>
      context.security.needsPassword(admission),
    )
    this.#acceptor = new Acceptor(
      this.#listeners,
      this.#connectionsMax(ports.network, config.mqtt),
      (channel, listener) => (this.#isFront ? this.#pass(channel, listener) : this.#accept(channel, listener)),
      (channel, { sentence, limit }) => {
        metrics.connectionsRefused.add(1)
        if (limit !== undefined) metrics.limits[limit].add(1)
        context.refusals.refused({ clientId: undefined, address: hostOf(channel.remote) }, sentence)
      },
      () => this.#context.config,
      clock,
    )
    store.attach(new Delivery(table, fanOut, clock, new DeferredReads(ports, store)))
  }

  /** What other protocols use too. It is started and stopped with this broker. */
  get shared(): SharedParts {
    return this.#context
  }

  /** Where clients can connect. */
  addresses(): readonly string[] {
    return this.#listeners.addresses
  }

  /** Connections that are open, and served by this process. */
  get connections(): number {
    return this.#isFront ? 0 : this.#acceptor.connections
  }

  /** Its part of the admin API. Once. `topics`: those of stored messages. */
  routes(nodes: EveryNode, topics: TopicDirectory, searches: SearchClient): readonly ApiRoute[] {
    const security = { managed: this.#managed, file: () => this.#security, ports: this.#hashing }
    return brokerRoutes(nodes, topics, searches, this.#context, security, {
      tenant: TENANT,
      properties: { encode: encodeMessageProperties, decode: decodeMessageProperties },
      connections: () => [...this.#connections].map(({ traced }) => traced),
    })
  }

  /** What sessions have still to get of the logs. */
  tellClaims(sink: ClaimSink): Promise<void> {
    return tellClaims(this.#context, sink)
  }

  async start(): Promise<void> {
    const { meta, schemas, delayed, shares, away, clock, identity } = this.#context
    await schemas.start()
    if (this.#cluster === undefined) this.#identity = await meta.registerNode(this.#nodeId, clock.realtime())
    else this.#cluster.membership.start()
    await delayed.start((after, count) => meta.sessions(after, count))
    await shares.start(identity())
    await away.start(identity())
    await this.#operation.start()
    await this.#managed.start()
    await this.#managed.inForce()
    await this.#acceptor.start()
  }

  /** Settings of topics: in force at once, for what is published from now on. */
  setTopics(topics: readonly TopicPolicy[]): void {
    const { guards, router, rewriter } = this.#context
    guards.setTopics(topics)
    router.setTopics(topics)
    rewriter.renew()
  }

  /** What is wrong with settings of topics, besides what their keys say. */
  problemOf({ schema }: TopicPolicy): string | undefined {
    return schema === undefined || this.#context.schemas.subjects.has(schema) ? undefined : `there is no schema '${schema}'`
  }

  /** Topics whose messages can't be checked. */
  warnings(): readonly string[] {
    return this.#context.guards.warnings()
  }

  /** Publishes what comes from elsewhere than from a client. `owner` is told under `tag` when it is stored. Returns the log that it goes to. */
  publish(message: OutgoingMessage, owner: PublishOwner, tag: number): LogId {
    const { publisher, router } = this.#context
    return publisher.publishMessage(router.shard(message.topic), message, owner, tag)
  }

  async reload(config: Config): Promise<void> {
    const { delayed, rewriter, autoSubscriber } = this.#context
    this.#context.config = settingsOf(config)
    delayed.setLimits(config.mqtt)
    rewriter.setRules(config.mqtt.rewrite)
    autoSubscriber.setRules(config.mqtt.autoSubscribe)
    this.#operation.reload(config)
    this.#security = securitySettings(config)
    await this.#managed.inForce()
    await this.#listeners.refresh()
  }

  /** Puts users, rules and bans in force: those of the file and those that the cluster keeps. */
  async #secure(): Promise<void> {
    const { security, clock } = this.#context
    const bans = [...this.#managed.bans.entries.values()]
    security.setBans(new BanList(bans))
    if ((await security.reload(this.#managed.mergeInto(this.#security))) || bans.length > 0) await reviewAll(clock, this.#connections)
  }

  /** Says goodbye to the clients and saves their sessions. */
  async stop(): Promise<void> {
    const { clock } = this.#context
    await this.#acceptor.stop()
    this.#operation.stop()
    this.#managed.stop()
    const closing: Promise<void>[] = []
    if (this.#hasOthers()) await spread(clock, [...this.#connections], (one) => closing.push(one.shutDown(REASON.useAnotherServer)))
    else await inTurns(clock, [...this.#connections], (connection) => closing.push(connection.shutDown()))
    await Promise.all(closing)
    this.#context.deadlines.stop()
    await this.#context.delayed.stop()
    await this.#context.away.stop()
    await this.#context.shares.stop()
    await this.#operation.telemetry?.exporter.close()
    await this.#cluster?.stop()
    this.#context.security.close()
  }

  /** The process may have room for fewer connections than are configured. */
  #connectionsMax({ channelsMax }: Network, { connectionsMax }: Config['mqtt']): number {
    if (channelsMax < connectionsMax) {
      const advice = 'raise the limit on open files (ulimit -n)'
      this.#context.logger.log('warn', 'there can be fewer connections than mqtt.connections_max', {
        possible: channelsMax,
        configured: connectionsMax,
        advice,
      })
    }
    return Math.min(channelsMax, connectionsMax)
  }

  /** The connection counts here, so that limits hold for all processes together. */
  #pass(channel: Channel, listener: ListenerSettings): ChannelHandler {
    const ignore = (): void => undefined
    return { onData: ignore, onDrain: ignore, onEnd: ignore, onClose: () => this.#acceptor.released(channel, listener) }
  }

  #entranceOf(listener: ListenerSettings, traffic: ListenerTraffic): Entrance<Connection> {
    const gone = (connection: Connection, channel: Channel): void => {
      this.#acceptor.released(channel, listener)
      // Until its session is closed, the node that stops has to wait for it.
      void connection.shutDown().then(() => this.#connections.delete(connection))
    }
    return { listener: listener.name, admission: listener.admission, traffic, gone }
  }

  #accept(channel: Channel, listener: ListenerSettings): Connection {
    const connection = new Connection(this.#context, channel, must(this.#entrances.get(listener), 'every listener has an entrance'))
    this.#connections.add(connection)
    return connection
  }
}
