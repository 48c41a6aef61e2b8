// SPDX-License-Identifier: Apache-2.0
// Cluster health checks: lost quorum, under-replication, quorums within a zone, broken links and clock skew.
import { type Alarms, summarize } from '#base/alarms'
import { groupBy } from '#base/collection/group-by'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { HealthCheck } from './health-monitor.ts'

export interface ReplicatedGroup {
  readonly kind: 'metadata' | 'offset' | 'data' | 'log'
  /** The leader's node id, or 0 if unknown. */
  readonly leader: number
  /** Members that are unreachable or lagging. Only the leader reports them. */
  readonly absent: readonly number[]
}

const REPLACE = 'start the nodes that are down, or replace them'
const RESTART = 'start the node with its disk, or discard such logs with robustmq ctl cluster remove NODE --lose-messages'

export function replicationCheck(
  alarms: Alarms,
  groups: () => readonly ReplicatedGroup[],
  engineShortage?: () => string | undefined,
  unavailableLogs?: () => readonly string[],
): HealthCheck {
  return () => {
    const all = groups()
    const leaderless = all.filter(({ leader }) => leader === 0)
    const underReplicated = all.filter(({ absent }) => absent.length > 0)
    const nodes = [...new Set(underReplicated.flatMap(({ absent }) => absent))].sort((a, b) => a - b)
    const problems = [
      ...(leaderless.length > 0 ? [`no quorum for ${describeGroups(leaderless)}`] : []),
      ...(underReplicated.length > 0
        ? [`node ${nodes.join(', ')} is unreachable or lagging, leaving ${describeGroups(underReplicated)} under-replicated`]
        : []),
    ]
    const unavailable = summarize(unavailableLogs?.() ?? [])
    const remedy = unavailable === undefined ? REPLACE : RESTART
    if (unavailable !== undefined) problems.push(unavailable)
    alarms.report('replicas', problems.length === 0 ? engineShortage?.() : `${problems.join('; ')}: ${remedy}`)
  }
}

/** `led` are the groups that this node leads. A group with one voter cannot survive the loss of its zone by any placement. */
export function zoneQuorumCheck(
  alarms: Alarms,
  led: () => readonly { readonly kind: ReplicatedGroup['kind']; readonly voters: readonly number[] }[],
  zoneOf: (node: number) => string | undefined,
): HealthCheck {
  const zoneWithQuorum = (voters: readonly number[]): string | undefined => {
    const zones = voters.length > 1 ? voters.map(zoneOf) : []
    return zones.find((zone) => zone !== undefined && 2 * zones.filter((other) => other === zone).length > voters.length)
  }
  return () => {
    const byZone = groupBy(led(), ({ voters }) => zoneWithQuorum(voters))
    const held = summarize(
      [...byZone].flatMap(([zone, groups]) => (zone === undefined ? [] : `zone "${zone}" holds a quorum of ${describeGroups(groups)}`)),
    )
    alarms.report('zone_quorum', held && `${held}: spread the engines and the metadata voters over at least three zones`)
  }
}

function describeGroups(groups: readonly Pick<ReplicatedGroup, 'kind'>[]): string {
  const logs = groups.filter(({ kind }) => kind === 'log').length
  const parts = [
    ...(logs > 0 ? [`${logs} ${logs === 1 ? 'log' : 'logs'}`] : []),
    ...(groups.length > logs ? [`${groups.length - logs} metadata ${groups.length - logs === 1 ? 'group' : 'groups'}`] : []),
  ]
  return parts.join(' and ')
}

/** `relays` maps each peer that has no direct link to the node that relays for it. */
export function linkCheck(alarms: Alarms, relays: () => ReadonlyMap<number, number>): HealthCheck {
  return () => {
    const relayed = [...relays()].map(([peer, relay]) => `node ${peer} is reached only through node ${relay}`)
    alarms.report(
      'link',
      relayed.length === 0 ? undefined : `${relayed.join('; ')}: check the network, the firewall and the node's address`,
    )
  }
}

/** Clocks are compared once in this many checks. */
const COMPARE_EVERY = 10
/** Sessions, expiry and tokens have a resolution of seconds, so smaller skew is harmless. */
const SKEW_RAISE_MS = 2_000
const SKEW_CLEAR_MS = 1_000

export function clockSkewCheck(alarms: Alarms, nodes: ClusterQueries, clock: Clock): HealthCheck {
  const clocks = nodes.share('clock', { read: async () => clock.realtime() })
  let checks = 0
  let isSkewed = false
  const compare = async (): Promise<void> => {
    const startedMs = clock.realtime()
    const { answers } = await clocks.all('read', [])
    const endedMs = clock.realtime()
    const others = answers.filter(({ node }) => node !== nodes.self)
    if (others.length === 0) return
    const skewed = others
      .map(({ node, value }) => ({ node, aheadMs: value > endedMs ? value - endedMs : Math.min(0, value - startedMs) }))
      .filter(({ aheadMs }) => Math.abs(aheadMs) >= (isSkewed ? SKEW_CLEAR_MS : SKEW_RAISE_MS))
    isSkewed = skewed.length > 0
    const named = skewed.map(
      ({ node, aheadMs }) => `node ${node} is ${(Math.abs(aheadMs) / 1000).toFixed(1)} s ${aheadMs > 0 ? 'ahead' : 'behind'}`,
    )
    alarms.report('clock', isSkewed ? `clock skew relative to this node: ${named.join(', ')}; synchronize all nodes with NTP` : undefined)
  }
  return () => {
    if (checks++ % COMPARE_EVERY !== 0) return
    void compare().catch((error: unknown) => {
      // The next comparison retries.
      if (!isPlatformError(error)) throw error
    })
  }
}
