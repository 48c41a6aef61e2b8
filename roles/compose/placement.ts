// SPDX-License-Identifier: Apache-2.0
// Composes replica placement and leader balancing.
import { hostOf } from '#base/address'
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { hasLogs } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { DiskPressure } from '#contract/client/cluster/disk-pressure'
import type { Founders } from '#contract/client/cluster/group-routes'
import { SPLIT_GROUPS_MAX } from '#contract/client/cluster/group-split'
import type { CataloguedLog, LogReplication } from '#contract/client/cluster/log-catalogue'
import type { PlacementAdmin } from '#contract/client/cluster/placement-admin'
import type { MetaAdminClient } from '#contract/client/meta-admin-client'
import { STRIPE_REPLICAS } from '#contract/client/stripe-set'
import { isQueueLogName, STORAGE_TYPES, stripeNamed } from '#engine'
import {
  AssignedMembership,
  BrokerNodes,
  ClusterReplicas,
  DiskSurvey,
  type KnownGroup,
  LogReadiness,
  type LogSettings,
  ManualPlacement,
  type MetaService,
  MoveRate,
  NodeProfiles,
  PlacedRoutes,
  PlacementPlanner,
  PlacementTable,
  StripeBootstrap,
} from '#meta'
import { LeaderBalancer, MembershipReconciler, type RaftGroup, type RaftHost, type ReplicaModes } from '#raft'
import type { PlacementView } from '../wiring/admin.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { type LocalStorage, logBytesOf } from './replicas.ts'

/** `founders` must be identical on every founder. The routes are empty until `Placement.routes` has started. */
export function composeRoutes({ nodeId, roles }: Config, host: RaftHost, founders: readonly number[]): PlacedRoutes {
  return new PlacedRoutes(nodeId, (group): Founders => {
    if (group < GROUP.log) return { voters: founders, learners: [] }
    // After the first start a missing stripe begins empty, because it may have been bootstrapped elsewhere since.
    if (!host.isFirstStart || !roles.includes('engine')) return { voters: [], learners: [] }
    const first = (group - GROUP.log) % founders.length
    const rotated = [...founders.slice(first), ...founders.slice(0, first)]
    return { voters: rotated.slice(0, STRIPE_REPLICAS), learners: rotated.slice(STRIPE_REPLICAS) }
  })
}

/** The replicas that this node currently runs. */
export interface LocalReplicas {
  readonly replicas: RaftHost['replicas']
  readonly isSlowNode: RaftHost['isSlowNode']
  readonly limitCatchUp: RaftHost['limitCatchUp']
  /** The first is the root group. */
  readonly meta: () => readonly RaftGroup[]
  /** The shared logs that are created with the cluster. */
  readonly stripes: () => readonly RaftGroup[]
  readonly logs: () => readonly RaftGroup[]
}

export interface PlacedGroups extends LocalReplicas, LogSettings {
  readonly queries: ClusterQueries
  readonly storage: LocalStorage
  readonly routes: PlacedRoutes
  /** Queries another node's view of its groups. */
  readonly statusOf: (node: number) => ReturnType<MetaAdminClient['status']>
  /** Whether the engine knows a leader of a log, as a host or as a client. */
  readonly knowsLeader: (group: number) => boolean
  readonly replicaModes: ReplicaModes
  readonly diskPressure: () => DiskPressure | undefined
}

interface PlacementLinks {
  readonly guard: { readonly peers: { readonly lineage: { readonly clusterId: string } } } | undefined
  /** Set if this process is a worker. */
  readonly worker: object | undefined
}

export interface Placement {
  /** Loads the routes. Starts after the Raft host, and before any replica but the root's is opened. */
  readonly routes: Component
  /** Components that must run before the node is ready. */
  readonly early: readonly Component[]
  /** Components that start after the metadata service. */
  readonly late: readonly Component[]
  /** Starts after the engine. */
  readonly survey: Component
  readonly nodes: Pick<MetaAdminClient, 'admitBroker' | 'drain' | 'assignments' | 'moves'>
  readonly view: PlacementView & { readonly members: NonNullable<PlacementView['members']> }
  readonly backfillRate: () => number
  readonly admin: PlacementAdmin
  readonly profiles: NodeProfiles
  readonly placeLog: PlacementPlanner['place']
  /** A meta group's child starts on its parent's voters, which have a quorum if the split can proceed at all. */
  readonly foundersFor: (parent: number) => LogReplication | undefined
  /** A member that has not reported its roles counts as having all. */
  readonly rolesOf: (node: number) => readonly string[]
  readonly machineOf: (node: number) => string
  readonly zoneOf: NodeProfiles['zoneOf']
  /** Why the logs have fewer copies than the size of the cluster suggests, if they do. */
  readonly engineShortage: () => string | undefined
  /** Whether the local replica of a group is not a member yet, or no longer. */
  readonly isMoving: (group: number) => boolean
  /** Engines whose disks are nearly full. */
  readonly fullNodes: () => readonly number[]
  /** Unlike `fullNodes`, also true for a node that has been fenced for long. */
  readonly isFull: (node: number) => boolean
  /** Undefined until every member's version reports it. */
  readonly diskPressureOf: (node: number) => DiskPressure | undefined
  /** Removes a broker-only node that has exited. */
  readonly dismiss: (node: number) => Promise<void>
  /** True once this broker-only node has announced that it is leaving. */
  readonly isLeaving: () => boolean
}

export function localReplicas(config: Config, host: RaftHost): LocalReplicas {
  const { replicas } = host
  const among = (groups: readonly { readonly id: number }[]) => (): readonly RaftGroup[] =>
    groups.flatMap(({ id }) => replicas.get(id) ?? [])
  return {
    meta: among([
      { id: GROUP.metadata },
      ...[GROUP.offset, GROUP.data].flatMap((first) => range(first, SPLIT_GROUPS_MAX).map((id) => ({ id }))),
    ]),
    stripes: among(initialStripes(config)),
    logs: () => [...replicas.values()].filter(({ id }) => id >= GROUP.log),
    replicas,
    isSlowNode: (node) => host.isSlowNode(node),
    limitCatchUp: (limit) => host.limitCatchUp(limit),
  }
}

function progressOf(replica: RaftGroup | undefined): string | undefined {
  const status = replica?.status()
  return status && `${status.lastIndex} ${status.commit}`
}

export function composePlacement(
  ports: Ports,
  config: Config,
  service: MetaService,
  liveness: ClusterLiveness,
  alarms: Alarms,
  groups: PlacedGroups,
  links: PlacementLinks,
  commit: string | undefined,
): Placement {
  const { routes, replicas, meta, stripes, statusOf, logs, votesMax, knowsLeader, replicaModes: modes } = groups
  const { tables, members } = service
  const self = config.nodeId
  const [root] = meta() as readonly [RaftGroup, ...RaftGroup[]]
  const leads = (): boolean => root.isLeader
  const incarnations = { incarnations: () => members.incarnations(), isFenced: liveness.isFenced.bind(liveness) }
  const diskPressure = (): DiskPressure | undefined => groups.diskPressure()
  const profile = { ...profileOf(config, alarms), commit, diskPressure, conf: () => root.status().conf, leads }
  const nodes = new NodeProfiles(ports, tables, incarnations, profile)
  const table = composeTable(config, service, links)
  const { rate, disks, directory, ...exposed } = composeMoves(ports, config, groups, table, nodes)
  const planner = new PlacementPlanner(ports, table, nodes, { self, leads, disks })
  const policy = new AssignedMembership(table, nodes, modes, groups)
  const followed = (): readonly RaftGroup[] => (routes.isPlaced ? [root] : meta())
  const brokers = new BrokerNodes(ports, self, tables, members, incarnations, statusOf, followed, links.worker === undefined)
  const isMoving = (group: number): boolean => policy.isMoving(self, replicas.get(group))
  const bootstrap = new StripeBootstrap(ports, tables, { self, stripes, votesMax, statusOf, members: () => nodes.memberRoles() })
  const hasLeader = (id: number): boolean =>
    replicas.get(id)?.hearsLeader === true || ((!replicas.has(id) || isMoving(id)) && knowsLeader(id))
  const stripeStates = () =>
    initialStripes(config).map(({ id }) => ({ id, hasLeader: hasLeader(id), hasStarted: bootstrap.hasStarted(id) }))
  const readiness = new LogReadiness(ports, stripeStates, () => nodes.memberRoles())
  const all = (): readonly RaftGroup[] => [...meta(), ...logs()]
  return {
    routes: routes.follow(table, nodes, ports.clock, (group) => progressOf(replicas.get(group))),
    early: [
      rate,
      new LeaderBalancer(ports, self, all, policy, groups.isSlowNode),
      new MembershipReconciler(ports, { groups: all, policy, modes }),
    ],
    late: [nodes, planner, brokers, bootstrap, readiness, directory],
    ...exposed,
    nodes: {
      admitBroker: (address) => brokers.admit(address),
      drain: (node, isDrained) => (isDrained ? nodes.drain(node) : nodes.undrain(node)),
      assignments: async () => planner.assignments(),
      moves: async () => (await directory.moves()).entries,
    },
    admin: new ManualPlacement(table, nodes, { firstLogGroup: GROUP.log, queries: groups.queries, root, replicas, disks }),
    profiles: nodes,
    placeLog: (log) => planner.place(log),
    foundersFor: (parent) => {
      const assignment = table.state?.isAdopted === true ? table.assignmentOf(parent) : undefined
      return assignment && { replicas: assignment.replicas, voters: assignment.voters, learners: [] }
    },
    rolesOf: (node) => nodes.rolesOf(node),
    machineOf: (node) => nodes.machineOf(node),
    zoneOf: (node) => nodes.zoneOf(node),
    engineShortage: () => nodes.engineShortage(),
    isMoving,
    fullNodes: () => nodes.fullEngines(),
    isFull: (node) => nodes.isFull(node),
    diskPressureOf: (node) => nodes.diskPressureOf(node),
    dismiss: (node) => brokers.dismiss(node),
    isLeaving: () => brokers.isLeaving,
  }
}

/** What limits moves and what reports on them. */
function composeMoves(ports: Ports, config: Config, groups: PlacedGroups, table: PlacementTable, nodes: NodeProfiles) {
  const { queries, storage } = groups
  const rate = new MoveRate(ports.clock, queries, config.engine.moveRate)
  groups.limitCatchUp(rate)
  const disks = new DiskSurvey(ports, { queries, localLogs: storage.logSizes, freeMinBytes: config.limits.diskFreeMin })
  const directory = new ClusterReplicas(ports.clock, queries, storage, rate, { table })
  const members = async () =>
    (await nodes.known(groups.meta()[0]?.hearsLeader === true)).map((known) => ({ ...known, zone: nodes.zoneOf(known.node) }))
  const view = { replicas: directory, members, logBytes: () => logBytesOf(storage), indexBytes: storage.indexBytes }
  return { rate, disks, directory, view, survey: disks, backfillRate: () => rate.backfillRate() }
}

function profileOf({ nodeId, nodeIp, zone, metaAddrs, roles, cluster, engine, meta }: Config, alarms: Alarms) {
  const address = metaAddrs.find(({ node }) => node === nodeId)?.address
  return {
    self: nodeId,
    roles,
    machine: address === undefined ? nodeIp : hostOf(address),
    zone: zone || undefined,
    keepsAll: engine.keepAll,
    metaReplicas: meta.replicas,
    isFull: () => alarms.raised.some(({ name }) => name === 'disk'),
    replaceAfterMs: () => cluster.replaceAfter,
  }
}

const composeTable = (config: Config, { tables, logDirectory, shards }: MetaService, { guard }: PlacementLinks): PlacementTable =>
  new PlacementTable(tables, logDirectory, {
    initial: [...metaGroups(config), ...initialStripes(config)],
    splitGroups: {
      upToDate: () => shards.catalogue.upToDate(),
      watch: async (added) => {
        await shards.load()
        await shards.catalogue.watch(({ kind, ordinal, founders }) =>
          added({ id: GROUP[kind] + ordinal, kind: 'meta', pool: 'meta', founders }),
        )
      },
    },
    firstLogGroup: GROUP.log,
    poolOf,
    clusterId: () => guard?.peers.lineage.clusterId ?? config.clusterName,
  })

/** Topics are hashed evenly over the stripes of one storage type and set, so those stripes are equally large. */
export const stripePool = (storage: string, set = String(STRIPE_REPLICAS)): string => `${storage} stripes of ${set}`

function poolOf({ storage, topic }: CataloguedLog): string {
  if (isQueueLogName(topic)) return 'queue logs'
  const set = stripeNamed(topic)?.set
  return set === undefined ? storage : stripePool(storage, set)
}

const range = (first: number, length: number): readonly number[] => Array.from({ length }, (_, at) => first + at)

const metaGroups = ({ meta }: Config): readonly KnownGroup[] =>
  [...range(GROUP.offset, meta.offsetGroups), ...range(GROUP.data, meta.dataGroups)].map((id) => ({ id, kind: 'meta', pool: 'meta' }))

/** Empty on a meta-only node, whose `engine.stripes` need not match the cluster's. */
const initialStripes = ({ roles, engine: { stripes } }: Config): readonly KnownGroup[] =>
  STORAGE_TYPES.flatMap((storage, at) => {
    const ids = storage === 'memory' || !hasLogs(roles) ? [] : range(GROUP.log + at * stripes, stripes)
    return ids.map((id) => ({ id, kind: 'log', pool: stripePool(storage), isInitialStripe: true }))
  })
