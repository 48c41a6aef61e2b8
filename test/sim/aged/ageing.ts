// SPDX-License-Identifier: Apache-2.0
// Ages an installation that has been set up: ends its processes at a moment when all replicas agree, and rewrites their data. Probes then
// report each stored counter that crosses the limit.
import { groupBy } from '#base/collection/group-by'
import type { Component } from '#base/component'
import { EngineService } from '#engine'
import { type GroupId, type GroupStatus, RaftHost } from '#raft'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { StripeMachine } from '../../../src/engine/log/stripe-machine.ts'
import type { DataCopy } from '../cluster/cluster-node.ts'
import { NodeTime } from '../cluster/node-time.ts'
import type { SimProbe } from '../port/probe.ts'
import type { SortedMap } from '../port/sorted-map.ts'
import { Incarnation } from '../world/incarnation.ts'
import { SimFailure, type World } from '../world/world.ts'
import type { Age } from './age.ts'
import { ageData, countersOf } from './stored-counters.ts'

const AGREEMENT_MS_MAX = 120_000
const POLL_MS = 50
const WATCH_MS = 500

export interface AgeingNode {
  /** The components of the node's running process. */
  readonly components: readonly Component[]
  readonly stored: SortedMap
  copyData(): DataCopy
  preload(stored: SortedMap, disk: DataCopy['disk']): void
}

export interface AgeingTarget {
  readonly world: World
  readonly probe: SimProbe
  readonly nodes: readonly AgeingNode[]
  /** Ends all processes, and keeps them down. */
  halt(): Promise<void>
}

interface Replica extends GroupStatus {
  readonly node: AgeingNode
}

/** Leaves the nodes down. Resolves with the aged groups: all but logs that have records. */
export async function ageInstallation(target: AgeingTarget, age: Age): Promise<ReadonlySet<GroupId>> {
  const { world, nodes } = target
  const isReady = (): boolean => nodes.every(({ components }) => components.length > 0) && haveAgreed(nodes.flatMap(replicasOf))
  for (const deadlineMs = world.nowMs + AGREEMENT_MS_MAX; !isReady(); await world.runFor(POLL_MS)) {
    if (world.nowMs > deadlineMs) throw new SimFailure(`the replicas do not agree within ${AGREEMENT_MS_MAX} ms, and cannot be aged`)
    // A log stores its applied index only with a change.
    for (const machine of nodes.flatMap(logsOf)) machine.persist().catch((error: unknown) => world.fail(error))
  }
  const replicas = nodes.flatMap(replicasOf)
  const groups = new Set(replicas.map(({ id }) => id))
  for (const { id, node } of replicas) if ((countersOf(node.stored, id)['position'] ?? 0) > 0) groups.delete(id)
  await target.halt()
  const clock = new NodeTime(1, 0, 0).clock(world, new Incarnation(0, 1), world.random.stream('ageing'))
  for (const node of nodes) {
    const { disk, stored } = node.copyData()
    const data = { disk: disk.clone({}), stored }
    // A replica that is empty, or was being added or deleted, stays behind like one whose node was down.
    const own = replicas.filter((replica) => replica.node === node && groups.has(replica.id)).map(({ id }) => id)
    await world.runUntil(ageData(data, clock, age, new Set(own)))
    node.preload(data.stored, data.disk)
  }
  watchCrossings(target, age, groups)
  return groups
}

function logsOf({ components }: AgeingNode): readonly StripeMachine[] {
  const machines = components.find((component) => component instanceof EngineService)?.machines() ?? []
  return machines.flatMap(({ machine }) => (machine instanceof StripeMachine && machine.stored !== undefined ? [machine] : []))
}

/** Without empty replicas and in-memory logs. */
function replicasOf(node: AgeingNode): readonly Replica[] {
  const stored = new Set(logsOf(node).map(({ log }) => GROUP.log + log))
  const groups = node.components.find((component) => component instanceof RaftHost)?.groups() ?? []
  return groups.filter(({ id, lastIndex }) => lastIndex > 0 && (id < GROUP.log || stored.has(id))).map((status) => ({ ...status, node }))
}

/** Whether every group has a leader, and all replicas have stored the state after its last entry. */
const haveAgreed = (replicas: readonly Replica[]): boolean =>
  [...groupBy(replicas, ({ id }) => id).values()].every((copies) => {
    const leader = copies.find(({ role }) => role === 'leader')
    return copies.every(
      ({ id, term, lastIndex, node }) =>
        term === leader?.term && lastIndex === leader.lastIndex && countersOf(node.stored, id).index === lastIndex,
    )
  })

function watchCrossings(target: AgeingTarget, age: Age, groups: ReadonlySet<GroupId>): void {
  const { world, probe } = target
  for (const { stored } of target.nodes)
    for (const group of groups)
      for (const [counter, value] of Object.entries(countersOf(stored, group))) {
        const name = age.probeOf(counter !== 'index' ? counter : group < GROUP.log ? 'meta-index' : 'log-index')
        const isCrossed = counter === 'topic-id' ? age.isCrossedBy(value - 1) : value > age.limit
        if (isCrossed && !probe.counts().has(name)) probe.reached(name)
      }
  world.schedule('check', undefined, WATCH_MS, () => watchCrossings(target, age, groups))
}
