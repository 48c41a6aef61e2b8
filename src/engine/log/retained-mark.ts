// SPDX-License-Identifier: Apache-2.0
// Up to which position the retained values of a log are in the metadata is known to its leader alone. It tells the other replicas by an entry, now and then: they remove
// no record after this mark, and whoever leads next writes the values again from there.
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
  /** Proposes an entry; `failed` is called when it will not be in the log, or may not be. */
  readonly #propose: (mark: Position, failed: () => void) => void
  #written: Position = 0
  #timer: Timer | undefined

  constructor(clock: Clock, log: MarkedLog, propose: (mark: Position, failed: () => void) => void) {
    this.#clock = clock
    this.#log = log
    this.#propose = propose
  }

  /** The log has grown, or is led anew. */
  touch(): void {
    this.#timer ??= this.#clock.after(INTERVAL_MS, () => {
      this.#timer = undefined
      this.write()
      if (this.#written < this.#log.end) this.touch()
    })
  }

  /** Tells the others how far it is, unless they know. */
  write(): void {
    const mark = this.#log.retainedUpTo
    if (mark <= this.#written) return
    this.#written = mark
    this.#propose(mark, () => {
      this.#written = 0
    })
  }

  /** Another replica leads, or none. */
  rest(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#written = 0
  }
}
