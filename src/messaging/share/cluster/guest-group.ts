// SPDX-License-Identifier: Apache-2.0
// One group at the broker that hands it out, as far as the members of one other node go: where they sit, and which records they have.
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Subscriber, Target } from '../../delivery/subscription-table.ts'
import { asUnsent, type HeldRecord, type LastingRecord } from '../held-record.ts'
import type { ShareGroup, ShareMember } from '../share-group.ts'
import type { ShareGroups } from '../share-groups.ts'
import { HeldTable, type Holder } from './held-table.ts'
import { MovedMembers } from './moved-members.ts'

/** The way to the node. */
export interface GuestOutlet {
  readonly isOpen: boolean
  give(seat: number, log: LogId, batch: RecordBatch, cursor: RecordCursor): void
}

interface SeatHolder extends Holder {
  readonly seat: GuestSeat | undefined
  /** The session that has the record, while its client is back and has no seat yet. */
  readonly returning?: Returning
}

interface EarlierHolder extends Holder {
  /** Uid of the lasting session that has the record, where the node has told so at a takeover. */
  readonly lastingUid?: number | undefined
}

interface Returning {
  readonly uid: number
  /** Undefined when the client was not known to be away. */
  readonly clientId: string | undefined
}

export interface GuestDescription {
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
  /** Granted. */
  qos = 0
  readonly #once: SeatHolder = { seat: this, qos: 1 }
  readonly #exactly: SeatHolder = { seat: this, qos: 2 }
  /** Records above QoS 0 that it has not finished. */
  unfinished = 0
  /** It was offered more than it may have. */
  isWanting = false
  isVacant = false
  /** Its session goes on at another node. What it still has was never sent. */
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

  /** What else the subscription says is known where it is served. */
  get target(): Target {
    return { subscriber: this, own: undefined, qos: this.qos, retainAsPublished: false, identifiers: NO_IDENTIFIERS }
  }

  holds(): readonly HeldRecord[] {
    return this.#held.records((who) => who.seat === this)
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

  /** The records that the session has saved are with its new seat. */
  replacedBy(seat: ShareMember): void {
    if (seat instanceof GuestSeat && seat.home === this.home) return
    this.hasMoved = true
    const saved = new HeldTable<Holder>()
    for (const record of seat.holds?.(this.home.group.number) ?? NO_RECORDS) saved.set(record.log, record.position, record)
    for (const { log, position } of this.holds()) if (saved.has(log, position)) this.#held.take(log, position)
  }

  /** It has the record. */
  take(log: LogId, position: Position, qos: 1 | 2): void {
    this.unfinished++
    this.#held.set(log, position, qos === 1 ? this.#once : this.#exactly)
  }
}

/** Holds one claim on the group until `part`. */
export class GuestGroup {
  readonly group: ShareGroup
  readonly #shares: ShareGroups
  readonly #seats = new Map<number, GuestSeat>()
  readonly #moved: MovedMembers
  #held = new HeldTable<SeatHolder>()
  /** What the node had before it joined: what it does not tell of again is with nobody. */
  #earlier = new HeldTable<EarlierHolder>()
  #isClaimed = true
  /** The node has told of all that it has. */
  #isSettled = false

  constructor(shares: ShareGroups, group: ShareGroup, held: readonly HeldRecord[] = [], lasting: readonly LastingRecord[] = []) {
    this.#shares = shares
    this.group = group
    this.#moved = new MovedMembers(group, (member) => member instanceof GuestSeat && member.home === this)
    for (const { log, position, qos } of held) this.#earlier.set(log, position, { qos })
    for (const { uid, log, position, qos } of lasting) this.#earlier.set(log, position, { qos, lastingUid: uid })
  }

  /** The node claims the group anew: the claim that this one has serves for it. */
  reclaim(): boolean {
    const isNew = !this.#isClaimed
    this.#isClaimed = true
    return isNew
  }

  /** The node has lost sight of the group, and with it what was on its way there. Each seat gets nothing more until it is taken anew, with word of what the client has. */
  rejoined(): void {
    this.#isSettled = false
    for (const seat of this.#seats.values()) seat.isVacant = true
  }

  seat(about: GuestDescription, qos: number, held: readonly HeldRecord[], outlet: GuestOutlet): void {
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
      // Until the node has settled, it tells of connections from before it joined. A later one has only what its session has saved.
      const own = this.#isSettled ? held : this.#knownOf(held, [...kept, ...this.#moved.withSession(about.uid)])
      for (const { log, position, qos: heldQos } of own) {
        this.#earlier.take(log, position)
        this.#held.take(log, position)
        seat.take(log, position, heldQos)
      }
      // What the session has not saved was not sent.
      this.group.giveUp(kept.filter(({ log, position }) => !this.#held.has(log, position)).map(asUnsent))
    }
    seat.qos = qos
    this.group.seat(seat, seat.target)
  }

  /** What the seat was given and is not in `held` was never sent: others get it, whatever its QoS. */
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

  /** True when the member that had it can be given more again. */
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
   * Those of the records that the node is known to have, or that were `kept` for its member. The others were taken from it while it was out of reach and may be with other
   * members: counted as this node's, they would be handed out once more when its session turns out not to have them.
   */
  #knownOf(records: readonly HeldRecord[], kept = NO_RECORDS): readonly HeldRecord[] {
    const own = new HeldTable<Holder>()
    for (const record of kept) own.set(record.log, record.position, record)
    return records.filter(
      ({ log, position }) => this.#held.has(log, position) || this.#earlier.has(log, position) || own.has(log, position),
    )
  }

  /** The node tells what a member had that has moved. */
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
   * What is still with a client that is back. It is given to nobody else until the client has its seat. Until then the client counts as away too, so that
   * the end of its session is noticed if the node dies.
   */
  recall(uid: number, epoch: number | undefined): readonly HeldRecord[] {
    const returning = { uid, clientId: this.#shares.awayClientId(uid) }
    const records = this.#moved.recall(uid, epoch, () => this.group.takeHeld(uid))
    for (const { log, position, qos } of records) this.#held.set(log, position, { seat: undefined, qos, returning })
    return records
  }

  /** The node has told of all that it has: the rest has never reached it. */
  settled(): void {
    this.#isSettled = true
    for (const [number, { isVacant }] of this.#seats) if (isVacant) this.vacate(number, NO_RECORDS)
    this.group.giveUp(this.#takeEarlier().map(asUnsent))
  }

  /** The node needs the group no more. Messages that its clients still have may be finished. */
  part(): void {
    if (!this.#isClaimed) return
    this.#isClaimed = false
    this.#shares.settle(this.group, true)
  }

  /** The node is out of reach. Clients whose sessions go on may be back on any node, the others only if the node is. */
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
    for (const record of this.#held.records(({ seat }) => seat?.hasMoved === true))
      this.#earlier.set(record.log, record.position, asUnsent(record))
    this.#held = new HeldTable()
  }

  /** The node had joined anew before its earlier stream was known to be gone: what it does not tell of there has never reached it. */
  endInto(later: GuestGroup): void {
    this.strand()
    for (const { log, position, qos } of this.#earlier.records()) {
      const lastingUid = this.#earlier.take(log, position)?.lastingUid
      if (!later.#held.has(log, position)) later.#earlier.set(log, position, { qos, lastingUid })
    }
    if (later.#isSettled) later.settled()
    this.part()
  }

  /** The node will not be back. */
  end(): void {
    this.strand()
    const bySession = new Map<number | undefined, HeldRecord[]>()
    for (const record of this.#earlier.records()) {
      const uid = this.#earlier.take(record.log, record.position)?.lastingUid
      const ofSession = bySession.get(uid)
      if (ofSession === undefined) bySession.set(uid, [record])
      else ofSession.push(record)
    }
    for (const [uid, records] of bySession) {
      // Only a session that is back shows which of its QoS 2 records it has saved. The others were not sent.
      if (uid !== undefined && this.group.isAway(uid)) this.group.hold(uid, records)
      else if (uid !== undefined && this.group.memberOf(uid) !== undefined) this.#moved.handBack(uid, records)
      else this.group.giveUp(records)
    }
    this.part()
  }

  /** The client that was back has not got its seat here. Its node will not tell of what was recalled, which may have been sent: that stays with the session. */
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
    const seat = this.#held.take(log, position)?.seat
    if (seat !== undefined) seat.unfinished--
    return seat
  }

  #takeEarlier(): readonly HeldRecord[] {
    const records = this.#earlier.records()
    this.#earlier = new HeldTable()
    return records
  }
}
