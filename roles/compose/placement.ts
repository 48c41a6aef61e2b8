// SPDX-License-Identifier: Apache-2.0
// Composes replica placement and leader balancing.
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { MetaAdminClient } from '#contract/client/meta-admin-client'
import { BrokerNodes, LogReadiness, type MetaService, ReplicaPlanner, StripeBootstrap } from '#meta'
import { type GroupMembers, LeaderBalancer, MembershipReconciler, type RaftGroup, type ReplicaModes } from '#raft'

export interface PlacedGroups {
  /** The metadata groups. The first is the root group, whose membership all others follow. */
  readonly meta: readonly RaftGroup[]
  /** The shared logs, created with the cluster. */
  readonly stripes: readonly RaftGroup[]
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
  { meta, stripes, statusOf, logs, votesMax, holdings: modes, spareAfterMs }: PlacedGroups,
  isWorker: boolean,
): Placement {
  const [metadata] = meta as readonly [RaftGroup, ...RaftGroup[]]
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
  const brokers = new BrokerNodes(ports, nodeId, tables, members, lives, statusOf, meta, !isWorker)
  const bootstrap = { self: nodeId, stripes, votesMax, statusOf, members: () => duties.memberRoles() }
  return {
    early: [
      new LeaderBalancer(ports, nodeId, () => [...meta, ...logs()], duties),
      new MembershipReconciler(ports, {
        groups: logs,
        placementOf: (group) => duties.placesOf(group, votesMax(group)),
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
