// SPDX-License-Identifier: Apache-2.0
// A split or a handover moves topics to another log, and no records. A moved topic then has its earlier messages in one log, the ancestor,
// and its later ones in another, so readers must take the two in that order (D-2120, D-2852).
import type { Barrier, HandoverBoundaries, LogId, Position, ReaderPositions, StripeLineage } from './engine-client.ts'

/** The ancestor while a handover is in progress. Reading does not lift that barrier, so the reader polls. */
export const UNKNOWN_ANCESTOR: LogId = -1

export type ReadOrder = Pick<StripeLineage, 'originOf'> & { readonly boundaries?: Pick<HandoverBoundaries, 'barrierIn'> }

/** The read-order rule: the reader's first barrier in a log. A handover can begin at any time, so ask again after each read. */
export function unreadAncestor(lineage: ReadOrder | undefined, log: LogId, reader: ReaderPositions): Barrier | undefined {
  for (let origin = lineage?.originOf(log); origin !== undefined; origin = lineage?.originOf(origin.parent))
    if (reader.position(origin.parent) < origin.position) return { ancestor: origin.parent, from: 0 }
  return lineage?.boundaries?.barrierIn(log, reader)
}

/** The position before which a reader may take the records of a log. */
export const readLimit = (lineage: ReadOrder | undefined, log: LogId, reader: ReaderPositions): Position =>
  unreadAncestor(lineage, log, reader)?.from ?? Number.POSITIVE_INFINITY

/** The modulus of the route (modulus, index) with which stripe `index` begins, in a cluster that began with `initial` stripes. */
export function firstModulusOf(index: number, initial: number): number {
  let modulus = initial
  while (modulus <= index) modulus *= 2
  return modulus
}

/** The index of the stripe that was split to create stripe `index`. Undefined for an initial stripe. */
export const parentIndexOf = (index: number, initial: number): number | undefined =>
  index < initial ? undefined : index - firstModulusOf(index, initial) / 2
