// SPDX-License-Identifier: Apache-2.0
// The messages of one queue, as the leader has them: the committed state plus the open entry. A message moves from the backlog to being
// leased, requeued or a dead letter, and is finally settled. Each move is recorded in the entry.

import { must } from '#base/assert'
import { acrossHold, type Hold } from '#base/clock-hold'
import { Heap } from '#base/collection/heap'
import { Ring } from '#base/collection/ring'
import type { Position } from '#contract/client/engine-client'
import type { DeadLetter, QueueSettings, Settlement } from '#contract/client/queue-client'
import { type Change, type MessageRow, queueTopic } from '../../log/state/queue-changes.ts'
import { type StoredQueue, unsettledOf } from '../../log/state/queue-table.ts'
import { costOf, type OperationOf } from '../protocol.ts'
import { Backlog } from './backlog.ts'
import type { EntryBuilder, QueueRecord } from './entry-builder.ts'
import { type QueueLimit, type QueueLimits, unsettledCapOf } from './limits.ts'
import { byDeliveryOrder, deliveryOf, isReady, Message, placeOf, type RecordCache } from './message.ts'

/** What the queues of a log share. */
export interface LogState {
  readonly limits: QueueLimits
  readonly entry: EntryBuilder
  readonly cache: RecordCache
  unsettled: number
  /** The expiry time of the current step. */
  nowMs: number
  hold?: Hold | undefined
  /** The last time at which a session was known to be without a connection. */
  detachedMs: number
  onLimit(limit: QueueLimit, queue: Queue): void
}

export type StepTime = Readonly<Pick<LogState, 'nowMs' | 'hold'>>

/** The wall time of the current step, which is ahead of `nowMs` during a hold. */
export const stampOf = ({ nowMs, hold }: LogState): number => nowMs + (hold?.aheadMs ?? 0)

export interface QueueRead {
  readonly priority: number
  readonly topic: string
  readonly from: Position
  readonly bytesMax: number
}

const READ_BYTES_MIN = 16 * 1024
const READ_BYTES_MAX = 1024 * 1024
const FORWARD_BYTES_MAX = 1024 * 1024
const UNLIMITED = Number.POSITIVE_INFINITY

const isBefore = (a: Message, b: Message): boolean => byDeliveryOrder(a, b) < 0

export class Queue {
  readonly uid: number
  readonly settings: QueueSettings
  leased = 0
  enqueued = 0
  delivered = 0
  accepted = 0
  /** Serial numbers of consumers; 0 for none. */
  lastConsumer = 0
  activeConsumer = 0
  readonly #log: LogState
  #lastDeadLetter = 0
  /** By descending priority. Empty ones are dropped when the queue is saved. */
  #backlogs: Backlog[] = []
  // Collections are created on first use, to keep idle queues small.
  #unsettled: Map<Position, Message> | undefined
  #requeued: Heap<Message> | undefined
  #requeuedBytes = 0
  /** In forwarding order. */
  #deadLetters: Ring<Message> | undefined
  /** The last sequence of each origin, least recently used first. */
  #origins: Map<number, number> | undefined
  #dirtyMessages: Message[] | undefined
  #dirtyOrigins: Map<number, Change> | undefined
  /** Grows while the read-ahead is consumed, and shrinks when it is evicted unused. */
  #readBytes = READ_BYTES_MIN

  constructor(uid: number, settings: QueueSettings, log: LogState) {
    this.uid = uid
    this.settings = settings
    this.#log = log
  }

  /** Loads the committed state. After a disaster recovery, it can refer to records beyond the end of the log, which are dropped. */
  restore(stored: StoredQueue): void {
    if (stored.progress === undefined) return
    const { entry } = this.#log
    const { kind: _, backlogs, lastDeadLetter, ...counters } = stored.progress
    Object.assign(this, counters)
    this.#lastDeadLetter = lastDeadLetter
    this.#backlogs = backlogs.map((row): Backlog => Object.assign(new Backlog(this, row.priority), row))
    for (const backlog of this.#backlogs) {
      if (backlog.end <= entry.end) continue
      backlog.end = entry.end
      backlog.skipTo(backlog.next)
      entry.markDirty(this)
    }
    for (const row of [...unsettledOf(stored)].sort((a, b) => a.serial - b.serial)) {
      const message: Message = Object.assign(new Message(this, row.position, row.priority, row.size, row.expiresMs), row)
      this.#track(message)
      if (row.position < entry.end) this.#index(message)
      else this.#remove(message)
    }
    const origins = stored.origins && [...stored.origins.values()].sort((a, b) => a.position - b.position)
    this.#origins = origins && new Map(origins.map(({ id, sequence }) => [id, sequence]))
  }

  get ready(): number {
    let count = this.#requeued?.size ?? 0
    for (const backlog of this.#backlogs) count += backlog.count
    return count
  }

  get readyBytes(): number {
    let bytes = this.#requeuedBytes
    for (const backlog of this.#backlogs) bytes += backlog.bytes
    return bytes
  }

  get deadLetters(): number {
    return this.#deadLetters?.size ?? 0
  }

  /** The next message to deliver. Undefined if there is none, or if it has not been read. */
  get head(): Message | undefined {
    const backlog = this.#headBacklog()
    return backlog === undefined ? this.#requeued?.peek() : backlog.head
  }

  /** Whether a head that has not been read could expire. */
  get mayExpire(): boolean {
    return this.#headBacklog()?.hasExpiry === true
  }

  /** Whether a length limit requires dropping the head. */
  get isOverflowing(): boolean {
    return this.settings.overflow !== 'reject' && this.#exceedsLimit(0, 0)
  }

  /** Whether the cap on unsettled messages allows leasing the head. */
  get canLease(): boolean {
    return this.#isBelowCap() || this.#headBacklog() === undefined
  }

  /** The limit that sets the cap on unsettled messages. */
  get cappedBy(): QueueLimit {
    return this.#unsettledMax() < this.#log.limits.unsettledMax ? 'logUnsettled' : 'unsettled'
  }

  /** Dead letters from the head get half of the cap, so that a stalled target leaves capacity for deliveries. */
  get canDiscard(): boolean {
    return this.deadLetters < this.#unsettledMax() / 2
  }

  leases(): Message[] {
    return [...(this.#unsettled?.values() ?? [])].filter(({ status }) => status === 'leased')
  }

  leaseAt(position: Position): Message | undefined {
    const message = this.#unsettled?.get(position)
    return message?.status === 'leased' ? message : undefined
  }

  /** Returns false if the message is refused. A duplicate counts as stored. */
  enqueue({ priority, ttlMs, origin, headers, payload }: OperationOf<'enqueue'>): boolean {
    const { entry, cache, nowMs, hold } = this.#log
    const { overflow, priorityMax = 0, messageTtlMs = UNLIMITED } = this.settings
    if (origin !== undefined) {
      const last = this.#origins?.get(origin.id) ?? 0
      if (origin.sequence <= last) return true
      if (origin.follows > last) return false
    }
    if (overflow === 'reject' && this.#exceedsLimit(1, payload.length)) {
      this.#log.onLimit('reject', this)
      return false
    }
    if (origin !== undefined) this.#recordOrigin(origin.id, origin.sequence)
    const dueMs = Math.ceil(nowMs + acrossHold(Math.min(ttlMs ?? UNLIMITED, messageTtlMs), hold))
    const record = {
      position: entry.end,
      storedMs: stampOf(this.#log),
      expiresMs: Number.isSafeInteger(dueMs) ? dueMs : 0,
      headers,
      payload,
    }
    const level = Math.min(priority, priorityMax)
    const backlog = this.#backlogOf(level) ?? this.#addBacklog(level)
    entry.append(backlog.topic, record)
    backlog.push(record, cache)
    this.enqueued++
    entry.markDirty(this)
    return true
  }

  leaseHead(session: number, holder: number): void {
    const message = this.#shift()
    if (message.status === 'postponed' && (this.#backlogOf(message.priority)?.precedes(placeOf(message)) ?? false))
      this.#log.onLimit(this.cappedBy, this)
    message.attempt++
    message.session = session
    message.holder = holder
    message.serial = this.#log.entry.version
    this.delivered++
    this.#setStatus(message, 'leased')
  }

  discardHead(reason: DeadLetter['reason']): void {
    this.#discard(this.#shift(), reason)
  }

  /** Ends a lease. 'revoke' undoes a grant that never reached its holder. */
  settle(message: Message, settlement: Settlement | 'revoke'): void {
    this.leased--
    if (settlement === 'revoke') {
      message.attempt--
      this.delivered--
    } else if (settlement === 'fail') message.failures++
    if (settlement === 'accept') {
      this.accepted++
      this.#remove(message)
    } else if (settlement === 'reject') this.#discard(message, 'rejected')
    else if (settlement === 'postpone') this.#postpone(message)
    else if (message.failures > (this.settings.failuresMax ?? UNLIMITED)) this.#discard(message, 'failures')
    else this.#setStatus(message, 'requeued')
  }

  /** Removes the ready messages without reading them. */
  purge(): void {
    for (const backlog of this.#backlogs) backlog.skipTo(backlog.end)
    while (this.head !== undefined) this.#remove(this.#shift())
    this.#log.entry.markDirty(this)
  }

  delete(): void {
    for (const backlog of this.#backlogs) backlog.skipTo(backlog.end)
    for (const message of this.#unsettled?.values() ?? []) message.forget()
    this.#log.unsettled -= this.#unsettled?.size ?? 0
    this.#log.entry.remove(this, { kind: 'deleted', uid: this.uid })
  }

  /** The first dead letters, as far as their records are in memory. */
  nextDeadLetters(): DeadLetter[] {
    const letters: DeadLetter[] = []
    for (let bytes = 0; bytes < FORWARD_BYTES_MAX; ) {
      const message = this.#deadLetters?.at(letters.length)
      if (message?.record === undefined) break
      const origin = { id: this.uid, sequence: message.serial }
      letters.push({ ...deliveryOf(message.record, message), reason: message.status as DeadLetter['reason'], origin })
      bytes += costOf(message.record)
    }
    return letters
  }

  settleDeadLetters(count: number): void {
    for (let left = count; left > 0; left--) this.#remove(must(this.#deadLetters?.shift(), 'a forwarded dead letter is unsettled'))
  }

  /** The read that loads the head, or the first dead letter. */
  readFor(target: 'head' | 'deadLetter'): QueueRead {
    const first = must(target === 'head' ? (this.head ?? this.#headBacklog()) : this.#deadLetters?.at(0), 'there is a message to read')
    const { priority } = first
    const bytesMax = this.#readBytes
    this.#readBytes = Math.min(2 * bytesMax, READ_BYTES_MAX)
    return { priority, topic: queueTopic(this.uid, priority), from: first instanceof Message ? first.position : first.next, bytesMax }
  }

  /** Takes all records of a topic in [from, to). The queue may have changed since the read began. */
  load({ priority, from }: QueueRead, records: readonly QueueRecord[], to: Position): void {
    const { cache, entry } = this.#log
    for (const record of records) {
      cache.charge(costOf(record))
      const message = this.#unsettled?.get(record.position)
      if (message !== undefined) cache.add(message, record)
    }
    const backlog = this.#backlogOf(priority)
    if (backlog !== undefined && from <= backlog.next && backlog.next < to) {
      const undelivered = records.filter(({ position }) => position >= backlog.next)
      backlog.load(undelivered, to, cache)
      if (backlog.count === 0) entry.markDirty(this)
    }
    // A record that the log has lost must not block the messages behind it.
    const wanted = this.#unsettled?.get(from)
    if (wanted?.priority !== priority || wanted.record !== undefined || to <= from) return
    if (wanted === this.head) this.#remove(this.#shift())
    else if (wanted === this.#deadLetters?.at(0)) this.settleDeadLetters(1)
  }

  onEvicted({ priority, position }: Message): void {
    this.#backlogOf(priority)?.evictFrom(position)
    this.#readBytes = Math.max(this.#readBytes / 4, READ_BYTES_MIN)
  }

  save(changes: Change[]): void {
    const { uid, enqueued, delivered, accepted, lastConsumer, activeConsumer } = this
    const backlogs = this.#backlogs.filter(({ count }) => count > 0)
    const lastDeadLetter = this.#lastDeadLetter
    changes.push({ kind: 'progress', uid, backlogs, enqueued, delivered, accepted, lastDeadLetter, lastConsumer, activeConsumer })
    for (const change of this.#dirtyOrigins?.values() ?? []) changes.push(change)
    const rows: MessageRow[] = []
    const settled: Position[] = []
    for (const message of this.#dirtyMessages ?? []) {
      message.isDirty = false
      if (message.stage === 'gone') settled.push(message.position)
      else rows.push(message)
    }
    if (this.#dirtyMessages !== undefined) changes.push({ kind: 'messages', uid, rows, settled })
    this.#backlogs = backlogs
    this.#dirtyMessages = this.#dirtyOrigins = undefined
    if (this.#unsettled?.size === 0) this.#unsettled = this.#requeued = this.#deadLetters = undefined
  }

  #exceedsLimit(addedCount: number, addedBytes: number): boolean {
    const { lengthMax, bytesMax } = this.settings
    if (lengthMax !== undefined && this.ready + addedCount > lengthMax) return true
    return bytesMax !== undefined && this.readyBytes + addedBytes > bytesMax
  }

  #unsettledMax(): number {
    return unsettledCapOf(this.#log.limits, this.#log.unsettled)
  }

  #isBelowCap(): boolean {
    return (this.#unsettled?.size ?? 0) < this.#unsettledMax()
  }

  /** The backlog that holds the head. At the cap, postponed messages come first, because only they can be delivered. */
  #headBacklog(): Backlog | undefined {
    const requeued = this.#requeued?.peek()
    for (const backlog of this.#backlogs) {
      if (backlog.count === 0) continue
      if (requeued === undefined || backlog.priority > requeued.priority) return backlog
      const isBehind = requeued.status === 'postponed' && backlog.priority === requeued.priority && backlog.precedes(placeOf(requeued))
      return isBehind && this.#isBelowCap() ? backlog : undefined
    }
    return undefined
  }

  #backlogOf(priority: number): Backlog | undefined {
    for (const backlog of this.#backlogs) if (backlog.priority === priority) return backlog
    return undefined
  }

  #addBacklog(priority: number): Backlog {
    const backlog = new Backlog(this, priority)
    this.#backlogs.push(backlog)
    this.#backlogs.sort((a, b) => b.priority - a.priority)
    return backlog
  }

  #recordOrigin(id: number, sequence: number): void {
    const { uid } = this
    this.#origins ??= new Map()
    this.#dirtyOrigins ??= new Map()
    this.#origins.delete(id)
    this.#origins.set(id, sequence)
    this.#dirtyOrigins.set(id, { kind: 'origin', uid, id, sequence, position: this.#log.entry.end })
    if (this.#origins.size <= this.#log.limits.originsMax) return
    const [oldest = id] = this.#origins.keys()
    this.#origins.delete(oldest)
    this.#log.onLimit('origins', this)
    this.#dirtyOrigins.set(oldest, { kind: 'originEvicted', uid, id: oldest })
  }

  /** Takes the head out of the ready messages. */
  #shift(): Message {
    const message = must(this.head, 'the head was read')
    if (message.stage === 'backlog') this.#headBacklog()?.shift()
    else {
      this.#requeued?.pop()
      this.#requeuedBytes -= message.size
    }
    this.#log.entry.markDirty(this)
    return message
  }

  #postpone(message: Message): void {
    const { end, version } = this.#log.entry
    message.behind = end
    message.serial = version
    this.#setStatus(message, 'postponed')
  }

  #discard(message: Message, reason: DeadLetter['reason']): void {
    if (reason === 'overflow' || reason === 'failures') this.#log.onLimit(reason === 'overflow' ? 'dropHead' : reason, this)
    if (this.settings.hasDeadLetters === true) {
      message.serial = ++this.#lastDeadLetter
      this.#setStatus(message, reason)
    } else this.#remove(message)
  }

  #setStatus(message: Message, status: MessageRow['status']): void {
    if (message.stage === 'backlog') this.#track(message)
    message.status = status
    this.#index(message)
    this.#markDirty(message)
  }

  #track(message: Message): void {
    message.stage = 'unsettled'
    this.#unsettled ??= new Map()
    this.#unsettled.set(message.position, message)
    this.#log.unsettled++
  }

  #index(message: Message): void {
    if (message.status === 'leased') this.leased++
    else if (isReady(message)) {
      this.#requeued ??= new Heap(isBefore)
      this.#requeued.push(message)
      this.#requeuedBytes += message.size
    } else {
      this.#deadLetters ??= new Ring()
      this.#deadLetters.push(message)
    }
  }

  #remove(message: Message): void {
    if (this.#unsettled?.delete(message.position)) {
      this.#log.unsettled--
      this.#markDirty(message)
    }
    message.forget()
  }

  #markDirty(message: Message): void {
    if (message.isDirty) return
    message.isDirty = true
    if (this.#dirtyMessages === undefined) this.#log.entry.markDirty(this)
    this.#dirtyMessages ??= []
    this.#dirtyMessages.push(message)
  }
}
