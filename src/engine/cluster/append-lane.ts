// SPDX-License-Identifier: Apache-2.0
// The way of this node's batches to the leader of one log. They are numbered, and go in order, a few at a time. When the leader changes, all that are unanswered go to the next
// one, in order: it knows by their numbers which of them it has.
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { AppendNumber, NumberedOutcome } from '../log/append/append-number.ts'

/** 'lost': whoever had the batch will not tell what became of it. */
export type LeaderAnswer = NumberedOutcome | { readonly kind: 'lost' }

/** Hands a batch to the leader of a log. */
export type Transmit = (
  log: LogId,
  number: Omit<AppendNumber, 'node'>,
  batch: RecordBatch,
  /** Called once, never before the call has returned. */
  answer: (answer: LeaderAnswer) => void,
) => void

interface Waiting {
  readonly boot: number
  readonly number: number
  batch: RecordBatch
  readonly done: (outcome: AppendOutcome) => void
  readonly sinceMs: number
  /** Some leader may have it. */
  isSent: boolean
  /** Neither it nor any batch behind it is sent yet. */
  isDeferred: boolean
}

/** Batches that are with the leader at the same time. A log remembers as many numbers of each writer. */
const WINDOW = 8

export class AppendLane {
  readonly #log: LogId
  readonly #boot: () => number
  readonly #transmit: Transmit
  /** Unanswered, by number. */
  readonly #waiting: Waiting[] = []
  /** How many of them, from the first on, the leader of this attempt has been sent. */
  #sentCount = 0
  /** Answers to earlier attempts tell only what was stored. */
  #attempt = 0
  #isHeld = true
  #lastNumber = 0

  /** `boot` may rise. A batch keeps the one under which it was appended. */
  constructor(log: LogId, boot: () => number, transmit: Transmit) {
    this.#log = log
    this.#boot = boot
    this.#transmit = transmit
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** No leader has what waits, or the one that has it is given up: `begin` sends it. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  append(batch: RecordBatch, done: (outcome: AppendOutcome) => void, nowMs: number): void {
    this.#add(batch, done, nowMs, false)
    if (!this.#isHeld) this.#send()
  }

  /** Gives the batch its place in the lane. It is sent, and so are those behind it, when the returned function has been called. */
  appendDeferred(batch: RecordBatch, done: (outcome: AppendOutcome) => void, nowMs: number): () => void {
    const waiting = this.#add(batch, done, nowMs, true)
    return () => {
      waiting.isDeferred = false
      this.#send()
    }
  }

  /** There is a leader that may not have been sent anything: all that is unanswered goes there. */
  begin(): void {
    this.#attempt++
    this.#sentCount = 0
    this.#isHeld = false
    this.#send()
  }

  hold(): void {
    this.#isHeld = true
  }

  /**
   * Gives up all that waits when any of it has waited since before `beforeMs`: publishers send again what is not stored, and what came later must not be stored before it. What no
   * leader was sent is certainly not stored.
   */
  giveUp(beforeMs: number, reason: 'busy' | 'stopping' | 'removed'): void {
    const [oldest] = this.#waiting
    if (oldest === undefined || oldest.sinceMs >= beforeMs) return
    this.#sentCount = 0
    for (const { isSent, done } of this.#waiting.splice(0))
      done(isSent && reason !== 'removed' ? { kind: 'unknown' } : { kind: 'rejected', reason })
  }

  #add(batch: RecordBatch, done: Waiting['done'], sinceMs: number, isDeferred: boolean): Waiting {
    const waiting = { boot: this.#boot(), number: ++this.#lastNumber, batch, done, sinceMs, isSent: false, isDeferred }
    this.#waiting.push(waiting)
    return waiting
  }

  #send(): void {
    while (!this.#isHeld && this.#sentCount < WINDOW && this.#sentCount < this.#waiting.length) {
      const next = this.#waiting[this.#sentCount] as Waiting
      if (next.isDeferred) return
      const { boot, number: lowest } = this.#waiting[0] as Waiting
      // A log that has seen a later boot does not answer for the batches of an earlier one.
      if (next.boot !== boot) return
      this.#sentCount++
      // The first copy may lie in the log of this node: its bytes must not change any more.
      if (next.isSent) next.batch = next.batch.copy()
      next.isSent = true
      const attempt = this.#attempt
      this.#transmit(this.#log, { boot, number: next.number, lowest }, next.batch, (answer) => this.#answered(next, attempt, answer))
    }
  }

  #answered(append: Waiting, attempt: number, answer: LeaderAnswer): void {
    if (!this.#waiting.includes(append)) return
    if (answer.kind === 'appended' || (answer.kind === 'rejected' && answer.reason !== 'stopping' && attempt === this.#attempt)) {
      // Publishers send again what a busy leader refused, and nothing that came later must be stored before it. The leader has none of that, since it takes numbers in order.
      const isBusy = answer.kind === 'rejected' && answer.reason === 'busy'
      for (const { done } of this.#take(append, isBusy ? Number.POSITIVE_INFINITY : 1)) done(answer)
      this.#send()
    } else if (answer.kind === 'refused' && answer.reason === 'fenced') this.giveUp(Number.POSITIVE_INFINITY, 'busy')
    else if (attempt === this.#attempt) this.#isHeld = true
  }

  #take(first: Waiting, count: number): readonly Waiting[] {
    const at = this.#waiting.indexOf(first)
    const taken = this.#waiting.splice(at, count)
    if (at < this.#sentCount) this.#sentCount = Math.max(at, this.#sentCount - taken.length)
    return taken
  }
}
