// SPDX-License-Identifier: Apache-2.0
// What can go wrong between nodes: copies of logs and metadata are missing, a link is down, or clocks disagree.
import type { Alarms } from '#base/alarms'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { EveryNode } from '#contract/client/cluster/every-node'
import type { Look } from './health-watch.ts'

export interface ReplicatedGroup {
  readonly kind: 'metadata' | 'offset' | 'data' | 'log'
  /** 0 while none is known. */
  readonly leader: number
  /** Told by the leader: members that do not answer, or lag behind. */
  readonly absent: readonly number[]
}

export function lookAtReplicas(alarms: Alarms, groups: () => readonly ReplicatedGroup[], engineShortage?: () => string | undefined): Look {
  return () => {
    const all = groups()
    const leaderless = all.filter(({ leader }) => leader === 0)
    const short = all.filter(({ absent }) => absent.length > 0)
    const nodes = [...new Set(short.flatMap(({ absent }) => absent))].sort((a, b) => a - b)
    const problems = [
      ...(leaderless.length > 0 ? [`no majority of the nodes is reached for ${counted(leaderless)}`] : []),
      ...(short.length > 0 ? [`node ${nodes.join(', ')} does not answer or lags behind, so copies are missing of ${counted(short)}`] : []),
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
    ...(groups.length > logs ? [`${groups.length - logs} of the metadata`] : []),
  ]
  return parts.join(' and ')
}

/** `relays`: the relay of each peer that is not reached directly. */
export function lookAtLinks(alarms: Alarms, relays: () => ReadonlyMap<number, number>): Look {
  return () => {
    const detours = [...relays()].map(([peer, relay]) => `node ${peer} is reached only through node ${relay}`)
    alarms.tell('link', detours.length === 0 ? undefined : `${detours.join('; ')}: check the network, the firewall and the node's address`)
  }
}

/** Looks between two comparisons of clocks. */
const COMPARE_EVERY = 10
/** Sessions, expiries and logins count in seconds. */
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
      ({ node, aheadMs }) => `that of node ${node} is ${(Math.abs(aheadMs) / 1000).toFixed(1)} s ${aheadMs > 0 ? 'ahead' : 'behind'}`,
    )
    alarms.tell(
      'clock',
      isApart ? `the clocks of the nodes disagree: ${named.join(', ')} of the one here; let NTP set all of them` : undefined,
    )
  }
  return () => {
    if (looks++ % COMPARE_EVERY !== 0) return
    void compare().catch((error: unknown) => {
      // A node that cannot answer now is asked again.
      if (!isPlatformError(error)) throw error
    })
  }
}
