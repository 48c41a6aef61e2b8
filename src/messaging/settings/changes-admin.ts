// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, confirm and undo held changes.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { HeldChange } from '#contract/change/held-change'
import { EFFECTS } from '#contract/http/preview'
import { type ApiRoute, TIME, tenantRoute } from '#contract/http/route'
import { type HeldChanges, notHeld } from './held-changes.ts'
import type { LossEstimator } from './loss-estimator.ts'

const CHANGE = z
  .object({ id: z.string(), summary: z.string(), changedAt: TIME, heldUntil: TIME, effects: EFFECTS })
  .meta({ id: 'HeldChange' })

const UNDONE = z.object({
  id: z.string(),
  isRestored: z.boolean().describe('False for a change of the configuration, which stays held until `lines` are put back.'),
  lines: z.string().optional().describe('What to restore in the configuration, as TOML.'),
})

export function changeRoutes(changes: HeldChanges, estimator: LossEstimator): readonly ApiRoute[] {
  const tag = 'Changes'
  const common = { tag, method: 'post', role: 'operator', params: z.object({ id: z.string().max(512) }) } as const
  return [
    tenantRoute(
      {
        tag,
        method: 'get',
        path: '/changes',
        summary: 'List the changes whose side effects are held',
        role: 'viewer',
        reply: z.object({ data: z.array(CHANGE) }),
      },
      async () => {
        await changes.catchUp()
        const held = changes.list()
        // One call, so that all changes share its time limit.
        const effects = [
          ...(await estimator.describe(
            held.flatMap((change) => change.effects),
            false,
          )),
        ]
        return { data: held.map((change) => toResponse({ ...change, effects: effects.splice(0, change.effects.length) })) }
      },
    ),
    tenantRoute(
      {
        ...common,
        path: '/changes/{id}/confirm',
        summary: 'End the hold of a change, so that its side effects act now',
        reply: z.object({ id: z.string() }),
        failures: [ERROR_CODES.notFound],
        risk: 'data-loss',
        preview: async ({ params: { id }, isDryRun }) => {
          const effects = await estimator.describe((await changes.find(id)).change.effects, isDryRun)
          return effects.map(({ heldUntil: _, ...effect }) => effect)
        },
      },
      async ({ params: { id } }) => {
        const { holder } = await changes.find(id)
        if (!(await holder.confirmChange(id))) throw notHeld(id)
        return { id }
      },
    ),
    tenantRoute(
      {
        ...common,
        path: '/changes/{id}/undo',
        summary: 'Restore the settings from before a held change',
        reply: UNDONE,
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'data-loss',
        preview: async ({ params: { id }, isDryRun }) =>
          await estimator.describe((await changes.find(id)).holder.effectsOfUndo?.(id) ?? [], isDryRun),
      },
      async ({ params: { id } }) => {
        const outcome = await (await changes.find(id)).holder.undoChange(id)
        if (outcome === undefined) throw notHeld(id)
        return outcome.kind === 'restored' ? { id, isRestored: true } : { id, isRestored: false, lines: outcome.lines }
      },
    ),
  ]
}

const toResponse = ({ id, summary, changedMs, untilMs, effects }: HeldChange): z.input<typeof CHANGE> => ({
  id,
  summary,
  changedAt: formatRfc3339(changedMs),
  heldUntil: formatRfc3339(untilMs),
  effects,
})
