// SPDX-License-Identifier: Apache-2.0
// The owner's state for one group and one remote node: that node's members and the records they hold.
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Subscriber, Target } from '../../delivery/subscription-table.ts'
import { asUnsent, type HeldRecord, type SessionHeldRecord } from '../held-record.ts'
import type { Offered, ShareGroup, ShareMember } from '../share-group.ts'
import type { ShareGroups } from '../share-groups.ts'
import { DeclinedRecords } from './declined-records.ts'
import { HeldTable, type Holder } from './held-table.ts'
import { MemberFence } from './member-fence.ts'

/** The stream to the remote node. */
export interface RemoteSink {
  readonly isOpen: boolean
  dispatch(member: number, log: LogId, batch: RecordBatch, cursor: RecordCursor): void
}

interface MemberHolder extends Holder {
  readonly member: RemoteMember | undefined
  /** The resuming session that holds the record until it is added as a member. */
  readonly returning?: Returning
}

interface UnconfirmedHolder extends Holder {
  /** Uid of the persistent session that holds the record, if the node reported it at a takeover. */
  readonly sessionUid?: number | undefined
}

interface Returning {
  readonly uid: number
  /** Undefined if the session was not known to be offline. */
  readonly clientId: string | undefined
}

export interface RemoteMemberInfo {
  /** The membership number, under its wire name. */
  readonly seat: number
  readonly uid: number
  readonly epoch?: number
  readonly clientId: string
  readonly persistent: boolean
  readonly window: number
}

const READ_BYTES_EACH = 512
const NO_RECORDS: readonly HeldRecord[] = Object.freeze([])
const NO_IDENTIFIERS: readonly number[] = Object.freeze([])

/** A member whose client is connected to the other node. */
export class RemoteMember implements ShareMember, Subscriber {
  readonly isRemote = true
  readonly info: RemoteMemberInfo
  readonly parent: RemoteMembers
  readonly #sink: RemoteSink
  readonly #held: HeldTable<MemberHolder>
  /** Granted QoS. */
  qos = 0
  readonly #qos1Holder: MemberHolder = { member: this, qos: 1 }
  readonly #qos2Holder: MemberHolder = { member: this, qos: 2 }
  /** Number of unfinished QoS 1 and 2 records. */
  unfinished = 0
  /** An offer was refused because the window was full. */
  isBlocked = false
  isDetached = false
  /** The session moved to another node. Records still listed here were never sent. */
  hasMoved = false
  /** Set once the member has declined a record. */
  declined: DeclinedRecords | undefined

  constructor(info: RemoteMemberInfo, parent: RemoteMembers, sink: RemoteSink, held: HeldTable<MemberHolder>) {
    this.info = info
    this.parent = parent
    this.#sink = sink
    this.#held = held
  }

  get uid(): number {
    return this.info.uid
  }

  get epoch(): number | undefined {
    return this.info.epoch
  }

  get persistent(): boolean {
    return this.info.persistent
  }

  get creditBytes(): number {
    return Math.max(0, this.info.window - this.unfinished) * READ_BYTES_EACH
  }

  deliver(): void {}

  /** The member's own node applies the other subscription options. */
  get target(): Target {
    return { subscriber: this, own: undefined, qos: this.qos, retainAsPublished: false, identifiers: NO_IDENTIFIERS }
  }

  holds(): readonly HeldRecord[] {
    return this.#held.records((holder) => holder.member === this)
  }

  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): Offered {
    const qos = Math.min(target.qos, cursor.qos)
    if (this.declined?.has(log, batch, cursor) === true) return 'denied'
    if (this.isDetached || !this.#sink.isOpen || this.declined?.isFull === true) return false
    if (qos > 0) {
      if (this.unfinished >= this.info.window) {
        this.isBlocked = true
        return false
      }
      this.track(log, cursor.position, qos as 1 | 2)
    }
    this.#sink.dispatch(this.info.seat, log, batch, cursor)
    return true
  }

  /** Forgets the records that the session has saved, which now belong to its new connection. */
  replacedBy(member: ShareMember): void {
    if (member instanceof RemoteMember && member.parent === this.parent) return
    this.hasMoved = true
    const saved = new HeldTable<Holder>()
    for (const record of member.holds?.(this.parent.group.number) ?? NO_RECORDS) saved.set(record.log, record.position, record)
    for (const { log, position } of this.holds()) if (saved.has(log, position)) this.#held.take(log, position)
  }

  /** Counts a record as in flight to this member. */
  track(log: LogId, position: Position, qos: 1 | 2): void {
    this.unfinished++
    this.#held.set(log, position, qos === 1 ? this.#qos1Holder : this.#qos2Holder)
  }
}

/** Pins the group until `unpin`. */
export class RemoteMembers {
  readonly group: ShareGroup
  readonly #shares: ShareGroups
  readonly #members = new Map<number, RemoteMember>()
  readonly #fence: MemberFence
  #held = new HeldTable<MemberHolder>()
  /** Records the node held before it joined. Those it does not report again are requeued. */
  #unconfirmed = new HeldTable<UnconfirmedHolder>()
  #isPinned = true
  /** The node has reported all its members and records. */
  #isSynced = false

  constructor(shares: ShareGroups, group: ShareGroup, held: readonly HeldRecord[] = [], sessionRecords: readonly SessionHeldRecord[] = []) {
    this.#shares = shares
    this.group = group
    this.#fence = new MemberFence(group, (member) => member instanceof RemoteMember && member.parent === this)
    for (const { log, position, qos } of held) this.#unconfirmed.set(log, position, { qos })
    for (const { uid, log, position, qos } of sessionRecords) {
      this.#unconfirmed.set(log, position, { qos, sessionUid: uid })
      group.reportedHolders.add(uid)
    }
  }

  /** Whether a new instance could take this one's place. */
  get isIdle(): boolean {
    const holdsRecords = this.#held.records().length > 0 || this.#unconfirmed.records().length > 0
    return !this.#isPinned && this.#members.size === 0 && this.#fence.isEmpty && !holdsRecords
  }

  /** Adopts the pin of a repeated join. Returns false if already pinned; the caller then releases the extra pin. */
  repin(): boolean {
    const isNew = !this.#isPinned
    this.#isPinned = true
    return isNew
  }

  /** The node detached and lost the records in transit. Suspends each member until it is added again with the records it holds. */
  rejoined(): void {
    this.#isSynced = false
    for (const member of this.#members.values()) member.isDetached = true
  }

  addMember(info: RemoteMemberInfo, qos: number, held: readonly HeldRecord[], sink: RemoteSink): void {
    if (this.#members.get(info.seat)?.isDetached === true) this.detachMember(info.seat, held)
    if (!this.#fence.admits(info.uid, info.epoch)) {
      this.#releaseSuperseded(info.uid, held)
      return
    }
    let member = this.#members.get(info.seat)
    if (member === undefined) {
      member = new RemoteMember(info, this, sink, this.#held)
      this.#members.set(info.seat, member)
      const kept = this.#shares.returnedTo(this.group, info.uid)
      // Until synced, the node reports connections from before the join. A later connection holds only what its session has saved.
      const own = this.#isSynced ? held : this.#knownOf(held, [...kept, ...this.#fence.heldBySession(info.uid)])
      for (const { log, position, qos: heldQos } of own) {
        this.#unconfirmed.take(log, position)
        this.#held.take(log, position)
        member.track(log, position, heldQos)
      }
      // Records that the session has not saved were never sent.
      this.group.abandon(kept.filter(({ log, position }) => !this.#held.has(log, position)).map(asUnsent))
    }
    member.qos = qos
    this.group.addMember(member, member.target)
  }

  /** Removes a member. Its records missing from `held` were never sent, so they are requeued at any QoS. */
  detachMember(number: number, held: readonly HeldRecord[]): void {
    const member = this.#members.get(number)
    if (member === undefined) return
    member.isDetached = true
    this.#members.delete(number)
    const sent = new HeldTable<Holder>()
    for (const record of held) sent.set(record.log, record.position, record)
    const unsent = member.holds().filter(({ log, position }) => !sent.has(log, position))
    for (const { log, position } of unsent) this.#held.take(log, position)
    this.group.abandon(unsent.map(asUnsent))
  }

  /** Returns true if this unblocks the member that held the record. */
  finish(log: LogId, position: Position): boolean {
    const member = this.#forget(log, position)
    this.group.finish(log, position)
    if (member?.isBlocked !== true || member.unfinished > member.info.window >> 1) return false
    member.isBlocked = false
    return true
  }

  /** The member may not read a record that was dispatched to it. */
  decline(number: number, log: LogId, batch: RecordBatch, cursor: RecordCursor, clock: Clock): void {
    const member = this.#members.get(number)
    if (member === undefined) return
    member.declined ??= new DeclinedRecords(clock, () => this.group.resume())
    member.declined.add(log, batch, cursor)
    const isHeld = this.#held.get(log, cursor.position)?.member === member
    if (isHeld) this.#forget(log, cursor.position)
    // A record that was dispatched above QoS 0 and is no longer held has been requeued already.
    if (isHeld || Math.min(member.qos, cursor.qos) === 0) this.group.redispatch(log, batch, cursor)
    this.group.resume()
  }

  abandon(records: readonly HeldRecord[]): void {
    for (const { log, position } of records) this.#forget(log, position)
    this.group.abandon(records)
  }

  hold(uid: number, records: readonly HeldRecord[], epoch?: number): void {
    this.#fence.noteClosing(uid, epoch)
    if (this.#fence.isSuperseded(uid)) {
      this.#releaseSuperseded(uid, records)
      return
    }
    const known = this.#knownOf(records)
    for (const { log, position } of known) this.#forget(log, position)
    this.group.hold(uid, known)
  }

  /**
   * Keeps the records that the node is known to hold or that were `kept` for its member. The rest were requeued while the node was
   * unreachable; attributing them to it could dispatch them twice.
   */
  #knownOf(records: readonly HeldRecord[], kept = NO_RECORDS): readonly HeldRecord[] {
    const own = new HeldTable<Holder>()
    for (const record of kept) own.set(record.log, record.position, record)
    return records.filter(
      ({ log, position }) => this.#held.has(log, position) || this.#unconfirmed.has(log, position) || own.has(log, position),
    )
  }

  /** Handles the records reported for a superseded connection. */
  #releaseSuperseded(uid: number, records: readonly HeldRecord[]): void {
    const known = this.#knownOf(records)
    for (const { log, position } of known) this.#forget(log, position)
    this.#fence.requeueUnsaved(uid, known)
  }

  markOffline(uid: number, qos: number): void {
    if (!this.#fence.hasMoved(uid)) this.group.markOffline(uid, qos)
  }

  left(uid: number, clientId: string): void {
    if (!this.#fence.forget(uid)) this.#shares.leftGroup(this.group, uid, clientId)
  }

  leave(uid: number): void {
    if (!this.#fence.forget(uid)) this.#shares.leave(this.group, uid)
  }

  /**
   * Reserves and returns the records held for a resuming session. It still counts as offline until it is added, so that its expiry is
   * noticed if the node dies.
   */
  recall(uid: number, epoch: number | undefined): readonly HeldRecord[] {
    const returning = { uid, clientId: this.#shares.offlineClientId(uid) }
    const records = this.#fence.recall(uid, epoch, () => this.group.takeHeld(uid))
    for (const { log, position, qos } of records) this.#held.set(log, position, { member: undefined, qos, returning })
    return records
  }

  /** Requeues the records that the node did not report, which never reached it. */
  synced(): void {
    this.#isSynced = true
    for (const [number, { isDetached }] of this.#members) if (isDetached) this.detachMember(number, NO_RECORDS)
    this.group.abandon(this.#takeUnconfirmed().map(asUnsent))
  }

  /** Releases the pin. The node's clients may still finish the records they hold. */
  unpin(): void {
    if (!this.#isPinned) return
    this.#isPinned = false
    this.#shares.unpin(this.group, true)
  }

  /** The node is unreachable. Persistent sessions go offline and may resume anywhere; the records of other members wait for the node. */
  suspend(): void {
    for (const member of this.#members.values()) {
      const { uid, clientId, persistent } = member.info
      member.isDetached = true
      if (this.#fence.forget(uid)) continue
      if (!persistent) {
        this.group.removeMember(uid)
        continue
      }
      const records = member.holds()
      for (const { log, position } of records) this.#held.take(log, position)
      this.group.markOffline(uid, member.qos)
      this.group.hold(uid, records)
      this.#shares.leftGroup(this.group, uid, clientId)
    }
    this.#members.clear()
    this.#fence.endRecalls()
    for (const returning of new Set(this.#held.holders().map((holder) => holder.returning)))
      if (returning !== undefined) this.#holdAgain(returning)
    for (const { log, position, qos } of this.#held.records()) this.#unconfirmed.set(log, position, { qos })
    for (const record of this.#held.records(({ member }) => member?.hasMoved === true))
      this.#unconfirmed.set(record.log, record.position, asUnsent(record))
    this.#held = new HeldTable()
  }

  /** Merges into the state of a newer stream, which the node opened before this one was seen to close. */
  mergeInto(later: RemoteMembers): void {
    this.suspend()
    for (const { log, position, qos } of this.#unconfirmed.records()) {
      const sessionUid = this.#unconfirmed.take(log, position)?.sessionUid
      if (!later.#held.has(log, position)) later.#unconfirmed.set(log, position, { qos, sessionUid })
    }
    if (later.#isSynced) later.synced()
    this.unpin()
  }

  /** The node's incarnation has ended: releases everything it held. */
  end(): void {
    this.suspend()
    const bySession = new Map<number | undefined, HeldRecord[]>()
    for (const record of this.#unconfirmed.records()) {
      const uid = this.#unconfirmed.take(record.log, record.position)?.sessionUid
      const ofSession = bySession.get(uid)
      if (ofSession === undefined) bySession.set(uid, [record])
      else ofSession.push(record)
    }
    for (const [uid, records] of bySession) {
      // Only a resumed session shows which QoS 2 records it has saved. The others were never sent.
      if (uid !== undefined && this.group.isOffline(uid)) this.group.hold(uid, records)
      else if (uid !== undefined && this.group.memberOf(uid) !== undefined) this.#fence.requeueUnsaved(uid, records)
      else this.group.abandon(records)
    }
    this.unpin()
  }

  /** Returns recalled records to a session that failed to resume on the node. They may have been sent, so they cannot be requeued. */
  #holdAgain(returning: Returning): void {
    const { uid, clientId } = returning
    if (this.#fence.hasMoved(uid)) {
      for (const { log, position } of this.#fence.heldBySession(uid)) this.#held.take(log, position)
      return
    }
    const records = this.#held.records((holder) => holder.returning === returning)
    for (const { log, position } of records) this.#held.take(log, position)
    this.group.hold(uid, records)
    if (clientId !== undefined) this.#shares.leftGroup(this.group, uid, clientId)
  }

  #forget(log: LogId, position: Position): RemoteMember | undefined {
    this.#unconfirmed.take(log, position)
    const member = this.#held.take(log, position)?.member
    if (member !== undefined) member.unfinished--
    return member
  }

  #takeUnconfirmed(): readonly HeldRecord[] {
    const records = this.#unconfirmed.records()
    this.#unconfirmed = new HeldTable()
    return records
  }
}
