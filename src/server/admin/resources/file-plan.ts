// SPDX-License-Identifier: Apache-2.0
// Turns the differences of a resource file into ordered steps, which the bindings validate, describe and write.
import type { LoopShare } from '#base/async/loop-share'
import { slicesOf } from '#base/collection/slices'
import type { Clock } from '#base/port/clock'
import type { Effect } from '#contract/change/effect'
import { effectsOfDryRun, type PreviewContext } from '#contract/http/preview'
import type { Caller } from '#contract/http/route'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'
import { preconditionOf } from '#contract/resource/binding'
import { describeItem } from '#contract/resource/item'
import type { Fields } from '#contract/resource/resource'
import { type Change, CONCURRENCY, type Group } from './file-diff.ts'
import { FileProblems, isRefusal } from './file-problems.ts'
import type { Collection } from './resource-scope.ts'

/** Describing a new item can take a pass over all clients, so a large file gets the effects of only its first new items. */
const CREATION_EFFECTS_MS_MAX = 500

/** Changes of one group that do not depend on each other. */
export interface Step {
  readonly group: Group
  readonly changes: readonly Change[]
}

export interface StepPlan {
  effects(context: PreviewContext): Promise<readonly Effect[]>
  commit(): Promise<unknown>
}

export const subjectOf = ({ before, after }: Change): Fields => after ?? before?.item ?? {}

export const describeChange = ({ resource, tenant }: Group, change: Change): string =>
  describeItem(resource, subjectOf(change)) + (tenant === DEFAULT_TENANT_NAME ? '' : ` of tenant '${tenant}'`)

/** Creations and updates in dependency order, then deletions in the reverse. A binding with `planAll` gets all its changes in one step. */
export function stepsOf(groups: readonly Group[]): readonly Step[] {
  const stepsIn = (group: Group, isDeletion: boolean): readonly Step[] => {
    const all = [...group.changes.values()].sort((a, b) => (a.identity < b.identity ? -1 : 1))
    if (group.resource.isInterdependent) {
      const onlyDeletes = all.every(({ after }) => after === undefined)
      return all.length > 0 && onlyDeletes === isDeletion ? [{ group, changes: all }] : []
    }
    return inWaves(all.filter(({ after }) => (after === undefined) === isDeletion)).map((changes) => ({ group, changes }))
  }
  return [...groups.flatMap((group) => stepsIn(group, false)), ...groups.toReversed().flatMap((group) => stepsIn(group, true))]
}

/** A change follows its prerequisites among `changes`. The members of a cycle share the last wave. */
function inWaves(changes: readonly Change[]): readonly (readonly Change[])[] {
  const waves: (readonly Change[])[] = []
  for (const left = new Set(changes); left.size > 0; ) {
    const ready = [...left].filter(({ prerequisites }) => !prerequisites.some((other) => left.has(other)))
    waves.push(ready.length > 0 ? ready : [...left])
    for (const change of waves.at(-1) ?? []) left.delete(change)
  }
  return waves
}

/** The changes that share a plan. */
export const unitsOf = ({ group, changes }: Step): readonly (readonly Change[])[] =>
  group.resource.isInterdependent ? [changes] : changes.map((change) => [change])

export async function planUnit(group: Group, collection: Collection, changes: readonly Change[], caller: Caller): Promise<StepPlan> {
  const { binding } = collection
  const request = { caller, options: {}, file: group.items }
  const edits = changes.map((change) => ({
    item: change.after,
    current: change.before?.stored,
    precondition: preconditionOf(collection, subjectOf(change), change.before?.stored),
  }))
  const [{ item, current, precondition }] = edits as [(typeof edits)[number]]
  if (binding.planAll !== undefined) {
    const plan = await binding.planAll(edits, request)
    return { effects: async (context) => (await plan.effects?.(context)) ?? [], commit: () => plan.commit() }
  }
  const plan = await (item === undefined ? binding.planDeletion(current, request, group.pruned) : binding.plan(item, current, request))
  return { effects: async (context) => (await plan.effects?.(context)) ?? [], commit: () => plan.commit(precondition) }
}

export interface ReviewOptions {
  readonly caller: Caller
  readonly clock: Clock
  readonly share: LoopShare
  readonly wantsEffects: boolean
}

export interface Review {
  readonly effects: ReadonlyMap<Change, readonly Effect[]>
  readonly warnings: readonly string[]
}

/**
 * Plans every change against the present state, and rejects with RequestProblem. A change that waits for an earlier one may be refused now
 * and succeed then, so its refusal is only reported.
 */
export async function reviewSteps(steps: readonly Step[], { caller, clock, share, wantsEffects }: ReviewOptions): Promise<Review> {
  const problems = new FileProblems()
  const effects = new Map<Change, readonly Effect[]>()
  const earlier = new Set<string>()
  let spentMs = 0
  let undescribed = 0
  const review = async (group: Group, collection: Collection, unit: readonly Change[]): Promise<void> => {
    const [first] = unit as [Change]
    const { resource, tenant } = group
    try {
      const plan = await planUnit(group, collection, unit, caller)
      if (!wantsEffects) return
      if (spentMs > CREATION_EFFECTS_MS_MAX && unit.length === 1 && first.before === undefined) undescribed++
      else effects.set(first, await effectsOfDryRun(clock, plan.effects))
    } catch (error) {
      const mayBeResolved = resource.dependsOn?.some(
        (name) => earlier.has(`${tenant} ${name}`) || earlier.has(`${DEFAULT_TENANT_NAME} ${name}`),
      )
      if (!isRefusal(error) || !(mayBeResolved || unit.some(({ prerequisites }) => prerequisites.length > 0)))
        return problems.addError(first.index, error, first.after === undefined ? `cannot prune the ${describeChange(group, first)}: ` : '')
      if (first.before === undefined) return
      const kind = resource.risk === 'data-loss' || resource.risk === 'both' ? 'data-loss' : 'notice'
      const unknown = kind === 'notice' ? 'its effects are unknown' : 'it may lose data, and cannot be previewed'
      effects.set(first, [{ kind, message: `${unknown} until the earlier changes are made: ${error.message}` }])
    }
  }
  for (const step of steps) {
    const { collection, resource, tenant } = step.group
    for (const slice of collection === undefined ? [] : slicesOf(unitsOf(step), CONCURRENCY)) {
      await share.enter()
      const startMs = clock.monotonic()
      await collection?.run(() => Promise.all(slice.map((unit) => review(step.group, collection, unit))))
      spentMs += clock.monotonic() - startMs
    }
    earlier.add(`${tenant} ${resource.name}`)
    spentMs = Math.min(spentMs, CREATION_EFFECTS_MS_MAX / 2)
  }
  problems.throwIfAny()
  return { effects, warnings: undescribed === 0 ? [] : [`the effects of ${undescribed} new items are not shown`] }
}
