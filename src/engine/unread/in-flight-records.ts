// SPDX-License-Identifier: Apache-2.0
// The positions of records that were sent and not acknowledged, in bounded memory. Beyond a limit, neighbouring positions count too.
import type { LogId, Position } from '#contract/client/engine-client'

const BLOCKS_MAX = 65_536

/** The blocks of positions in one log that contain such records. A block is one position until there are too many. */
interface Blocks {
  numbers: Set<number>
  size: number
  first: Position
}

export class InFlightRecords {
  readonly #logs = new Map<LogId, Blocks>()

  add(log: LogId, position: Position): void {
    const blocks = this.#logs.get(log) ?? { numbers: new Set(), size: 1, first: position }
    this.#logs.set(log, blocks)
    blocks.first = Math.min(blocks.first, position)
    blocks.numbers.add(Math.floor(position / blocks.size))
    while (blocks.numbers.size > BLOCKS_MAX) {
      blocks.numbers = new Set(Array.from(blocks.numbers, (block) => Math.floor(block / 2)))
      blocks.size *= 2
    }
  }

  overlaps(log: LogId, from: Position, to: Position): boolean {
    const blocks = this.#logs.get(log)
    if (blocks === undefined || to <= blocks.first) return false
    for (let block = Math.floor(from / blocks.size); block * blocks.size < to; block++) if (blocks.numbers.has(block)) return true
    return false
  }

  /** Infinity if the log has none. */
  firstIn(log: LogId): Position {
    return this.#logs.get(log)?.first ?? Number.POSITIVE_INFINITY
  }
}
