// SPDX-License-Identifier: Apache-2.0
// Decides what happens to the head of one queue: it is leased to a consumer or a pull, discarded, read from the log, or left to wait.

import { must } from '#base/assert'
import { backoffMs } from '#base/async/backoff'
import { ageOf, correctedDeadline, hasExpired } from '#base/clock-correction'
import type { Position } from '#contract/client/engine-client'
import type { DeadLetter, Forwarded, QueueMessage, QueueStats } from '#contract/client/queue-client'
import type { ChangeOf } from '../../log/state/queue-changes.ts'
import { costOf, type OperationOf, type QueueEvent } from '../protocol.ts'
import { ConsumerSet } from './consumer-set.ts'
import type { QueueRecord } from './entry-builder.ts'
import type { Delay } from './grace.ts'
import type { LaneTask, Scanned } from './lanes.ts'
import { deliveryOf, type Message } from './message.ts'
import { type LogState, type Queue, type QueueRead, stampOf } from './queue.ts'
import { type Attachment, Consumer, type Holder } from './session.ts'

/** Work for the caller, who reports the outcome. In flight are at most one read, one call to the owner, and one task per lane. */
export type Task = { readonly source: QueueDispatcher } & (
  | { readonly kind: 'read'; readonly read: QueueRead }
  | { readonly kind: 'forward'; readonly letters: readonly DeadLetter[]; readonly lanes: ReadonlySet<number> }
  | { readonly kind: 'unused' }
  | LaneTask
)

export type TaskOutcome =
  | { readonly kind: 'done' }
  /** `lost` counts the messages of the backlog that the read has passed over, because they are gone. */
  | { readonly kind: 'read'; readonly records: readonly QueueRecord[]; readonly next: Position; readonly lost?: number }
  | { readonly kind: 'forwarded'; readonly results: readonly Forwarded[] }
  | { readonly kind: 'scanned'; readonly scanned: Scanned | undefined }
  | { readonly kind: 'failed'; readonly reason: string }

/** An `acquire`, or without a holder a `stats`, that may have to wait for a read. */
interface Query {
  readonly id: number
  readonly attachment: Attachment
  readonly holder: Holder | undefined
  readonly count: number
  readonly messages: QueueMessage[]
}

const RETRY = { initialMs: 100, maxMs: 5_000 }
/** How often a queue at its cap looks whether other queues have freed capacity. */
const CAPPED_RETRY_MS = 1_000
/** The time that a session gets after reattaching to repeat the pulls that keep a queue in use. */
const REATTACH_MS = 1_000
/** The fewest consumers that are asked for credit at a time, and how soon the next ones are if none of them answers. */
const DEMAND_BATCH = 16
const DEMAND_RETRY_MS = 100
/** How long a declaration keeps an auto-delete queue whose last consumer was lost, and how long many do (D-1913). */
const RECLAIM_MS = 10_000
const RECLAIM_MS_MAX = 20_000
const NEVER = Number.POSITIVE_INFINITY

/** A task in flight, or the backoff after it failed. */
interface TaskState {
  readonly retryAtMs: number
  readonly failures: number
}

export class QueueDispatcher {
  readonly queue: Queue
  /** The time of the queue's earliest timer. */
  wakeAtMs: number | undefined = undefined
  /** The start of the idle period, which a new leader restarts. */
  usedMs: number
  readonly #log: LogState
  /** Undefined without consumers. */
  #consumers: ConsumerSet | undefined
  /** When the queue was declared, if it has got no consumer since, and when the consumer that left last was lost. */
  #declaredMs = -NEVER
  #lostMs = -NEVER
  #queries: Query[] | undefined
  /** Why `advance` stopped, unless it had nothing more to do. */
  #blockedBy: 'read' | 'cap' | undefined
  /** A message waits, and some watching consumers have not been asked for credit yet. */
  #hasUnasked = false
  #read: TaskState | undefined
  #ownerCall: TaskState | undefined

  constructor(queue: Queue, log: LogState) {
    this.queue = queue
    this.#log = log
    this.usedMs = stampOf(log)
  }

  get consumerCount(): number {
    return this.#consumers?.all.size ?? 0
  }

  /** Whether the queue has a consumer, or has been declared by a client that may be about to replace a lost one. */
  get isInUse(): boolean {
    return this.consumerCount > 0 || this.#log.nowMs < this.#reclaimedUntilMs()
  }

  get stats(): QueueStats {
    const { ready, readyBytes, leased, deadLetters, enqueued, delivered, accepted } = this.queue
    return { ready, readyBytes, leased, deadLetters, consumers: this.consumerCount, enqueued, delivered, accepted }
  }

  /** Returns false if exclusive access prevents it. */
  consume(holder: Holder, { uid, consumer: id, priority, isExclusive }: OperationOf<'consume'>): boolean {
    const other = this.#consumers?.preferred
    if (other !== undefined && (isExclusive || other.row.isExclusive)) return false
    this.#declaredMs = -NEVER
    const serial = ++this.queue.lastConsumer
    const row = { kind: 'consumer', uid, serial, session: holder.session.id, holder: holder.id, id, priority, isExclusive } as const
    this.#log.entry.add(row)
    this.#log.entry.markDirty(this.queue)
    this.addConsumer(row, holder, 'start')
    this.#pinActiveConsumer()
    return true
  }

  addConsumer(row: ChangeOf<'consumer'>, holder: Holder, delay: Delay): void {
    const consumer = new Consumer(row, holder)
    holder.consumers.add(consumer)
    holder.session.consumers.set(row.id, consumer)
    this.#consumers ??= new ConsumerSet(this.#log)
    this.#consumers.add(consumer)
    this.#consumers.expect(consumer, delay)
  }

  onDetached(consumer: Consumer): void {
    this.#consumers?.onDetached(consumer)
  }

  onDeclared(): void {
    this.usedMs = stampOf(this.#log)
    this.#declaredMs = this.#log.nowMs
  }

  cancel(consumer: Consumer, isLost = false): void {
    const { holder, row } = consumer
    this.#lostMs = isLost ? this.#log.nowMs : -NEVER
    holder.consumers.delete(consumer)
    holder.session.consumers.delete(row.id)
    this.#consumers?.delete(consumer)
    if (this.consumerCount === 0) this.#consumers = undefined
    this.usedMs = stampOf(this.#log)
    this.#log.entry.add({ kind: 'consumerEnded', uid: row.uid, serial: row.serial })
    this.#pinActiveConsumer()
  }

  offer(consumer: Consumer): void {
    this.#consumers?.offer(consumer)
  }

  watch(consumer: Consumer): void {
    this.#consumers?.watch(consumer)
  }

  drain(consumer: Consumer): void {
    this.#consumers?.drain(consumer)
  }

  query(id: number, attachment: Attachment, holder?: Holder, count = 0): void {
    this.#queries ??= []
    this.#queries.push({ id, attachment, holder, count, messages: [] })
    this.advance()
  }

  delete(): void {
    for (const consumer of this.#consumers?.all.values() ?? []) {
      consumer.holder.session.attachment?.emit({ kind: 'consumerEnded', consumer: consumer.row.id })
      this.cancel(consumer)
    }
    this.#answerQueries(({ id }) => ({ kind: 'deleted', query: id }))
    this.queue.delete()
  }

  /** Letters in transit may be on their way to a healthy target, so they are purged only while forwarding fails. */
  purgeDeadLetters(lane: number | undefined): number {
    return this.queue.purgeDeadLetters(lane, lane === undefined && (this.#ownerCall?.failures ?? 0) > 0)
  }

  /** Works on the head until it has to wait. A message that just `arrived` goes to a consumer regardless of its TTL and the limits. */
  advance(arrived?: Position): void {
    this.#hasUnasked = false
    this.#blockedBy = this.#dispatch(arrived)
    const consumers = this.#consumers
    if (consumers?.hasDrains === true) consumers.endDrains(this.queue.ready > 0, this.#blockedBy === 'read' && !this.#isUnreadable)
    if (consumers?.grace !== undefined && !consumers.isAwaiting && this.#blockedBy !== 'read') consumers.grace = undefined
    if (this.#queries !== undefined) this.#answerQueries((query) => this.#answerTo(query))
  }

  /** Starts the tasks that are due after `advance`. Returns the time at which the queue needs attention again. */
  plan(start: (task: Task) => void): number {
    const expiresMs = correctedDeadline(this.#log.clock, this.queue.head?.expiresMs ?? 0)
    const { nowMs } = this.#log
    return Math.min(
      expiresMs > nowMs ? expiresMs : NEVER,
      this.queue.ready > 0 && this.#consumers?.isAwaiting === true ? (this.#consumers.grace?.untilMs ?? NEVER) : NEVER,
      this.#blockedBy === 'cap' ? nowMs + CAPPED_RETRY_MS : NEVER,
      this.#hasUnasked ? nowMs + DEMAND_RETRY_MS : NEVER,
      this.#blockedBy === 'read' ? this.#planRead('head', start) : NEVER,
      this.#planOwnerCall(start),
      this.#planLanes(start),
    )
  }

  onTaskEnded(task: Task, outcome: TaskOutcome): void {
    if ('lane' in task) this.#onLaneTaskEnded(task, outcome)
    else if (task.kind === 'read' && outcome.kind === 'read') {
      this.queue.load(task.read, outcome.records, outcome.next, outcome.lost)
      this.#read = undefined
    } else if (task.kind === 'read' && outcome.kind === 'failed') {
      this.#read = this.#backOff(this.#read)
      const { stats } = this
      this.#answerQueries(({ id: query, holder }) =>
        holder ? { kind: 'unreadable', query, reason: outcome.reason } : { kind: 'stats', query, stats },
      )
    } else if (outcome.kind === 'forwarded' && outcome.results.length > 0) {
      this.queue.settleDeadLetters(outcome.results)
      this.#ownerCall = undefined
    } else this.#ownerCall = this.#backOff(this.#ownerCall)
  }

  #dispatch(arrived: Position | undefined): 'read' | 'cap' | undefined {
    const { queue } = this
    while (queue.ready > 0) {
      const { head, canLease } = queue
      const taker = canLease ? (this.#nextPull() ?? this.#nextConsumer()) : undefined
      if (canLease && taker === undefined) this.#askForCredit()
      if (head === undefined && (taker !== undefined || queue.isOverflowing || queue.mayExpire)) return 'read'
      const isDirect = taker !== undefined && head?.position === arrived
      const reason = head === undefined || isDirect ? undefined : this.#discardReason(head, taker !== undefined)
      if (reason !== undefined && this.#mayDiscard()) queue.discardHead(reason)
      else if (reason === 'expired') return 'cap'
      else if (!canLease) return this.#onCapped()
      else if (taker === undefined) return undefined
      else if (head?.record === undefined) return 'read'
      else this.#grant(head, taker)
    }
    return undefined
  }

  /** The last read has failed, and its retry is not due yet. */
  get #isUnreadable(): boolean {
    return this.#read !== undefined && this.#read.retryAtMs > this.#log.nowMs && this.#read.retryAtMs !== NEVER
  }

  /** Asks only about as many consumers as there are messages, because each may have to take the credit from another queue. */
  #askForCredit(): void {
    const { queue } = this
    const consumers = this.#consumers
    if (consumers === undefined) return
    if (this.#isUnreadable) this.#hasUnasked = true
    else if (queue.settings.hasSingleActiveConsumer === true) {
      const active = this.#activeConsumer()
      if (active !== undefined) consumers.ask(active, queue.isPerishable)
    } else this.#hasUnasked = consumers.askInTurn(Math.max(queue.ready, DEMAND_BATCH), queue.isPerishable)
  }

  #discardReason(head: Message, hasTaker: boolean): 'expired' | 'overflow' | undefined {
    const { nowMs } = this.#log
    const isExpired = hasExpired(this.#log.clock, nowMs, head.expiresMs)
    if (!isExpired && !this.queue.isOverflowing) return undefined
    const consumers = this.#consumers
    if (consumers?.grace?.spares(head, nowMs) === true && (hasTaker || consumers.isAwaiting)) return undefined
    return isExpired ? 'expired' : 'overflow'
  }

  #mayDiscard(): boolean {
    const { canDiscard } = this.queue
    if (!canDiscard) this.#log.onLimit('deadLetters', this.queue)
    return canDiscard
  }

  /** The cap on leases acts only on a queue that someone reads. */
  #onCapped(): 'cap' {
    if (this.#consumers !== undefined || this.#queries?.some(({ holder }) => holder !== undefined))
      this.#log.onLimit(this.queue.cappedBy, this.queue)
    return 'cap'
  }

  #nextPull(): Query | undefined {
    return this.#queries?.find((query) => query.messages.length < query.count && query.attachment.isWindowOpen && !isAbandoned(query))
  }

  #nextConsumer(): Consumer | undefined {
    if (this.queue.settings.hasSingleActiveConsumer !== true) return this.#consumers?.next()
    const active = this.#activeConsumer()
    return active !== undefined && this.#consumers?.canReceive(active) === true ? active : undefined
  }

  /** An active consumer that is kept must be chosen when its place becomes free, even if the queue is empty. */
  #pinActiveConsumer(): void {
    if (this.queue.settings.keepsActiveConsumer === true) this.#activeConsumer()
  }

  /** Undefined while a consumer of higher priority waits for the active one to finish its messages. */
  #activeConsumer(): Consumer | undefined {
    const { queue } = this
    const active = this.#consumers?.all.get(queue.activeConsumer)
    const preferred = this.#consumers?.preferred
    if (preferred === undefined || preferred === active || (active !== undefined && queue.settings.keepsActiveConsumer === true))
      return active
    if (active !== undefined && queue.leased > 0) return undefined
    queue.activeConsumer = preferred.row.serial
    this.#log.entry.markDirty(queue)
    return preferred
  }

  #grant(head: Message, taker: Consumer | Query): void {
    const holder = must(taker.holder, 'a pull has a holder')
    const attachment = must(holder.session.attachment, 'only an attached session receives')
    // Otherwise a consumer with ample credit would keep those without any from their turns.
    if (this.#consumers?.hasWatchers === true && this.queue.settings.hasSingleActiveConsumer !== true)
      this.#consumers.askInTurn(1, this.queue.isPerishable)
    this.queue.leaseHead(holder.session.id, holder.id)
    holder.leases.add(head)
    const delivery = deliveryOf(must(head.record, 'the head was read'), head)
    attachment.unconfirmedBytes += costOf(delivery)
    attachment.lastServed = this.queue.uid
    if (taker instanceof Consumer) {
      attachment.deliver(taker, delivery)
      this.#consumers?.onServed(taker)
    } else taker.messages.push(delivery)
  }

  /** Undefined while the query has to wait. */
  #answerTo({ id: query, attachment, holder, count, messages }: Query): QueueEvent | undefined {
    const { uid, ready, isOverflowing } = this.queue
    if (holder === undefined) return isOverflowing && this.#blockedBy === 'read' ? undefined : { kind: 'stats', query, stats: this.stats }
    if (messages.length > 0 || count === 0 || ready === 0 || this.#blockedBy === 'cap') return { kind: 'acquired', query, messages, ready }
    if (!attachment.isWindowOpen) attachment.stall(uid)
    return undefined
  }

  #answerQueries(answerTo: (query: Query) => QueueEvent | undefined): void {
    const waiting: Query[] = []
    for (const query of this.#queries ?? []) {
      if (isAbandoned(query)) continue
      const answer = answerTo(query)
      if (answer === undefined) waiting.push(query)
      else query.attachment.emit(answer)
    }
    this.#queries = waiting.length === 0 ? undefined : waiting
  }

  #planRead(target: 'head' | 'deadLetter', start: (task: Task) => void): number {
    if (this.#read !== undefined && this.#read.retryAtMs > this.#log.nowMs) return this.#read.retryAtMs
    this.#read = started(this.#read)
    start({ kind: 'read', source: this, read: this.queue.readFor(target) })
    return NEVER
  }

  /** Dead letters come first, because deleting an unused queue would lose them. */
  #planOwnerCall(start: (task: Task) => void): number {
    const hasDeadLetters = this.queue.inTransit > 0
    const dueMs = Math.max(this.#ownerCall?.retryAtMs ?? 0, hasDeadLetters ? 0 : this.#unusedAtMs())
    if (dueMs > this.#log.nowMs) return dueMs
    const letters = this.queue.nextDeadLetters()
    if (hasDeadLetters && letters.length === 0) return this.#planRead('deadLetter', start)
    this.#ownerCall = started(this.#ownerCall)
    const lanes = new Set(this.queue.lanes.keys())
    start(hasDeadLetters ? { kind: 'forward', source: this, letters, lanes } : { kind: 'unused', source: this })
    return NEVER
  }

  #planLanes(start: (task: Task) => void): number {
    const { lanes } = this.queue
    if (lanes.size === 0) return NEVER
    const startLane = (task: LaneTask): void => start({ ...task, source: this })
    return Math.min(...Array.from(lanes.values(), (lane) => lane.plan(this.#log.nowMs, this.queue.canReplay, startLane)))
  }

  #onLaneTaskEnded({ kind, lane }: LaneTask, outcome: TaskOutcome): void {
    const { queue } = this
    const { nowMs } = this.#log
    if (queue.lanes.get(lane.id) !== lane) return
    if (outcome.kind === 'scanned') lane.onScanned(nowMs, outcome.scanned)
    else if (outcome.kind === 'forwarded') {
      queue.settleDeadLetters(outcome.results, lane)
      lane.onRetried(nowMs, outcome.results.filter(({ lanes }) => !lanes.includes(lane.id)).length)
    } else if (outcome.kind === 'read') {
      // A retry ends like this if the log has lost the lane's first records, which are then skipped.
      queue.replay(lane, outcome.records, outcome.next)
      if (kind === 'replay') lane.onReplayed(nowMs)
      else lane.onRetried(nowMs, 0)
    } else lane.onRetried(nowMs, 0)
  }

  #unusedAtMs(): number {
    const { settings, lastConsumer } = this.queue
    if (this.#consumers !== undefined || this.queue.deadLetters > 0) return NEVER
    if (settings.isAutoDelete === true && lastConsumer > 0) return this.#reclaimedUntilMs()
    const { clock, nowMs } = this.#log
    return Math.max(nowMs - ageOf(clock, nowMs, this.usedMs) + (settings.idleMsMax ?? NEVER), this.#log.detachedMs + REATTACH_MS)
  }

  #reclaimedUntilMs(): number {
    return this.queue.settings.isAutoDelete === true ? Math.min(this.#declaredMs + RECLAIM_MS, this.#lostMs + RECLAIM_MS_MAX) : -NEVER
  }

  #backOff(state: TaskState | undefined): TaskState {
    const failures = state?.failures ?? 0
    return { retryAtMs: this.#log.nowMs + backoffMs(RETRY, failures), failures: failures + 1 }
  }
}

const started = (state: TaskState | undefined): TaskState => ({ retryAtMs: NEVER, failures: state?.failures ?? 0 })

/** A pull ends with its connection or its holder. */
const isAbandoned = ({ holder, attachment }: Query): boolean =>
  holder !== undefined && (holder.session.attachment !== attachment || !holder.session.holders.has(holder.id))
