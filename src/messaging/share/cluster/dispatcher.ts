// SPDX-License-Identifier: Apache-2.0
// The interface from a member's broker to the owner of a shared subscription: direct calls on this node, or a stream to another.
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { CursorSaver } from '../../consumer/cursor-saver.ts'
import type { Target } from '../../delivery/subscription-table.ts'
import type { HeldRecord, SessionEpoch } from '../held-record.ts'
import type { Offered, SessionMember, ShareGroup, ShareMember } from '../share-group.ts'
import type { ShareGroups } from '../share-groups.ts'
import { MemberFence } from './member-fence.ts'

/** A local member's subscription to a group. */
export interface Membership {
  /** Unique on this node. */
  readonly number: number
  readonly member: SessionMember
  readonly target: Target
}

export interface Dispatcher {
  /** Uid of the group's record in the meta service. */
  readonly recordUid: number
  /** Whether this node owns the group. */
  readonly isLocal: boolean
  /** Adds a connected member, or updates its subscription. */
  addMember(membership: Membership, held: readonly HeldRecord[]): void
  /** Stops dispatching to a member. `held` lists the records it has sent but not finished. */
  detachMember(membership: Membership, held: readonly HeldRecord[]): void
  markOffline(uid: number, qos: number): void
  leave(uid: number): void
  finish(log: LogId, position: Position): void
  abandon(records: readonly HeldRecord[]): void
  /** Returns a record that the member may not read. Only a remote dispatcher needs it, and one of release 0.4.0 lacks it. */
  readonly decline?: ((memberNumber: number, log: LogId, record: RecordBatch) => void) | undefined
  /** Keeps records for an offline session. `epoch` identifies the connection that had them, if it was a member. */
  hold(uid: number, records: readonly HeldRecord[], epoch: number | undefined): void
  left(uid: number, clientId: string): void
  /** Resolves with the records held for a resuming session; undefined if the dispatcher is lost. */
  recall(session: SessionEpoch): Promise<readonly HeldRecord[] | undefined>
  /** Commits the group's cursors. Resolves with false if the dispatcher is lost. */
  save(): Promise<boolean>
  resume(): void
  /** Signals that the node has reported all its members and records. */
  synced(): void
  /** Releases the pin that was acquired with this dispatcher. */
  unpin(): void
  /** Ownership has moved: records still coming from this dispatcher must not reach the clients. */
  detach(memberships: readonly Membership[]): void
}

/** Adapts a local member to the owned group. The member knows the group by its ClusterGroup number, not its ShareGroup number. */
class LocalMember implements ShareMember {
  readonly #member: SessionMember
  readonly #number: number

  constructor(member: SessionMember, number: number) {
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

  get creditBytes(): number {
    return this.#member.creditBytes
  }

  holds(): readonly HeldRecord[] {
    return this.#member.holds(this.#number)
  }

  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): Offered {
    return this.#member.offer(target, log, batch, cursor, this.#number)
  }
}

/** Dispatcher for a group that this node owns: members join it directly. */
export class LocalDispatcher implements Dispatcher {
  readonly isLocal = true
  readonly group: ShareGroup
  readonly recordUid: number
  readonly #number: number
  readonly #shares: ShareGroups
  readonly #saver: Pick<CursorSaver, 'saveNow'>
  readonly #fence: MemberFence

  /** `group` must already be pinned. `number` is the ClusterGroup number that local members use. */
  constructor(number: number, group: ShareGroup, shares: ShareGroups, saver: Pick<CursorSaver, 'saveNow'>) {
    this.#number = number
    this.group = group
    this.recordUid = group.recordUid ?? 0
    this.#shares = shares
    this.#saver = saver
    this.#fence = new MemberFence(group, ({ isRemote }) => isRemote !== true)
  }

  addMember({ member, target }: Membership): void {
    if (!this.#fence.admits(member.uid, member.epoch)) return
    // An earlier connection may have ended since the client was recalled.
    const kept = this.#shares.returnedTo(this.group, member.uid)
    this.group.addMember(new LocalMember(member, this.#number), target)
    this.#fence.requeueUnsaved(member.uid, kept)
  }

  detachMember(): void {}

  markOffline(uid: number, qos: number): void {
    if (!this.#fence.hasMoved(uid)) this.group.markOffline(uid, qos)
  }

  leave(uid: number): void {
    if (!this.#fence.forget(uid)) this.#shares.leave(this.group, uid)
  }

  finish(log: LogId, position: Position): void {
    this.group.finish(log, position)
  }

  abandon(records: readonly HeldRecord[]): void {
    this.group.abandon(records)
  }

  hold(uid: number, records: readonly HeldRecord[]): void {
    if (this.#fence.isSuperseded(uid)) this.#fence.requeueUnsaved(uid, records)
    else this.group.hold(uid, records)
  }

  left(uid: number, clientId: string): void {
    if (!this.#fence.forget(uid)) this.#shares.leftGroup(this.group, uid, clientId)
  }

  async recall({ uid, epoch }: SessionEpoch): Promise<readonly HeldRecord[]> {
    return this.#fence.recall(uid, epoch, () => this.#shares.returnedTo(this.group, uid))
  }

  async save(): Promise<boolean> {
    await this.#saver.saveNow(this.group)
    return !this.group.isDisplaced && this.group.stored
  }

  resume(): void {
    this.group.resume()
  }

  synced(): void {}

  unpin(): void {
    this.#shares.unpin(this.group, true)
  }

  /** The new owner may not know of the most recently dispatched records. */
  detach(memberships: readonly Membership[]): void {
    for (const { member } of memberships) member.withdraw(this.#number)
  }
}
