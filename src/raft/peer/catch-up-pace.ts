// SPDX-License-Identifier: Apache-2.0
// Spreads over time the old entries and snapshots that this node sends to learners, so that a node which joins leaves processor, disk and network to the clients. All groups
// share the pace for one learner. What is written meanwhile comes on top, or a learner might never reach the end of a busy log. The pace follows how busy this node is: a timer that
// fires late has waited for the loop or for a core, and so have the clients.
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '../core/message.ts'

/** For one learner, from all nodes together. */
const BYTES_PER_MS_MAX = (32 * 1024 * 1024) / 1000
const BYTES_PER_MS_MIN = BYTES_PER_MS_MAX / 8
/** Timers of an idle loop are up to a millisecond late, and another one for being rounded. */
const LATE_MS = 3
/** The pace is halved by a late timer and grows by this factor with any other: it holds where one in eight is late. */
const GROWTH = 1.1
/** Bounds the burst after a learner has taken nothing for a while. */
const EXTRA_BYTES_MAX = 8 * 1024 * 1024

export interface CatchUpPiece {
  readonly to: NodeId
  readonly bytes: number
  /** Nodes that may be sending to that learner too, this one included. */
  readonly senders: number
  readonly send: () => void
  /** Called in place of `send` when the pace has stopped. */
  readonly drop?: () => void
}

/** Of a learner that was sent a piece a moment ago. */
interface Line {
  readonly waiting: CatchUpPiece[]
  /** Written here since the line began, and not yet made up for. */
  extraBytes: number
  timer: Timer | undefined
}

export class CatchUpPace {
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>
  readonly #lines = new Map<NodeId, Line>()
  #bytesPerMs = BYTES_PER_MS_MIN
  #isStopped = false

  constructor(clock: Pick<Clock, 'after' | 'monotonic'>) {
    this.#clock = clock
  }

  /** Calls `send` of the piece, within this call or later. Pieces for one learner go in the order in which they came. */
  add(piece: CatchUpPiece): void {
    if (this.#isStopped) {
      piece.drop?.()
      return
    }
    const line = this.#lines.get(piece.to) ?? { waiting: [], extraBytes: 0, timer: undefined }
    this.#lines.set(piece.to, line)
    line.waiting.push(piece)
    if (line.timer === undefined) this.#next(piece.to, line)
    else this.#sendExtra(line)
  }

  /** This node has written so many bytes of entries. */
  readonly written = (bytes: number): void => {
    for (const line of this.#lines.values()) {
      line.extraBytes = Math.min(line.extraBytes + bytes, EXTRA_BYTES_MAX)
      this.#sendExtra(line)
    }
  }

  /** Drops what waits. */
  stop(): void {
    this.#isStopped = true
    for (const { timer, waiting } of this.#lines.values()) {
      timer?.cancel()
      for (const { drop } of waiting) drop?.()
    }
    this.#lines.clear()
  }

  #next(to: NodeId, line: Line): void {
    const piece = line.waiting.shift()
    if (piece === undefined) {
      this.#lines.delete(to)
      return
    }
    const pauseMs = (piece.bytes * piece.senders) / this.#bytesPerMs
    const dueMs = this.#clock.monotonic() + pauseMs
    line.timer = this.#clock.after(pauseMs, () => {
      this.#adapt(this.#clock.monotonic() - dueMs)
      this.#next(to, line)
    })
    piece.send()
    this.#sendExtra(line)
  }

  #adapt(lateMs: number): void {
    const bytesPerMs = lateMs > LATE_MS ? this.#bytesPerMs / 2 : this.#bytesPerMs * GROWTH
    this.#bytesPerMs = Math.min(BYTES_PER_MS_MAX, Math.max(BYTES_PER_MS_MIN, bytesPerMs))
  }

  #sendExtra(line: Line): void {
    for (let piece = line.waiting[0]; piece !== undefined && piece.bytes <= line.extraBytes; piece = line.waiting[0]) {
      line.waiting.shift()
      line.extraBytes -= piece.bytes
      piece.send()
    }
  }
}
