// SPDX-License-Identifier: Apache-2.0
// Cluster health checks: lost quorum, under-replication, broken links and clock skew.
import type { Alarms } from '#base/alarms'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { EveryNode } from '#contract/client/cluster/every-node'
import type { Look } from './health-watch.ts'

export interface ReplicatedGroup {
  readonly kind: 'metadata' | 'offset' | 'data' | 'log'
  /** The leader's node id, or 0 if unknown. */
  readonly leader: number
  /** Members that are unreachable or lagging. Only the leader reports them. */
  readonly absent: readonly number[]
}

export function lookAtReplicas(alarms: Alarms, groups: () => readonly ReplicatedGroup[], engineShortage?: () => string | undefined): Look {
  return () => {
    const all = groups()
    const leaderless = all.filter(({ leader }) => leader === 0)
    const short = all.filter(({ absent }) => absent.length > 0)
    const nodes = [...new Set(short.flatMap(({ absent }) => absent))].sort((a, b) => a - b)
    const problems = [
      ...(leaderless.length > 0 ? [`no quorum for ${counted(leaderless)}`] : []),
      ...(short.length > 0 ? [`node ${nodes.join(', ')} is unreachable or lagging, leaving ${counted(short)} under-replicated`] : []),
    ]
    alarms.tell(
      'replicas',
      problems.length === 0 ? engineShortage?.() : `${problems.join('; ')}: start the nodes that are down, or replace them`,
    )
  }
}

function counted(groups: readonly ReplicatedGroup[]): string {
  const logs = groups.filter(({ kind }) => kind === 'log').length
  const parts = [
    ...(logs > 0 ? [`${logs} ${logs === 1 ? 'log' : 'logs'}`] : []),
    ...(groups.length > logs ? [`${groups.length - logs} metadata ${groups.length - logs === 1 ? 'group' : 'groups'}`] : []),
  ]
  return parts.join(' and ')
}

/** `relays` maps each peer that has no direct link to the node that relays for it. */
export function lookAtLinks(alarms: Alarms, relays: () => ReadonlyMap<number, number>): Look {
  return () => {
    const detours = [...relays()].map(([peer, relay]) => `node ${peer} is reached only through node ${relay}`)
    alarms.tell('link', detours.length === 0 ? undefined : `${detours.join('; ')}: check the network, the firewall and the node's address`)
  }
}

/** Clocks are compared once in this many checks. */
const COMPARE_EVERY = 10
/** Sessions, expiry and tokens have a resolution of seconds, so smaller skew is harmless. */
const APART_MS = 2_000
const TOGETHER_MS = 1_000

export function lookAtClocks(alarms: Alarms, nodes: EveryNode, clock: Clock): Look {
  const clocks = nodes.share('clock', { read: async () => clock.realtime() })
  let looks = 0
  let isApart = false
  const compare = async (): Promise<void> => {
    const beganMs = clock.realtime()
    const { answers } = await clocks.all('read', [])
    const endedMs = clock.realtime()
    const others = answers.filter(({ node }) => node !== nodes.self)
    if (others.length === 0) return
    const apart = others
      .map(({ node, value }) => ({ node, aheadMs: value > endedMs ? value - endedMs : Math.min(0, value - beganMs) }))
      .filter(({ aheadMs }) => Math.abs(aheadMs) >= (isApart ? TOGETHER_MS : APART_MS))
    isApart = apart.length > 0
    const named = apart.map(
      ({ node, aheadMs }) => `node ${node} is ${(Math.abs(aheadMs) / 1000).toFixed(1)} s ${aheadMs > 0 ? 'ahead' : 'behind'}`,
    )
    alarms.tell('clock', isApart ? `clock skew relative to this node: ${named.join(', ')}; synchronize all nodes with NTP` : undefined)
  }
  return () => {
    if (looks++ % COMPARE_EVERY !== 0) return
    void compare().catch((error: unknown) => {
      // The next comparison retries.
      if (!isPlatformError(error)) throw error
    })
  }
}
