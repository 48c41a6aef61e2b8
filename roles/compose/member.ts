// SPDX-License-Identifier: Apache-2.0
// Composes a node that is a member of a cluster.

import { BackupState } from '#backup'
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import { groupCountsOf } from '#base/config/group-counts'
import type { Config } from '#base/config/schema'
import { hasLogs, isBrokerNode } from '#base/node-kind'
import type { PeerTransport } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { BUILD, VERSION } from '#base/version'
import { type ClusterDeps, type ProtocolFactory, TenantTable } from '#broker'
import type { AuditRecorder } from '#contract/client/audit'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { NodeHealth } from '#contract/client/meta-admin-client'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { type BrokerIncarnations, type EngineService, NodeScrubber, ReplicaCounts } from '#engine'
import { TopicEditor, topicSettingsRoutes } from '#messaging'
import {
  ADMIN_SERVICE,
  type AddressBook,
  AdminService,
  ClockCheckpoints,
  ClockSync,
  type ClockSyncView,
  ClusterClock,
  Controller,
  KV_SERVICE,
  kvRpcService,
  LineageService,
  type LogSettings,
  MemberDirectory,
  type MetaService,
  RemovalWatch,
  RestoredCluster,
  Roster,
  RpcAdminClient,
  SteadyClockSync,
  splitRoutes,
  trialRoutes,
  type UpgradeFinalizer,
  UsedTokens,
  upgradeRoutes,
} from '#meta'
import type { DiskReserve, EntryCopies, FileLogOptions, LogStore, RaftGroup, RaftHost, RaftHostLimits, ReplicaModes } from '#raft'
import { AllNodes, type ClusterSettings, type JoinService, NodeAccessBarrier, withoutLimits } from '#server'
import type { DiskGuard } from '../cluster/disk-guard.ts'
import { upgradeCheck } from '../cluster/upgrade-check.ts'
import type { Migration } from '../migration/migration.ts'
import { composeAdmin, type NodeView, type PlacementView } from '../wiring/admin.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { composeHealth } from '../wiring/health.ts'
import { scrubTargets } from '../wiring/scrub-targets.ts'
import { type ArchiveDeps, archiveOptions } from './archives.ts'
import { composeAudit } from './audit.ts'
import { composeBackups } from './backups.ts'
import { composeEngine, type LogReplication } from './engine.ts'
import { composeMemorySurvey, type MemorySurvey } from './memory-survey.ts'
import { composeMessaging, type MessagingComponents, viewOf } from './messaging.ts'
import { composeMemberMeta, dropLog, type MemberMetaOptions, membersOf, toAdministeredGroup, toLogGroup } from './meta.ts'
import { composePlacement, composeRoutes, localReplicas, type PlacedGroups, type Placement } from './placement.ts'
import { localStorageOf, membershipChanges } from './replicas.ts'
import { composeSecrets } from './secrets.ts'
import { composeSettings, configFacts } from './settings.ts'
import { composeSplitAdvisor } from './split-advisor.ts'
import { composeSplits } from './splits.ts'
import { composeMigration, composeUpgrade } from './upgrade.ts'

/** Deadline of a status or membership query to another node. */
const QUERY_TIMEOUT_MS = 5_000

/** The node's connections to the rest of its cluster. */
export interface ClusterLinks {
  /** Serves RPCs from other nodes. Starts before the services registered on it. */
  readonly server: Component & RpcServer
  readonly transport: PeerTransport
  readonly client: RpcClient
  /** Redeems the join tokens of new nodes. Undefined if tokens are not supported. */
  readonly joins: Pick<JoinService, 'open'> | undefined
  /** The relay of each peer that is not reached directly. */
  readonly relays: (() => ReadonlyMap<number, number>) | undefined
  /** Increases with every start of this node. */
  readonly bootEpoch: number
  /** Persists the members' addresses. Without it, a starting node knows only the configured ones. */
  readonly book: AddressBook | undefined
  /** Undefined where peers connect without a handshake. */
  readonly guard: DiskGuard | undefined
  /** Set if worker processes serve this node's clients. */
  readonly workers:
    | { readonly isAlone: boolean; component(parent: number, removeDeadWorker: (node: number) => Promise<void>): Component }
    | undefined
  /** Set if this process is a worker. `isAlone` means that the whole cluster is stopping, so clients cannot move to another node. */
  readonly worker: { readonly parent: number; readonly isAlone: boolean } | undefined
  /** Overrides Raft and WAL limits, so that short simulator runs can reach them. */
  readonly bounds?: {
    readonly host: Partial<RaftHostLimits>
    readonly wal: Omit<FileLogOptions, 'directory'>
  }
}

interface MemberStores extends ArchiveDeps {
  readonly segments: LogStore
  readonly copies: EntryCopies | undefined
  /** Undefined on a node without durable logs. */
  readonly reserve: DiskReserve | undefined
}

/** Returns a member's components in start order. A meta-only node has no message logs, and a broker-only node keeps them in memory. */
export function composeMember(
  basePorts: Ports,
  config: Config,
  view: NodeView,
  host: RaftHost,
  stores: MemberStores,
  alarms: Alarms,
  protocols: readonly ProtocolFactory[],
  cluster: ClusterLinks,
): readonly Component[] {
  const { server, transport, client, book, workers } = cluster
  const clock = new ClusterClock(basePorts.clock, { isStandalone: false, holdMs: config.meta.clockJumpHold })
  const ports = { ...basePorts, clock }
  const { nodeId, roles } = config
  const groupRoutes = composeRoutes(config, host, foundersOf(config))
  const metaOptions: MemberMetaOptions = metaOptionsOf(config, groupRoutes, () => ({ roster, placement }))
  const { service, metadata, metaGroups } = composeMemberMeta(ports, config, host, cluster, metaOptions)
  const members = (): readonly number[] => membersOf(metadata.group)
  const others = (): readonly number[] => members().filter((node) => node !== nodeId)
  const directory = new MemberDirectory(ports, config, service, { book, transport, signal: metadata.signal, members })
  const controller = composeController(ports, config, service, metadata.group, directory, { host, others, server, client })
  const rolesOf: Placement['rolesOf'] = (node) => placement.rolesOf(node)
  const leads = (): boolean => metadata.group.isLeader
  const roster = new Roster(clock, service.tables, { self: nodeId, liveness: controller, members, rolesOf, leads })
  const messagingPeers = (): readonly number[] => others().filter((node) => hasLogs(rolesOf(node)))
  const clusterDeps = brokerDepsOf(controller, roster, cluster, messagingPeers, () => placement.admin)
  const replicas = new ReplicaCounts(TopicResolver.ofConfig(config))
  const nodes = new AllNodes(nodeId, ports.clock, { server, client, others })
  const barrier = new NodeAccessBarrier(clock, nodes, { others, roster, compatibility: () => service.compatibility })
  const backupState = new BackupState(clock, service.tables)
  const tenants = new TenantTable(clock, service.tables)
  const facts = configFacts(view, (given) => settings.isAgreed(given))
  const migration = composeMigration(ports, config, view, { meta: service, tenants, archives: stores.archives, facts })
  const engineDeps = {
    migration,
    backupState,
    service,
    controller,
    root: metadata.group,
    others,
    replicas,
    routes: groupRoutes,
    placement: () => placement,
  }
  const engine = hasLogs(roles) ? composeReplicatedEngine(ports, config, host, stores, cluster, engineDeps) : undefined
  const audit = composeAudit(ports, config, view, service, tenants)
  const voters = (): readonly number[] => metadata.group.status().conf.voters
  const { secrets, components: keys } = composeSecrets(ports, config, { meta: service, tenants, host, nodes, leads, voters })
  const memory = composeMemorySurvey(nodes, engine, cluster.worker?.parent)
  const services = {
    meta: service,
    memory,
    secrets,
    tenants,
    archives: stores.archives,
    nodes,
    barrier,
    alarms,
    audit,
    protocols,
    facts,
    backupState,
    migration,
    copyProcesses: view.copyProcesses,
  }
  const messaging = engine ? composeMessaging(ports, config, engine, services, clusterDeps) : withoutLogs(ports, config, host, service)
  const all = { ...localReplicas(config, host), routes: groupRoutes, statusOf: statusQuery(client), queries: nodes }
  const placed = { ...all, ...logViewOf(host, engine, replicas, () => settings.isSettled) }
  const placement: Placement = composePlacement(ports, config, service, controller, alarms, placed, cluster, view.process?.commit)
  const restored = new RestoredCluster(clock, service.restoration)
  if (engine) engine.onDiskPressure = () => placement.profiles.announce()
  const time = [restored, ...composeTime(clock, ports, service, cluster, timeViewOf(nodeId, others, metadata.group, host, placement))]
  const settings: ClusterSettings = composeSettings(ports, config, view, service.tables, placement.profiles, cluster.worker !== undefined)
  const upgrade = composeUpgrade(ports, config, view, service, nodes, leads)
  const placementView = serveMembership(ports, cluster, config, view, service, placed, placement, { audit, upgrade, memory })
  // Starts before the Raft host, because a removed node would wait there forever.
  const removal = watchRemoval(ports, nodeId, placement, [metadata.group], { directory, client, liveness: controller })
  const adminView = {
    ...viewOf(view, host, messaging),
    ...placementView,
    audit,
    tenants,
    barrier,
    secrets,
    agreedLimits: () => settings.agreedLimits(),
  }
  const backupLinks = { ...cluster, groupRoutes, others, roster, barrier: messaging.transactionBarrier }
  const splits = composeSplits(ports, service, engine, nodes, tenants)
  const backups = composeBackups(
    ports,
    config,
    { host, meta: service, engine, archives: stores.archives, nodes, splits, state: backupState, tenants },
    backupLinks,
  )
  const advisor = composeSplitAdvisor(ports, config, view, placement.profiles, { host, metaGroups, engine, splits, nodes })
  const components = [...time, settings, ...messaging.components, ...backups.components, ...advisor]
  const { engineShortage, isMoving, zoneOf } = placement
  const watched = { ...adminView, components, engineShortage, isMoving, zoneOf, unavailableLogs: () => engine?.unavailableLogs() ?? [] }
  const health = composeHealth(basePorts, config, alarms, nodes, watched, host, cluster.relays)
  const routes = [
    ...messaging.routes,
    ...splitRoutes(splits),
    ...upgradeRoutes(upgrade),
    ...backups.routes,
    ...trialRoutes(service.restoration),
    ...health.routes,
  ]
  const admin = composeAdmin(ports, config, adminView, nodes, service, routes, messaging, { server, client, roster })
  const trust = composeTrust(ports, cluster, service, metadata.group, placed.replicaModes)
  const metaUsers = [
    ...trust.late,
    backupState,
    audit,
    tenants,
    ...keys,
    ...admin.access,
    directory,
    ...time,
    controller,
    ...placement.late,
  ]
  const beforeQuorum = [...admin.server, server, ...health.components, ...trust.early, removal, host]
  const dataUsers = settings.followers.add([stores.archives, ...messaging.components]).concat(placement.survey)
  const starting = [placement.routes, metaGroups, service, ...metaUsers, settings, ...dataUsers, roster, splits]
  return [
    ...beforeQuorum,
    ...placement.early,
    ...starting,
    service.awaitLeadersDuringStart(starting),
    ...settings.followers.add([...backups.components, audit.retention(config, () => roster.serving('engine')[0] === nodeId)]),
    ...advisor,
    leadershipTransfer(host),
    ...admin.management,
    ...(workers === undefined ? [] : [workers.component(nodeId, (ended) => removeDeadWorker(ended, controller, placement))]),
    upgrade,
  ]
}

const foundersOf = ({ metaAddrs, nodeId, join }: Config): readonly number[] =>
  metaAddrs.map(({ node }) => node).filter((node) => !join || node !== nodeId)

/** `later` returns the components that are composed after the meta service. */
const metaOptionsOf = (
  config: Config,
  routes: MemberMetaOptions['routes'],
  later: () => { readonly roster: Roster; readonly placement: Placement },
): MemberMetaOptions => ({
  founders: foundersOf(config),
  routes,
  hasDutiesOf: (group) => later().roster.hasDutiesOf(group),
  foundersFor: (parent) => later().placement.foundersFor(parent),
})

const statusQuery =
  (client: RpcClient): PlacedGroups['statusOf'] =>
  (node) =>
    new RpcAdminClient(client, node, QUERY_TIMEOUT_MS).status()

interface EngineDeps extends Pick<LogReplication, 'routes'> {
  readonly service: MetaService
  readonly backupState: BackupState
  readonly migration: Migration
  readonly controller: Controller
  readonly root: RaftGroup
  readonly others: () => readonly number[]
  readonly replicas: ReplicaCounts
  /** Composed after the engine, whose logs it places. */
  readonly placement: () => Placement
}

function composeReplicatedEngine(
  ports: Ports,
  config: Config,
  host: RaftHost,
  stores: MemberStores,
  { server, client, bootEpoch }: ClusterLinks,
  { service, controller, root, others, replicas, routes, placement, backupState, migration }: EngineDeps,
): EngineService {
  const members = (): ReturnType<RaftGroup['status']>['conf'] => root.status().conf
  const fullNodes = (): readonly number[] => placement().fullNodes()
  const disks = { isFull: (node: number) => placement().isFull(node), diskPressureOf: (node: number) => placement().diskPressureOf(node) }
  const placeLog: Placement['placeLog'] = (log) => placement().placeLog(log)
  const own = {
    node: config.nodeId,
    boot: bootEpoch,
    server,
    client,
    directory: service.logDirectory,
    backfillRate: () => placement().backfillRate(),
    isMetaOnly: (node: number) => !hasLogs(placement().rolesOf(node)),
    isInZone: config.zone === '' ? undefined : (node: number) => placement().zoneOf(node) === config.zone,
  }
  const options = { ...own, incarnations: incarnationsOf(controller), others, members, placeLog, replicas, ...disks }
  const shared = { routes, options, copies: stores.copies, reserve: stores.reserve }
  // Stored topic settings may keep more than the file, so nothing expires until they are loaded.
  return composeEngine(ports, withoutLimits(config), host, service, stores.segments, shared, {
    ...archiveOptions(stores, config, service, backupState, migration),
    fullNodes,
  })
}

const timeViewOf = (
  self: number,
  others: ClockSyncView['others'],
  root: RaftGroup,
  host: RaftHost,
  { machineOf }: Placement,
): ClockSyncView => ({
  self,
  others,
  machineOf,
  leader: () => root.status().leader,
  isNewCluster: () => host.isFirstStart,
})

/** In start order: the agreed time is checked against the checkpoint, and the timer clock is set from the result. */
const composeTime = (
  clock: ClusterClock,
  { logger }: Ports,
  service: MetaService,
  links: ClusterLinks,
  view: ClockSyncView,
): readonly Component[] => [
  new ClockCheckpoints(clock, service.tables, () => view.leader() === view.self),
  new ClockSync(clock, logger, links, view),
  new SteadyClockSync(clock, service.defaultTenant.duties, links, view),
]

/** What the broker needs of the cluster. `others` leaves out meta-only nodes, which take no part in messaging. */
const brokerDepsOf = (
  controller: Controller,
  roster: Roster,
  { server, client, worker, workers }: ClusterLinks,
  others: ClusterDeps['others'],
  placement: ClusterDeps['placement'],
): ClusterDeps => ({
  liveness: controller,
  roster,
  placement,
  server,
  client,
  others,
  parent: worker?.parent,
  isAlone: () => (worker ?? workers)?.isAlone === true,
})

/** What placement asks the engine about its logs and its disk. */
function logViewOf(
  host: RaftHost,
  engine: EngineService | undefined,
  replicas: ReplicaCounts,
  isSettled: () => boolean,
): LogSettings & Pick<PlacedGroups, 'knowsLeader' | 'diskPressure' | 'replicaModes' | 'storage'> {
  const redundancyOf = (group: number, chosen?: number) => engine?.placement.redundancyOf(group - GROUP.log, chosen) ?? replicas.ofLog({})
  return {
    replicaModes: replicaModesOf(engine),
    storage: localStorageOf(host, engine),
    diskPressure: () => engine?.diskPressure,
    votesMax: (group) => redundancyOf(group).replicas,
    mayShrink: (group) => engine?.placement.mayShrink(group - GROUP.log, isSettled()) ?? isSettled(),
    changedFactorOf: (group) => engine?.placement.changedFactorOf(group - GROUP.log),
    copiesOf: (group, chosen) => redundancyOf(group, chosen).copies,
    mayDropCopies: isSettled,
    knowsLeader: (group) => engine?.placement.knowsLeader(group - GROUP.log) === true,
  }
}

/** Gives the logs the brokers' incarnations, for fencing. */
const incarnationsOf = (controller: Controller): BrokerIncarnations => ({
  own: () => controller.incarnation.bootEpoch,
  lastFenced: (node) => controller.lastFenced(node),
  watch: (fenced) => controller.watch({ fenced, cutOff: () => undefined }),
  generations: controller.appendRights,
})

/** Reads and sets whether each replica of a log is full or partial. */
const replicaModesOf = (engine: EngineService | undefined): ReplicaModes => ({
  of: (group, node) => engine?.replicaModeOf(group - GROUP.log, node) ?? 'full',
  set: async (group, node, mode) => engine?.setReplicaMode(group - GROUP.log, node, mode),
})

/** Registers the key-value and membership RPC services, and returns what the admin API gets of them. */
function serveMembership(
  { clock, logger }: Ports,
  { server, client }: ClusterLinks,
  config: Config,
  view: NodeView,
  service: MetaService,
  { meta, logs, votesMax, replicaModes }: PlacedGroups,
  { nodes, profiles, admin, view: placement }: Placement,
  { audit, upgrade, memory }: { readonly audit: AuditRecorder; readonly upgrade: UpgradeFinalizer; readonly memory: MemorySurvey },
): PlacementView {
  const votesOf = (group: number): number => {
    const assignment = admin.assignmentOf(group - GROUP.log)
    return assignment?.factorRevision === undefined ? votesMax(group) : assignment.replicas
  }
  const kept = {
    groups: () =>
      logs().map((group) =>
        toLogGroup(group, votesOf(group.id), (node) => !isBrokerNode(node) && replicaModes.of(group.id, node) === 'full'),
      ),
    drop: (group: number) => dropLog(service, group),
  }
  const health = async (): Promise<NodeHealth> => ({
    roles: config.roles,
    unready: view.unready(),
    zones: profiles.zones(),
    known: await placement.members(),
    release: VERSION,
    commit: view.process?.commit ?? '',
    build: BUILD,
  })
  const cluster = { ...nodes, upgrade: () => upgrade.status(), memoryContents: memory.ofNode }
  const membership = new AdminService(() => meta().map(toAdministeredGroup), service.members, groupCountsOf(config), kept, cluster, health)
  server.register(KV_SERVICE, kvRpcService(service.kvOfAllTenants))
  server.register(ADMIN_SERVICE, membership.rpcService({ logger: logger.scope('audit'), recorder: audit }))
  return { ...placement, openChanges: membershipChanges(clock, config.nodeId, membership, client) }
}

/** A meta-only node runs only a scrubber in place of the messaging components. */
const withoutLogs = (ports: Ports, { engine }: Config, host: RaftHost, meta: MetaService): MessagingComponents => ({
  components: [new NodeScrubber(ports, scrubTargets(host, GROUP.log), engine.scrubRate)],
  routes: topicSettingsRoutes(new TopicEditor(meta.defaultTenant)),
  connections: () => 0,
})

/** Fences a dead worker, so that its sessions are released immediately, and removes it from all groups. */
async function removeDeadWorker(node: number, controller: Controller, placement: Placement): Promise<void> {
  await controller.end(node)
  await placement.dismiss(node)
}

function watchRemoval(
  ports: Ports,
  self: number,
  { isLeaving }: Placement,
  groups: readonly RaftGroup[],
  {
    directory,
    client,
    liveness: controller,
  }: { readonly directory: MemberDirectory; readonly client: RpcClient; readonly liveness: Controller },
): RemovalWatch {
  return new RemovalWatch(ports, {
    self,
    isLeftOut: () => !isLeaving() && groups.some((group) => group.status().leader === 0 || !membersOf(group).includes(self)),
    others: () => directory.others,
    adminOf: (node) => new RpcAdminClient(client, node, QUERY_TIMEOUT_MS),
    onRemovalChange: (isRemoved) => controller.setRemoved(isRemoved),
  })
}

/** Stops early and transfers the node's leaderships, so that publishers do not wait for an election. */
const leadershipTransfer = (host: RaftHost): Component => ({ name: 'hand-over', start: async () => {}, stop: () => host.yieldLeadership() })

/** Composes the controller, which tracks broker liveness. */
function composeController(
  ports: Ports,
  config: Config,
  { tables, members }: MetaService,
  metadata: RaftGroup,
  directory: MemberDirectory,
  { host, others, ...rpc }: Pick<ClusterDeps, 'server' | 'client' | 'others'> & { readonly host: RaftHost },
): Controller {
  const view = {
    self: config.nodeId,
    others,
    isHung: () => host.isHung,
    leader: () => metadata.status().leader,
    voters: () => metadata.status().conf.voters,
    leads: () => metadata.isLeader,
    confirm: async () => {
      await metadata.readIndex()
    },
    incarnations: () => members.incarnations(),
  }
  return new Controller(ports, tables, rpc, view, directory, { ...config.cluster, isMetaOnly: !hasLogs(config.roles) })
}

/** `early` starts before consensus, `late` needs the metadata. */
function composeTrust(
  ports: Ports,
  { server, joins, guard }: ClusterLinks,
  { tables, members, versions }: MetaService,
  metadata: RaftGroup,
  replicaModes: ReplicaModes,
): { readonly early: readonly Component[]; readonly late: readonly Component[] } {
  const tokens = new UsedTokens(ports.clock, tables)
  joins?.open(tokens)
  if (guard === undefined) return { early: [], late: [tokens] }
  guard.hasQuorum = () => metadata.status().leader !== 0
  const service = new LineageService(ports, tables, server, {
    peers: guard.peers,
    isRemoved: async (node) => !membersOf(metadata).includes(node) && (await members.incarnations()).some((life) => life.node === node),
    resetReplica: (group, node) => replicaModes.set(group, node, 'partial'),
  })
  return { early: [guard], late: [upgradeCheck(versions, guard), service, tokens] }
}
