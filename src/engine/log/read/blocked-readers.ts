// SPDX-License-Identifier: Apache-2.0
// Tracks the readers that are blocked by a corrupt record. Records are never skipped silently, so operators need to see who is stuck.
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import type { CorruptRange } from '../maintenance/scrubber.ts'

/** Beyond this many readers, the oldest are forgotten. */
const READERS_MAX = 10_000

export interface BlockedReader {
  /** The name of a client or a shared subscription. */
  readonly reader: string
  readonly log: LogId
  /** The position at which the failed read started. */
  readonly position: Position
  /** When the reader was first blocked at this position, ms since 1970. */
  readonly sinceMs: number
}

export class BlockedReaders {
  readonly #clock: Clock
  /** By log and name, oldest first. */
  readonly #readers = new Map<string, BlockedReader>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records that a read from `position` hit corruption. */
  record(reader: string, log: LogId, position: Position): void {
    const key = keyOf(reader, log)
    if (this.#readers.get(key)?.position === position) return
    this.#readers.set(key, { reader, log, position, sinceMs: this.#clock.realtime() })
    for (const oldest of this.#readers.keys()) {
      if (this.#readers.size <= READERS_MAX) return
      this.#readers.delete(oldest)
    }
  }

  /** Records a successful read. */
  clear(reader: string, log: LogId): void {
    if (this.#readers.size > 0) this.#readers.delete(keyOf(reader, log))
  }

  /** The readers that have yet to pass one of these ranges. */
  blockedBy(ranges: readonly CorruptRange[]): readonly BlockedReader[] {
    const isBlocked = ({ log, position }: BlockedReader): boolean => ranges.some((range) => range.log === log && range.to > position)
    return [...this.#readers.values()].filter(isBlocked)
  }
}

const keyOf = (reader: string, log: LogId): string => `${log} ${reader}`
