// SPDX-License-Identifier: Apache-2.0
// A node that is never fenced, as its logs know it.
import type { LaneWriter } from '../../../../src/engine/cluster/append-lane.ts'
import type { BrokerIncarnations } from '../../../../src/engine/cluster/fences.ts'

export const FIXED_WRITER: LaneWriter = { boot: 1, incarnation: 1, isWithdrawn: () => false }

export const FIXED_INCARNATIONS: BrokerIncarnations = {
  own: () => 1,
  lastFenced: () => 0,
  watch: () => undefined,
  generations: { own: 1, withdrawn: new Set(), lowestOf: () => 1, watch: () => undefined },
}
