// SPDX-License-Identifier: Apache-2.0
// Wires the broker's admin routes. Each function runs once per node, because it also registers the requests that other nodes send.

import { LoopShare } from '#base/async/loop-share'
import type { ReaderSource } from '#contract/client/message-readers'
import type { RouteSource } from '#contract/http/route'
import { TENANT } from '#contract/record/session'
import { accessRoutes } from '../admin/access-admin.ts'
import { banRoutes } from '../admin/bans-admin.ts'
import { clientRoutes } from '../admin/clients-admin.ts'
import { delayedRoutes } from '../admin/delayed-admin.ts'
import { diagnosisRoute } from '../admin/diagnosis-admin.ts'
import { eventsRoute } from '../admin/events-admin.ts'
import { messageStatusRoute } from '../admin/message-status-admin.ts'
import { messageRoutes } from '../admin/messages-admin.ts'
import { retainedRoutes } from '../admin/retained-admin.ts'
import { ruleRoutes } from '../admin/rules-admin.ts'
import { memoryTopicCheck, seriesRoute } from '../admin/search-admin.ts'
import { sessionRoutes } from '../admin/sessions-admin.ts'
import { deleteSharedGroupRoute, sharedGroupRoute } from '../admin/shared-groups-admin.ts'
import { slowSubscriptionRoute } from '../admin/slow-subscriptions-admin.ts'
import { statsRoutes } from '../admin/stats-admin.ts'
import { subscriptionRoute } from '../admin/subscriptions-admin.ts'
import { topicMetricsRoute } from '../admin/topic-metrics-admin.ts'
import { topicTreeRoute } from '../admin/topic-tree-admin.ts'
import { traceRoute } from '../admin/trace-admin.ts'
import { transferRoutes } from '../admin/transfer-admin.ts'
import { anonymousRoutes, userRoutes } from '../admin/users-admin.ts'
import { backlogHistoryRoute, largestBacklogsRoute } from '../backlog/backlogs-admin.ts'
import type { SchemaServices } from '../compose.ts'
import type { ConnectionDirectory } from '../connection/connection-directory.ts'
import { connectionRoutes } from '../connection/connections-admin.ts'
import { ClientDiagnosis, type ClientDiagnosisDeps } from '../diagnosis/client-diagnosis.ts'
import { DeliveryCheck } from '../diagnosis/delivery-check.ts'
import { LINK_PROTOCOL } from '../link/link-client.ts'
import { moveRoutes } from '../move/moves-admin.ts'
import type { BrokerServices, Protocol, SessionAdmin } from '../protocol.ts'
import { schemaRoutes } from '../schema/schemas-admin.ts'
import { TopicTree } from '../topic-tree/topic-tree.ts'
import { AllSharedGroups } from './all-shared-groups.ts'
import { AllSlowDeliveries } from './all-slow-deliveries.ts'
import { ClusterStats } from './cluster-stats.ts'
import { OperatorMessages } from './operator-messages.ts'
import { SessionBacklogs } from './session-backlogs.ts'
import { SharedGroupDeletion } from './shared-group-deletion.ts'
import { SharedGroupList } from './shared-group-list.ts'
import { SlowDeliveries } from './slow-deliveries.ts'
import { StoredSessions } from './stored-sessions.ts'
import { sessionReaders, sharedReaders } from './subscriber-readers.ts'
import { SubscriptionList } from './subscription-list.ts'

/** The routes that exist whichever protocols run. */
export function brokerRoutes(
  services: BrokerServices,
  { schemas, guards }: SchemaServices,
  protocols: readonly Protocol[],
  otherReaders: readonly ReaderSource[],
  connections: ConnectionDirectory,
): readonly RouteSource[] {
  const { ports, nodes, topics, searches, meta, shared, managedSecurity: managed, config } = services
  const { clock } = ports
  const names = protocols.map(({ name }) => name)
  const checkEmpty = memoryTopicCheck(() => protocols.flatMap((protocol) => protocol.partitionedTopics?.() ?? []))
  const { inspectors } = connections
  const { publisher, store, delayed, shares } = shared.messaging
  const { systemValues, metrics, allTraffic, events, backlogs } = shared.observers
  const { allClients } = shared.network
  const messages = new OperatorMessages(shared.scopes.http, store, clock, () => config().mqtt.topicLevelsMax)
  const readers = [sharedReaders(nodes, shares), ...protocols.flatMap(({ readers }) => readers ?? [])]
  const previews = services.accessPreviews
  const checkers = new Map(protocols.flatMap(({ name, accessChecker }) => (accessChecker ? [[name, accessChecker] as const] : [])))
  const tree = new TopicTree({ clock, random: ports.random.stream('topic-tree'), nodes, traffic: publisher.traffic, topics, meta })
  const stats = new ClusterStats(nodes, systemValues.stats, () => metrics.traffic.split(shared.network.connections))
  const sharedGroups = new AllSharedGroups(nodes, new SharedGroupList(shares, store, clock))
  const groupDeletion = new SharedGroupDeletion(nodes, { meta, shares, clients: shared.network.clients, clock })
  return [
    () => statsRoutes(stats),
    () => connectionRoutes(connections, [...names, LINK_PROTOCOL]),
    () => [sharedGroupRoute(sharedGroups), deleteSharedGroupRoute(sharedGroups, groupDeletion)],
    () => [largestBacklogsRoute(backlogs), backlogHistoryRoute(backlogs, clock)],
    () => topicMetricsRoute(allTraffic),
    () => topicTreeRoute(tree),
    eventsRoute(nodes, events, clock),
    () => messageRoutes(messages, searches, clock, checkEmpty, protocols.find(({ withRecords }) => withRecords)?.withRecords),
    () => transferRoutes(messages, store, meta, clock),
    () => messageStatusRoute(store, clock, () => [...readers, ...otherReaders]),
    () => seriesRoute(searches, clock, checkEmpty),
    () => retainedRoutes(meta, messages, clock),
    () => delayedRoutes(delayed, meta.duties.clock),
    () => moveRoutes(shared.moves),
    () => schemaRoutes(schemas, guards, new LoopShare(clock)),
    () => userRoutes(services.users, previews, async () => (await allClients.anonymousCount()) + (await connections.anonymousCount())),
    () => ruleRoutes(managed, shared.scopes.security, () => config().security.acl, previews),
    () => accessRoutes({ security: shared.scopes.security, managed, config, checkers, hasAuthorizer: ports.authorizer !== undefined }),
    () => anonymousRoutes(managed, previews),
    () => banRoutes(managed, shared.scopes.security, clock),
    ...protocols.flatMap(({ name, sessionAdmin }) =>
      sessionAdmin ? sessionAdminRoutes(services, sessionAdmin, { names, inspectors, connections, readers, sessionProtocol: name }) : [],
    ),
  ]
}

interface AllProtocols extends Pick<ClientDiagnosisDeps, 'connections' | 'inspectors' | 'sessionProtocol'> {
  readonly names: readonly string[]
  /** Gets the source for sessions. */
  readonly readers: ReaderSource[]
}

/** The routes for sessions and their clients, and for diagnosis and traces, which extend to the other protocols. */
function sessionAdminRoutes(services: BrokerServices, deps: SessionAdmin, all: AllProtocols): readonly RouteSource[] {
  const { nodes, topics, meta, shared, managedSecurity: managed } = services
  const { clock } = services.ports
  const { store, shares } = shared.messaging
  const { clients, allClients } = shared.network
  const { security } = shared.scopes
  const { events, allTraffic: traffic } = shared.observers
  const backlogs = new SessionBacklogs(store, clock)
  shared.observers.backlogs.addSource('session', () => backlogs.samples(deps.reader))
  const sessions = new StoredSessions(TENANT, nodes, clock, meta, deps.reader, backlogs, clients, deps.expiry)
  const check = new DeliveryCheck(nodes, {
    clock,
    clients,
    accesses: deps.sessions,
    sharedGroups: new SharedGroupList(shares, store, clock),
    sessions,
    topics,
    traffic,
    store,
    managed,
    security,
    past: events.history,
  })
  const subscriptions = new SubscriptionList(TENANT, nodes, deps.reader, clients)
  all.readers.push(sessionReaders(subscriptions, deps.reader))
  const hasSession = async (clientId: string) => (await meta.findSession({ tenant: TENANT, clientId })) !== undefined
  const diagnosis = new ClientDiagnosis({ ...all, clock, sessionCheck: check, hasSession })
  const slow = new AllSlowDeliveries(nodes, new SlowDeliveries(clock, shared.observers.slowSubscriptions, deps.sessions))
  return [
    () => clientRoutes(allClients, new LoopShare(clock)),
    () => sessionRoutes(sessions, clock),
    () => diagnosisRoute(diagnosis, all.names),
    () => subscriptionRoute(subscriptions),
    () => slowSubscriptionRoute(slow),
    traceRoute(nodes, shared.observers.traces, deps.traced, clock, all.names),
  ]
}
