// SPDX-License-Identifier: Apache-2.0
// The part of a broker in the admin API: gives each resource what it asks, of all nodes.
import { LoopShare } from '#base/pace/loop-share'
import type { Clock } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { EveryNode } from '#contract/client/cluster/every-node'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'
import type { MetaClient } from '#contract/client/meta-client'
import type { SearchClient } from '#contract/client/search-client'
import type { ApiRoute } from '#contract/http/route'
import type { DelayedMessages, Publisher, ShardRouter, ShardStore, ShareRegistry } from '#messaging'
import { banRoutes } from '../admin/bans-admin.ts'
import { clientRoutes } from '../admin/clients-admin.ts'
import { diagnosisRoute } from '../admin/diagnosis-admin.ts'
import { eventsRoute } from '../admin/events-admin.ts'
import { delayedRoutes } from '../admin/message/delayed-admin.ts'
import { messageRoutes } from '../admin/message/messages-admin.ts'
import { retainedRoutes } from '../admin/message/retained-admin.ts'
import { seriesRoute } from '../admin/message/search-admin.ts'
import { sessionRoutes } from '../admin/sessions-admin.ts'
import { sharedGroupRoute } from '../admin/shared-groups-admin.ts'
import { slowSubscriptionRoute } from '../admin/slow-subscriptions-admin.ts'
import { statsRoutes } from '../admin/stats-admin.ts'
import { subscriptionRoute } from '../admin/subscriptions-admin.ts'
import { topicMetricsRoute } from '../admin/topic-metrics-admin.ts'
import { traceRoute } from '../admin/trace-admin.ts'
import { type FileSecurity, ruleRoutes, userRoutes } from '../admin/users-admin.ts'
import { DeliveryCheck } from '../diagnosis/delivery-check.ts'
import type { SlowSubscriptions } from '../metric/slow-subscriptions.ts'
import type { ConnectedClients } from '../network/connected-clients.ts'
import type { SchemaGuards } from '../schema/schema-guards.ts'
import type { SchemaRegistry } from '../schema/schema-registry.ts'
import { schemaRoutes } from '../schema/schemas-admin.ts'
import type { ManagedSecurity } from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'
import type { BrokerEvents } from '../system/events.ts'
import type { SystemValues } from '../system/system-values.ts'
import type { PacketTraces, TracedConnection } from '../trace/packet-traces.ts'
import { AllClients } from './all-clients.ts'
import { AllFigures } from './all-figures.ts'
import { AllSharedGroups } from './all-shared-groups.ts'
import { AllSlowDeliveries } from './all-slow-deliveries.ts'
import { AllTraffic } from './all-traffic.ts'
import { OperatorMessages, type PropertyCodec } from './operator-messages.ts'
import { SharedGroupList } from './shared-group-list.ts'
import { type SampledSessions, SlowDeliveries } from './slow-deliveries.ts'
import { type SessionExpiry, StoredSessions } from './stored-sessions.ts'
import { SubscriptionList } from './subscription-list.ts'

/** Who may connect, and what operators may change of it. */
export interface SecurityParts {
  readonly managed: ManagedSecurity
  readonly file: () => FileSecurity
  readonly ports: Pick<Ports, 'hashing' | 'random'>
}

/** Parts of the broker that operators look at. */
export interface ShownParts {
  readonly clock: Clock
  readonly config: { readonly topicLevelsMax: number }
  readonly meta: MetaClient
  readonly store: ShardStore
  readonly router: ShardRouter
  readonly publisher: Publisher
  readonly delayed: DelayedMessages
  readonly shares: ShareRegistry
  readonly clients: ConnectedClients
  readonly sessions: SampledSessions
  readonly away: SessionExpiry
  readonly events: BrokerEvents
  readonly security: Security
  readonly schemas: SchemaRegistry
  readonly guards: SchemaGuards
  readonly traces: PacketTraces
  readonly slowSubscriptions: SlowSubscriptions
  readonly systemValues: SystemValues
}

/** What is shown in the terms of the protocol. */
export interface ProtocolParts {
  /** Of the sessions. */
  readonly tenant: string
  readonly properties: PropertyCodec
  /** All that there are. */
  readonly connections: () => readonly TracedConnection[]
}

/** Once for each node: what its parts are asked by other nodes is offered by the way. `topics`: those of stored messages. */
export function brokerRoutes(
  nodes: EveryNode,
  topics: TopicDirectory,
  searches: SearchClient,
  shown: ShownParts,
  { managed, file, ports }: SecurityParts,
  { tenant, properties, connections }: ProtocolParts,
): readonly ApiRoute[] {
  const { clients, publisher, router, store, clock, meta, away, delayed, shares, systemValues } = shown
  const allClients = new AllClients(tenant, nodes, meta, clients)
  const messages = new OperatorMessages(publisher, router, store, clock, () => shown.config.topicLevelsMax, properties)
  const sessions = new StoredSessions(tenant, nodes, meta, store, clients, away)
  const traffic = new AllTraffic(nodes, publisher.traffic)
  const check = new DeliveryCheck(nodes, {
    ...{ clock, clients, allClients, sessions, topics, traffic, store, managed },
    past: shown.events.past,
    security: shown.security,
  })
  return [
    ...statsRoutes(new AllFigures(nodes, systemValues.figures)),
    ...clientRoutes(allClients),
    ...sessionRoutes(sessions),
    diagnosisRoute(check),
    subscriptionRoute(new SubscriptionList(tenant, nodes, meta, clients)),
    sharedGroupRoute(new AllSharedGroups(nodes, new SharedGroupList(shares, store))),
    slowSubscriptionRoute(new AllSlowDeliveries(nodes, new SlowDeliveries(clock, shown.slowSubscriptions, shown.sessions))),
    topicMetricsRoute(traffic),
    eventsRoute(nodes, shown.events, clock),
    traceRoute(nodes, shown.traces, connections, clock),
    ...messageRoutes(messages, searches, clock),
    seriesRoute(searches, clock),
    ...retainedRoutes(meta, messages, clock),
    ...delayedRoutes(delayed),
    ...schemaRoutes(shown.schemas, shown.guards, new LoopShare(clock)),
    ...userRoutes(managed, file, ports, () => allClients.anonymousCount()),
    ...ruleRoutes(managed, file),
    ...banRoutes(managed, clock),
  ]
}
