// SPDX-License-Identifier: Apache-2.0
// A subscription's start positions: one per log, sorted by log id.
import type { Subscription } from './session.ts'

type Positions = Subscription['since']

/** Undefined when the list has none for this log. */
export const positionIn = (positions: Positions, log: number): number | undefined => startIn(positions, log)?.position

export function startIn(positions: Positions, log: number): Positions[number] | undefined {
  let low = 0
  let high = positions.length
  while (low < high) {
    const middle = (low + high) >> 1
    const one = positions[middle] as Positions[number]
    if (one.log === log) return one
    if (one.log < log) low = middle + 1
    else high = middle
  }
  return undefined
}

/** Returns `earlier` if the lists are equal, so that subscriptions created together share what would be most of their memory. */
export function internPositions(earlier: Positions, positions: Positions): Positions {
  const isEqual =
    earlier.length === positions.length &&
    earlier.every(
      ({ log, position, isPending }, at) =>
        log === positions[at]?.log && position === positions[at].position && isPending === positions[at].isPending,
    )
  return isEqual ? earlier : positions
}
