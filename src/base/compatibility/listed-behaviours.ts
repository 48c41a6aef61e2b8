// SPDX-License-Identifier: Apache-2.0
// The former behaviours that operators see. The others are internal, and affect no client.
import { FORMER_BEHAVIOURS, type FormerBehaviour, type ListedChange } from './table.ts'

export type ListedBehaviour = {
  [Key in FormerBehaviour]: (typeof FORMER_BEHAVIOURS)[Key] extends ListedChange ? Key : never
}[FormerBehaviour]

export const isListed = (behaviour: FormerBehaviour): behaviour is ListedBehaviour => 'name' in FORMER_BEHAVIOURS[behaviour]

/** In the order of the table. */
export const LISTED_BEHAVIOURS: readonly ListedBehaviour[] = (Object.keys(FORMER_BEHAVIOURS) as FormerBehaviour[]).filter(isListed)

export const listingOf = (behaviour: ListedBehaviour): ListedChange => FORMER_BEHAVIOURS[behaviour]
