// SPDX-License-Identifier: Apache-2.0
// Only the leader knows up to which position a log's retained messages have reached the metadata. It replicates this watermark
// periodically: followers remove no record beyond it, and the next leader resumes writing from it.
import type { Clock, Timer } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'

/** The control record kind of the mark. Its only item is the position. */
export const RETAINED_MARK = 4
/** The mark is written this often while it moves. */
const INTERVAL_MS = 60_000

export interface MarkedLog {
  readonly end: Position
  readonly retainedUpTo: Position
}

export class RetainedMark {
  readonly #clock: Clock
  readonly #log: MarkedLog
  /** Proposes the mark. `failed` is called unless the entry is known to be committed. */
  readonly #propose: (mark: Position, failed: () => void) => void
  #written: Position = 0
  #timer: Timer | undefined

  constructor(clock: Clock, log: MarkedLog, propose: (mark: Position, failed: () => void) => void) {
    this.#clock = clock
    this.#log = log
    this.#propose = propose
  }

  /** Call when the log grows or this replica becomes leader. */
  schedule(): void {
    this.#timer ??= this.#clock.after(INTERVAL_MS, () => {
      this.#timer = undefined
      this.write()
      if (this.#written < this.#log.end) this.schedule()
    })
  }

  /** Proposes the mark if it has advanced. */
  write(): void {
    const mark = this.#log.retainedUpTo
    if (mark <= this.#written) return
    this.#written = mark
    this.#propose(mark, () => {
      this.#written = 0
    })
  }

  /** Call when this replica stops leading or is deleted. */
  pause(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#written = 0
  }
}
