// SPDX-License-Identifier: Apache-2.0
// A shared subscription's progress in one log: the read position and the unacknowledged records. No I/O.
import { assert } from '#base/assert'
import { Heap } from '#base/collection/heap'
import type { Position } from '#contract/client/engine-client'

export class ShareCursor {
  /** Whether records arrive as they are committed, instead of being read from `next`. */
  live: boolean
  /** Every earlier matching record was dispatched. While live, this may trail the log end by non-matching records. */
  next: Position
  /** Positions that are unacknowledged or requeued. */
  readonly #open: Set<Position>
  /** Requeued positions. Those acknowledged since then stay until `requeued` reaches them. */
  readonly #requeued = new Set<Position>()
  /**
   * Orders `#requeued`, so that the cost of requeueing hardly depends on the backlog. Stale and repeated entries are dropped when they
   * surface.
   */
  readonly #order = new Heap<Position>((a, b) => a < b)

  constructor(next: Position, open: readonly Position[], live: boolean) {
    this.next = next
    this.live = live
    this.#open = new Set(open)
  }

  get hasRequeued(): boolean {
    return this.#requeued.size > 0
  }

  isOpen(position: Position): boolean {
    return this.#open.has(position)
  }

  /** Must be called before dispatching, because the receiver may acknowledge synchronously. */
  startDispatch(position: Position): void {
    this.#open.add(position)
    this.next = position + 1
  }

  /** Undoes `startDispatch` when no member accepted the record. */
  refused(position: Position): void {
    this.#open.delete(position)
    this.next = position
    this.live = false
  }

  finish(position: Position): void {
    this.#open.delete(position)
  }

  reopen(position: Position): void {
    this.#open.add(position)
  }

  requeue(positions: readonly Position[]): void {
    for (const position of positions) {
      if (!this.#open.has(position) || this.#requeued.has(position)) continue
      this.#requeued.add(position)
      this.#order.push(position)
    }
  }

  /** The lowest requeued positions. They stay queued until passed to `dequeue`. */
  requeued(count: number): readonly Position[] {
    const first: Position[] = []
    while (first.length < count) {
      const position = this.#order.pop()
      if (position === undefined) break
      if (!this.#open.has(position)) this.#requeued.delete(position)
      else if (this.#requeued.has(position) && position !== first.at(-1)) first.push(position)
    }
    for (const position of first) this.#order.push(position)
    return first
  }

  /** Removes positions that were redelivered or no longer exist. */
  dequeue(positions: ReadonlySet<Position>): void {
    for (const position of positions) this.#requeued.delete(position)
    while (this.#order.size > 0 && !this.#requeued.has(this.#order.peek() as Position)) this.#order.pop()
  }

  /** Called when the subscription has caught up with the log. */
  goLive(end: Position): void {
    assert(this.#requeued.size === 0 && this.next >= end, 'a group is fed live when nothing is left to be read')
    this.live = true
  }

  /** Open positions, ascending. */
  open(): readonly Position[] {
    return [...this.#open].sort((a, b) => a - b)
  }
}
