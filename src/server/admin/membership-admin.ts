// SPDX-License-Identifier: Apache-2.0
// Admin routes that show the members, and drain and remove nodes. They run the procedures of `robustmq ctl cluster`, which hold all safety checks.

import * as z from 'zod'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { Effect } from '#contract/change/effect'
import { EFFECTS } from '#contract/http/preview'
import { type ApiRoute, COUNT_PARAM, FLAG_PARAM, JSON_VALUE, route } from '#contract/http/route'

/** Below the idle timeout of common proxies. */
const WAIT_SECONDS = 25
const WAIT_SECONDS_MAX = 50

/** Each change resolves with a message for the operator. They reject with invalid if a check refuses, and outcomeUnknown after the timeout. */
export interface MembershipChanges {
  report(): Promise<z.input<typeof STATUS>>
  startDrain(node: NodeId): Promise<string>
  undrain(node: NodeId): Promise<string>
  remove(node: NodeId, losesMessages: boolean, onEffect: (effect: Effect) => void): Promise<string>
  previewRemoval(node: NodeId, losesMessages: boolean): Promise<readonly Effect[]>
}

const STATUS = z
  .object({
    clusterVersion: z.number().int(),
    nodes: z.array(JSON_VALUE).readonly().describe('Each node with its state, and its own view of its groups.'),
    groups: z.array(JSON_VALUE).readonly().describe('Each Raft group with its leader, voters and learners.'),
    members: z.array(JSON_VALUE).readonly().describe('Includes former members.'),
    moves: z.array(JSON_VALUE).readonly().optional().describe('The replicas that are being moved.'),
    upgrade: JSON_VALUE.optional().describe('Present until an upgrade is finalized.'),
  })
  .meta({ id: 'ClusterStatus' })

const COMMON = {
  tag: 'Node',
  role: 'admin',
  params: z.object({ id: COUNT_PARAM.describe('Node id.') }),
  reply: z.object({ outcome: z.string() }),
  failures: [ERROR_CODES.conflict, ERROR_CODES.outcomeUnknown],
} as const

const REMOVE_QUERY = z.object({
  loseMessages: FLAG_PARAM.optional().describe('Discard the logs that have no quorum without this node, which must be down.'),
  wait: z.coerce
    .number()
    .int()
    .min(1)
    .max(WAIT_SECONDS_MAX)
    .default(WAIT_SECONDS)
    .describe('Seconds to wait. After a timeout the replicas keep moving; repeat the request to finish the removal.'),
})

/** Undefined on a standalone node. */
type Opener = ((timeoutMs: number) => MembershipChanges) | undefined

const statusRoute = (open: Opener): ApiRoute =>
  route(
    {
      method: 'get',
      path: '/cluster/status',
      tag: 'Node',
      summary: 'Show nodes, Raft groups, leaders and problems',
      role: 'viewer',
      reply: STATUS,
      failures: [ERROR_CODES.conflict],
    },
    async () => {
      if (open === undefined) throw conflict('this node is standalone, so it has no cluster status: list it with robustmq ctl nodes')
      return await open(1000 * WAIT_SECONDS).report()
    },
  )

export function membershipRoutes(self: NodeId, open: Opener): readonly ApiRoute[] {
  const run = async <T>(seconds: number, change: (changes: MembershipChanges) => Promise<T>): Promise<T> => {
    if (open === undefined) throw conflict('this node is standalone: there is no other node to take over')
    try {
      return await change(open(1000 * seconds))
    } catch (error) {
      throw isPlatformError(error, ERROR_CODES.invalid) ? conflict(error.message) : error
    }
  }
  /** The node of each request in progress. A client whose request has timed out repeats it while the first one still runs. */
  const removing: NodeId[] = []
  const checkRemovable = (id: NodeId): void => {
    // A removed node exits before the last steps.
    if (id === self) throw conflict(`node ${id} cannot remove itself: send the request to another node`)
    if (removing.some((other) => other !== id)) throw conflict(`node ${removing[0]} is being removed: remove one node at a time`)
  }
  return [
    statusRoute(open),
    route(
      {
        ...COMMON,
        method: 'put',
        path: '/nodes/{id}/drain',
        audit: 'repair',
        summary: "Start moving a node's replicas and leaderships to other nodes",
        risk: 'none',
      },
      ({ params: { id } }) => run(WAIT_SECONDS, async (changes) => ({ outcome: await changes.startDrain(id) })),
    ),
    route(
      {
        ...COMMON,
        method: 'delete',
        path: '/nodes/{id}/drain',
        summary: 'Cancel a drain, or return a drained node to service',
        risk: 'none',
      },
      ({ params: { id } }) => run(WAIT_SECONDS, async (changes) => ({ outcome: await changes.undrain(id) })),
    ),
    route(
      {
        ...COMMON,
        method: 'delete',
        path: '/nodes/{id}',
        summary: 'Drain a node and remove it from the cluster',
        query: REMOVE_QUERY,
        reply: COMMON.reply.extend({ effects: EFFECTS }),
        risk: 'data-loss',
        preview: ({ params: { id }, query: { loseMessages = false, wait } }) =>
          run(wait, (changes) => {
            checkRemovable(id)
            return changes.previewRemoval(id, loseMessages)
          }),
      },
      ({ params: { id }, query: { loseMessages = false, wait } }) =>
        run(wait, async (changes) => {
          checkRemovable(id)
          removing.push(id)
          try {
            const effects: Effect[] = []
            return { outcome: await changes.remove(id, loseMessages, (effect) => effects.push(effect)), effects }
          } finally {
            removing.pop()
          }
        }),
    ),
  ]
}

const conflict = (text: string): PlatformError => new PlatformError(ERROR_CODES.conflict, text)
