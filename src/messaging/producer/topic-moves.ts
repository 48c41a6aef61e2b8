// SPDX-License-Identifier: Apache-2.0
// Moves busy topics to the log that their new settings name. A message follows its uncommitted predecessor, so a topic normally moves
// during a pause. For one that has no pause, the appends to the new log are held until those in flight to the old one have an outcome.
import type { Shard } from '../directory/shard.ts'

/** Batches that the old log must settle first. A log that hangs must not hold up the other topics of the new one. */
const PROBATION_BATCHES = 8

/** The publisher's progress in one log. */
export interface LogProgress {
  /** Number of the open batch. */
  readonly batch: number
  readonly settled: number
  /** Appends without an outcome. */
  readonly appends: number
}

/** Appends a held batch, or refuses it if it would overtake a failed one. */
type Resume = (isOvertaking: boolean) => void

interface Hold {
  readonly source: LogProgress
  /** The source's batches before this number are awaited, and `awaited` of them have no outcome yet. */
  readonly before: number
  awaited: number
  readonly held: Resume[]
}

export class TopicMoves<Lane extends LogProgress> {
  readonly #waiting = new WeakMap<Shard, { readonly source: Lane; readonly settled: number }>()
  /** By target. */
  readonly #holds = new Map<Lane, Hold>()
  readonly #refuseOpenBatch: (target: Lane) => void

  constructor(refuseOpenBatch: (target: Lane) => void) {
    this.#refuseOpenBatch = refuseOpenBatch
  }

  /** Whether a shard can move now. No move waits for a batch that is itself held, so moves cannot deadlock. */
  isDue(shard: Shard, source: Lane, target: Lane): boolean {
    const waiting = this.#waiting.get(shard)
    if (waiting?.source !== source) {
      this.#waiting.set(shard, { source, settled: source.settled })
      return false
    }
    if (source.settled < waiting.settled + PROBATION_BATCHES || this.#holds.has(source)) return false
    const hold = this.#holds.get(target)
    return hold === undefined || (hold.source === source && shard.lastBatch < hold.before)
  }

  /** The shard's last batch must have been submitted. */
  begin(shard: Shard, source: Lane, target: Lane): void {
    this.#waiting.delete(shard)
    if (source.appends > 0 && !this.#holds.has(target))
      this.#holds.set(target, { source, before: source.batch, awaited: source.appends, held: [] })
  }

  /** Where the lane's batches wait; undefined if they can be appended. */
  heldFor(lane: Lane): Resume[] | undefined {
    return this.#holds.get(lane)?.held
  }

  /** `isOvertaking`: the batch has failed, and its publishers will resend it. */
  settled(source: Lane, batch: number, isOvertaking: boolean): void {
    if (this.#holds.size === 0) return
    // Held batches must not overtake a failed one of their own lane either.
    if (isOvertaking) for (const resume of this.heldFor(source)?.splice(0) ?? []) resume(true)
    for (const [target, hold] of [...this.#holds])
      if (hold.source === source && batch < hold.before && (--hold.awaited === 0 || isOvertaking)) this.#release(target, hold, isOvertaking)
  }

  releaseAll(): void {
    for (const [target, hold] of [...this.#holds]) this.#release(target, hold, false)
  }

  /** The hold lasts while its batches are appended, because an immediate outcome submits the lane's next batch. */
  #release(target: Lane, { held }: Hold, isOvertaking: boolean): void {
    for (let resume = held.shift(); resume !== undefined; resume = held.shift()) resume(isOvertaking)
    this.#holds.delete(target)
    if (isOvertaking) this.#refuseOpenBatch(target)
  }
}
