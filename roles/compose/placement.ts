// SPDX-License-Identifier: Apache-2.0
// Which node has which group, and who leads it.
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { ClusterStanding } from '#contract/client/cluster/cluster-standing'
import type { MetaAdminClient } from '#contract/client/meta-admin-client'
import { BrokerNodes, LogReadiness, type MetaService, NodeDuties, StripeBootstrap } from '#meta'
import { type GroupMembers, LeaderSpread, MemberMatch, type RaftGroup, type ReplicaHoldings } from '#raft'

export interface PlacedGroups {
  /** Of the metadata: the first one is that which all others follow. */
  readonly meta: readonly RaftGroup[]
  /** The logs that every cluster has from the beginning. */
  readonly stripes: readonly RaftGroup[]
  /** The groups as another node sees them. */
  readonly statusOf: (node: number) => ReturnType<MetaAdminClient['status']>
  /** Those of now. */
  readonly logs: () => readonly RaftGroup[]
  /** How many nodes are to vote in a log. */
  readonly votesMax: (group: number) => number
  readonly holdings: ReplicaHoldings
  /** Shorter in the simulator than in production. */
  readonly spareAfterMs?: number | undefined
}

export interface Placement {
  /** They do their work whether the node serves or not. */
  readonly early: readonly Component[]
  /** They need the metadata. */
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
  /** Lets go of a node without data that has ended. */
  readonly dismiss: (node: number) => Promise<void>
  /** This node, which has no data, has taken leave of the others. */
  readonly isLeaving: () => boolean
}

export function composePlacement(
  ports: Ports,
  { nodeId, roles, cluster, engine }: Config,
  { tables, members }: MetaService,
  standing: ClusterStanding,
  alarms: Alarms,
  { meta, stripes, statusOf, logs, votesMax, holdings, spareAfterMs }: PlacedGroups,
  isWorker: boolean,
): Placement {
  const [metadata] = meta as readonly [RaftGroup, ...RaftGroup[]]
  const lives = { lives: () => members.lives(), isFenced: standing.isFenced.bind(standing) }
  const duties = new NodeDuties(ports, tables, lives, {
    self: nodeId,
    roles,
    keepsAll: engine.keepAll,
    isFull: () => alarms.raised.some(({ name }) => name === 'disk'),
    conf: () => metadata.status().conf,
    leads: () => metadata.leads,
    replaceAfterMs: () => cluster.replaceAfter,
  })
  const brokers = new BrokerNodes(ports, nodeId, tables, members, lives, statusOf, meta, !isWorker)
  const bootstrap = { self: nodeId, stripes, votesMax, statusOf, members: () => duties.memberRoles() }
  return {
    early: [
      new LeaderSpread(ports, nodeId, () => [...meta, ...logs()], duties),
      new MemberMatch(ports, { groups: logs, placesOf: (group) => duties.placesOf(group, votesMax(group)), holdings, spareAfterMs }),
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
