// SPDX-License-Identifier: Apache-2.0
// Builds the Kafka protocol on the broker's shared services.

import { LoopShare } from '#base/async/loop-share'
import { type KafkaListener, kafkaListenersOf } from '#base/config/kafka-listener'
import { lazy } from '#base/lazy'
import type { BrokerServices, Endpoint, Frontend, Protocol } from '#broker'
import { clusterReaders } from '#contract/client/message-readers'
import { kafkaAclRoutes } from './admin/kafka-acls-admin.ts'
import { kafkaConnectionRoutes } from './admin/kafka-connections-admin.ts'
import { kafkaExportRoute, shareExportParts } from './admin/kafka-export-admin.ts'
import { kafkaGroupSettingsRoutes } from './admin/kafka-group-settings-admin.ts'
import { kafkaGroupRoutes } from './admin/kafka-groups-admin.ts'
import { kafkaImportRoute } from './admin/kafka-import-admin.ts'
import { KafkaInspector } from './admin/kafka-inspector.ts'
import { kafkaLocator } from './admin/kafka-locator.ts'
import { kafkaProduceRoute } from './admin/kafka-messages-admin.ts'
import { kafkaQuotaRoutes } from './admin/kafka-quotas-admin.ts'
import { kafkaTopicRoutes } from './admin/kafka-topics-admin.ts'
import { kafkaTransactionRoutes } from './admin/kafka-transactions-admin.ts'
import { kafkaViewRoutes } from './admin/kafka-views-admin.ts'
import { OperatorProducer } from './admin/operator-producer.ts'
import { summarize } from './admin/request-summary.ts'
import { LiveBrokers, servesKafka } from './cluster/live-brokers.ts'
import { TenantBrokers } from './cluster/tenant-brokers.ts'
import { composeRecords } from './compose-records.ts'
import { KafkaConnection, type KafkaConnectionDeps } from './connection/connection.ts'
import { createConnectionMetrics } from './connection/connection-metrics.ts'
import { Dispatcher } from './connection/dispatcher.ts'
import { FramePool } from './connection/frame-pool.ts'
import { batchBytesMaxOf, type KafkaContext } from './context.ts'
import { TopicRescue } from './copy/topic-rescue.ts'
import { composeGroups } from './group/compose-groups.ts'
import { GroupHolds } from './group/group-holds.ts'
import { groupReaders } from './group/operator/group-readers.ts'
import { mirrorGateway } from './mirror/gateway.ts'
import { OffsetsCollector } from './offsets-topic/offsets-collector.ts'
import { OffsetsReader } from './offsets-topic/offsets-reader.ts'
import { PRODUCE } from './produce/produce-api.ts'
import { ProduceService } from './produce/produce-service.ts'
import { ClientQuotas } from './quota/client-quotas.ts'
import { quotaServices } from './quota/quota-services.ts'
import { KafkaFormat } from './record/kafka-format.ts'
import { recordLookup } from './record/record-details.ts'
import { kafkaAccess } from './security/access-checker.ts'
import { resourceKindsOf } from './security/acl-permissions.ts'
import { aclServices } from './security/acl-services.ts'
import { withAudit } from './security/audited-services.ts'
import { delegationTokenServices } from './security/delegation-tokens.ts'
import { scramServices } from './security/scram-services.ts'
import { type Service, serve } from './service.ts'
import { shareServices } from './share/compose-share.ts'
import { SharePartitions } from './share/share-partitions.ts'
import { HeldConfigs } from './topic/held-configs.ts'
import { topicServices } from './topic/request/topic-services.ts'
import { topicDepsOf } from './topic/topic-deps.ts'
import { Topics } from './topic/topics.ts'
import { viewAdviceOf } from './topic/view/view-advice.ts'
import type { ClusterTransactions } from './transaction/cluster-transactions.ts'
import { composeTransactions } from './transaction/compose-transactions.ts'

const NAME = 'kafka'

const contextOf = ({
  ports,
  config,
  shared,
  managedSecurity,
  users,
  meta,
  engine,
  nodes,
  audit,
  cluster,
  handOvers,
  tenancy,
}: BrokerServices): KafkaContext => ({
  ports: { ...ports, logger: ports.logger.scope(NAME) },
  config,
  shared,
  managedSecurity,
  users,
  audit,
  handOvers,
  partitions: engine.partitions,
  rangeQueues: engine.rangeQueues,
  hasSubscribers: (topic) => engine.hasSubscribers(topic),
  kv: meta.kv,
  kvShards: meta.kvShards,
  tables: meta.tables,
  compatibility: meta.compatibility,
  nodes,
  isConfined: tenancy.kind === 'tenant',
  parent: cluster?.parent,
  liveness: cluster?.liveness,
  roster: cluster?.roster,
  placement: cluster?.placement,
})

export function kafkaProtocol(broker: BrokerServices): Protocol {
  const { ports, shared, meta, engine, nodes, audit } = broker
  const context = contextOf(broker)
  const live = broker.node.singleton(LiveBrokers, () => new LiveBrokers(context))
  const brokers = broker.tenancy.kind === 'default' ? live : new TenantBrokers(live)
  const quotas = new ClientQuotas(ports.clock, meta.tables)
  const topics = new Topics(context)
  const topicDeps = topicDepsOf(context, topics, brokers)
  const { groupSettings } = topicDeps
  const records = composeRecords(topicDeps)
  const shareDeps = { ...records, topics, clock: ports.clock, queues: engine.rangeQueues, settings: groupSettings }
  const shares = new SharePartitions({ ...shareDeps, store: shared.messaging.store, announceReader: shared.messaging.announceReader })
  const groups = composeGroups(context, topicDeps, { ...records, shares, topics })
  const holds = new GroupHolds(context, topics)
  const transactions = composeTransactions(context, topics, groups.deps)
  const collector = groups.deps && new OffsetsCollector(groups.deps, nodes)
  const produce = produceService(context, topics, transactions.cluster)
  const operatorProducer = new OperatorProducer(topicDeps, produce)
  const readExportPart = shareExportParts(context, topics, records)
  const sharing = groups.deps === undefined ? [] : shareServices(context, { ...shareDeps, ...groups.deps, shares })
  const reading = records.servicesWith(groups.deps && collector && new OffsetsReader(groups.deps, collector))
  // Built on first use, so whatever registers a query, watch or metric belongs above.
  const services = (): readonly Service[] => [
    serve(PRODUCE, (request, call) => produce.answer(request, call), { overlaps: true }),
    ...aclServices(context),
    ...scramServices(context),
    ...quotaServices(context, quotas),
    ...topicServices(topicDeps),
    ...delegationTokenServices(),
    ...reading,
    ...groups.services,
    ...sharing,
    ...transactions.services,
  ]
  const audited = (): readonly Service[] => withAudit(services(), audit, (id) => topics.byId(id)?.name)
  return {
    name: NAME,
    components: [topics, quotas, brokers, groupSettings, ...groups.components, ...transactions.components].concat(collector ?? []),
    routes: [
      ...kafkaTopicRoutes(topicDeps),
      () => kafkaViewRoutes(topicDeps),
      () => kafkaQuotaRoutes(quotas),
      () => kafkaGroupSettingsRoutes(groupSettings),
      () => kafkaAclRoutes(broker),
      () => kafkaProduceRoute(context, topics, operatorProducer),
      () => kafkaExportRoute(context, topics, readExportPart),
      () => kafkaImportRoute(context, topics, operatorProducer, records),
      () => kafkaGroupRoutes(groups.directory, ports.clock),
      () => kafkaTransactionRoutes(transactions.cluster),
      ...kafkaConnectionRoutes(nodes, shared.network.connections, NAME),
    ],
    frontend: servesKafka(context) ? createFrontend(context, brokers, audited, quotas, topics) : undefined,
    accessChecker: kafkaAccess(topics),
    inspector: new KafkaInspector(context, topics, records.ends, groups.directory),
    readers: clusterReaders(nodes, 'kafkaReaders', 'kafka-group', async (...query) =>
      groups.deps === undefined ? { readers: [], next: undefined } : await groupReaders(groups.deps, shares, ...query),
    ),
    recordFormat: (logs) => new KafkaFormat(context.ports, logs),
    withRecords: recordLookup(ports, engine),
    mirrorGateway: mirrorGateway({ context, topics, groups: groups.directory, reader: records.reader }),
    rescue: () => new TopicRescue({ context, topics, groups: groups.directory, reader: records.reader }),
    transactionBarrier: transactions.barrier,
    locate: kafkaLocator(topics),
    reportRetentionHolds: (sink) => holds.reportRetentionHolds(sink),
    setTopics: (resolver) => topics.setResolver(resolver),
    publishAdviceOf: (topic) => publishAdviceOf(topics, topic),
    validateTopic: (table, policy) => topics.conflictWith(table, policy),
    changeHolder: new HeldConfigs(topics),
    partitionedTopics: () => topics.partitioned(),
  }
}

function publishAdviceOf(topics: Topics, name: string): string | undefined {
  const advice = viewAdviceOf(topics, name)
  return advice && `${advice.problem} ${advice.remedy}`
}

function produceService(context: KafkaContext, topics: Topics, cluster: ClusterTransactions): ProduceService {
  const { ports, shared, partitions, liveness } = context
  const transactions = { addPartitions: cluster.addPartitions.bind(cluster) }
  return new ProduceService({
    ports,
    store: shared.messaging.store,
    shared: partitions.shared,
    topics,
    traffic: shared.messaging.publisher.traffic,
    liveness,
    transactions,
    replicatedBytesMax: () => batchBytesMaxOf(context),
  })
}

type CommonDeps = Omit<KafkaConnectionDeps, 'listener' | 'admission' | 'allowsPlaintextSecrets'>

function endpointOf({ shared, config, liveness }: KafkaContext, listener: KafkaListener, common: CommonDeps): Endpoint {
  const deps: KafkaConnectionDeps = {
    ...common,
    listener: listener.name,
    admission: listener.admission,
    allowsPlaintextSecrets: () => listener.plainWithoutTls ?? config().kafka.plainWithoutTls,
  }
  const accept: Endpoint['accept'] = (channel) => {
    const connection: KafkaConnection = new KafkaConnection(deps, channel, () => shared.network.connections.remove(connection))
    if (liveness?.isIsolated === true) deps.clock.endOfJob(() => connection.evict('failover'))
    return connection
  }
  // Kafka has no registered ALPN identifier.
  return { ...listener, alpn: [], accept }
}

function createFrontend(
  context: KafkaContext,
  brokers: Pick<LiveBrokers, 'announce'>,
  services: () => readonly Service[],
  quotas: ClientQuotas,
  topics: Topics,
): Frontend {
  const { ports, shared, config, handOvers } = context
  const { clock, crash } = ports
  const { scopes } = shared
  const { security } = shared.scopes
  const { refusals } = shared.observers
  const { deadlines, connections, memoryBudget } = shared.network
  const listeners = kafkaListenersOf(config())
  const { requestBytesMax } = config().kafka
  // The largest request must fit alongside the small ones that are always in flight.
  const requestPool = memoryBudget.createPool(1.5 * requestBytesMax)
  const responsePool = memoryBudget.createPool()
  const metrics = createConnectionMetrics(ports.metrics, {
    connections: new Map(listeners.map(({ name }, index) => [name, (): number => connections.countAccepted(endpoints[index] as Endpoint)])),
    requestBytes: () => requestPool.bytes,
    responseBytes: () => responsePool.bytes,
  })
  const deps: CommonDeps = {
    clock,
    crash,
    scopes,
    handOvers,
    protocol: NAME,
    isPerRequest: false,
    security,
    resourceKinds: resourceKindsOf(security),
    refusals,
    deadlines,
    metrics,
    requestBytesMax,
    requestPool,
    responsePool,
    frameMemory: new FramePool(),
    share: new LoopShare(clock),
    trace: (channel, direction, name, header, body) => {
      const sink = shared.observers.traces.sinkFor(NAME, channel, header.clientId)
      if (sink !== undefined) for (const packet of summarize(topics, name, header, body)) sink(direction, packet)
    },
    dispatcher: lazy(() => new Dispatcher(ports, services(), quotas)),
    clusterAdmins: () => config().kafka.clusterAdmins,
  }
  // The dispatcher of `default` declares the request metrics. That of a tenant waits for its first request.
  if (!context.isConfined) deps.dispatcher()
  const endpoints: readonly Endpoint[] = listeners.map((listener) => endpointOf(context, listener, deps))
  return {
    endpoints,
    inWorkers: false,
    packetBytesMax: requestBytesMax,
    onRejected: () => metrics.refused.add(1),
    advertise: (isOpen) => brokers.announce(isOpen),
  }
}
