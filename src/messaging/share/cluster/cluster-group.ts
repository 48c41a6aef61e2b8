// SPDX-License-Identifier: Apache-2.0
// A node's proxy for a shared subscription, whichever broker dispatches it. One broker owns the group and runs its dispatcher,
// which assigns records to members. The proxy tracks which records local members hold (unacknowledged) or have finished, and reports
// them to the new owner after a failover.
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { CursorSource, UnsavedCursors } from '../../consumer/cursor-saver.ts'
import type { Target } from '../../delivery/subscription-table.ts'
import { asUnsent, type HeldRecord, type Holdings, type SessionEpoch, type SessionHeldRecord } from '../held-record.ts'
import type { SharedFilter } from '../share-filter.ts'
import type { DispatcherWatch, JoinedGroup, SessionMember } from '../share-group.ts'
import type { DispatchReceiver } from './dispatch-client.ts'
import type { Dispatcher, Membership } from './dispatcher.ts'
import type { WireNumbers } from './wire-numbers.ts'

/** Services shared by the groups of a node. */
export interface ClusterGroupDeps {
  readonly memberNumbers: WireNumbers
  /** Members whose client is connected to this node, over all groups. */
  readonly connectedMembers: { count: number }
  hasExpired(expiryMs: number): boolean
  /** A QoS 0 message was dropped because its member was congested. */
  dropped(shared: SharedFilter, topic: string): void
  /** Finds the group's dispatcher, taking ownership if necessary. Rejects on timeout. */
  dispatcherOf(group: ClusterGroup): Promise<Dispatcher>
  /** Starts looking for a new dispatcher. */
  dispatcherLost(group: ClusterGroup): void
  /** Checks that this broker still owns the group, and detaches the dispatcher if not. */
  confirm(group: ClusterGroup): Promise<void>
  /** Releases the group if nothing on this node needs it. */
  releaseIfUnused(group: ClusterGroup): void
}

interface QueuedRecord {
  readonly log: LogId
  readonly position: Position
  /** A batch holding only this record. */
  readonly batch: RecordBatch
}

interface MembershipState extends Membership {
  target: Target
  /** Highest QoS ever granted; the dispatcher may not know of a downgrade yet. */
  qosMax: number
  /** Records that the client could not accept yet. */
  readonly waiting: QueuedRecord[]
}

const NO_RECORDS: readonly HeldRecord[] = Object.freeze([])
const NOTHING: UnsavedCursors = Object.freeze({ cursors: [], mark: 0 })
/** Length of `#finished` (two numbers per record) at which a save is requested. */
const FINISHED_MAX = 2 * 1_000

export class ClusterGroup implements JoinedGroup, DispatchReceiver {
  readonly number: number
  readonly shared: SharedFilter
  readonly before: readonly CursorSource[] = []
  /** Every group is stored in a cluster. */
  readonly stored = true
  readonly epoch = 0
  /** Subscribe operations in progress. */
  pins = 0
  /** Whether this node keeps the group open at its dispatcher. */
  isPinned = false
  readonly #deps: ClusterGroupDeps
  #dispatcher: Dispatcher | undefined
  #recordUid: number | undefined
  readonly #memberships = new Map<number, MembershipState>()
  readonly #byNumber = new Map<number, MembershipState>()
  readonly #waiting = new Set<MembershipState>()
  /** Calls queued for the next dispatcher, and the records they refer to. */
  #queuedCalls: ((dispatcher: Dispatcher) => void)[] = []
  #queuedRecords: HeldRecord[] = []
  /** The queued records that stay with offline sessions. */
  #queuedSessionRecords: SessionHeldRecord[] = []
  /** The epochs of those sessions, by uid. */
  readonly #queuedEpochs = new Map<number, number>()
  /** Epochs, by uid, of local connections that were already superseded when this broker took the group over. */
  #outdated: ReadonlyMap<number, number> | undefined
  /** (log, position) pairs finished here and not yet known to be saved. */
  #finished: number[] = []
  #finishedBefore = 0
  #isSaving = false
  /** Records in flight to members that have unsubscribed. */
  readonly #unsubscribed = new Set<string>()
  readonly #held = new Map<number, readonly HeldRecord[]>()
  readonly #watches = new Set<{ readonly session: SessionEpoch; isOver: boolean }>()

  constructor(number: number, shared: SharedFilter, deps: ClusterGroupDeps) {
    this.number = number
    this.shared = shared
    this.#deps = deps
  }

  get uid(): number {
    return this.#recordUid ?? 0
  }

  get recordUid(): number | undefined {
    return this.#recordUid
  }

  get dispatcher(): Dispatcher | undefined {
    return this.#dispatcher
  }

  /** Whether the group has local members, or is about to. */
  get isWanted(): boolean {
    return this.pins > 0 || this.#memberships.size > 0
  }

  /** Whether any local state still refers to the group. */
  get isNeeded(): boolean {
    return this.isWanted || this.#unsubscribed.size > 0 || this.#queuedCalls.length > 0 || this.#watches.size > 0
  }

  // ---- dispatcher

  attach(dispatcher: Dispatcher): void {
    this.#dispatcher = dispatcher
    this.#recordUid = dispatcher.recordUid
    this.isPinned = true
    for (let at = 0; at < this.#finished.length; at += 2) dispatcher.finish(this.#finished[at] as number, this.#finished[at + 1] as number)
    const calls = this.#queuedCalls
    this.#queuedCalls = []
    this.#queuedRecords = []
    this.#queuedSessionRecords = []
    this.#queuedEpochs.clear()
    for (const call of calls) call(dispatcher)
    for (const membership of this.#memberships.values()) dispatcher.addMember(membership, membership.member.holds(this.number))
    dispatcher.synced()
  }

  dispatcherLost(dispatcher: Dispatcher | undefined = this.#dispatcher): void {
    if (dispatcher === undefined || this.#dispatcher !== dispatcher) return
    this.#dispatcher = undefined
    for (const watch of this.#watches) watch.isOver = true
    this.isPinned = false
    dispatcher.detach([...this.#memberships.values()])
    // The next dispatcher sends them again.
    for (const { waiting } of this.#waiting) waiting.length = 0
    this.#waiting.clear()
    this.#deps.dispatcherLost(this)
  }

  watchDispatcher(session: SessionEpoch): DispatcherWatch {
    const watch = {
      session,
      isOver: false,
      end: (): void => {
        watch.isOver = true
        if (this.#watches.delete(watch)) this.#deps.releaseIfUnused(this)
      },
    }
    this.#watches.add(watch)
    return watch
  }

  /** Releases this node's pin while it has no members. */
  unpin(): void {
    if (!this.isPinned) return
    this.isPinned = false
    this.#dispatcher?.unpin()
  }

  /** Detaches permanently, so that losing the dispatcher starts no new search. */
  drop(): void {
    this.#dispatcher?.detach([])
    this.#dispatcher = undefined
  }

  /** The local state that a new owner needs. */
  holdings(): Holdings {
    const members = [...this.#memberships.values()].map(({ member }) => member)
    const done: HeldRecord[] = []
    for (let at = 0; at < this.#finished.length; at += 2)
      done.push({ log: this.#finished[at] as number, position: this.#finished[at + 1] as number, qos: 1 })
    return {
      uids: new Set(members.map(({ uid }) => uid)),
      epochs: new Map([
        ...this.#queuedEpochs,
        ...members.filter(({ persistent }) => persistent).map(({ uid, epoch }) => [uid, epoch] as const),
      ]),
      held: [...members.flatMap((member) => member.holds(this.number)), ...this.#queuedRecords],
      done,
    }
  }

  /** The QoS 2 records of `holdings` that stay with a session if this node dies. Some of them may not be saved yet, and so not sent. */
  sessionRecords(): readonly SessionHeldRecord[] {
    const connected = [...this.#memberships.values()].flatMap(({ member }) =>
      member.persistent ? ofSession(member.uid, member.holds(this.number)) : [],
    )
    return [...connected, ...this.#queuedSessionRecords].filter(({ qos }) => qos === 2)
  }

  /**
   * Closed sessions that reported their records to a lost dispatcher and whose final save may still be in flight. Later dispatchers do
   * not know those records.
   */
  unsavedSessions(): readonly SessionEpoch[] {
    return [...this.#watches].filter(({ isOver }) => isOver).map(({ session }) => session)
  }

  /** Marks connections as superseded at a takeover: their QoS 2 records are not reported when they close. */
  ignoreSuperseded(outdated: ReadonlyMap<number, number>): void {
    this.#outdated = outdated
  }

  #call(call: (dispatcher: Dispatcher) => void, records: readonly HeldRecord[] = NO_RECORDS): void {
    if (this.#dispatcher !== undefined) call(this.#dispatcher)
    else {
      this.#queuedCalls.push(call)
      this.#queuedRecords.push(...records)
    }
  }

  #callHold(uid: number, records: readonly HeldRecord[]): void {
    const epoch = this.#memberships.get(uid)?.member.epoch
    if (this.#dispatcher === undefined) {
      this.#queuedSessionRecords.push(...ofSession(uid, records))
      if (epoch !== undefined) this.#queuedEpochs.set(uid, epoch)
    }
    this.#call((dispatcher) => {
      const isOutdated = epoch !== undefined && this.#outdated?.get(uid) === epoch
      dispatcher.hold(uid, isOutdated ? records.filter(({ qos }) => qos === 1) : records, epoch)
    }, records)
  }

  // ---- members

  addMember(member: SessionMember, target: Target): void {
    let membership = this.#memberships.get(member.uid)
    if (membership === undefined) {
      membership = { number: this.#deps.memberNumbers.take(), member, target, qosMax: target.qos, waiting: [] }
      this.#memberships.set(member.uid, membership)
      this.#byNumber.set(membership.number, membership)
      this.#deps.connectedMembers.count++
    }
    membership.target = target
    membership.qosMax = Math.max(membership.qosMax, target.qos)
    // Without a dispatcher, `attach` adds the member later.
    this.#dispatcher?.addMember(membership, member.holds(this.number))
  }

  markOffline(uid: number, qos: number): void {
    this.#detachMember(uid)
    this.#call((dispatcher) => dispatcher.markOffline(uid, qos))
  }

  leave(uid: number): void {
    this.#detachMember(uid)
    this.#call((dispatcher) => dispatcher.leave(uid))
  }

  hasMember(uid: number): boolean {
    return this.#memberships.has(uid)
  }

  #detachMember(uid: number): void {
    const membership = this.#memberships.get(uid)
    if (membership === undefined) return
    this.#memberships.delete(uid)
    this.#byNumber.delete(membership.number)
    this.#deps.memberNumbers.release(membership.number)
    this.#waiting.delete(membership)
    this.#deps.connectedMembers.count--
    const held = membership.member.holds(this.number)
    for (const { log, position } of held) this.#unsubscribed.add(`${log} ${position}`)
    this.#dispatcher?.detachMember(membership, held)
  }

  // ---- records

  deliver(number: number, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    const membership = this.#byNumber.get(number)
    if (membership === undefined) return
    if (membership.waiting.length === 0 || cursor.qos === 0) {
      if (this.#offer(membership, log, batch, cursor)) return
      if (Math.min(cursor.qos, membership.target.qos) === 0) {
        this.#deps.dropped(this.shared, batch.topics[cursor.topic] as string)
        if (cursor.qos > 0 && membership.qosMax > 0) this.finish(log, cursor.position)
        return
      }
    }
    membership.waiting.push({ log, position: cursor.position, batch: copyRecord(batch, cursor) })
    this.#waiting.add(membership)
  }

  /** Call when a member has capacity again. */
  resume(): void {
    this.#dispatcher?.resume()
    for (const membership of this.#waiting) {
      const record = new RecordCursor()
      let sent = 0
      for (; sent < membership.waiting.length; sent++) {
        const { log, batch } = membership.waiting[sent] as QueuedRecord
        record.reset(batch)
        record.next()
        if (!this.#offer(membership, log, batch, record)) break
      }
      membership.waiting.splice(0, sent)
      if (membership.waiting.length === 0) this.#waiting.delete(membership)
    }
  }

  /** Returns false under backpressure. */
  #offer({ number, member, target, qosMax }: MembershipState, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    const { position, qos, expiryMs } = cursor
    const isExpired = expiryMs !== 0 && this.#deps.hasExpired(expiryMs)
    const offered = isExpired || member.offer(target, log, batch, cursor, this.number)
    if (offered === false) return false
    const decline = offered === 'denied' ? this.#dispatcher?.decline : undefined
    if (decline !== undefined) decline(number, log, copyRecord(batch, cursor))
    // No acknowledgement will follow.
    else if (qos > 0 && qosMax > 0 && (isExpired || offered === 'denied' || target.qos === 0)) this.finish(log, position)
    return true
  }

  finish(log: LogId, position: Position): void {
    // Also remembered locally, because ownership may have moved.
    this.#finished.push(log, position)
    if (this.#finished.length >= FINISHED_MAX) this.#saveInBackground()
    this.#dispatcher?.finish(log, position)
    if (this.#unsubscribed.size > 0 && this.#unsubscribed.delete(`${log} ${position}`)) this.#deps.releaseIfUnused(this)
  }

  abandon(records: readonly HeldRecord[]): void {
    this.#forgetUnsubscribed(records)
    this.#call((dispatcher) => dispatcher.abandon(records), records)
  }

  #forgetUnsubscribed(records: readonly HeldRecord[]): void {
    if (this.#unsubscribed.size > 0) for (const { log, position } of records) this.#unsubscribed.delete(`${log} ${position}`)
  }

  // ---- disconnect and reconnect

  hold(uid: number, records: readonly HeldRecord[]): void {
    if (records.length === 0) return
    this.#forgetUnsubscribed(records)
    this.#held.set(uid, [...this.held(uid), ...records])
    this.#callHold(uid, records)
  }

  /** The records of a session that is disconnecting or was recalled. */
  held(uid: number): readonly HeldRecord[] {
    return this.#held.get(uid) ?? NO_RECORDS
  }

  /** The session has gone offline. */
  left(uid: number, clientId: string): void {
    this.#held.delete(uid)
    this.#call((dispatcher) => dispatcher.left(uid, clientId))
  }

  /** Fetches the records held for a resuming session; `held` then returns them. */
  async recall(session: SessionEpoch): Promise<void> {
    let records: readonly HeldRecord[] | undefined
    while (records === undefined) records = await (await this.#deps.dispatcherOf(this)).recall(session)
    this.#held.set(session.uid, records)
  }

  /** Call once the member is added again. Records unknown to the session were never saved, hence never sent, and are requeued. */
  takeHeld(uid: number): readonly HeldRecord[] {
    const records = this.held(uid)
    this.#held.delete(uid)
    const known = new Set(
      this.#memberships
        .get(uid)
        ?.member.holds(this.number)
        .map(({ log, position }) => `${log} ${position}`),
    )
    const unknown = records.filter(({ log, position }) => !known.has(`${log} ${position}`))
    if (unknown.length > 0) this.abandon(unknown.map(asUnsent))
    return records
  }

  /** Undoes `recall` when the session failed to resume. */
  holdAgain(uid: number, clientId: string): void {
    const records = this.held(uid)
    this.#held.delete(uid)
    if (records.length > 0) this.#callHold(uid, records)
    this.left(uid, clientId)
  }

  // ---- persistence

  async confirm(): Promise<void> {
    if (this.#dispatcher?.isLocal === true) await this.#deps.confirm(this)
  }

  /** Returns true if the dispatcher changed, in which case unsent records from the previous one were withdrawn. */
  async save(): Promise<boolean> {
    const before = this.#dispatcher
    let hasPinned = false
    try {
      for (;;) {
        // A group taken over for this save must stay open until it completes.
        if (this.#dispatcher === undefined && !hasPinned) {
          hasPinned = true
          this.pins++
        }
        if (await this.#saveAt(await this.#deps.dispatcherOf(this))) return this.#memberships.size > 0 && this.#dispatcher !== before
      }
    } finally {
      if (hasPinned) {
        this.pins--
        this.#deps.releaseIfUnused(this)
      }
    }
  }

  /** Returns false if the dispatcher no longer owns the group. */
  async #saveAt(dispatcher: Dispatcher): Promise<boolean> {
    const finished = this.#finishedBefore + this.#finished.length
    if (!(await dispatcher.save())) {
      this.dispatcherLost(dispatcher)
      return false
    }
    if (finished > this.#finishedBefore) {
      this.#finished.splice(0, finished - this.#finishedBefore)
      this.#finishedBefore = finished
    }
    return true
  }

  unsaved(): UnsavedCursors {
    return NOTHING
  }

  saved(): void {}

  #saveInBackground(): void {
    if (this.#isSaving) return
    this.#isSaving = true
    const done = (): void => {
      this.#isSaving = false
    }
    // After a failure, the next finished record retries.
    this.save().then(done, done)
  }
}

const ofSession = (uid: number, records: readonly HeldRecord[]): readonly SessionHeldRecord[] =>
  records.map(({ log, position, qos }) => ({ uid, log, position, qos }))

/** Copies a record into its own batch, so that a long wait does not retain the original batch. */
function copyRecord(batch: RecordBatch, cursor: RecordCursor): RecordBatch {
  const builder = new RecordBatchBuilder(cursor.end - cursor.start + 256)
  builder.copy(batch, cursor, builder.topic(batch.topics[cursor.topic] as string), cursor.position)
  const own = builder.build()
  own.stamp(cursor.position, batch.appendTimeMs, 0)
  return own
}
