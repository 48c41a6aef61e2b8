// SPDX-License-Identifier: Apache-2.0
// Admin routes that show and force handovers, and the part that handovers have in a change of topic settings.
import * as z from 'zod'
import { formatRfc3339 } from '#base/text/rfc3339'
import { isValidFilter } from '#base/topic-filter'
import type { Effect } from '#contract/change/effect'
import { type ApiRoute, TIME, tenantRoute } from '#contract/http/route'
import type { Placements } from '#contract/topic/placement'
import { TopicMove } from '#contract/topic/topic-move'
import type { TopicPolicy } from '#contract/topic/topic-policy'
import type { StorageChanges } from '../settings/topic-editor.ts'
import type { Handovers } from './handovers.ts'

const HANDOVER = z
  .object({
    filters: z.array(z.string()),
    state: z.enum(['waiting', 'ordered', 'forced']).describe("'ordered': readers take the earlier messages first."),
    reason: z.string().optional().describe('Why the topics still use their previous storage.'),
    completedAt: TIME.optional(),
    logs: z.array(z.number()).describe('The former logs that still have earlier messages.'),
  })
  .meta({ id: 'Handover' })

const FORCE = z.strictObject({
  filter: z
    .string()
    .refine((filter) => isValidFilter(filter), 'expected a topic filter')
    .meta({ examples: ['plant/#'] }),
})

export function handoverRoutes(handovers: Handovers): readonly ApiRoute[] {
  const tag = 'Topic settings'
  return [
    tenantRoute(
      {
        tag,
        method: 'get',
        path: '/handovers',
        summary: 'List the storage changes that wait, or whose earlier messages are still stored',
        role: 'viewer',
        reply: z.object({ data: z.array(HANDOVER) }),
      },
      async () => {
        const data = (await handovers.boundaries()).map(
          ({ move, isForced, timeMs, sources }): z.input<typeof HANDOVER> => ({
            filters: [...new TopicMove(move).filters],
            state: isForced ? 'forced' : 'ordered',
            completedAt: formatRfc3339(timeMs),
            logs: [...sources],
          }),
        )
        const { waiting } = handovers
        if (waiting !== undefined) data.push({ filters: [...waiting.move.filters], state: 'waiting', reason: waiting.obstacle, logs: [] })
        return { data }
      },
    ),
    tenantRoute(
      {
        tag,
        method: 'post',
        path: '/handovers/force',
        summary: 'Give up the order of topics across their storage changes, so that nothing waits for the previous storage',
        role: 'operator',
        body: FORCE,
        reply: z.object({ forced: z.number().describe('The number of handovers.') }),
        risk: 'data-loss',
        preview: async ({ body: { filter } }) => (await handovers.force([filter], true)).map(unordered),
      },
      async ({ body: { filter } }) => ({ forced: (await handovers.force([filter])).length }),
    ),
  ]
}

export function storageChanges(handovers: Handovers, placementsOf: (policy: TopicPolicy) => Placements): StorageChanges {
  const moveOf = (before: TopicPolicy, after: TopicPolicy) => TopicMove.between(placementsOf(before), placementsOf(after))
  return {
    preview: (before, after, isForced) => {
      const move = moveOf(before, after)
      return move !== undefined && isForced ? [unordered(move)] : []
    },
    prepare: async (before, after) => {
      if (moveOf(before, after) !== undefined) await handovers.storeFirstPlan()
    },
    complete: async (before, after, forced) => {
      const move = moveOf(before, after)
      if (move === undefined && forced === undefined) return []
      await handovers.settled()
      const moves = forced === undefined ? [] : await handovers.force(move?.filters ?? [forced])
      const { waiting } = handovers
      if (waiting === undefined) return move === undefined ? moves.map(unordered) : []
      const advice = 'The handover is retried until it succeeds; --force gives up their order instead'
      return [{ kind: 'notice', message: `${waiting.move} still use their previous storage: ${waiting.obstacle}. ${advice}` }]
    },
  }
}

const unordered = (move: TopicMove): Effect => ({
  kind: 'order-changes',
  message: `${move}: new messages may overtake those in the previous storage, and one that a publisher resends may arrive twice`,
})
