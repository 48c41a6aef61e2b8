// SPDX-License-Identifier: Apache-2.0
// Where the topics of a view are stored, and what a change of that means for its consumers.

import { groupBy } from '#base/collection/group-by'
import { isSame } from '#base/config/same-value'
import type { Effect } from '#contract/change/effect'
import type { StorageType } from '#contract/client/engine-client'
import { stripeSetKeyOf } from '#contract/client/stripe-set'
import type { Placement, Placements } from '#contract/topic/placement'
import { regionsOf } from '#contract/topic/regions'
import { describeView, type View } from './view-registry.ts'

/** One stripe set of one storage type, as `LogDescription` names it. */
export interface Stripes {
  readonly storage: StorageType
  readonly set?: string | undefined
}

/** What a view shows is stored durably, whatever is set. */
export const stripesOf = ({ storage, set }: Placement): Stripes => ({
  storage: storage === 'memory' ? 'segment' : storage,
  set: stripeSetKeyOf(set),
})

/** The regions that the rows of some plans make under a filter. Undefined if there are too many. */
export const regionsUnder = (filter: string, ...placements: readonly Placements[]): readonly string[] | undefined =>
  regionsOf(
    [filter],
    placements.flatMap(({ plan }) => plan.rows.map((row) => row.filter)),
  )

/** One effect for each protocol that has views whose topics change logs. */
export function moveEffects(views: readonly View[], before: Placements, after: Placements): readonly Effect[] {
  if (isSame(before.plan, after.plan)) return []
  const logsOf = (placement: Placement) => ({ ...stripesOf(placement), model: placement.model })
  const moves = (region: string): boolean => !isSame(logsOf(before.of(region)), logsOf(after.of(region)))
  const moved = views.filter(({ filter }) => regionsUnder(filter, before, after)?.some(moves) ?? true)
  return [...groupBy(moved, ({ protocol }) => protocol).values()].flatMap(([first, ...others]) =>
    first === undefined ? [] : moveEffect(first, others.length),
  )
}

function moveEffect(view: View, otherCount: number): Effect {
  const subject = `topics of ${describeView(view)}${otherCount > 0 ? ` and of ${otherCount} more` : ''} move to other`
  const overtaking = "so a consumer with a backlog can get a topic's newer messages before its older ones"
  const unit = view.protocol === 'rocketmq' ? 'log' : 'partition'
  return { kind: 'order-changes', message: `${subject} ${unit}s: order holds only per ${unit}, ${overtaking}` }
}
