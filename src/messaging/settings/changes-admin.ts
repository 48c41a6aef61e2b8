// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, confirm and undo held changes.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { HeldChange } from '#contract/change/held-change'
import { EFFECTS } from '#contract/http/preview'
import { type ApiRoute, type Caller, TIME, tenantRoute } from '#contract/http/route'
import { type HeldChanges, notHeld } from './held-changes.ts'

const TENANT = z.string().describe("Set for another tenant's change, which only operators of the cluster see. Its id is TENANT+ID.")

const CHANGE = z
  .object({ id: z.string(), tenant: TENANT.optional(), summary: z.string(), changedAt: TIME, effects: EFFECTS })
  .meta({ id: 'HeldChange' })

const UNDONE = z.object({
  id: z.string(),
  isRestored: z.boolean().describe('False for a change of the configuration, which stays held until `lines` are put back.'),
  lines: z.string().optional().describe('What to restore in the configuration, as TOML.'),
})

export function changeRoutes(changes: HeldChanges): readonly ApiRoute[] {
  const tag = 'Changes'
  const common = { tag, method: 'post', role: 'operator', params: z.object({ id: z.string().max(512) }) } as const
  const find = async (given: string, caller: Caller) => {
    const { changes: owner, id } = caller.tenant === undefined ? changes.ownerOf(given) : { changes, id: given }
    return { ...(await owner.find(id)), estimator: owner.estimator }
  }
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
      async ({ caller }) => ({ data: await listChanges(changes, caller) }),
    ),
    tenantRoute(
      {
        ...common,
        path: '/changes/{id}/confirm',
        audit: 'repair',
        summary: 'End the hold of a change, so that its side effects act now',
        reply: z.object({ id: z.string() }),
        failures: [ERROR_CODES.notFound],
        risk: 'data-loss',
        preview: async ({ params: { id }, caller, isDryRun }) => {
          const { change, estimator } = await find(id, caller)
          const effects = await estimator.describe(change.effects, isDryRun)
          return effects.map(({ isHeld: _, ...effect }) => effect)
        },
      },
      async ({ params: { id }, caller }) => {
        const { holder, change } = await find(id, caller)
        if (!(await holder.confirmChange(change.id))) throw notHeld(id)
        return { id }
      },
    ),
    tenantRoute(
      {
        ...common,
        path: '/changes/{id}/undo',
        audit: 'repair',
        summary: 'Restore the settings from before a held change',
        reply: UNDONE,
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'data-loss',
        preview: async ({ params: { id }, caller, isDryRun }) => {
          const { holder, change, estimator } = await find(id, caller)
          return await estimator.describe(holder.effectsOfUndo?.(change.id) ?? [], isDryRun)
        },
      },
      async ({ params: { id }, caller }) => {
        const { holder, change } = await find(id, caller)
        const outcome = await holder.undoChange(change.id)
        if (outcome === undefined) throw notHeld(id)
        return outcome.kind === 'restored' ? { id, isRestored: true } : { id, isRestored: false, lines: outcome.lines }
      },
    ),
  ]
}

async function listChanges(changes: HeldChanges, caller: Caller): Promise<z.input<typeof CHANGE>[]> {
  await changes.catchUp()
  const held = changes.list()
  const ofAll = held.flatMap((change) => change.effects)
  // One call, so that all changes share its time limit.
  const effects = [...(await changes.estimator.describe(ofAll, false))]
  const own = held.map((change) => toResponse({ ...change, effects: effects.splice(0, change.effects.length) }))
  const others = caller.tenant === undefined ? changes.listOfTenants() : []
  return [...own, ...others.map((change) => ({ ...toResponse(change), tenant: change.tenant }))]
}

const toResponse = ({ id, summary, changedMs, effects }: HeldChange): z.input<typeof CHANGE> => ({
  id,
  summary,
  changedAt: formatRfc3339(changedMs),
  effects: effects.map(({ kind, message, estimate, isHeld }) => ({ kind, message, estimate, isHeld })),
})
