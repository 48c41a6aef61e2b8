// SPDX-License-Identifier: Apache-2.0
// Routes about nodes: what each is, how it is, and by which settings it runs.
import { z } from 'zod'
import type { EffectiveSetting } from '#base/config/text/render'
import type { LogLevel } from '#base/port/logger'
import { formatRfc3339 } from '#base/text/rfc3339'
import { VERSION } from '#base/version'
import type { EveryNode } from '#contract/client/cluster/every-node'
import { type ApiRoute, MISSING_NODES, missingIn, route, TIME } from '#contract/http/route'
import type { ConfigTarget } from '../config/runtime-config.ts'

/** What the process knows of itself. */
export interface ProcessView {
  readonly startedMs: number
  readonly addresses: () => readonly string[]
  readonly settings: () => readonly EffectiveSetting[]
  readonly config: ConfigTarget
  readonly logLevel: () => LogLevel
  readonly setLogLevel: (level: LogLevel) => void
}

/** What this node knows of a Raft group that it is a member of. */
export interface RaftGroupReport {
  readonly id: number
  readonly kind: 'metadata' | 'offset' | 'data' | 'log'
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader'
  readonly term: number
  /** 0 while none is known. */
  readonly leader: number
  readonly commit: number
  readonly applied: number
  readonly voters: readonly number[]
  readonly learners: readonly number[]
}

export interface NodeAbout extends Omit<ProcessView, 'settings' | 'config'> {
  readonly nodeId: number
  readonly clusterName: string
  readonly roles: readonly string[]
  readonly unready: () => readonly string[]
  readonly warnings: () => readonly string[]
  readonly raftGroups: () => readonly RaftGroupReport[]
  /** Of clients. */
  readonly connections: () => number
}

const RAFT_GROUP = z
  .object({
    id: z.number().int(),
    kind: z
      .enum(['metadata', 'offset', 'data', 'log'])
      .describe('"metadata", "offset" and "data" hold sessions, cursors and all else that is no message; "log" holds messages.'),
    role: z.enum(['leader', 'follower', 'candidate', 'preCandidate']).describe('Of this node.'),
    term: z.number().int(),
    leader: z.number().int().nullable().describe('Node that leads; null while none is known.'),
    commit: z.number().int().describe('Last entry that a majority has on disk, as far as this node knows.'),
    applied: z.number().int().describe('Last entry whose effect this node has.'),
    voters: z.array(z.number().int()).describe('Members whose majority decides.'),
    learners: z.array(z.number().int()).describe('Members without a vote.'),
  })
  .meta({ id: 'RaftGroup' })

const NODE = z
  .object({
    nodeId: z.number().int(),
    clusterName: z.string(),
    version: z.string(),
    roles: z.array(z.string()),
    startedAt: TIME,
    ready: z.boolean(),
    reasons: z.array(z.string()).describe('Why it cannot serve.'),
    warnings: z.array(z.string()).describe('What somebody should look at although it serves.'),
    addresses: z.array(z.string()).describe('Where it listens: "mqtt 127.0.0.1:1883".'),
    raftGroups: z.array(RAFT_GROUP).describe('What this node replicates with others, or keeps alone, by id.'),
  })
  .meta({ id: 'Node' })

const MEMBER = z
  .object({
    nodeId: z.number().int(),
    answers: z.boolean().describe('False: it did not answer within a second, and nothing else is known of it.'),
    version: z.string().optional(),
    roles: z.array(z.string()).optional(),
    startedAt: TIME.optional(),
    ready: z.boolean().optional(),
    reasons: z.array(z.string()).optional().describe('Why it cannot serve.'),
    warnings: z.array(z.string()).optional().describe('What somebody should look at although it serves.'),
    connections: z.number().int().optional().describe('Of clients.'),
    groupsLed: z.number().int().optional().describe('Raft groups that it leads.'),
    groups: z.number().int().optional().describe('Raft groups that it is a member of.'),
    addresses: z.array(z.string()).optional(),
  })
  .meta({ id: 'Member' })

const LEVEL = z.object({ level: z.enum(['debug', 'info', 'warn', 'error']) })

export function nodeRoutes(nodes: EveryNode, about: NodeAbout): readonly ApiRoute[] {
  const { nodeId, clusterName } = about
  const common = { tag: 'Node', isOfOneNode: true } as const
  return [
    membersRoute(nodes, about),
    route({ ...common, method: 'get', path: '/node', summary: 'Show the node that answers', role: 'viewer', reply: NODE }, async () => ({
      nodeId,
      clusterName,
      ...stateOf(about),
      raftGroups: about.raftGroups().map(shownGroup),
    })),
    route(
      { ...common, method: 'get', path: '/log-level', summary: 'Show which log lines are written', role: 'viewer', reply: LEVEL },
      async () => ({
        level: about.logLevel(),
      }),
    ),
    route(
      {
        ...common,
        method: 'put',
        path: '/log-level',
        summary: 'Change which log lines are written, until the next reload or start',
        role: 'operator',
        body: LEVEL.strict(),
        reply: LEVEL,
      },
      async ({ body: { level } }) => {
        about.setLogLevel(level)
        return { level }
      },
    ),
  ]
}

function membersRoute(nodes: EveryNode, about: NodeAbout): ApiRoute {
  const reports = nodes.share('reports', {
    show: async () => {
      const groups = about.raftGroups()
      const groupsLed = groups.filter(({ role }) => role === 'leader').length
      return { ...stateOf(about), connections: about.connections(), groupsLed, groups: groups.length }
    },
  })
  return route(
    {
      method: 'get',
      path: '/nodes',
      tag: 'Node',
      summary: 'List all nodes of the cluster',
      role: 'viewer',
      reply: z.object({ data: z.array(MEMBER).describe('By id.'), meta: z.object(MISSING_NODES) }),
    },
    async () => {
      const { answers, missing } = await reports.all('show', [])
      const data = [
        ...answers.map(({ node, value }) => ({ nodeId: node, answers: true, ...value })),
        ...missing.map((node) => ({ nodeId: node, answers: false })),
      ]
      return { data: data.sort((a, b) => a.nodeId - b.nodeId), meta: missingIn(missing) }
    },
  )
}

function stateOf({ roles, startedMs, unready, warnings, addresses }: NodeAbout) {
  const reasons = [...unready()]
  return {
    version: VERSION,
    roles: [...roles],
    startedAt: formatRfc3339(startedMs),
    ready: reasons.length === 0,
    reasons,
    warnings: [...warnings()],
    addresses: [...addresses()],
  }
}

const shownGroup = ({ leader, voters, learners, ...group }: RaftGroupReport): z.input<typeof RAFT_GROUP> => ({
  ...group,
  leader: leader === 0 ? null : leader,
  voters: [...voters],
  learners: [...learners],
})
