// SPDX-License-Identifier: Apache-2.0
// The messages of one queue, as the leader has them: the committed state plus the open entry. A message moves from the backlog to being
// leased, requeued or a dead letter, and is finally settled. Each move is recorded in the entry.

import { must } from '#base/assert'
import type { CorrectedClock } from '#base/clock-correction'
import { acrossHold, type Hold } from '#base/clock-hold'
import { Heap } from '#base/collection/heap'
import type { Position } from '#contract/client/engine-client'
import type { DeadLetter, Forwarded, QueueSettings, Settlement } from '#contract/client/queue-client'
import { type Change, decodeHeld, LANE_PRIORITY, type MessageRow, queueTopic } from '../../log/state/queue-changes.ts'
import { type StoredQueue, unsettledOf } from '../../log/state/queue-table.ts'
import { costOf, type OperationOf } from '../protocol.ts'
import { Backlog } from './backlog.ts'
import type { EntryBuilder, QueueRecord } from './entry-builder.ts'
import { type Lane, Lanes } from './lanes.ts'
import { type QueueLimit, type QueueLimits, unsettledCapOf } from './limits.ts'
import { byDeliveryOrder, byPlace, deliveryOf, heldLetterOf, isReady, Message, placeOf, type RecordCache } from './message.ts'
import { HIGH, isNormalTurn, NORMAL, takenOf } from './two-priorities.ts'

/** What the queues of a log share. */
export interface LogState {
  readonly limits: QueueLimits
  readonly entry: EntryBuilder
  readonly cache: RecordCache
  /** False in the default tenant, which has no storage quota, and whose rows earlier releases must be able to read. */
  readonly countsHeaders: boolean
  unsettled: number
  /** The expiry time of the current step. */
  nowMs: number
  hold?: Hold | undefined
  readonly clock?: CorrectedClock | undefined
  /** The last time at which a session was known to be without a connection. */
  detachedMs: number
  onLimit(limit: QueueLimit, queue: Queue): void
}

export type StepTime = Readonly<Pick<LogState, 'nowMs' | 'hold' | 'clock'>>

/** The wall time of the current step, which is ahead of `nowMs` during a hold. */
export const stampOf = ({ nowMs, hold }: LogState): number => nowMs + (hold?.aheadMs ?? 0)

export interface QueueRead {
  readonly priority: number
  readonly topic: string
  readonly from: Position
  readonly bytesMax: number
  /** The backlog at the time of the read, unless the read begins behind its head. */
  readonly backlog?: Pick<Backlog, 'next' | 'end' | 'count'> | undefined
}

const READ_BYTES_MIN = 16 * 1024
const READ_BYTES_MAX = 1024 * 1024
const FORWARD_BYTES_MAX = 1024 * 1024
/** Held letters are replayed only while fewer dead letters than this are in transit. */
const REPLAY_LETTERS_MAX = 4096
const NO_LANES: ReadonlyMap<number, Lane> = new Map()
const UNLIMITED = Number.POSITIVE_INFINITY

export class Queue {
  readonly uid: number
  settings: QueueSettings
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
  /** The dead letters in transit, in forwarding order. */
  #deadLetters: Set<Message> | undefined
  #lanes: Lanes | undefined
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
    for (const row of backlogs)
      if (row.priority >= LANE_PRIORITY) this.#openLanes().restore(row)
      else this.#backlogs.push(Object.assign(new Backlog(this, row.priority), row))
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
    return this.inTransit + (this.#lanes?.count ?? 0)
  }

  /** The dead letters that are not held in a lane. */
  get inTransit(): number {
    return this.#deadLetters?.size ?? 0
  }

  get lanes(): ReadonlyMap<number, Lane> {
    return this.#lanes?.all ?? NO_LANES
  }

  get canReplay(): boolean {
    return this.inTransit < REPLAY_LETTERS_MAX && this.canDiscard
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

  /** Whether the head could expire or be dropped while it waits for a consumer. */
  get isPerishable(): boolean {
    const { overflow, lengthMax, bytesMax } = this.settings
    return this.mayExpire || (this.head?.expiresMs ?? 0) !== 0 || (overflow !== 'reject' && (lengthMax ?? bytesMax) !== undefined)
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
    return this.inTransit < this.#unsettledMax() / 2
  }

  headerBytesOf({ headers }: Pick<QueueRecord, 'headers'>): number {
    return this.#log.countsHeaders ? headers.length : 0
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
    const { overflow, priorityMax = 0, highPriorityMin, messageTtlMs = UNLIMITED } = this.settings
    if (origin !== undefined) {
      const last = this.#origins?.get(origin.id) ?? 0
      if (origin.sequence <= last) return true
      if (origin.follows > last) return false
    }
    if (overflow === 'reject' && this.#exceedsLimit(1 + (this.#lanes?.count ?? 0), payload.length + (this.#lanes?.bytes ?? 0))) {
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
    const level = highPriorityMin === undefined ? Math.min(priority, priorityMax) : priority >= highPriorityMin ? HIGH : NORMAL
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

  /** Starts at the time in microseconds, because targets remember the serials of a queue that was lost and created again. */
  #nextDeadLetterSerial(): number {
    this.#lastDeadLetter ||= Math.min(Math.floor(this.#log.nowMs) * 1000, 2 ** 52)
    return ++this.#lastDeadLetter
  }

  /** The first dead letters in transit, as far as their records are in memory. */
  nextDeadLetters(): DeadLetter[] {
    const letters: DeadLetter[] = []
    let bytes = 0
    for (const message of this.#deadLetters ?? []) {
      const { record, priority, status, serial } = message
      if (record === undefined || bytes >= FORWARD_BYTES_MAX) break
      const content = priority >= LANE_PRIORITY ? heldLetterOf(this.uid, record) : deliveryOf(record, message)
      letters.push({ ...content, reason: status as DeadLetter['reason'], origin: { id: this.uid, sequence: serial } })
      bytes += costOf(record)
    }
    return letters
  }

  /** Takes the owner's result for letters in transit, or for the first letters of a lane. Ignores those that were purged meanwhile. */
  settleDeadLetters(results: readonly Forwarded[], lane?: Lane): void {
    for (const result of results) {
      const { position, payload } = result.letter
      const message = this.#unsettled?.get(position)
      if (lane === undefined && message === undefined) continue
      const headerBytes = this.headerBytesOf(result.letter)
      if (result.lanes.length > 0) this.#openLanes().hold(result, headerBytes)
      if (lane !== undefined) this.#openLanes().shift(lane, position, payload.length, headerBytes)
      else if (message !== undefined) this.#removeDeadLetter(message)
      this.#log.entry.markDirty(this)
    }
  }

  /** Puts the first letters of a lane in transit again. `records` are all of its records from `lane.next` to `to`. */
  replay(lane: Lane, records: readonly QueueRecord[], to: Position): void {
    this.#openLanes().skipTo(lane, records[0]?.position ?? to)
    for (const record of records) {
      if (record.position >= lane.replayEnd || !this.canReplay) break
      const message = new Message(this, record.position, lane.priority, record.payload.length, 0)
      const held = decodeHeld(record.headers)
      message.headerBytes = this.headerBytesOf(held)
      this.#openLanes().shift(lane, message.position, message.size, message.headerBytes)
      this.#log.cache.charge(costOf(record))
      this.#log.cache.add(message, record)
      message.serial = this.#nextDeadLetterSerial()
      this.#setStatus(message, held.reason)
    }
    this.#log.entry.markDirty(this)
  }

  /** Empties one lane or all, with their letters that are being replayed. Returns the number removed. */
  purgeDeadLetters(id: number | undefined, includesTransit: boolean): number {
    const before = this.deadLetters
    const isPurged = ({ priority }: Lane | Message): boolean =>
      id === undefined ? priority >= LANE_PRIORITY : priority === LANE_PRIORITY + id
    for (const lane of this.lanes.values()) if (isPurged(lane)) this.#openLanes().skipTo(lane, lane.end)
    for (const message of this.#deadLetters ?? []) if (includesTransit || isPurged(message)) this.#removeDeadLetter(message)
    this.#log.entry.markDirty(this)
    return before - this.deadLetters
  }

  /** The read that loads the head, or the first dead letter. */
  readFor(target: 'head' | 'deadLetter'): QueueRead {
    const first = must(target === 'head' ? (this.head ?? this.#headBacklog()) : this.#firstDeadLetter(), 'there is a message to read')
    const { priority } = first
    const bytesMax = this.#readBytes
    this.#readBytes = Math.min(2 * bytesMax, READ_BYTES_MAX)
    const from = first instanceof Message ? first.position : first.next
    const own = this.#backlogOf(priority)
    const backlog = own !== undefined && from <= own.next ? { next: own.next, end: own.end, count: own.count } : undefined
    return { priority, topic: queueTopic(this.uid, priority), from, bytesMax, backlog }
  }

  /** Takes all records of a topic in [from, to). The queue may have changed since the read began. */
  load({ priority, from }: QueueRead, records: readonly QueueRecord[], to: Position, lost = 0): void {
    const { cache, entry } = this.#log
    for (const record of records) {
      cache.charge(costOf(record))
      const message = this.#unsettled?.get(record.position)
      if (message !== undefined) cache.add(message, record)
    }
    const backlog = this.#backlogOf(priority)
    if (backlog !== undefined && from <= backlog.next && backlog.next < to) {
      const undelivered = records.filter(({ position }) => position >= backlog.next)
      if (lost > 0) backlog.discount(lost)
      backlog.load(undelivered, to, cache)
      if (backlog.count === 0 || lost > 0) entry.markDirty(this)
    }
    // A record that the log has lost must not block the messages behind it.
    const wanted = this.#unsettled?.get(from)
    if (wanted?.priority !== priority || wanted.record !== undefined || to <= from) return
    if (wanted === this.head) this.#remove(this.#shift())
    else if (wanted === this.#firstDeadLetter()) this.#removeDeadLetter(wanted)
  }

  onEvicted({ priority, position }: Message): void {
    this.#backlogOf(priority)?.evictFrom(position)
    this.#readBytes = Math.max(this.#readBytes / 4, READ_BYTES_MIN)
  }

  save(changes: Change[]): void {
    const { uid, enqueued, delivered, accepted, lastConsumer, activeConsumer } = this
    const backlogs = this.#backlogs.filter(({ count }) => count > 0)
    const counters = { enqueued, delivered, accepted, lastDeadLetter: this.#lastDeadLetter, lastConsumer, activeConsumer }
    changes.push({ kind: 'progress', uid, backlogs: this.#lanes ? [...backlogs, ...this.lanes.values()] : backlogs, ...counters })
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
    if (this.lanes.size === 0) this.#lanes = undefined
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
    if (this.settings.highPriorityMin !== undefined) return this.#backlogInTurn(requeued)
    for (const backlog of this.#backlogs) {
      if (backlog.count === 0) continue
      if (requeued === undefined || backlog.priority > requeued.priority) return backlog
      const isBehind = requeued.status === 'postponed' && backlog.priority === requeued.priority && backlog.precedes(placeOf(requeued))
      return isBehind && this.#isBelowCap() ? backlog : undefined
    }
    return undefined
  }

  /** A backlog's position is a lower bound until its head is read, which choosing it causes. */
  #backlogInTurn(requeued: Message | undefined): Backlog | undefined {
    const high = this.#backlogOf(HIGH)
    const normal = this.#backlogOf(NORMAL)
    if (requeued !== undefined) {
      const place = placeOf(requeued)
      const isBehind = requeued.status === 'postponed' && (high?.precedes(place) === true || normal?.precedes(place) === true)
      if (!isBehind || !this.#isBelowCap()) return undefined
    }
    if (normal === undefined || normal.count === 0) return high?.count === 0 ? undefined : high
    if (high === undefined || high.count === 0) return normal
    return isNormalTurn(takenOf(this.enqueued, this.#backlogs), high.next, normal.next) ? normal : high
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

  #openLanes(): Lanes {
    this.#lanes ??= new Lanes(this.uid, this.#log.entry)
    return this.#lanes
  }

  #firstDeadLetter(): Message | undefined {
    const [first] = this.#deadLetters ?? []
    return first
  }

  #removeDeadLetter(message: Message): void {
    this.#deadLetters?.delete(message)
    this.#remove(message)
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
      message.serial = this.#nextDeadLetterSerial()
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
      this.#requeued ??= new Heap((a, b) => (this.settings.highPriorityMin === undefined ? byDeliveryOrder(a, b) : byPlace(a, b)) < 0)
      this.#requeued.push(message)
      this.#requeuedBytes += message.size
    } else {
      this.#deadLetters ??= new Set()
      this.#deadLetters.add(message)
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
