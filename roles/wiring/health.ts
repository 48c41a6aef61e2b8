// SPDX-License-Identifier: Apache-2.0
// Composes the health checks, alarm webhook and alarm route that every node runs.
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { ApiRoute } from '#contract/http/route'
import type { RaftHost } from '#raft'
import {
  AlarmWebhook,
  alarmRoute,
  clockSkewCheck,
  HealthMonitor,
  linkCheck,
  openFilesCheck,
  replicationCheck,
  stallCheck,
  zoneQuorumCheck,
} from '#server'
import type { AdminView } from './admin.ts'
import { groupKind } from './group-ids.ts'

export interface HealthComponents {
  readonly components: readonly Component[]
  readonly routes: readonly ApiRoute[]
}

interface WatchedNode extends Pick<AdminView, 'descriptors' | 'connections'> {
  /** Those that may have alarms of their own. */
  readonly components: readonly Component[]
  /** Absent on a single node. */
  readonly engineShortage?: () => string | undefined
  readonly unavailableLogs?: () => readonly string[]
  readonly zoneOf?: (node: number) => string | undefined
  /** Whether the local replica is joining or leaving its group, and so says nothing about the quorum. */
  readonly isMoving?: (group: number) => boolean
}

export function composeHealth(
  ports: Ports,
  config: Config,
  alarms: Alarms,
  nodes: ClusterQueries,
  { descriptors, connections, components, engineShortage, unavailableLogs, zoneOf, isMoving }: WatchedNode,
  host: RaftHost,
  relays: () => ReadonlyMap<number, number> = () => new Map(),
): HealthComponents {
  const { clock, network } = ports
  const groups = () =>
    host
      .groups()
      .filter(({ id, leader }) => leader !== 0 || isMoving?.(id) !== true)
      .map(({ id, leader, absent }) => ({ kind: groupKind(id), leader, absent }))
  const led = () => host.groups().flatMap(({ id, role, conf }) => (role === 'leader' ? { kind: groupKind(id), voters: conf.voters } : []))
  const capacities = () => [...(descriptors === undefined ? [] : [descriptors()]), { used: connections(), max: network.channelsMax }]
  const watch = new HealthMonitor(clock, alarms, [
    stallCheck(alarms),
    openFilesCheck(alarms, capacities),
    replicationCheck(alarms, groups, engineShortage, unavailableLogs),
    ...(zoneOf === undefined ? [] : [zoneQuorumCheck(alarms, led, zoneOf)]),
    linkCheck(alarms, relays),
    clockSkewCheck(alarms, nodes, clock),
    () => {
      for (const component of components) component.reportAlarms?.(alarms)
    },
  ])
  return { components: [new AlarmWebhook(ports, config, alarms), watch], routes: [alarmRoute(nodes, alarms)] }
}
