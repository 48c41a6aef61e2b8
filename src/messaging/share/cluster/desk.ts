// SPDX-License-Identifier: Apache-2.0
// Where the messages of a group are handed out, as the broker of a member reaches it: on this node by calls, on another one by its stream.
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { CursorSaver } from '../../consumer/cursor-saver.ts'
import type { Target } from '../../delivery/subscription-table.ts'
import type { HeldRecord, SessionEpoch } from '../held-record.ts'
import type { ShareGroup, ShareMember, SharingMember } from '../share-group.ts'
import type { ShareGroups } from '../share-groups.ts'
import { MovedMembers } from './moved-members.ts'

/** A member here. */
export interface MemberSeat {
  /** Unique on this node. */
  readonly number: number
  readonly member: SharingMember
  readonly target: Target
}

export interface Desk {
  /** By which meta knows the group. */
  readonly recordUid: number
  /** On this node: what is finished is known at once. */
  readonly isLocal: boolean
  /** The member is connected, or its subscription has changed. */
  seat(seat: MemberSeat, held: readonly HeldRecord[]): void
  /** It gets nothing more. `held`: what it was sent and has not finished. */
  vacate(seat: MemberSeat, held: readonly HeldRecord[]): void
  seatAway(uid: number, qos: number): void
  leave(uid: number): void
  finish(log: LogId, position: Position): void
  giveUp(records: readonly HeldRecord[]): void
  /** `epoch`: of the connection that had the records, if it had a seat. */
  hold(uid: number, records: readonly HeldRecord[], epoch: number | undefined): void
  left(uid: number, clientId: string): void
  /** Resolves with what is still with a client that is back; undefined when the desk is not there any more. */
  recall(session: SessionEpoch): Promise<readonly HeldRecord[] | undefined>
  /** Resolves when it is committed how far the group has got; with false when the desk is not there any more. */
  save(): Promise<boolean>
  resume(): void
  /** All that there is was told. */
  settled(): void
  /** The claim that came with the desk is not needed any more. */
  part(): void
  /** Another broker hands out by now. What still comes from here does not reach the clients. */
  forsake(seats: readonly MemberSeat[]): void
}

/** A member here, as the group itself sees it. The member knows the group by the number that it has among all groups of the node, wherever they are handed out. */
class LocalSeat implements ShareMember {
  readonly #member: SharingMember
  readonly #number: number

  constructor(member: SharingMember, number: number) {
    this.#member = member
    this.#number = number
  }

  get uid(): number {
    return this.#member.uid
  }

  get epoch(): number {
    return this.#member.epoch
  }

  get persistent(): boolean {
    return this.#member.persistent
  }

  get appetiteBytes(): number {
    return this.#member.appetiteBytes
  }

  holds(): readonly HeldRecord[] {
    return this.#member.holds(this.#number)
  }

  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    return this.#member.offer(target, log, batch, cursor, this.#number)
  }
}

/** On this node: members sit in the group itself. */
export class LocalDesk implements Desk {
  readonly isLocal = true
  readonly group: ShareGroup
  readonly recordUid: number
  readonly #number: number
  readonly #shares: ShareGroups
  readonly #saver: Pick<CursorSaver, 'saveNow'>
  readonly #moved: MovedMembers

  /** The group has been claimed for this desk. `number`: by which the members here know it. */
  constructor(number: number, group: ShareGroup, shares: ShareGroups, saver: Pick<CursorSaver, 'saveNow'>) {
    this.#number = number
    this.group = group
    this.recordUid = group.recordUid ?? 0
    this.#shares = shares
    this.#saver = saver
    this.#moved = new MovedMembers(group, ({ isElsewhere }) => isElsewhere !== true)
  }

  seat({ member, target }: MemberSeat): void {
    if (!this.#moved.admits(member.uid, member.epoch)) return
    // An earlier connection may have ended since the client was recalled.
    const kept = this.#shares.returnedTo(this.group, member.uid)
    this.group.seat(new LocalSeat(member, this.#number), target)
    this.#moved.handBack(member.uid, kept)
  }

  vacate(): void {}

  seatAway(uid: number, qos: number): void {
    if (!this.#moved.hasMoved(uid)) this.group.seatAway(uid, qos)
  }

  leave(uid: number): void {
    if (!this.#moved.part(uid)) this.#shares.leave(this.group, uid)
  }

  finish(log: LogId, position: Position): void {
    this.group.finish(log, position)
  }

  giveUp(records: readonly HeldRecord[]): void {
    this.group.giveUp(records)
  }

  hold(uid: number, records: readonly HeldRecord[]): void {
    if (this.#moved.isSuperseded(uid)) this.#moved.handBack(uid, records)
    else this.group.hold(uid, records)
  }

  left(uid: number, clientId: string): void {
    if (!this.#moved.part(uid)) this.#shares.leftGroup(this.group, uid, clientId)
  }

  async recall({ uid, epoch }: SessionEpoch): Promise<readonly HeldRecord[]> {
    return this.#moved.recall(uid, epoch, () => this.#shares.returnedTo(this.group, uid))
  }

  async save(): Promise<boolean> {
    await this.#saver.saveNow(this.group)
    return !this.group.isDisplaced && this.group.stored
  }

  resume(): void {
    this.group.resume()
  }

  settled(): void {}

  part(): void {
    this.#shares.settle(this.group, true)
  }

  /** The other one may not have known of what was given last. */
  forsake(seats: readonly MemberSeat[]): void {
    for (const { member } of seats) member.withdraw(this.#number)
  }
}
