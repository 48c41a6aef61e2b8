// SPDX-License-Identifier: Apache-2.0
// How far a shared group has got in one log: where it reads on, and which records are with somebody. Pure bookkeeping.
import { assert } from '#base/assert'
import { Heap } from '#base/collection/heap'
import type { Position } from '#contract/client/engine-client'

export class ShareCursor {
  /** Records come as they are committed. If not, they are read from the log, from `next` on. */
  live: boolean
  /** Everything before it was handed out, or is not for the group. While live, records that are not for the group may be between it and the end. */
  next: Position
  /** Handed out and not finished, or to be handed out again. */
  readonly #open: Set<Position>
  /** Requeued positions. Those that have been finished since stay until `returned` reaches them. */
  readonly #returned = new Set<Position>()
  /** Orders `#returned`, so that the cost of requeueing hardly depends on the backlog. Stale and repeated entries are dropped when they surface. */
  readonly #order = new Heap<Position>((a, b) => a < b)

  constructor(next: Position, open: readonly Position[], live: boolean) {
    this.next = next
    this.live = live
    this.#open = new Set(open)
  }

  get hasReturned(): boolean {
    return this.#returned.size > 0
  }

  isOpen(position: Position): boolean {
    return this.#open.has(position)
  }

  /** The record at `position` is about to be handed out. Called before it is, since whoever gets it may finish it at once. */
  begin(position: Position): void {
    this.#open.add(position)
    this.next = position + 1
  }

  /** The record that was just begun was refused. */
  refused(position: Position): void {
    this.#open.delete(position)
    this.next = position
    this.live = false
  }

  finish(position: Position): void {
    this.#open.delete(position)
  }

  handBack(positions: readonly Position[]): void {
    for (const position of positions) {
      if (!this.#open.has(position) || this.#returned.has(position)) continue
      this.#returned.add(position)
      this.#order.push(position)
    }
  }

  /** The first records to be handed out again. They stay until `took` names them. */
  returned(count: number): readonly Position[] {
    const first: Position[] = []
    while (first.length < count) {
      const position = this.#order.pop()
      if (position === undefined) break
      if (!this.#open.has(position)) this.#returned.delete(position)
      else if (this.#returned.has(position) && position !== first.at(-1)) first.push(position)
    }
    for (const position of first) this.#order.push(position)
    return first
  }

  /** These are with somebody again, or gone. */
  took(positions: ReadonlySet<Position>): void {
    for (const position of positions) this.#returned.delete(position)
    while (this.#order.size > 0 && !this.#returned.has(this.#order.peek() as Position)) this.#order.pop()
  }

  /** The group has caught up with the log. */
  goLive(end: Position): void {
    assert(this.#returned.size === 0 && this.next >= end, 'a group is fed live when nothing is left to be read')
    this.live = true
  }

  /** Open positions, ascending. */
  open(): readonly Position[] {
    return [...this.#open].sort((a, b) => a - b)
  }
}
