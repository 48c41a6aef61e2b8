// SPDX-License-Identifier: Apache-2.0
// Composes a node that is a member of a cluster.
import type { Alarms } from '#base/alarms'
import { hasLogs, isBrokerNode } from '#base/broker-node'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { sharedNumbersOf } from '#base/config/shared-numbers'
import type { PeerTransport } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { ClusterSide, ProtocolFactory } from '#broker'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { NodeHealth } from '#contract/client/meta-admin-client'
import { type BrokerLives, type EngineService, NodeScrubber, ReplicaCounts } from '#engine'
import {
  ADMIN_SERVICE,
  type AddressBook,
  AdminService,
  ClusterClock,
  Controller,
  KV_SERVICE,
  kvRpcService,
  MemberDirectory,
  type MetaService,
  RemovalWatch,
  Roster,
  RpcAdminClient,
  TimeCouncil,
} from '#meta'
import type { DiskReserve, EntryCopies, FileLogOptions, LogStore, RaftGroup, RaftHost, RaftHostLimits, ReplicaHoldings } from '#raft'
import { AllNodes, type JoinOffice } from '#server'
import type { DiskGuard } from '../cluster/disk-guard.ts'
import { composeAdmin, type NodeView } from '../wiring/admin.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { composeHealth } from '../wiring/health.ts'
import { scrubbedPlaces } from '../wiring/scrubbed-places.ts'
import { type ArchiveParts, archiveOptions } from './archives.ts'
import { composeBackups } from './backups.ts'
import { composeEngine } from './engine.ts'
import { composeMessaging, type MessagingParts, viewOf } from './messaging.ts'
import { administered, composeMeta, dropLog, keptLog, membersOf } from './meta.ts'
import { composePlacement, type PlacedGroups, type Placement } from './placement.ts'
import { composeTrust } from './trust.ts'

/** Deadline of a status or membership query to another node. */
const STANDING_MS = 5_000

/** The node's connections to the rest of its cluster. */
export interface ClusterParts {
  /** Serves RPCs from other nodes. Starts before the services registered on it. */
  readonly server: Component & RpcServer
  readonly transport: PeerTransport
  readonly client: RpcClient
  /** Redeems the join tokens of new nodes. Absent if tokens are not supported. */
  readonly joins?: Pick<JoinOffice, 'open'>
  /** The relay of each peer that is not reached directly. */
  readonly relays?: () => ReadonlyMap<number, number>
  /** Increases with every start of this node. */
  readonly bootEpoch: number
  /** Persists the members' addresses. Without it, a starting node knows only the configured ones. */
  readonly book?: AddressBook
  /** Absent where peers connect without a handshake. */
  readonly guard?: DiskGuard
  /** Set if worker processes serve this node's clients. */
  readonly workers?: { readonly isAlone: boolean; component(bury: (node: number) => Promise<void>): Component }
  /** Set if this process is a worker. `isAlone` means that the whole cluster is stopping, so clients cannot move to another node. */
  readonly worker?: { readonly isAlone: boolean }
  /** Overrides Raft and WAL limits, so that short simulator runs can reach them. */
  readonly bounds?: {
    readonly host: Partial<RaftHostLimits>
    readonly wal: Omit<FileLogOptions, 'directory'>
    readonly spareAfterMs?: number
  }
}

interface MemberStores extends ArchiveParts {
  readonly segments: LogStore
  readonly copies: EntryCopies | undefined
  /** Undefined on a node without durable logs. */
  readonly reserve: DiskReserve | undefined
}

/** Returns a member's components in start order. A meta-only node has no message logs, and a broker-only node keeps them in memory. */
export function composeMember(
  given: Ports,
  config: Config,
  view: NodeView,
  host: RaftHost,
  stores: MemberStores,
  alarms: Alarms,
  protocols: readonly ProtocolFactory[],
  cluster: ClusterParts,
): readonly Component[] {
  const { server, transport, client, book, bootEpoch, workers, worker } = cluster
  const clock = new ClusterClock(given.clock)
  const ports = { ...given, clock }
  const { metaAddrs, nodeId, join, roles } = config
  const founders = metaAddrs.map(({ node }) => node).filter((node) => !join || node !== nodeId)
  const { service, metadata, groups } = composeMeta(ports, config, host, founders, (group): boolean => roster.hasDutiesOf(group))
  const members = (): readonly number[] => membersOf(metadata.group)
  const others = (): readonly number[] => members().filter((node) => node !== nodeId)
  const directory = new MemberDirectory(ports, config, service, { book, transport, signal: metadata.signal, members })
  const standing = composeController(ports, config, service, metadata.group, directory, { self: nodeId, others, server, client })
  const time = new TimeCouncil(clock, ports.logger, cluster, { self: nodeId, leader: () => metadata.group.status().leader, others })
  const rolesOf: Placement['rolesOf'] = (node) => placement.rolesOf(node)
  const leads = (): boolean => metadata.group.leads
  const roster = new Roster(clock, service.tables, { self: nodeId, standing: standing, members, rolesOf, leads })
  const side = sideOf(service, standing, roster, cluster, () => others().filter((node) => hasLogs(rolesOf(node))))
  const conf = (): ReturnType<RaftGroup['status']>['conf'] => metadata.group.status().conf
  const replicas = new ReplicaCounts(config.engine.defaultReplicas, config.topic)
  const catalogue = { directory: service.logDirectory, knowsPartitions: () => service.knowsPartitions }
  const own = { node: nodeId, boot: bootEpoch, server, client, knowsPassingProbes: () => service.knowsPassingProbes }
  const logHosts: Placement['logHosts'] = () => placement.logHosts()
  const options = { ...own, lives: livesOf(service, standing), others, members: conf, logHosts, replicas, ...catalogue }
  const stripes: RaftGroup[] = []
  const shared = { founders, groups: stripes, options, copies: stores.copies, reserve: stores.reserve }
  const nodes = new AllNodes(nodeId, ports.clock, { server, client, others })
  const archiving = { ...archiveOptions(stores, config, service), fullNodes: (): readonly number[] => placement.fullNodes() }
  const engine = hasLogs(roles) ? composeEngine(ports, config, host, service, stores.segments, shared, archiving) : undefined
  const messaging =
    engine === undefined
      ? withoutLogs(ports, config, host)
      : composeMessaging(ports, config, service, engine, stores.archives, nodes, alarms, protocols, { side, replicas })
  const votesMax = (group: number): number => votesOf(group - GROUP.log, engine, replicas)
  const statusOf: PlacedGroups['statusOf'] = (node) => new RpcAdminClient(client, node, STANDING_MS).status()
  const all = { meta: groups, stripes, logs: (): readonly RaftGroup[] => [...stripes, ...host.lateGroups()], statusOf }
  const placed = { ...all, votesMax, holdings: holdingsOf(service, engine), spareAfterMs: cluster.bounds?.spareAfterMs }
  const placement: Placement = composePlacement(ports, config, service, standing, alarms, placed, worker !== undefined)
  serveMembership(server, config, view, service, placed, placement)
  // Starts before the Raft host, because a removed node would wait there forever.
  const removal = watchRemoval(ports, nodeId, placement, groups, { directory, client, standing })
  const shown = viewOf(view, host, messaging.connections)
  const backups = composeBackups(ports, config, host, engine, stores.archives, nodes)
  const watched = { ...shown, engineShortage: placement.engineShortage, components: [...messaging.components, ...backups.components] }
  const health = composeHealth(ports, config, alarms, nodes, watched, host, cluster.relays)
  const routes = [...messaging.routes, ...service.routes(), ...backups.routes, ...health.routes]
  const admin = composeAdmin(ports, config, shown, nodes, service.tables, routes, messaging, { server, client, roster })
  const trust = composeTrust(ports, cluster, service, metadata.group, placed.holdings)
  const metaUsers = [...trust.late, ...admin.access, directory, time, standing, ...placement.late]
  const starting = [service, ...metaUsers, ...messaging.components, roster]
  const beforeQuorum = [...admin.server, server, ...health.components, ...trust.early, removal]
  return [
    ...beforeQuorum,
    host,
    ...placement.early,
    ...starting,
    service.waitedForBy(starting),
    ...backups.components,
    handingOver(host),
    ...(workers === undefined ? [] : [workers.component((ended) => bury(ended, standing, placement))]),
  ]
}

/** What the broker needs of the cluster. `others` leaves out meta-only nodes, which take no part in messaging. */
const sideOf = (
  { sessionWatch, delayedWatch }: MetaService,
  standing: Controller,
  roster: Roster,
  { server, client, worker, workers }: ClusterParts,
  others: ClusterSide['others'],
): ClusterSide => ({
  standing,
  roster,
  sessionWatch,
  delayedWatch,
  server,
  client,
  others,
  isAlone: () => (worker ?? workers)?.isAlone === true,
})

/** A log's target number of voters. */
const votesOf = (log: number, engine: EngineService | undefined, replicas: ReplicaCounts): number =>
  engine?.partitions.replicasOf(log) ?? replicas.ofLog(engine?.describe(log) ?? {})

/** Gives the logs the brokers' incarnations, for fencing. */
const livesOf = (service: MetaService, standing: Controller): BrokerLives => ({
  areFencedInLogs: () => service.knowsLogFences,
  own: () => standing.life.bootEpoch,
  lastFenced: (node) => standing.lastFenced(node),
  follow: (fenced) => standing.follow({ fenced, cutOff: () => undefined }),
})

/** Reads and sets whether each replica of a log is full or partial. */
const holdingsOf = (service: MetaService, engine: EngineService | undefined): ReplicaHoldings => ({
  areKnown: () => service.knowsPartialReplicas,
  of: (group, node) => engine?.holdingOf(group - GROUP.log, node) ?? 'whole',
  set: async (group, node, holding) => engine?.setHolding(group - GROUP.log, node, holding),
})

/** Registers the key-value and membership RPC services. */
function serveMembership(
  server: RpcServer,
  config: Config,
  view: NodeView,
  service: MetaService,
  { meta, logs, votesMax, holdings }: PlacedGroups,
  { nodes }: Placement,
): void {
  const kept = {
    groups: () =>
      logs().map((group) => keptLog(group, votesMax(group.id), (node) => !isBrokerNode(node) && holdings.of(group.id, node) === 'whole')),
    drop: (group: number) => dropLog(service, group),
  }
  const health = (): NodeHealth => ({ roles: config.roles, unready: view.unready() })
  const membership = new AdminService(meta.map(administered), service.members, sharedNumbersOf(config), kept, nodes, health)
  server.register(KV_SERVICE, kvRpcService(service.kv))
  server.register(ADMIN_SERVICE, membership.rpcService())
}

/** A meta-only node runs only a scrubber in place of the messaging components. */
const withoutLogs = (ports: Ports, { engine }: Config, host: RaftHost): MessagingParts => ({
  components: [new NodeScrubber(ports, scrubbedPlaces(host, GROUP.log), engine.scrubRate)],
  routes: [],
  connections: () => 0,
})

/** Fences a dead worker, so that its sessions are released immediately, and removes it from all groups. */
async function bury(node: number, standing: Controller, placement: Placement): Promise<void> {
  await standing.end(node)
  await placement.dismiss(node)
}

function watchRemoval(
  ports: Ports,
  self: number,
  { isLeaving }: Placement,
  groups: readonly RaftGroup[],
  { directory, client, standing }: { readonly directory: MemberDirectory; readonly client: RpcClient; readonly standing: Controller },
): RemovalWatch {
  return new RemovalWatch(ports, {
    self,
    isLeftOut: () => !isLeaving() && groups.some((group) => group.status().leader === 0 || !membersOf(group).includes(self)),
    others: () => directory.others,
    ask: (node) => new RpcAdminClient(client, node, STANDING_MS),
    tell: (isRemoved) => standing.setRemoved(isRemoved),
  })
}

/** Stops early and transfers the node's leaderships, so that publishers do not wait for an election. */
const handingOver = (host: RaftHost): Component => ({ name: 'hand-over', start: async () => {}, stop: () => host.handOver() })

/** Composes the controller, which tracks broker liveness. */
function composeController(
  ports: Ports,
  config: Config,
  { tables, members }: MetaService,
  metadata: RaftGroup,
  directory: MemberDirectory,
  { self, others, ...rpc }: Pick<ClusterSide, 'server' | 'client'> & { readonly self: number; readonly others: () => readonly number[] },
): Controller {
  const view = {
    self,
    others,
    leader: () => metadata.status().leader,
    voters: () => metadata.status().conf.voters,
    leads: () => metadata.leads,
    confirm: async () => {
      await metadata.readIndex()
    },
    lives: () => members.lives(),
  }
  return new Controller(ports, tables, rpc, view, directory, config.cluster)
}
