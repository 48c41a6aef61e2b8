// SPDX-License-Identifier: Apache-2.0
// Pipelines this node's batches to the leader of one log, numbered and in order. After a leader change, all unanswered batches are
// resent, and the new leader deduplicates them by number.
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { AppendNumber, NumberedOutcome } from '../log/append/append-number.ts'

/** 'lost' means that no response will arrive, so the outcome is unknown. */
export type LeaderReply = NumberedOutcome | { readonly kind: 'lost' }

/** Hands a batch to the leader of a log. */
export type Transmit = (
  log: LogId,
  number: Omit<AppendNumber, 'node'>,
  batch: RecordBatch,
  /** Called once, asynchronously. */
  reply: (reply: LeaderReply) => void,
) => void

/** This node, as the logs know it. */
export interface LaneWriter {
  /** Rises with each incarnation, and whenever the node renews a revoked right to append. */
  readonly boot: number
  readonly incarnation: number
  /** Whether the batch has a message of a connection whose session has moved. */
  isWithdrawn(batch: RecordBatch): boolean
}

interface PendingAppend {
  readonly incarnation: number
  boot: number
  readonly number: number
  batch: RecordBatch
  readonly done: (outcome: AppendOutcome) => void
  readonly sinceMs: number
  /** When the producer stops waiting for the outcome. */
  readonly deadlineMs: number
  /** A leader may have received the batch. */
  isSent: boolean
  /** The copies that were sent and not refused. While there is none, no log has the batch. */
  copies: number
  /** Blocks this batch and all later ones. */
  isDeferred: boolean
}

/** Maximum batches in flight. A log remembers this many numbers per writer. */
const WINDOW = 8

export class AppendLane {
  readonly #log: LogId
  readonly #writer: LaneWriter
  readonly #transmit: Transmit
  /** Unanswered, by number. */
  readonly #waiting: PendingAppend[] = []
  /** Number of leading batches sent in the current attempt. */
  #sentCount = 0
  /** Rejections from earlier attempts are ignored. */
  #attempt = 0
  #isHeld = true
  #lastNumber = 0

  constructor(log: LogId, writer: LaneWriter, transmit: Transmit) {
    this.#log = log
    this.#writer = writer
    this.#transmit = transmit
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** Sending is paused until `resume` is called. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  hasBatchBefore(timeMs: number): boolean {
    return (this.#waiting[0]?.sinceMs ?? Number.POSITIVE_INFINITY) <= timeMs
  }

  append(batch: RecordBatch, done: (outcome: AppendOutcome) => void, nowMs: number): void {
    this.#add(batch, done, nowMs, false)
    if (!this.#isHeld) this.#send()
  }

  /** Queues a batch, but holds it and all later ones until the returned function is called. */
  appendDeferred(batch: RecordBatch, done: (outcome: AppendOutcome) => void, nowMs: number): () => void {
    const waiting = this.#add(batch, done, nowMs, true)
    return () => {
      waiting.isDeferred = false
      this.#send()
    }
  }

  /** Starts a new attempt, which resends all unanswered batches. */
  resume(): void {
    this.#attempt++
    this.#sentCount = 0
    this.#isHeld = false
    this.#send()
  }

  hold(): void {
    this.#isHeld = true
  }

  /**
   * Fails the queue if its oldest batch predates `beforeMs`. The sent batches stay while a producer still waits for one of them, because
   * its retry after an unknown outcome would be a duplicate.
   */
  expire(beforeMs: number, nowMs: number): void {
    const waiting = this.#waiting
    if ((waiting[0]?.sinceMs ?? beforeMs) >= beforeMs) return
    if (!waiting.some(({ isSent, deadlineMs }) => isSent && deadlineMs > nowMs)) {
      this.abort('busy')
      return
    }
    const unsent = waiting.find(({ isSent }) => !isSent)
    if (unsent === undefined || unsent.sinceMs >= beforeMs) return
    // No leader has seen these numbers, and the next batch must follow the sent ones without a gap.
    this.#lastNumber = unsent.number - 1
    for (const { done } of this.#take(unsent, Number.POSITIVE_INFINITY)) done({ kind: 'rejected', reason: 'busy' })
  }

  /**
   * Fails the whole queue. Publishers retry failed batches, so later ones must not be stored first. Unsent batches are rejected; the
   * outcome of sent ones is unknown.
   */
  abort(reason: 'busy' | 'stopping' | 'removed'): void {
    this.#sentCount = 0
    for (const { isSent, done } of this.#waiting.splice(0))
      done(isSent && reason !== 'removed' ? { kind: 'unknown' } : { kind: 'rejected', reason })
  }

  #add(batch: RecordBatch, done: PendingAppend['done'], sinceMs: number, isDeferred: boolean): PendingAppend {
    const deadlineMs = sinceMs + batch.appendTimeoutMs
    const { boot, incarnation } = this.#writer
    const number = ++this.#lastNumber
    const waiting = { incarnation, boot, number, batch, done, sinceMs, deadlineMs, isSent: false, copies: 0, isDeferred }
    this.#waiting.push(waiting)
    return waiting
  }

  #send(): void {
    while (!this.#isHeld && this.#sentCount < WINDOW && this.#sentCount < this.#waiting.length) {
      const next = this.#waiting[this.#sentCount] as PendingAppend
      if (next.isDeferred || (next.copies === 0 && !this.#prepare(next))) return
      const { boot, number: lowest } = this.#waiting[0] as PendingAppend
      // A log that has seen a later boot does not answer for the batches of an earlier one.
      if (next.boot !== boot) return
      this.#sentCount++
      // The first copy may be in the local log, where its bytes must not change.
      if (next.isSent) next.batch = next.batch.copy()
      next.isSent = true
      next.copies++
      const attempt = this.#attempt
      this.#transmit(this.#log, { boot, number: next.number, lowest }, next.batch, (reply) => this.#onReply(next, attempt, reply))
    }
  }

  /** Moves a batch that no log has to the current boot of its incarnation. Returns false if it is withdrawn, and fails it in its turn. */
  #prepare(append: PendingAppend): boolean {
    if (this.#writer.isWithdrawn(append.batch)) {
      queueMicrotask(() => this.#waiting[0] === append && this.abort('busy'))
      return false
    }
    if (append.incarnation === this.#writer.incarnation) append.boot = this.#writer.boot
    return true
  }

  /** After a revocation, the batches that no log has are offered again until the node has renewed its right. */
  #outlivesFence({ copies, incarnation }: PendingAppend): boolean {
    return copies === 0 && incarnation === this.#writer.incarnation
  }

  #onReply(append: PendingAppend, attempt: number, reply: LeaderReply): void {
    if (!this.#waiting.includes(append)) return
    if (reply.kind === 'refused') append.copies--
    if (reply.kind === 'appended' || (reply.kind === 'rejected' && reply.reason !== 'stopping' && attempt === this.#attempt)) {
      // Reject later batches too, so that they cannot overtake the publisher's retry. The leader has none of them, because it accepts
      // numbers in order.
      const isBusy = reply.kind === 'rejected' && reply.reason === 'busy'
      for (const { done } of this.#take(append, isBusy ? Number.POSITIVE_INFINITY : 1)) done(reply)
      this.#send()
    } else if (reply.kind === 'refused' && reply.reason === 'fenced' && !this.#outlivesFence(append)) this.abort('busy')
    else if (attempt === this.#attempt) this.#isHeld = true
    else this.#send()
  }

  #take(first: PendingAppend, count: number): readonly PendingAppend[] {
    const at = this.#waiting.indexOf(first)
    const taken = this.#waiting.splice(at, count)
    if (at < this.#sentCount) this.#sentCount = Math.max(at, this.#sentCount - taken.length)
    return taken
  }
}
