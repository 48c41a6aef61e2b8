// SPDX-License-Identifier: Apache-2.0
// Admin routes for node status, the cluster's node list and the log level.

import * as z from 'zod'
import type { Source } from '#base/config/config-error'
import type { EffectiveSetting } from '#base/config/text/render'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { LogLevel } from '#base/port/logger'
import { formatRfc3339 } from '#base/text/rfc3339'
import { BUILD, VERSION } from '#base/version'
import type { ResolveConfig } from '#contract/change/config-change'
import type { AuditRecorder } from '#contract/client/audit'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { KnownNode } from '#contract/client/meta-admin-client'
import { type ApiRoute, MISSING_NODES, missingIn, route, TIME } from '#contract/http/route'
import { type TrafficSplit, totalOf } from '#contract/http/traffic'
import type { ConfigTarget } from '../config/runtime-config.ts'
import type { DescriptorUsage } from '../health/process-checks.ts'
import type { CpuUsage, NodeResources } from '../history/node-history.ts'

/** Process-level state and controls that the admin API exposes. */
export interface ProcessView {
  /** Has the reloads of the configuration recorded from now on. */
  readonly auditReloads?: (audit: AuditRecorder) => void
  /** The git commit of the program, if known. */
  readonly commit?: string | undefined
  readonly startedMs: number
  readonly cpu: CpuUsage
  /** Where the chart history is saved. */
  readonly historyDisk: Disk
  readonly addresses: () => readonly string[]
  readonly settings: () => readonly EffectiveSetting[]
  readonly sourceOf: (path: string) => Source['kind'] | undefined
  readonly config: ConfigTarget
  readonly resolveConfig: ResolveConfig
  readonly logLevel: () => LogLevel
  readonly setLogLevel: (level: LogLevel) => void
}

/** This node's view of a Raft group that it belongs to. */
export interface RaftGroupReport {
  readonly id: number
  readonly kind: 'metadata' | 'offset' | 'data' | 'log'
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader'
  readonly term: number
  /** The leader's node id, or 0 if unknown. */
  readonly leader: number
  readonly commit: number
  readonly applied: number
  readonly voters: readonly number[]
  readonly learners: readonly number[]
}

export interface NodeInfo extends Omit<ProcessView, 'settings' | 'sourceOf' | 'config' | 'cpu' | 'historyDisk'> {
  readonly nodeId: number
  readonly clusterName: string
  readonly roles: readonly string[]
  /** '' for none. */
  readonly zone?: string
  readonly unready: () => readonly string[]
  readonly warnings: () => readonly string[]
  readonly raftGroups: () => readonly RaftGroupReport[]
  /** The number of MQTT connections. */
  readonly connections: () => number
  /** Undefined on a meta-only node. */
  readonly traffic?: { byProtocol(): TrafficSplit } | undefined
  readonly resources: () => NodeResources | undefined
  readonly descriptors?: () => DescriptorUsage
  /** What the cluster knows about its members. Absent on a standalone node. */
  readonly members?: (() => Promise<readonly (KnownNode & { readonly zone: string | undefined })[]>) | undefined
  /** The size of the local replicas of logs. */
  readonly logBytes?: (() => number) | undefined
  /** The disk space of their indexes. */
  readonly indexBytes?: (() => Promise<number>) | undefined
}

/** A second query tells a node that is slow from one where nothing listens. */
const PROBE_MS = 1_000

const RAFT_GROUP = z
  .object({
    id: z.number().int(),
    kind: z
      .enum(['metadata', 'offset', 'data', 'log'])
      .describe('"metadata", "offset" and "data" hold sessions, cursors and other metadata; "log" holds messages.'),
    role: z.enum(['leader', 'follower', 'candidate', 'preCandidate']).describe('Role of this node in the group.'),
    term: z.number().int(),
    leader: z.number().int().nullable().describe('Node id of the leader; null if unknown.'),
    commit: z.number().int().describe('Commit index: the last entry known to be stored by a quorum.'),
    applied: z.number().int().describe('Index of the last entry applied on this node.'),
    voters: z.array(z.number().int()).describe('Voting members.'),
    learners: z.array(z.number().int()).describe('Non-voting members.'),
  })
  .meta({ id: 'RaftGroup' })

const RESOURCES = z
  .object({
    cpuPercent: z.number().describe('Mean over the last ten seconds; 100 is one fully used core.'),
    cpuCores: z.number().int(),
    memoryBytes: z.number().describe('Resident set size.'),
    memoryTotalBytes: z.number().describe('Memory of the machine or container, divided evenly among a node and its workers.'),
    diskUsedBytes: z.number().describe('Space that is not available on the file system of the data directory.'),
    diskTotalBytes: z.number(),
  })
  .meta({ id: 'NodeResources' })

const ZONE = z.string().optional().describe('Availability zone; absent if the node has none.')

const BUILD_ID = z.string().describe('A hash of the sources, which tells apart programs of the same version.')

const COMMIT = z.string().optional().describe('Git commit of the program, with "-dirty" if its sources were modified. Absent if unknown.')

const NODE = z
  .object({
    nodeId: z.number().int(),
    clusterName: z.string(),
    version: z.string(),
    commit: COMMIT,
    build: BUILD_ID,
    roles: z.array(z.string()),
    zone: ZONE,
    startedAt: TIME,
    ready: z.boolean(),
    reasons: z.array(z.string()).describe('Reasons why the node is not ready.'),
    warnings: z.array(z.string()).describe('Conditions that need attention but do not affect readiness.'),
    addresses: z.array(z.string()).describe('Listener addresses, such as "mqtt 127.0.0.1:1883".'),
    resources: RESOURCES.optional(),
    raftGroups: z.array(RAFT_GROUP).describe('Raft groups on this node, sorted by id.'),
  })
  .meta({ id: 'Node' })

const MEMBER = z
  .object({
    nodeId: z.number().int(),
    answers: z
      .boolean()
      .describe('False if the node did not respond within a second; only what the cluster has stored about it is then known.'),
    state: z
      .enum(['up', 'slow', 'down'])
      .describe(
        'A slow node did not respond in time, but the cluster is getting its heartbeats. It counts as down after six silent seconds.',
      ),
    drained: z.enum(['operator', 'outage']).optional().describe('Why the node is drained. Absent if it is in service.'),
    votes: z.number().int().optional().describe('Number of Raft groups in which the node votes. They need it even if it is drained.'),
    version: z.string().optional(),
    commit: COMMIT,
    build: BUILD_ID.optional(),
    logBytes: z.number().int().optional().describe('Uncompressed size of the replicas of logs on the node.'),
    indexBytes: z.number().int().optional().describe('Approximate disk space of their indexes, which `logBytes` leaves out.'),
    roles: z.array(z.string()).optional(),
    zone: ZONE,
    startedAt: TIME.optional(),
    ready: z.boolean().optional(),
    reasons: z.array(z.string()).optional().describe('Reasons why the node is not ready.'),
    warnings: z.array(z.string()).optional().describe('Conditions that need attention but do not affect readiness.'),
    connections: z.number().int().optional().describe('Number of MQTT connections.'),
    totalConnections: z.number().int().optional().describe('Number of connections of all protocols.'),
    groupsLed: z.number().int().optional().describe('Number of Raft groups that the node leads.'),
    groups: z.number().int().optional().describe('Number of Raft groups that the node is a member of.'),
    addresses: z.array(z.string()).optional(),
    resources: RESOURCES.optional(),
    openFiles: z.object({ used: z.number().int(), max: z.number() }).optional().describe('Absent if the system does not report them.'),
  })
  .meta({ id: 'Member' })

const MEMBERS = z.object({ data: z.array(MEMBER).describe('Sorted by id.'), meta: z.object(MISSING_NODES) })

type ListMembers = () => Promise<z.input<typeof MEMBERS>>

const LEVEL = z.object({ level: z.enum(['debug', 'info', 'warn', 'error']) })

export function nodeRoutes(info: NodeInfo, listMembers: ListMembers): readonly ApiRoute[] {
  const { nodeId, clusterName } = info
  const common = { tag: 'Node', isNodeScoped: true } as const
  return [
    route(
      { method: 'get', path: '/nodes', tag: 'Node', summary: 'List all nodes of the cluster', role: 'viewer', reply: MEMBERS },
      listMembers,
    ),
    route({ ...common, method: 'get', path: '/node', summary: 'Show the status of a node', role: 'viewer', reply: NODE }, async () => ({
      nodeId,
      clusterName,
      ...stateOf(info),
      raftGroups: info.raftGroups().map(groupResponse),
    })),
    route({ ...common, method: 'get', path: '/log-level', summary: 'Show the log level', role: 'viewer', reply: LEVEL }, async () => ({
      level: info.logLevel(),
    })),
    route(
      {
        ...common,
        method: 'put',
        path: '/log-level',
        audit: 'repair',
        auditDetails: { before: (read) => read('/log-level') },
        summary: 'Change the log level until the next reload or restart',
        role: 'operator',
        body: LEVEL.strict(),
        reply: LEVEL,
        risk: 'none',
      },
      async ({ body: { level } }) => {
        info.setLogLevel(level)
        return { level }
      },
    ),
  ]
}

/** Also answers the other nodes, so call it once. */
export function memberLister(nodes: ClusterQueries, info: NodeInfo, clock: Clock): ListMembers {
  const reports = nodes.share('reports', {
    show: async () => {
      const groups = info.raftGroups()
      const files = info.descriptors?.()
      const groupsLed = groups.filter(({ role }) => role === 'leader').length
      const totalConnections = totalOf(info.traffic?.byProtocol() ?? {}).connections
      return {
        ...stateOf(info),
        connections: info.connections(),
        totalConnections,
        groupsLed,
        votes: groups.filter(({ voters }) => voters.includes(info.nodeId)).length,
        groups: groups.length,
        logBytes: info.logBytes?.(),
        indexBytes: await info.indexBytes?.(),
        openFiles: files !== undefined && files.used > 0 && Number.isFinite(files.max) ? files : undefined,
      }
    },
  })
  const isSlow = async (node: number): Promise<boolean> => {
    const startedMs = clock.monotonic()
    const report = await reports.at(node, 'show', [], PROBE_MS).catch(ignoreFailure)
    return report !== undefined || clock.monotonic() - startedMs > 0.9 * PROBE_MS
  }
  return async () => {
    const { answers, missing } = await reports.all('show', [])
    const known = new Map((await info.members?.())?.map((member) => [member.node, member]))
    const silent = missing.map(async (node): Promise<z.input<typeof MEMBER>> => {
      const { roles = [], zone, release, commit, build, drained, isAlive = false } = known.get(node) ?? {}
      const state = isAlive && (await isSlow(node)) ? 'slow' : 'down'
      return {
        nodeId: node,
        answers: false,
        state,
        drained,
        ...(roles.length > 0 && { roles: [...roles] }),
        zone,
        ...(release && { version: release }),
        ...(commit && { commit }),
        ...(build && { build }),
      }
    })
    const data = [
      ...answers.map(({ node, value }) => ({
        nodeId: node,
        answers: true,
        state: 'up' as const,
        drained: known.get(node)?.drained,
        ...value,
      })),
      ...(await Promise.all(silent)),
    ]
    return { data: data.sort((a, b) => a.nodeId - b.nodeId), meta: missingIn(missing) }
  }
}

function stateOf({ commit, roles, zone, startedMs, unready, warnings, addresses, resources }: NodeInfo) {
  const reasons = [...unready()]
  return {
    version: VERSION,
    commit,
    build: BUILD,
    roles: [...roles],
    ...(zone && { zone }),
    startedAt: formatRfc3339(startedMs),
    ready: reasons.length === 0,
    reasons,
    warnings: [...warnings()],
    addresses: [...addresses()],
    resources: resources(),
  }
}

const groupResponse = ({ leader, voters, learners, ...group }: RaftGroupReport): z.input<typeof RAFT_GROUP> => ({
  ...group,
  leader: leader === 0 ? null : leader,
  voters: [...voters],
  learners: [...learners],
})
