// SPDX-License-Identifier: Apache-2.0
// Composes the messaging stacks of a node with the broker or engine role: that of `default`, and those of the other tenants.

import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { Broker, ClusterDeps, Destinations, ProtocolFactory, TenantTable } from '#broker'
import type { ChangeHolder } from '#contract/change/held-change'
import type { AccessBarrier } from '#contract/client/cluster/access-barrier'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { StoredSecrets } from '#contract/client/cluster/stored-secrets'
import type { Tenant } from '#contract/client/tenant-directory'
import type { TransactionBarrier } from '#contract/client/transaction-barrier'
import { type ApiRoute, buildRoutes } from '#contract/http/route'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { type EngineService, storageRoutes, unreadAlarm } from '#engine'
import type { ConfigFacts } from '#messaging'
import { configEffects } from '#messaging'
import type { MetaService } from '#meta'
import { amqpProtocol, kafkaProtocol, mqttProtocol, rocketmqProtocol } from '#protocol'
import type { RaftHost } from '#raft'
import type { AuditLog } from '#server'
import { rescueRoutes } from '../rescue/rescue-admin.ts'
import { Rescues } from '../rescue/rescues.ts'
import { PendingRemovals } from '../restore/pending-removals.ts'
import type { AdminView, NodeView, OtherApis } from '../wiring/admin.ts'
import { raftGroupReport } from '../wiring/group-ids.ts'
import type { NodeArchives } from './archives.ts'
import type { MemorySurvey } from './memory-survey.ts'
import { composeStack, type Stack } from './stack.ts'
import type { RunningTenant } from './tenant.ts'
import { barrierOfAll, type ComposedTenants, composeTenants } from './tenants.ts'

/** In start order. AMQP's bindings and RocketMQ's groups decide which MQTT messages are stored, so they are loaded first. */
export const PROTOCOLS: readonly ProtocolFactory[] = [amqpProtocol, rocketmqProtocol, mqttProtocol, kafkaProtocol]

export interface MessagingComponents extends OtherApis {
  readonly components: readonly Component[]
  readonly routes: readonly ApiRoute[]
  /** The number of open MQTT connections. */
  readonly connections: () => number
  readonly traffic?: AdminView['traffic']
  readonly transactionBarrier?: TransactionBarrier | undefined
}

/** What the node has composed before its messaging. */
export interface NodeServices {
  readonly meta: MetaService
  readonly secrets: StoredSecrets
  readonly tenants: TenantTable
  readonly archives: NodeArchives
  readonly nodes: ClusterQueries
  readonly barrier: AccessBarrier
  readonly alarms: Alarms
  readonly audit: AuditLog
  readonly protocols: readonly ProtocolFactory[]
  readonly facts: ConfigFacts
  readonly backupState: ChangeHolder
  readonly migration: Component
  readonly memory: MemorySurvey
  readonly copyProcesses: NodeView['copyProcesses']
}

/** For a node that starts none of `MessagingComponents.components`, and only reads. */
export interface Unstarted {
  readonly storage: readonly Component[]
  readonly removals: PendingRemovals
  /** Call once, after `storage` has started. Undefined stands for `default`. */
  open(tenant: Tenant | undefined): Promise<Stack>
}

export function composeMessaging(
  ports: Ports,
  config: Config,
  engine: EngineService,
  {
    meta,
    secrets,
    tenants,
    archives,
    nodes,
    barrier,
    alarms,
    audit,
    protocols,
    facts,
    backupState,
    migration,
    memory,
    copyProcesses,
  }: NodeServices,
  cluster: ClusterDeps | undefined,
): MessagingComponents & { readonly unstarted: Unstarted } {
  engine.expectTopics(TopicResolver.ofConfig(config))
  const removals = new PendingRemovals(ports, engine, meta)
  const common = { ports, meta, secrets, removals, engine, nodes, barrier, audit, protocols, facts, cluster }
  const destinations: Destinations = async (name, listener) => (await openTenant(name)).stack.broker.destinationOf(listener)
  const stack = composeStack(config, {
    ...common,
    meta: meta.defaultTenant,
    engine: engine.defaultTenant,
    alarms,
    archives,
    auditFeed: audit.feed,
    changeHolders: [backupState],
    tenantChanges: () => Array.from(others.instances.running(), ([, { name, stack }]) => [name, stack.changes]),
    tenancy: { kind: 'default', tenants, destinations, engine },
  })
  const { broker, transactionBarrier } = stack
  for (const { recordFormat } of broker.protocols) if (recordFormat !== undefined) engine.useFormat(recordFormat(engine.placement))
  const archiveNames = (): readonly string[] => stack.topics.resolver.policy.inputs.archives.map(({ name }) => name)
  const others: ComposedTenants = composeTenants(config, { ...common, tenants, broker, archives, archiveNames, memory })
  const openTenant = (name: string): Promise<RunningTenant> => others.instances.open(name)
  const unread = unreadAlarm(
    () => engine.unreadMonitor?.alarmingReaders,
    (id) => tenants.numbered(id)?.name,
  )
  const stackOf = async (name: string): Promise<Stack> => (name === DEFAULT_TENANT_NAME ? stack : (await openTenant(name)).stack)
  const rescues = new Rescues(ports, config, { processes: copyProcesses, meta, engine, audit, stackOf })
  const openForReading: Unstarted['open'] = async (tenant) => {
    const own = tenant === undefined ? stack : others.stackOf(tenant)
    for (const component of [...(own === stack ? [] : own.forReading.settings), own.forReading.handovers]) await component.start()
    return own
  }
  return {
    ...stack,
    unstarted: { storage: [removals, migration, ...stack.forReading.settings, engine], removals, open: openForReading },
    components: [
      rescues,
      removals,
      migration,
      ...stack.settings,
      engine,
      others.instances.drained,
      ...stack.components,
      ...others.components,
      unread,
    ],
    routes: [...buildRoutes(stack.routes), ...storageRoutes(nodes, engine), ...others.routes, ...rescueRoutes(rescues, ports.clock)],
    connections: () => broker.shared.network.connections.count('mqtt'),
    traffic: {
      ...broker.shared.observers.systemValues.stats,
      byProtocol: () => broker.shared.observers.metrics.traffic.split(broker.shared.network.connections),
    },
    transactionBarrier: transactionBarrier && barrierOfAll(transactionBarrier, tenants, others),
    locators: locatorsOf(broker, engine),
    openTenant,
    previewConfig: {
      topics: async (change) => [...configEffects(stack.topics, change, tenants.size > 0), ...(await others.previewConfig(change))],
      access: async (change) => [...(await broker.accessPreviews.ofConfig(change)), ...(await others.previewAccess(change))],
      overruled: () => broker.accessPreviews.overruledSettings(),
    },
    eraseWith: (step) => others.eraser.addStep(step),
  }
}

const locatorsOf = ({ protocols, shared }: Broker, engine: EngineService): OtherApis['locators'] => ({
  locateTopic: (filter) => engine.defaultTenant.locate(filter, shared.messaging.router.policyOf(filter)),
  byProtocol: new Map(protocols.flatMap(({ name, locate }) => (locate === undefined ? [] : [[name, locate] as const]))),
})

/** Adds the Raft groups and the broker's counters to the admin server's view of the node. */
export const viewOf = (view: NodeView, host: RaftHost, { connections, traffic }: MessagingComponents): AdminView => ({
  ...view,
  raftGroups: () => host.groups().map(raftGroupReport),
  connections,
  traffic,
})
