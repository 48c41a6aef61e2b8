// SPDX-License-Identifier: Apache-2.0
// Decides in one pass of compaction which messages stay, and notes where tombstones are among them.
import type { Position } from '#contract/client/engine-client'
import type { MessageKey } from '#contract/client/partition-client'
import type { Tombstones } from './compaction-state.ts'
import type { LatestPositions } from './latest-positions.ts'

/** Stretches of tombstones that have a time of their own. Each may cost a pass over the log when its time is over. */
const STRETCHES_MAX = 8

export interface SurvivorRules {
  /** Of the keys that have come since the last pass and before `to`. */
  readonly latest: LatestPositions
  /** Messages from here on stay. */
  readonly to: Position
  /** The last message of the log stays, whatever it is: else no reader would ever get to the end. */
  readonly last: Position
  /** As the last pass has left them. */
  readonly tombstones: readonly Tombstones[]
  /** Tombstones go that have been all that is left of their keys since this time. */
  readonly expiredMs: number
}

export class Survivors {
  readonly #rules: SurvivorRules
  /** The first tombstone that stays of each stretch, and behind them that of the new one. */
  readonly #firsts: (Position | undefined)[] = []

  constructor(rules: SurvivorRules) {
    this.#rules = rules
  }

  /** Asked in the order of the log. A message without a key stays. */
  keeps(position: Position, key: MessageKey | undefined, isTombstone: boolean): boolean {
    const { latest, to, last, tombstones, expiredMs } = this.#rules
    if (position >= to || key === undefined) return true
    if (latest.get(key) > position) return false
    if (!isTombstone) return true
    let at = 0
    while (at < tombstones.length && (tombstones[at] as Tombstones).end <= position) at++
    if (position !== last && (tombstones[at]?.sinceMs ?? Number.POSITIVE_INFINITY) <= expiredMs) return false
    this.#firsts[at] ??= position
    return true
  }

  /** Those that have stayed, when the pass ends at `nowMs`. Beyond the limit the newest ones share the later time. */
  tombstones(nowMs: number): readonly Tombstones[] {
    const stretches = [...this.#rules.tombstones, { end: this.#rules.to, sinceMs: nowMs }].flatMap(({ end, sinceMs }, at) => {
      const first = this.#firsts[at]
      return first === undefined ? [] : { first, end, sinceMs }
    })
    if (stretches.length <= STRETCHES_MAX) return stretches
    const [older, newest] = stretches.splice(-2) as [Tombstones, Tombstones]
    return [...stretches, { ...newest, first: older.first }]
  }
}
