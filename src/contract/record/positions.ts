// SPDX-License-Identifier: Apache-2.0
// Lists of positions, one in each of several logs, ascending by log. Every subscription has one.
import type { Subscription } from './session.ts'

type Positions = Subscription['since']

/** Undefined when the list has none for this log. */
export function positionIn(positions: Positions, log: number): number | undefined {
  let low = 0
  let high = positions.length
  while (low < high) {
    const middle = (low + high) >> 1
    const one = positions[middle] as Positions[number]
    if (one.log === log) return one.position
    if (one.log < log) low = middle + 1
    else high = middle
  }
  return undefined
}

/** `earlier` when both lists are equal, else `positions`. Subscriptions that were made together thus share one list, which would be most of the memory of each. */
export function reusing(earlier: Positions, positions: Positions): Positions {
  const isEqual =
    earlier.length === positions.length &&
    earlier.every(({ log, position }, at) => log === positions[at]?.log && position === positions[at].position)
  return isEqual ? earlier : positions
}
