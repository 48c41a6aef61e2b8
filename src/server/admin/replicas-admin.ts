// SPDX-License-Identifier: Apache-2.0
// Admin routes that list the Raft groups with their replicas, and the moves in progress.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { MOVE_PHASES, type ReplicaDirectory } from '#contract/client/cluster/replica-directory'
import { GROUP_ID, GROUP_REPLICAS, replicasReply } from '#contract/http/replicas'
import { type ApiRoute, COUNT_PARAM, missingIn, PAGE_QUERY, pageOf, route } from '#contract/http/route'

const COUNT = z.number().int()
const READ = { method: 'get', tag: 'Placement', role: 'viewer' } as const
const GROUP = GROUP_REPLICAS.meta({ id: 'GroupReplicas' })

const MOVE = z
  .object({
    group: GROUP_ID,
    content: z.string().describe('What the group stores.'),
    source: COUNT.optional().describe('The node that gives up its replica. Absent if the group gains one.'),
    target: COUNT.optional().describe('The node that gets a replica. Absent if the group only loses one.'),
    leader: COUNT.optional().describe('The node that sends the data.'),
    phase: z
      .enum(MOVE_PHASES)
      .describe(
        '"waiting": the leader or the target does not respond. "finishing": the copy is complete, and the old one is being removed.',
      ),
    totalBytes: COUNT.optional().describe('Absent for a metadata group.'),
    copiedBytes: COUNT,
    bytesPerSecond: COUNT.describe('Mean over the last ten seconds.'),
    secondsLeft: COUNT.optional().describe('At the current rate. Absent unless the copy is gaining on the log.'),
  })
  .meta({ id: 'ReplicaMove' })

const MOVES = pageOf(MOVE)
const MOVES_META = MOVES.shape.meta.extend({
  remainingBytes: COUNT.describe('What the moves on all pages have left to copy.'),
  moveRate: COUNT.describe('`engine.move_rate` on this node, in bytes per second.'),
})

const AFTER = COUNT_PARAM.optional().describe('`meta.next` of the previous page; omit for the first page.')

export function replicaRoutes(replicas: ReplicaDirectory): readonly ApiRoute[] {
  return [
    route(
      {
        ...READ,
        path: '/groups',
        summary: 'List the Raft groups with their leaders, replicas and sizes',
        query: z.object({ ...PAGE_QUERY, after: AFTER, host: COUNT_PARAM.optional().describe('Only groups with a replica on this node.') }),
        reply: pageOf(GROUP),
      },
      async ({ query: { limit, after = 0, host } }) => {
        const all = replicas.groupIds(host)
        const rest = all.filter((group) => group > after)
        const { entries, missing } = await replicas.describe(rest.slice(0, limit))
        const next = rest.length > limit ? String(rest[limit - 1]) : undefined
        return { data: entries.map(replicasReply), meta: { next, total: all.length, ...missingIn(missing) } }
      },
    ),
    route(
      {
        ...READ,
        path: '/groups/{group}',
        summary: 'Show the leader, replicas and size of a Raft group',
        params: z.object({ group: COUNT_PARAM }),
        reply: GROUP,
        failures: [ERROR_CODES.notFound],
      },
      async ({ params: { group } }) => {
        const [found] = (await replicas.describe([group])).entries
        if (found === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no group ${group}; the group of log N is 4096 + N`)
        return replicasReply(found)
      },
    ),
    movesRoute(replicas),
  ]
}

const movesRoute = (replicas: ReplicaDirectory): ApiRoute =>
  route(
    {
      ...READ,
      path: '/replica-moves',
      summary: 'List the replicas that are being moved, with their progress',
      query: z.object({ ...PAGE_QUERY, after: AFTER }),
      reply: MOVES.extend({ meta: MOVES_META }),
    },
    async ({ query: { limit, after = 0 } }) => {
      const { entries, missing } = await replicas.moves()
      const rest = entries.filter(({ group }) => group > after)
      // The cursor is a group, so a page ends with all the moves of its last one.
      const last = rest[limit - 1]?.group ?? Number.POSITIVE_INFINITY
      const data = rest.filter(({ group }) => group <= last)
      const remainingBytes = entries.reduce((sum, { copiedBytes, totalBytes = copiedBytes }) => sum + totalBytes - copiedBytes, 0)
      const next = data.length < rest.length ? String(last) : undefined
      return { data, meta: { next, total: entries.length, remainingBytes, moveRate: replicas.moveRate, ...missingIn(missing) } }
    },
  )
