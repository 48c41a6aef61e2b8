// SPDX-License-Identifier: Apache-2.0
// Decides which messages survive a compaction pass, and tracks the surviving tombstones. Abort markers count as tombstones.
import type { Position } from '#contract/client/engine-client'
import type { MessageKey } from '#contract/client/partition-client'
import type { Tombstones } from './compaction-state.ts'
import type { LatestPositions } from './latest-positions.ts'

/** Bounds the tombstone ranges with separate timestamps, because each can trigger a pass when it expires. */
const RANGES_MAX = 8

export interface SurvivorRules {
  /** The keys written between the last pass and `to`. */
  readonly latest: LatestPositions
  /** Messages from here on stay. */
  readonly to: Position
  /** The log's last message always stays; otherwise a consumer could never reach the end offset. */
  readonly last: Position
  /** The tombstone ranges that the last pass left. */
  readonly tombstones: readonly Tombstones[]
  /** Tombstones whose `sinceMs` is at or before this time are removed. */
  readonly expiredMs: number
  /** Packs may have older values, which no pass can remove. Tombstones then stay. */
  readonly isArchived: boolean
}

export class Survivors {
  readonly #rules: SurvivorRules
  /** The first surviving tombstone of each existing range, followed by that of the new range. */
  readonly #firsts: (Position | undefined)[] = []

  constructor(rules: SurvivorRules) {
    this.#rules = rules
  }

  /** Must be called in log order. A message without a key stays. */
  keeps(position: Position, key: MessageKey | undefined, isTombstone: boolean): boolean {
    const { latest, to, isArchived } = this.#rules
    if (position >= to || key === undefined) return true
    if (latest.get(key) > position) return false
    return !isTombstone || isArchived || this.#keepsTombstone(position)
  }

  /** A marker expires like a tombstone, counting from the pass that removed its transaction's records (D-1203). */
  keepsAbortMarker(position: Position): boolean {
    return position >= this.#rules.to || this.#keepsTombstone(position)
  }

  #keepsTombstone(position: Position): boolean {
    const { last, tombstones, expiredMs } = this.#rules
    let at = 0
    while (at < tombstones.length && (tombstones[at] as Tombstones).end <= position) at++
    if (position !== last && (tombstones[at]?.sinceMs ?? Number.POSITIVE_INFINITY) <= expiredMs) return false
    this.#firsts[at] ??= position
    return true
  }

  /** The surviving tombstone ranges of a pass that ends at `nowMs`. Beyond the limit, the newest two merge under the later time. */
  tombstones(nowMs: number): readonly Tombstones[] {
    const ranges = [...this.#rules.tombstones, { end: this.#rules.to, sinceMs: nowMs }].flatMap(({ end, sinceMs }, at) => {
      const first = this.#firsts[at]
      return first === undefined ? [] : { first, end, sinceMs }
    })
    if (ranges.length <= RANGES_MAX) return ranges
    const [older, newest] = ranges.splice(-2) as [Tombstones, Tombstones]
    return [...ranges, { ...newest, first: older.first }]
  }
}
