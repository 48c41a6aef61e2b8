// SPDX-License-Identifier: Apache-2.0
// Throttles the old entries and snapshots sent to learners, so that a joining node leaves CPU, disk and network to clients. All groups
// share one rate per learner. Bytes written meanwhile are added as credit, or a learner might never catch up with a busy log. The rate
// adapts to load, measured by how late timers fire.
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '../core/message.ts'

/** Per learner, summed over all senders. */
const BYTES_PER_MS_MAX = (32 * 1024 * 1024) / 1000
const BYTES_PER_MS_MIN = BYTES_PER_MS_MAX / 8
/** Even on an idle event loop, timers are up to two milliseconds late. */
const LATE_MS = 3
/** A late timer halves the rate, and any other multiplies it by this. The rate is stable when one timer in eight is late. */
const GROWTH = 1.1
/** Bounds the burst after a learner has been stalled. */
const CREDIT_BYTES_MAX = 8 * 1024 * 1024

export interface CatchUpPiece {
  readonly to: NodeId
  readonly bytes: number
  /** Nodes that may be sending to that learner too, this one included. */
  readonly senders: number
  readonly send: () => void
  /** Called instead of `send` once the throttle has stopped. */
  readonly drop?: () => void
}

/** The queue of a learner that is catching up. */
interface LearnerQueue {
  readonly waiting: CatchUpPiece[]
  /** Credit from local writes since the queue was created. */
  creditBytes: number
  timer: Timer | undefined
}

export class CatchUpThrottle {
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>
  readonly #queues = new Map<NodeId, LearnerQueue>()
  #bytesPerMs = BYTES_PER_MS_MIN
  #isStopped = false

  constructor(clock: Pick<Clock, 'after' | 'monotonic'>) {
    this.#clock = clock
  }

  /** Calls the piece's `send`, now or later, in FIFO order per learner. */
  add(piece: CatchUpPiece): void {
    if (this.#isStopped) {
      piece.drop?.()
      return
    }
    const queue = this.#queues.get(piece.to) ?? { waiting: [], creditBytes: 0, timer: undefined }
    this.#queues.set(piece.to, queue)
    queue.waiting.push(piece)
    if (queue.timer === undefined) this.#next(piece.to, queue)
    else this.#spendCredit(queue)
  }

  /** Adds credit for entry bytes that this node has written. */
  readonly written = (bytes: number): void => {
    for (const queue of this.#queues.values()) {
      queue.creditBytes = Math.min(queue.creditBytes + bytes, CREDIT_BYTES_MAX)
      this.#spendCredit(queue)
    }
  }

  /** Drops all queued pieces. */
  stop(): void {
    this.#isStopped = true
    for (const { timer, waiting } of this.#queues.values()) {
      timer?.cancel()
      for (const { drop } of waiting) drop?.()
    }
    this.#queues.clear()
  }

  #next(to: NodeId, queue: LearnerQueue): void {
    const piece = queue.waiting.shift()
    if (piece === undefined) {
      this.#queues.delete(to)
      return
    }
    const pauseMs = (piece.bytes * piece.senders) / this.#bytesPerMs
    const dueMs = this.#clock.monotonic() + pauseMs
    queue.timer = this.#clock.after(pauseMs, () => {
      this.#adapt(this.#clock.monotonic() - dueMs)
      this.#next(to, queue)
    })
    piece.send()
    this.#spendCredit(queue)
  }

  #adapt(lateMs: number): void {
    const bytesPerMs = lateMs > LATE_MS ? this.#bytesPerMs / 2 : this.#bytesPerMs * GROWTH
    this.#bytesPerMs = Math.min(BYTES_PER_MS_MAX, Math.max(BYTES_PER_MS_MIN, bytesPerMs))
  }

  #spendCredit(queue: LearnerQueue): void {
    for (let piece = queue.waiting[0]; piece !== undefined && piece.bytes <= queue.creditBytes; piece = queue.waiting[0]) {
      queue.waiting.shift()
      queue.creditBytes -= piece.bytes
      piece.send()
    }
  }
}
