// SPDX-License-Identifier: Apache-2.0
// The part of a log that the next compaction pass may clean. Kafka never cleans the segment that it is writing, and applications rely on
// that to read every recent change. Our files are unrelated to a topic's segment settings, so the chunks after the clean part are divided
// into the segments that Kafka would have rolled, and the range grows by whole segments (D-1950).
import type { Position } from '#contract/client/engine-client'
import type { Compaction } from '#contract/client/partition-client'
import { CHUNK_SPAN_MS_MAX } from '../store/chunk-builder.ts'
import type { Chunk } from '../store/key-layout.ts'

interface Segment {
  end: Position
  bytes: number
  /** The append times of the first and the last chunk. */
  readonly firstMs: number
  lastMs: number
}

export class DirtyRange {
  to: Position
  bytes = 0
  oldestMs = Number.POSITIVE_INFINITY
  /** The chunks before this position are in the range or in the active segment. */
  scannedTo: Position
  #active: Segment | undefined

  constructor(cleanTo: Position) {
    this.to = this.scannedTo = cleanTo
  }

  /** Takes the next chunk. Returns false if the chunk must be offered again, because the segment before it reaches `keptFromMs`. */
  add({ end, bytes, appendTimeMs }: Chunk, rules: Compaction, keptFromMs: number): boolean {
    if (end <= this.scannedTo) return true
    const active = this.#active
    const rolls = active !== undefined && (active.bytes + bytes > rules.segmentBytes || appendTimeMs - active.firstMs > rollMsOf(rules))
    if (rolls && !this.#include(active, rules, keptFromMs)) return false
    this.#active ??= { end, bytes: 0, firstMs: appendTimeMs, lastMs: appendTimeMs }
    this.#active.end = this.scannedTo = end
    this.#active.bytes += bytes
    this.#active.lastMs = appendTimeMs
    return true
  }

  /** Rolls the active segment by age. Unlike Kafka, this needs no further append, so `lagMaxMs` also holds for an idle log. */
  rollIfOld(rules: Compaction, nowMs: number, keptFromMs: number): void {
    if (this.#active !== undefined && nowMs - this.#active.firstMs >= rollMsOf(rules)) this.#include(this.#active, rules, keptFromMs)
  }

  /** Forgets an active segment that retention has removed, so that its age does not count for later records. */
  startAt(start: Position): void {
    if (this.#active !== undefined && this.#active.end <= start) this.#active = undefined
  }

  /** The range that remains after a pass has cleaned the log up to `cleanTo`. */
  after(cleanTo: Position): DirtyRange {
    const rest = new DirtyRange(cleanTo)
    if (cleanTo !== this.to) return rest
    rest.scannedTo = this.scannedTo
    rest.#active = this.#active
    return rest
  }

  #include({ end, bytes, firstMs, lastMs }: Segment, { lagMinMs }: Compaction, keptFromMs: number): boolean {
    if (lagMinMs > 0 && lastMs + CHUNK_SPAN_MS_MAX > keptFromMs) return false
    this.to = end
    this.bytes += bytes
    this.oldestMs = Math.min(this.oldestMs, firstMs)
    this.#active = undefined
    return true
  }
}

const rollMsOf = ({ segmentMs, lagMaxMs = Number.POSITIVE_INFINITY }: Compaction): number => Math.min(segmentMs, lagMaxMs)
