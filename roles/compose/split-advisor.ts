// SPDX-License-Identifier: Apache-2.0
// Composes the alarm that advises a split. Only cluster members have it, since a split needs another node to help.
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type EngineService, stripeLoadProbe } from '#engine'
import { type ClusterGroups, type GroupSplits, metaLoadProbe, type NodeProfiles, SplitAdvisor } from '#meta'
import type { RaftHost } from '#raft'
import type { NodeView } from '../wiring/admin.ts'
import { GROUP } from '../wiring/group-ids.ts'

interface AdvisedNode {
  readonly host: RaftHost
  readonly metaGroups: ClusterGroups
  readonly engine: EngineService | undefined
  readonly splits: GroupSplits
  readonly nodes: ClusterQueries
}

/** Empty without a process of its own, whose CPU time could be read. */
export function composeSplitAdvisor(
  ports: Ports,
  { nodeId, roles }: Config,
  { process }: NodeView,
  profiles: NodeProfiles,
  { host, metaGroups, engine, splits, nodes }: AdvisedNode,
): readonly Component[] {
  if (process === undefined) return []
  const led = () =>
    metaGroups.led.map(({ id, signal }) => ({ id, signal, kind: id < GROUP.data ? ('offset' as const) : ('data' as const) }))
  const stripes = engine === undefined ? [] : [stripeLoadProbe(engine.measuredLogs, GROUP.log, (group) => host.isLeader(group))]
  return [
    new SplitAdvisor(ports, splits, nodes, {
      cpuSeconds: process.cpu.seconds,
      probes: [metaLoadProbe(led), ...stripes],
      mayLead: (kind) => roles.includes(kind === 'stripes' ? 'engine' : 'meta') && profiles.mayLead(nodeId),
    }),
  ]
}
