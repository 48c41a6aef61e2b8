// SPDX-License-Identifier: Apache-2.0
// The owner's state for one group and one remote node: that node's members and the records they hold.
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Subscriber, Target } from '../../delivery/subscription-table.ts'
import { asUnsent, type HeldRecord, type LastingRecord } from '../held-record.ts'
import type { ShareGroup, ShareMember } from '../share-group.ts'
import type { ShareGroups } from '../share-groups.ts'
import { HeldTable, type Holder } from './held-table.ts'
import { MovedMembers } from './moved-members.ts'

/** The stream to the remote node. */
export interface GuestOutlet {
  readonly isOpen: boolean
  give(seat: number, log: LogId, batch: RecordBatch, cursor: RecordCursor): void
}

interface SeatHolder extends Holder {
  readonly member: GuestSeat | undefined
  /** The resuming session that holds the record until it is added as a member. */
  readonly returning?: Returning
}

interface EarlierHolder extends Holder {
  /** Uid of the persistent session that holds the record, if the node reported it at a takeover. */
  readonly sessionUid?: number | undefined
}

interface Returning {
  readonly uid: number
  /** Undefined if the session was not known to be offline. */
  readonly clientId: string | undefined
}

export interface GuestDescription {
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
export class GuestSeat implements ShareMember, Subscriber {
  readonly isElsewhere = true
  readonly about: GuestDescription
  readonly home: GuestGroup
  readonly #outlet: GuestOutlet
  readonly #held: HeldTable<SeatHolder>
  /** Granted QoS. */
  qos = 0
  readonly #once: SeatHolder = { member: this, qos: 1 }
  readonly #exactly: SeatHolder = { member: this, qos: 2 }
  /** Number of unfinished QoS 1 and 2 records. */
  unfinished = 0
  /** An offer was refused because the window was full. */
  isWanting = false
  isVacant = false
  /** The session moved to another node. Records still listed here were never sent. */
  hasMoved = false

  constructor(about: GuestDescription, home: GuestGroup, outlet: GuestOutlet, held: HeldTable<SeatHolder>) {
    this.about = about
    this.home = home
    this.#outlet = outlet
    this.#held = held
  }

  get uid(): number {
    return this.about.uid
  }

  get epoch(): number | undefined {
    return this.about.epoch
  }

  get persistent(): boolean {
    return this.about.persistent
  }

  get appetiteBytes(): number {
    return Math.max(0, this.about.window - this.unfinished) * READ_BYTES_EACH
  }

  deliver(): void {}

  /** The member's own node applies the other subscription options. */
  get target(): Target {
    return { subscriber: this, own: undefined, qos: this.qos, retainAsPublished: false, identifiers: NO_IDENTIFIERS }
  }

  holds(): readonly HeldRecord[] {
    return this.#held.records((who) => who.member === this)
  }

  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    const qos = Math.min(target.qos, cursor.qos)
    if (this.isVacant || !this.#outlet.isOpen) return false
    if (qos > 0) {
      if (this.unfinished >= this.about.window) {
        this.isWanting = true
        return false
      }
      this.take(log, cursor.position, qos as 1 | 2)
    }
    this.#outlet.give(this.about.seat, log, batch, cursor)
    return true
  }

  /** Forgets the records that the session has saved, which now belong to its new connection. */
  replacedBy(seat: ShareMember): void {
    if (seat instanceof GuestSeat && seat.home === this.home) return
    this.hasMoved = true
    const saved = new HeldTable<Holder>()
    for (const record of seat.holds?.(this.home.group.number) ?? NO_RECORDS) saved.set(record.log, record.position, record)
    for (const { log, position } of this.holds()) if (saved.has(log, position)) this.#held.take(log, position)
  }

  /** Counts a record as in flight to this member. */
  take(log: LogId, position: Position, qos: 1 | 2): void {
    this.unfinished++
    this.#held.set(log, position, qos === 1 ? this.#once : this.#exactly)
  }
}

/** Pins the group until `unpin`. */
export class GuestGroup {
  readonly group: ShareGroup
  readonly #shares: ShareGroups
  readonly #seats = new Map<number, GuestSeat>()
  readonly #moved: MovedMembers
  #held = new HeldTable<SeatHolder>()
  /** Records the node held before it joined. Those it does not report again are requeued. */
  #earlier = new HeldTable<EarlierHolder>()
  #isClaimed = true
  /** The node has reported all its members and records. */
  #isSettled = false

  constructor(shares: ShareGroups, group: ShareGroup, held: readonly HeldRecord[] = [], lasting: readonly LastingRecord[] = []) {
    this.#shares = shares
    this.group = group
    this.#moved = new MovedMembers(group, (member) => member instanceof GuestSeat && member.home === this)
    for (const { log, position, qos } of held) this.#earlier.set(log, position, { qos })
    for (const { uid, log, position, qos } of lasting) this.#earlier.set(log, position, { qos, sessionUid: uid })
  }

  /** Adopts the pin of a repeated join. Returns false if already pinned; the caller then releases the extra pin. */
  reclaim(): boolean {
    const isNew = !this.#isClaimed
    this.#isClaimed = true
    return isNew
  }

  /** The node detached and lost the records in transit. Suspends each member until it is added again with the records it holds. */
  rejoined(): void {
    this.#isSettled = false
    for (const seat of this.#seats.values()) seat.isVacant = true
  }

  addMember(about: GuestDescription, qos: number, held: readonly HeldRecord[], outlet: GuestOutlet): void {
    if (this.#seats.get(about.seat)?.isVacant === true) this.vacate(about.seat, held)
    if (!this.#moved.admits(about.uid, about.epoch)) {
      this.#letGo(about.uid, held)
      return
    }
    let seat = this.#seats.get(about.seat)
    if (seat === undefined) {
      seat = new GuestSeat(about, this, outlet, this.#held)
      this.#seats.set(about.seat, seat)
      const kept = this.#shares.returnedTo(this.group, about.uid)
      // Until synced, the node reports connections from before the join. A later connection holds only what its session has saved.
      const own = this.#isSettled ? held : this.#knownOf(held, [...kept, ...this.#moved.withSession(about.uid)])
      for (const { log, position, qos: heldQos } of own) {
        this.#earlier.take(log, position)
        this.#held.take(log, position)
        seat.take(log, position, heldQos)
      }
      // Records that the session has not saved were never sent.
      this.group.giveUp(kept.filter(({ log, position }) => !this.#held.has(log, position)).map(asUnsent))
    }
    seat.qos = qos
    this.group.seat(seat, seat.target)
  }

  /** Removes a member. Its records missing from `held` were never sent, so they are requeued at any QoS. */
  vacate(number: number, held: readonly HeldRecord[]): void {
    const seat = this.#seats.get(number)
    if (seat === undefined) return
    seat.isVacant = true
    this.#seats.delete(number)
    const sent = new HeldTable<Holder>()
    for (const record of held) sent.set(record.log, record.position, record)
    const unsent = seat.holds().filter(({ log, position }) => !sent.has(log, position))
    for (const { log, position } of unsent) this.#held.take(log, position)
    this.group.giveUp(unsent.map(asUnsent))
  }

  /** Returns true if this unblocks the member that held the record. */
  finish(log: LogId, position: Position): boolean {
    const seat = this.#forget(log, position)
    this.group.finish(log, position)
    if (seat?.isWanting !== true || seat.unfinished > seat.about.window >> 1) return false
    seat.isWanting = false
    return true
  }

  giveUp(records: readonly HeldRecord[]): void {
    for (const { log, position } of records) this.#forget(log, position)
    this.group.giveUp(records)
  }

  hold(uid: number, records: readonly HeldRecord[], epoch?: number): void {
    this.#moved.ends(uid, epoch)
    if (this.#moved.isSuperseded(uid)) {
      this.#letGo(uid, records)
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
      ({ log, position }) => this.#held.has(log, position) || this.#earlier.has(log, position) || own.has(log, position),
    )
  }

  /** Handles the records reported for a superseded connection. */
  #letGo(uid: number, records: readonly HeldRecord[]): void {
    const known = this.#knownOf(records)
    for (const { log, position } of known) this.#forget(log, position)
    this.#moved.handBack(uid, known)
  }

  seatAway(uid: number, qos: number): void {
    if (!this.#moved.hasMoved(uid)) this.group.seatAway(uid, qos)
  }

  left(uid: number, clientId: string): void {
    if (!this.#moved.part(uid)) this.#shares.leftGroup(this.group, uid, clientId)
  }

  leave(uid: number): void {
    if (!this.#moved.part(uid)) this.#shares.leave(this.group, uid)
  }

  /**
   * Reserves and returns the records held for a resuming session. It still counts as offline until it is added, so that its expiry is
   * noticed if the node dies.
   */
  recall(uid: number, epoch: number | undefined): readonly HeldRecord[] {
    const returning = { uid, clientId: this.#shares.awayClientId(uid) }
    const records = this.#moved.recall(uid, epoch, () => this.group.takeHeld(uid))
    for (const { log, position, qos } of records) this.#held.set(log, position, { member: undefined, qos, returning })
    return records
  }

  /** Requeues the records that the node did not report, which never reached it. */
  settled(): void {
    this.#isSettled = true
    for (const [number, { isVacant }] of this.#seats) if (isVacant) this.vacate(number, NO_RECORDS)
    this.group.giveUp(this.#takeEarlier().map(asUnsent))
  }

  /** Releases the pin. The node's clients may still finish the records they hold. */
  part(): void {
    if (!this.#isClaimed) return
    this.#isClaimed = false
    this.#shares.settle(this.group, true)
  }

  /** The node is unreachable. Persistent sessions go offline and may resume anywhere; the records of other members wait for the node. */
  strand(): void {
    for (const seat of this.#seats.values()) {
      const { uid, clientId, persistent } = seat.about
      seat.isVacant = true
      if (this.#moved.part(uid)) continue
      if (!persistent) {
        this.group.unseat(uid)
        continue
      }
      const records = seat.holds()
      for (const { log, position } of records) this.#held.take(log, position)
      this.group.seatAway(uid, seat.qos)
      this.group.hold(uid, records)
      this.#shares.leftGroup(this.group, uid, clientId)
    }
    this.#seats.clear()
    this.#moved.endRecalls()
    for (const returning of new Set(this.#held.holders().map((who) => who.returning)))
      if (returning !== undefined) this.#holdAgain(returning)
    for (const { log, position, qos } of this.#held.records()) this.#earlier.set(log, position, { qos })
    for (const record of this.#held.records(({ member }) => member?.hasMoved === true))
      this.#earlier.set(record.log, record.position, asUnsent(record))
    this.#held = new HeldTable()
  }

  /** Merges into the state of a newer stream, which the node opened before this one was seen to close. */
  endInto(later: GuestGroup): void {
    this.strand()
    for (const { log, position, qos } of this.#earlier.records()) {
      const sessionUid = this.#earlier.take(log, position)?.sessionUid
      if (!later.#held.has(log, position)) later.#earlier.set(log, position, { qos, sessionUid })
    }
    if (later.#isSettled) later.settled()
    this.part()
  }

  /** The node's incarnation has ended: releases everything it held. */
  end(): void {
    this.strand()
    const bySession = new Map<number | undefined, HeldRecord[]>()
    for (const record of this.#earlier.records()) {
      const uid = this.#earlier.take(record.log, record.position)?.sessionUid
      const ofSession = bySession.get(uid)
      if (ofSession === undefined) bySession.set(uid, [record])
      else ofSession.push(record)
    }
    for (const [uid, records] of bySession) {
      // Only a resumed session shows which QoS 2 records it has saved. The others were never sent.
      if (uid !== undefined && this.group.isAway(uid)) this.group.hold(uid, records)
      else if (uid !== undefined && this.group.memberOf(uid) !== undefined) this.#moved.handBack(uid, records)
      else this.group.giveUp(records)
    }
    this.part()
  }

  /** Returns recalled records to a session that failed to resume on the node. They may have been sent, so they cannot be requeued. */
  #holdAgain(returning: Returning): void {
    const { uid, clientId } = returning
    if (this.#moved.hasMoved(uid)) {
      for (const { log, position } of this.#moved.withSession(uid)) this.#held.take(log, position)
      return
    }
    const records = this.#held.records((who) => who.returning === returning)
    for (const { log, position } of records) this.#held.take(log, position)
    this.group.hold(uid, records)
    if (clientId !== undefined) this.#shares.leftGroup(this.group, uid, clientId)
  }

  #forget(log: LogId, position: Position): GuestSeat | undefined {
    this.#earlier.take(log, position)
    const seat = this.#held.take(log, position)?.member
    if (seat !== undefined) seat.unfinished--
    return seat
  }

  #takeEarlier(): readonly HeldRecord[] {
    const records = this.#earlier.records()
    this.#earlier = new HeldTable()
    return records
  }
}
