// SPDX-License-Identifier: Apache-2.0
// A node's proxy for a shared subscription, whichever broker dispatches it. It tracks the records that local members hold and reports
// them to each new owner.
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { CursorSource, UnsavedCursors } from '../../consumer/cursor-saver.ts'
import type { Target } from '../../delivery/subscription-table.ts'
import { asUnsent, type HeldRecord, type Holdings, type LastingRecord, type SessionEpoch } from '../held-record.ts'
import type { SharedFilter } from '../share-filter.ts'
import type { DeskWatch, JoinedGroup, SharingMember } from '../share-group.ts'
import type { Desk, MemberSeat } from './desk.ts'
import type { LineGroup } from './desk-line.ts'

/** Services shared by the groups of a node. */
export interface GroupSurroundings {
  /** Allocates a membership number. */
  nextSeat(): number
  /** Members whose client is connected to this node, over all groups. */
  readonly seats: { count: number }
  nowMs(): number
  /** A QoS 0 message was dropped because its member was congested. */
  dropped(shared: SharedFilter, topic: string): void
  /** Finds the group's dispatcher, taking ownership if necessary. Rejects on timeout. */
  deskOf(group: ClusterGroup): Promise<Desk>
  /** Starts looking for a new dispatcher. */
  deskGone(group: ClusterGroup): void
  /** Checks that this broker still owns the group, and detaches the dispatcher if not. */
  confirm(group: ClusterGroup): Promise<void>
  /** Releases the group if nothing on this node needs it. */
  review(group: ClusterGroup): void
}

interface Waiting {
  readonly log: LogId
  readonly position: Position
  /** A batch holding only this record. */
  readonly batch: RecordBatch
}

interface Seat extends MemberSeat {
  target: Target
  /** Highest QoS ever granted; the dispatcher may not know of a downgrade yet. */
  qosMax: number
  /** Records that the client could not accept yet. */
  readonly waiting: Waiting[]
}

const NO_RECORDS: readonly HeldRecord[] = Object.freeze([])
const NOTHING: UnsavedCursors = Object.freeze({ cursors: [], mark: 0 })
/** Length of `#finished` (two numbers per record) at which a save is requested. */
const FINISHED_MAX = 2 * 1_000

export class ClusterGroup implements JoinedGroup, LineGroup {
  readonly number: number
  readonly shared: SharedFilter
  readonly before: readonly CursorSource[] = []
  /** Every group is stored in a cluster. */
  readonly stored = true
  readonly epoch = 0
  /** Subscribe operations in progress. */
  claims = 0
  /** Whether this node pins the group at its dispatcher. */
  hasClaim = false
  readonly #around: GroupSurroundings
  #desk: Desk | undefined
  #recordUid: number | undefined
  readonly #seats = new Map<number, Seat>()
  readonly #byNumber = new Map<number, Seat>()
  readonly #waiting = new Set<Seat>()
  /** Calls queued for the next dispatcher, and the records they refer to. */
  #untold: ((desk: Desk) => void)[] = []
  #untoldRecords: HeldRecord[] = []
  /** The queued records that stay with offline sessions. */
  #untoldLasting: LastingRecord[] = []
  /** The epochs of those sessions, by uid. */
  readonly #untoldEpochs = new Map<number, number>()
  /** Epochs, by uid, of local connections that were already superseded when this broker took the group over. */
  #outdated: ReadonlyMap<number, number> | undefined
  /** (log, position) pairs finished here and not yet known to be saved. */
  #finished: number[] = []
  #finishedBefore = 0
  #isConfirming = false
  /** Records in flight to members that have unsubscribed. */
  readonly #loose = new Set<string>()
  readonly #held = new Map<number, readonly HeldRecord[]>()
  readonly #watches = new Set<{ readonly session: SessionEpoch; isOver: boolean }>()

  constructor(number: number, shared: SharedFilter, around: GroupSurroundings) {
    this.number = number
    this.shared = shared
    this.#around = around
  }

  get uid(): number {
    return this.#recordUid ?? 0
  }

  get recordUid(): number | undefined {
    return this.#recordUid
  }

  get desk(): Desk | undefined {
    return this.#desk
  }

  /** Whether the group has local members, or is about to. */
  get isWanted(): boolean {
    return this.claims > 0 || this.#seats.size > 0
  }

  /** Whether any local state still refers to the group. */
  get isNeeded(): boolean {
    return this.isWanted || this.#loose.size > 0 || this.#untold.length > 0 || this.#watches.size > 0
  }

  // ---- dispatcher

  attach(desk: Desk): void {
    this.#desk = desk
    this.#recordUid = desk.recordUid
    this.hasClaim = true
    for (let at = 0; at < this.#finished.length; at += 2) desk.finish(this.#finished[at] as number, this.#finished[at + 1] as number)
    const untold = this.#untold
    this.#untold = []
    this.#untoldRecords = []
    this.#untoldLasting = []
    this.#untoldEpochs.clear()
    for (const act of untold) act(desk)
    for (const seat of this.#seats.values()) desk.seat(seat, seat.member.holds(this.number))
    desk.settled()
  }

  deskGone(desk: Desk | undefined = this.#desk): void {
    if (desk === undefined || this.#desk !== desk) return
    this.#desk = undefined
    for (const watch of this.#watches) watch.isOver = true
    this.hasClaim = false
    desk.forsake([...this.#seats.values()])
    // The next dispatcher sends them again.
    for (const { waiting } of this.#waiting) waiting.length = 0
    this.#waiting.clear()
    this.#around.deskGone(this)
  }

  watchDesk(session: SessionEpoch): DeskWatch {
    const watch = {
      session,
      isOver: false,
      end: (): void => {
        watch.isOver = true
        if (this.#watches.delete(watch)) this.#around.review(this)
      },
    }
    this.#watches.add(watch)
    return watch
  }

  /** Releases this node's pin while it has no members. */
  part(): void {
    if (!this.hasClaim) return
    this.hasClaim = false
    this.#desk?.part()
  }

  /** Detaches for good, so that losing the dispatcher starts no new search. */
  drop(): void {
    this.#desk?.forsake([])
    this.#desk = undefined
  }

  /** The local state that a new owner needs. */
  holdings(): Holdings {
    const members = [...this.#seats.values()].map(({ member }) => member)
    const done: HeldRecord[] = []
    for (let at = 0; at < this.#finished.length; at += 2)
      done.push({ log: this.#finished[at] as number, position: this.#finished[at + 1] as number, qos: 1 })
    return {
      uids: new Set(members.map(({ uid }) => uid)),
      epochs: new Map([
        ...this.#untoldEpochs,
        ...members.filter(({ persistent }) => persistent).map(({ uid, epoch }) => [uid, epoch] as const),
      ]),
      held: [...members.flatMap((member) => member.holds(this.number)), ...this.#untoldRecords],
      done,
    }
  }

  /** The QoS 2 records of `holdings` that stay with a session if this node dies. Some of them may not be saved yet, and so not sent. */
  lastingRecords(): readonly LastingRecord[] {
    const seated = [...this.#seats.values()].flatMap(({ member }) =>
      member.persistent ? ofSession(member.uid, member.holds(this.number)) : [],
    )
    return [...seated, ...this.#untoldLasting].filter(({ qos }) => qos === 2)
  }

  /**
   * Closed sessions that reported their records to a lost dispatcher and whose final save may still be in flight. Later dispatchers do
   * not know those records.
   */
  unsavedSessions(): readonly SessionEpoch[] {
    return [...this.#watches].filter(({ isOver }) => isOver).map(({ session }) => session)
  }

  /** Marks connections as superseded at a takeover: their QoS 2 records are not reported when they close. */
  disregard(outdated: ReadonlyMap<number, number>): void {
    this.#outdated = outdated
  }

  #tell(act: (desk: Desk) => void, records: readonly HeldRecord[] = NO_RECORDS): void {
    if (this.#desk !== undefined) act(this.#desk)
    else {
      this.#untold.push(act)
      this.#untoldRecords.push(...records)
    }
  }

  #tellHold(uid: number, records: readonly HeldRecord[]): void {
    const epoch = this.#seats.get(uid)?.member.epoch
    if (this.#desk === undefined) {
      this.#untoldLasting.push(...ofSession(uid, records))
      if (epoch !== undefined) this.#untoldEpochs.set(uid, epoch)
    }
    this.#tell((desk) => {
      const isOutdated = epoch !== undefined && this.#outdated?.get(uid) === epoch
      desk.hold(uid, isOutdated ? records.filter(({ qos }) => qos === 1) : records, epoch)
    }, records)
  }

  // ---- members

  seat(member: SharingMember, target: Target): void {
    let seat = this.#seats.get(member.uid)
    if (seat === undefined) {
      seat = { number: this.#around.nextSeat(), member, target, qosMax: target.qos, waiting: [] }
      this.#seats.set(member.uid, seat)
      this.#byNumber.set(seat.number, seat)
      this.#around.seats.count++
    }
    seat.target = target
    seat.qosMax = Math.max(seat.qosMax, target.qos)
    // Without a dispatcher, `attach` adds the member later.
    this.#desk?.seat(seat, member.holds(this.number))
  }

  seatAway(uid: number, qos: number): void {
    this.#vacate(uid)
    this.#tell((desk) => desk.seatAway(uid, qos))
  }

  leave(uid: number): void {
    this.#vacate(uid)
    this.#tell((desk) => desk.leave(uid))
  }

  hasSeat(uid: number): boolean {
    return this.#seats.has(uid)
  }

  #vacate(uid: number): void {
    const seat = this.#seats.get(uid)
    if (seat === undefined) return
    this.#seats.delete(uid)
    this.#byNumber.delete(seat.number)
    this.#waiting.delete(seat)
    this.#around.seats.count--
    const held = seat.member.holds(this.number)
    for (const { log, position } of held) this.#loose.add(`${log} ${position}`)
    this.#desk?.vacate(seat, held)
  }

  // ---- records

  take(number: number, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    const seat = this.#byNumber.get(number)
    if (seat === undefined) return
    if (seat.waiting.length === 0 || cursor.qos === 0) {
      if (this.#offer(seat, log, batch, cursor)) return
      if (Math.min(cursor.qos, seat.target.qos) === 0) {
        this.#around.dropped(this.shared, batch.topics[cursor.topic] as string)
        if (cursor.qos > 0 && seat.qosMax > 0) this.finish(log, cursor.position)
        return
      }
    }
    seat.waiting.push({ log, position: cursor.position, batch: alone(batch, cursor) })
    this.#waiting.add(seat)
  }

  /** Call when a member has capacity again. */
  resume(): void {
    this.#desk?.resume()
    for (const seat of this.#waiting) {
      const record = new RecordCursor()
      let sent = 0
      for (; sent < seat.waiting.length; sent++) {
        const { log, batch } = seat.waiting[sent] as Waiting
        record.reset(batch)
        record.next()
        if (!this.#offer(seat, log, batch, record)) break
      }
      seat.waiting.splice(0, sent)
      if (seat.waiting.length === 0) this.#waiting.delete(seat)
    }
  }

  /** Returns false under backpressure. */
  #offer({ member, target, qosMax }: Seat, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    const { position, qos, expiryMs } = cursor
    const isExpired = expiryMs !== 0 && expiryMs <= this.#around.nowMs()
    if (!isExpired && !member.offer(target, log, batch, cursor, this.number)) return false
    // No acknowledgement will follow.
    if (qos > 0 && qosMax > 0 && (isExpired || target.qos === 0)) this.finish(log, position)
    return true
  }

  finish(log: LogId, position: Position): void {
    // Also remembered locally, because ownership may have moved.
    this.#finished.push(log, position)
    if (this.#finished.length >= FINISHED_MAX) this.#confirm()
    this.#desk?.finish(log, position)
    if (this.#loose.size > 0 && this.#loose.delete(`${log} ${position}`)) this.#around.review(this)
  }

  giveUp(records: readonly HeldRecord[]): void {
    this.#tighten(records)
    this.#tell((desk) => desk.giveUp(records), records)
  }

  #tighten(records: readonly HeldRecord[]): void {
    if (this.#loose.size > 0) for (const { log, position } of records) this.#loose.delete(`${log} ${position}`)
  }

  // ---- disconnect and reconnect

  hold(uid: number, records: readonly HeldRecord[]): void {
    if (records.length === 0) return
    this.#tighten(records)
    this.#held.set(uid, [...this.held(uid), ...records])
    this.#tellHold(uid, records)
  }

  /** The records of a session that is disconnecting or was recalled. */
  held(uid: number): readonly HeldRecord[] {
    return this.#held.get(uid) ?? NO_RECORDS
  }

  /** The session has gone offline. */
  left(uid: number, clientId: string): void {
    this.#held.delete(uid)
    this.#tell((desk) => desk.left(uid, clientId))
  }

  /** Fetches the records held for a resuming session; `held` then returns them. */
  async recall(session: SessionEpoch): Promise<void> {
    let records: readonly HeldRecord[] | undefined
    while (records === undefined) records = await (await this.#around.deskOf(this)).recall(session)
    this.#held.set(session.uid, records)
  }

  /** Call once the member is added again. Records unknown to the session were never saved, hence never sent, and are requeued. */
  takeHeld(uid: number): readonly HeldRecord[] {
    const records = this.held(uid)
    this.#held.delete(uid)
    const known = new Set(
      this.#seats
        .get(uid)
        ?.member.holds(this.number)
        .map(({ log, position }) => `${log} ${position}`),
    )
    const unknown = records.filter(({ log, position }) => !known.has(`${log} ${position}`))
    if (unknown.length > 0) this.giveUp(unknown.map(asUnsent))
    return records
  }

  /** Undoes `recall` when the session failed to resume. */
  holdAgain(uid: number, clientId: string): void {
    const records = this.held(uid)
    this.#held.delete(uid)
    if (records.length > 0) this.#tellHold(uid, records)
    this.left(uid, clientId)
  }

  // ---- persistence

  async confirm(): Promise<void> {
    if (this.#desk?.isLocal === true) await this.#around.confirm(this)
  }

  /** Returns true if the dispatcher changed, in which case unsent records from the previous one were withdrawn. */
  async save(): Promise<boolean> {
    const before = this.#desk
    let hasClaimed = false
    try {
      for (;;) {
        // A group taken over for this save must stay open until it completes.
        if (this.#desk === undefined && !hasClaimed) {
          hasClaimed = true
          this.claims++
        }
        if (await this.#saveAt(await this.#around.deskOf(this))) return this.#seats.size > 0 && this.#desk !== before
      }
    } finally {
      if (hasClaimed) {
        this.claims--
        this.#around.review(this)
      }
    }
  }

  /** Returns false if the dispatcher no longer owns the group. */
  async #saveAt(desk: Desk): Promise<boolean> {
    const finished = this.#finishedBefore + this.#finished.length
    if (!(await desk.save())) {
      this.deskGone(desk)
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

  #confirm(): void {
    if (this.#isConfirming) return
    this.#isConfirming = true
    const done = (): void => {
      this.#isConfirming = false
    }
    // After a failure, the next finished record retries.
    this.save().then(done, done)
  }
}

const ofSession = (uid: number, records: readonly HeldRecord[]): readonly LastingRecord[] =>
  records.map(({ log, position, qos }) => ({ uid, log, position, qos }))

/** Copies a record into its own batch, so that a long wait does not retain the original batch. */
function alone(batch: RecordBatch, cursor: RecordCursor): RecordBatch {
  const builder = new RecordBatchBuilder(cursor.end - cursor.start + 256)
  builder.copy(batch, cursor, builder.topic(batch.topics[cursor.topic] as string), cursor.position)
  const own = builder.build()
  own.stamp(cursor.position, batch.appendTimeMs, 0)
  return own
}
