// SPDX-License-Identifier: Apache-2.0
// Composes replica placement and leader balancing.
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { isBrokerNode } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { Founders } from '#contract/client/cluster/group-routes'
import type { MetaAdminClient } from '#contract/client/meta-admin-client'
import { STRIPE_REPLICAS } from '#engine'
import { BrokerNodes, LogReadiness, type MetaService, PlacedRoutes, ReplicaPlanner, StripeBootstrap } from '#meta'
import {
  type GroupMembers,
  LeaderBalancer,
  MembershipReconciler,
  type RaftGroup,
  type RaftHost,
  type ReplicaModes,
  roundRobin,
} from '#raft'
import { GROUP } from '../wiring/group-ids.ts'

/** `founders` must be identical on every founder. The routes are empty until `Placement.routes` has started. */
export function composeRoutes({ nodeId, roles }: Config, host: RaftHost, founders: readonly number[]): PlacedRoutes {
  const foundersOf = (group: number): Founders => {
    if (group < GROUP.log) return { voters: founders, learners: [] }
    // After the first start a missing stripe begins empty, because it may have been bootstrapped elsewhere since.
    if (!host.isFirstStart || !roles.includes('engine')) return { voters: [], learners: [] }
    const first = (group - GROUP.log) % founders.length
    const rotated = [...founders.slice(first), ...founders.slice(0, first)]
    return { voters: rotated.slice(0, STRIPE_REPLICAS), learners: rotated.slice(STRIPE_REPLICAS) }
  }
  return new PlacedRoutes({ self: nodeId, isLog: (group) => group >= GROUP.log, foundersOf })
}

export interface PlacedGroups {
  readonly routes: PlacedRoutes
  /** The local replicas of the metadata groups. The first is the root group. */
  readonly meta: () => readonly RaftGroup[]
  /** The local replicas of the shared logs, which are created with the cluster. */
  readonly stripes: () => readonly RaftGroup[]
  /** Queries another node's view of its groups. */
  readonly statusOf: (node: number) => ReturnType<MetaAdminClient['status']>
  /** The groups of all current logs. */
  readonly logs: () => readonly RaftGroup[]
  /** A log's target number of voters. */
  readonly votesMax: (group: number) => number
  readonly holdings: ReplicaModes
  /** Overrides the delay before a surplus replica is demoted, for the simulator. */
  readonly spareAfterMs?: number | undefined
}

export interface Placement {
  /** Loads the routes. Starts after the Raft host, and before any replica but the root's is opened. */
  readonly routes: Component
  /** Components that must run before the node is ready. */
  readonly early: readonly Component[]
  /** Components that start after the metadata service. */
  readonly late: readonly Component[]
  readonly nodes: Pick<MetaAdminClient, 'admitBroker' | 'drain'>
  /** The engines that may vote in a new log, and the other nodes that follow it. */
  readonly logHosts: () => GroupMembers
  /** A member that has not reported its roles counts as having all. */
  readonly rolesOf: (node: number) => readonly string[]
  /** Why the logs have fewer copies than the size of the cluster suggests, if they do. */
  readonly engineShortage: () => string | undefined
  /** Engines whose disks are nearly full. */
  readonly fullNodes: () => readonly number[]
  /** Removes a broker-only node that has exited. */
  readonly dismiss: (node: number) => Promise<void>
  /** True once this broker-only node has announced that it is leaving. */
  readonly isLeaving: () => boolean
}

export function composePlacement(
  ports: Ports,
  { nodeId, roles, cluster, engine }: Config,
  { tables, members }: MetaService,
  liveness: ClusterLiveness,
  alarms: Alarms,
  { routes, meta, stripes, statusOf, logs, votesMax, holdings: modes, spareAfterMs }: PlacedGroups,
  isWorker: boolean,
): Placement {
  const [metadata] = meta() as readonly [RaftGroup, ...RaftGroup[]]
  const lives = { incarnations: () => members.incarnations(), isFenced: liveness.isFenced.bind(liveness) }
  const duties = new ReplicaPlanner(ports, tables, lives, {
    self: nodeId,
    roles,
    keepsAll: engine.keepAll,
    isFull: () => alarms.raised.some(({ name }) => name === 'disk'),
    conf: () => metadata.status().conf,
    leads: () => metadata.isLeader,
    replaceAfterMs: () => cluster.replaceAfter,
  })
  const followed = () => meta().filter((group) => group === metadata || routes.includesBrokers(group.id))
  const brokers = new BrokerNodes(ports, nodeId, tables, members, lives, statusOf, followed, !isWorker)
  const bootstrap = { self: nodeId, stripes, votesMax, statusOf, members: () => duties.memberRoles() }
  return {
    routes: routes.follow(ports.clock, {
      load: () => duties.load(),
      clusterVersion: async () => (await members.members()).clusterVersion,
      hostsOf: (group) =>
        group < GROUP.log
          ? roundRobin(metadata.status().conf.voters, group)
          : (duties.placesOf(group, votesMax(group))?.fullReplicas ?? []),
      fingerprint: () => JSON.stringify([metadata.status().conf, duties.memberRoles(), [...duties.drained]]),
    }),
    early: [
      new LeaderBalancer(ports, nodeId, () => [...meta(), ...logs()], duties),
      new MembershipReconciler(ports, {
        groups: () => [...meta().filter((group) => group !== metadata && !routes.includesBrokers(group.id)), ...logs()],
        placementOf: (group) => placesOf(group, duties, { meta, votesMax, routes }),
        modes,
        spareAfterMs,
      }),
    ],
    late: [
      duties,
      brokers,
      new LogReadiness(ports, stripes, bootstrap.members),
      ...(roles.includes('engine') ? [new StripeBootstrap(ports, tables, bootstrap)] : []),
    ],
    nodes: {
      admitBroker: (address) => brokers.admit(address),
      drain: (node, isDrained) => (isDrained ? duties.drain(node) : duties.undrain(node)),
    },
    logHosts: () => duties.logHosts(),
    rolesOf: (node) => duties.rolesOf(node),
    engineShortage: () => duties.engineShortage(),
    fullNodes: () => duties.fullEngines(),
    dismiss: (node) => brokers.dismiss(node),
    isLeaving: () => brokers.isLeaving,
  }
}

function placesOf(
  group: number,
  duties: ReplicaPlanner,
  { meta, votesMax, routes }: Pick<PlacedGroups, 'meta' | 'votesMax' | 'routes'>,
): ReturnType<ReplicaPlanner['placesOf']> {
  const conf =
    group < GROUP.log
      ? meta()
          .find(({ id }) => id === group)
          ?.status().conf
      : undefined
  const places = conf
    ? { candidates: conf.voters, votesMax: conf.voters.length, followers: conf.learners }
    : duties.placesOf(group, votesMax(group))
  return places && { ...places, followers: places.followers.filter((node) => !isBrokerNode(node) || routes.includesBrokers(group)) }
}
