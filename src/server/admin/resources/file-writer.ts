// SPDX-License-Identifier: Apache-2.0
// Writes the steps of a resource file, with an audit entry for each item. It stops at the first failure, and a repeat finishes the rest.
import type { LoopShare } from '#base/async/loop-share'
import { slicesOf } from '#base/collection/slices'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type AuditInput, type AuditRecorder, actorOf, OUTCOME, outcomeOfError } from '#contract/client/audit'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'
import { StaleItem } from '#contract/resource/binding'
import { areEqual, keyFieldsOf, pick, withoutSecrets } from '#contract/resource/item'
import { publicFieldsOf, targetOf } from '#contract/resource/resource-routes'
import { type Change, CONCURRENCY, type Group } from './file-diff.ts'
import { describeChange, planUnit, type Step, subjectOf, unitsOf } from './file-plan.ts'
import type { Collection, ResourceScope } from './resource-scope.ts'

export const actionOf = ({ before, after }: Change) => (after === undefined ? 'delete' : before === undefined ? 'create' : 'update')

export interface WriterDeps {
  readonly audit: AuditRecorder
  readonly share: LoopShare
  /** Records that the file owns the group's items. It precedes their creation, so that an interruption leaves none without an owner. */
  readonly adopt: (group: Group) => Promise<void>
}

export async function writeSteps(scope: ResourceScope, steps: readonly Step[], deps: WriterDeps): Promise<void> {
  const total = steps.reduce((sum, { changes }) => sum + changes.length, 0)
  let done = 0
  const stopped = (group: Group, change: Change, error: unknown): unknown => {
    if (!isPlatformError(error)) return error
    const progress = `stopped at the ${describeChange(group, change)}, after ${done} of ${total} changes`
    // The file has passed validation, so the state is to blame.
    const code = error.code.http === 400 ? ERROR_CODES.conflict : error.code
    return new PlatformError(code, `${progress}: ${error.message}. Applying the file again makes the remaining changes`)
  }
  for (const step of steps) {
    const { group } = step
    let failed = step.changes[0] as Change
    try {
      const collection = group.collection ?? (await scope.open(group.resource, group.tenant))
      await deps.adopt(group)
      await collection.run(async () => {
        try {
          for (const slice of slicesOf(unitsOf(step), CONCURRENCY)) {
            await deps.share.enter()
            const outcomes = await Promise.allSettled(slice.map((unit) => writeUnit(scope, group, collection, unit, deps.audit)))
            for (const [at, { status }] of outcomes.entries()) if (status === 'fulfilled') done += slice[at]?.length ?? 0
            const at = outcomes.findIndex(({ status }) => status === 'rejected')
            if (at === -1) continue
            failed = slice[at]?.[0] ?? failed
            throw (outcomes[at] as PromiseRejectedResult).reason
          }
        } finally {
          await collection.binding.afterWrite?.()
        }
      })
    } catch (error) {
      throw stopped(group, failed, error)
    }
  }
}

async function writeUnit(scope: ResourceScope, group: Group, collection: Collection, planned: readonly Change[], audit: AuditRecorder) {
  const { resource, binding } = collection
  const reread = async (change: Change): Promise<Change> => {
    const stored = await binding.find(pick(subjectOf(change), keyFieldsOf(resource)), scope.caller)
    return { ...change, before: stored === undefined ? undefined : { stored, item: binding.itemOf(stored) } }
  }
  // A new tenant starts with built-in items.
  const unit = group.collection === undefined ? await Promise.all(planned.map(reread)) : planned
  const entries = await Promise.all(unit.map((change) => audit.begin(entryOf(scope, group, change))))
  let outcome: string = OUTCOME.done
  try {
    await (await planUnit(group, collection, unit, scope.caller)).commit()
  } catch (error) {
    // An earlier change can have made this one too, as deleting a queue deletes its bindings.
    const mayBeDone = error instanceof StaleItem || isPlatformError(error, ERROR_CODES.notFound)
    if (mayBeDone && (await Promise.all(unit.map(reread))).every(({ before, after }) => areEqual(resource, before?.item, after))) return
    outcome = outcomeOfError(error)
    throw error
  } finally {
    await Promise.all(entries.map((entry) => entry.finish(outcome)))
  }
}

const entryOf = ({ caller }: ResourceScope, { resource, tenant }: Group, change: Change): AuditInput => ({
  ...actorOf(caller),
  tenant: tenant === DEFAULT_TENANT_NAME ? undefined : tenant,
  api: 'admin',
  action: `${{ create: 'POST', update: 'PUT', delete: 'DELETE' }[actionOf(change)]} ${resource.path}`,
  target: targetOf(resource, subjectOf(change)),
  publicFields: publicFieldsOf(resource),
  before: change.before && withoutSecrets(resource, change.before.item),
  after: change.after && withoutSecrets(resource, change.after),
})
