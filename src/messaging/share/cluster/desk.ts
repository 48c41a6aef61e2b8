// SPDX-License-Identifier: Apache-2.0
// The interface from a member's broker to the owner of a shared subscription: direct calls on this node, or a stream to another.
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { CursorSaver } from '../../consumer/cursor-saver.ts'
import type { Target } from '../../delivery/subscription-table.ts'
import type { HeldRecord, SessionEpoch } from '../held-record.ts'
import type { ShareGroup, ShareMember, SharingMember } from '../share-group.ts'
import type { ShareGroups } from '../share-groups.ts'
import { MovedMembers } from './moved-members.ts'

/** A local member's subscription to a group. */
export interface MemberSeat {
  /** Unique on this node. */
  readonly number: number
  readonly member: SharingMember
  readonly target: Target
}

export interface Desk {
  /** Uid of the group's record in the meta service. */
  readonly recordUid: number
  /** Whether this node owns the group. */
  readonly isLocal: boolean
  /** Adds a connected member, or updates its subscription. */
  seat(seat: MemberSeat, held: readonly HeldRecord[]): void
  /** Stops dispatching to a member. `held` lists the records it has sent but not finished. */
  vacate(seat: MemberSeat, held: readonly HeldRecord[]): void
  seatAway(uid: number, qos: number): void
  leave(uid: number): void
  finish(log: LogId, position: Position): void
  giveUp(records: readonly HeldRecord[]): void
  /** Keeps records for an offline session. `epoch` identifies the connection that had them, if it was a member. */
  hold(uid: number, records: readonly HeldRecord[], epoch: number | undefined): void
  left(uid: number, clientId: string): void
  /** Resolves with the records held for a resuming session; undefined if the dispatcher is lost. */
  recall(session: SessionEpoch): Promise<readonly HeldRecord[] | undefined>
  /** Commits the group's cursors. Resolves with false if the dispatcher is lost. */
  save(): Promise<boolean>
  resume(): void
  /** Signals that the node has reported all its members and records. */
  settled(): void
  /** Releases the pin that was acquired with this dispatcher. */
  part(): void
  /** Ownership has moved: records still coming from this dispatcher must not reach the clients. */
  forsake(seats: readonly MemberSeat[]): void
}

/** Adapts a local member to the owned group. The member knows the group by its ClusterGroup number, not its ShareGroup number. */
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

/** Dispatcher for a group that this node owns: members join it directly. */
export class LocalDesk implements Desk {
  readonly isLocal = true
  readonly group: ShareGroup
  readonly recordUid: number
  readonly #number: number
  readonly #shares: ShareGroups
  readonly #saver: Pick<CursorSaver, 'saveNow'>
  readonly #moved: MovedMembers

  /** `group` must already be pinned. `number` is the ClusterGroup number that local members use. */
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

  /** The new owner may not know of the most recently dispatched records. */
  forsake(seats: readonly MemberSeat[]): void {
    for (const { member } of seats) member.withdraw(this.#number)
  }
}
