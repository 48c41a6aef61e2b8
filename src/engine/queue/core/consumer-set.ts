// SPDX-License-Identifier: Apache-2.0
// The consumers of one queue, the choice of the one that gets the next message, and the wait for those that are delayed.
// Consumers that share their credit with other queues are asked for it when it is needed, and give back what is not (D-1910).
import { Heap } from '#base/collection/heap'
import { type Delay, Grace, isFailover } from './grace.ts'
import type { LogState } from './queue.ts'
import type { Consumer } from './session.ts'

const isBefore = (a: Consumer, b: Consumer): boolean => (b.row.priority - a.row.priority || (a.turn as number) - (b.turn as number)) < 0

const isStarved = ({ isWatching, credit, isPaused }: Consumer): boolean => isWatching && credit === 0 && !isPaused

export class ConsumerSet {
  /** By serial, oldest first. */
  readonly all = new Map<number, Consumer>()
  grace: Grace | undefined = undefined
  readonly #log: Pick<LogState, 'nowMs'>
  /** Every consumer that can receive. Others are dropped when they reach the front. */
  #line = new Heap(isBefore)
  /** The watching consumers that have run out of credit, oldest first. Others are dropped when they reach the front. */
  #watching: Set<Consumer> | undefined
  /** With the credit that each had when its drain began. */
  #draining: Map<Consumer, number> | undefined
  #turns = 0
  #preferred: Consumer | undefined

  constructor(log: Pick<LogState, 'nowMs'>) {
    this.#log = log
  }

  /** Whether messages are kept for a consumer that is delayed. */
  get isAwaiting(): boolean {
    return this.grace !== undefined && this.grace.awaited.size > 0 && this.#log.nowMs < this.grace.untilMs
  }

  /** The oldest consumer of the highest priority. */
  get preferred(): Consumer | undefined {
    if (this.#preferred !== undefined) return this.#preferred
    let best: Consumer | undefined
    for (const consumer of this.all.values()) if (best === undefined || consumer.row.priority > best.row.priority) best = consumer
    this.#preferred = best
    return best
  }

  add(consumer: Consumer): void {
    this.all.set(consumer.row.serial, consumer)
    if (this.#preferred !== undefined && consumer.row.priority > this.#preferred.row.priority) this.#preferred = consumer
  }

  delete(consumer: Consumer): void {
    this.all.delete(consumer.row.serial)
    this.grace?.awaited.delete(consumer)
    this.#watching?.delete(consumer)
    if (this.#draining?.has(consumer) === true) this.#endDrain(consumer)
    consumer.credit = 0
    if (consumer === this.#preferred) this.#preferred = undefined
    if (this.#line.size <= 2 * this.all.size) return
    // In an empty queue, cancelled consumers never reach the front.
    this.#line = new Heap(isBefore)
    for (const other of this.all.values()) if (other.turn !== undefined) this.#line.push(other)
  }

  /** Counts the consumer as present until it is offered again. Only a failover prolongs a grace period, and only one of another kind. */
  expect(consumer: Consumer, delay: Delay): void {
    const { nowMs } = this.#log
    const current = this.grace
    if (current === undefined || (isFailover(delay) && (!current.isFailover || current.untilMs <= nowMs))) {
      this.grace = new Grace(delay, nowMs, current)
    }
    this.grace?.awaited.add(consumer)
  }

  /** Call when a consumer may have become able to receive. */
  offer(consumer: Consumer): void {
    this.grace?.awaited.delete(consumer)
    this.#listIfStarved(consumer)
    if (consumer.turn !== undefined || consumer.credit === 0) return
    consumer.turn = this.#turns++
    this.#line.push(consumer)
  }

  next(): Consumer | undefined {
    for (let first = this.#line.peek(); first !== undefined; first = this.#line.peek()) {
      if (this.canReceive(first)) return first
      this.#line.pop()
      first.turn = undefined
    }
    return undefined
  }

  /** Takes one credit, and sends the consumer to the back of the line. */
  onServed(consumer: Consumer): void {
    consumer.credit--
    this.#listIfStarved(consumer)
    if (this.#line.size === 1 || this.#line.peek() !== consumer) return
    this.#line.pop()
    consumer.turn = undefined
    this.offer(consumer)
  }

  get hasWatchers(): boolean {
    return this.#watching !== undefined
  }

  get hasDrains(): boolean {
    return this.#draining !== undefined
  }

  watch(consumer: Consumer): void {
    consumer.isWatching = true
    this.#listIfStarved(consumer)
  }

  /** Asks up to `count` watching consumers for credit. Returns whether more may be left. */
  askInTurn(count: number, isAwaited: boolean): boolean {
    if (this.#watching === undefined) return false
    let left = count
    for (const consumer of this.#watching) {
      if (left === 0) return true
      if (this.ask(consumer, isAwaited)) left--
    }
    this.#watching = undefined
    return false
  }

  /** Returns whether the consumer was waiting for that. With `isAwaited`, it counts as present until its client answers. */
  ask(consumer: Consumer, isAwaited: boolean): boolean {
    if (this.#watching?.delete(consumer) !== true || !isStarved(consumer)) return false
    consumer.isWatching = false
    consumer.holder.session.attachment?.emit({ kind: 'demand', consumer: consumer.row.id, isAwaited })
    if (isAwaited) this.expect(consumer, 'demand')
    return true
  }

  drain(consumer: Consumer): void {
    this.#draining ??= new Map()
    this.#draining.set(consumer, consumer.credit)
  }

  /**
   * Call when the queue has delivered all that it can. A consumer that has got nothing keeps its credit while the next message waits
   * only for a read or the session's window. Otherwise two queues could take one credit from each other forever.
   */
  endDrains(hasMessages: boolean, isReading: boolean): void {
    if (this.#draining === undefined) return
    for (const [consumer, credit] of this.#draining) {
      const { attachment } = consumer.holder.session
      const isUnserved = hasMessages && credit > 0 && consumer.credit === credit
      if (isUnserved && attachment?.isWindowOpen === false) attachment.stall(consumer.row.uid, consumer)
      else if (!isUnserved || !isReading) this.#endDrain(consumer)
    }
    if (this.#draining.size === 0) this.#draining = undefined
  }

  /** A watch and a drain end with their connection. */
  onDetached(consumer: Consumer): void {
    consumer.isWatching = false
    this.#draining?.delete(consumer)
    this.expect(consumer, 'reattach')
  }

  /** A consumer that lacks only its session's window is registered to be offered again. */
  canReceive(consumer: Consumer): boolean {
    const { attachment } = consumer.holder.session
    if (consumer.credit === 0 || consumer.isPaused || attachment === undefined) return false
    if (attachment.isWindowOpen) return true
    const { uid } = consumer.row
    attachment.stall(uid, consumer)
    if (attachment.lastServed !== uid || this.grace?.isFailover === true) this.expect(consumer, 'window')
    return false
  }

  #listIfStarved(consumer: Consumer): void {
    if (!isStarved(consumer)) return
    this.#watching ??= new Set()
    this.#watching.add(consumer)
  }

  #endDrain(consumer: Consumer): void {
    this.#draining?.delete(consumer)
    consumer.credit = 0
    consumer.holder.session.attachment?.emit({ kind: 'drained', consumer: consumer.row.id })
    if (this.all.has(consumer.row.serial)) this.#listIfStarved(consumer)
  }
}
