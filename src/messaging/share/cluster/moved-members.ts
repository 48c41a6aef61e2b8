// SPDX-License-Identifier: Apache-2.0
// Which members of one node have connected elsewhere since. A node that stood still or was cut off tells of their earlier connection late: that it has a seat, and that it has ended.
// Neither must touch the seat of the later connection, nor the records that the session has saved.
import { asUnsent, type HeldRecord } from '../held-record.ts'
import type { ShareGroup, ShareMember } from '../share-group.ts'
import { HeldTable } from './held-table.ts'

export class MovedMembers {
  readonly #group: ShareGroup
  readonly #isOfNode: (member: ShareMember) => boolean
  /** Of the sessions for which the node has asked for a seat, by uid. */
  readonly #epochs = new Map<number, number>()

  constructor(group: ShareGroup, isOfNode: (member: ShareMember) => boolean) {
    this.#group = group
    this.#isOfNode = isOfNode
  }

  /** The node asks for a seat. False when the group knows of a later connection. Nodes of earlier versions name no epoch. */
  admits(uid: number, epoch: number | undefined): boolean {
    if (epoch !== undefined) this.#epochs.set(uid, epoch)
    return !this.#isOutdated(uid)
  }

  hasMoved(uid: number): boolean {
    const member = this.#group.memberOf(uid)
    return (member !== undefined && !this.#isOfNode(member)) || this.#isOutdated(uid)
  }

  /** The node says its last word on the member. Returns whether that has moved. */
  part(uid: number): boolean {
    const hasMoved = this.hasMoved(uid)
    this.#epochs.delete(uid)
    return hasMoved
  }

  /** What the session has of the group, wherever its client is. */
  withSession(uid: number): readonly HeldRecord[] {
    return this.#group.memberOf(uid)?.holds?.(this.#group.number) ?? this.#group.held(uid)
  }

  /** The earlier connection had these. What the session lacks was not saved, so none of it was sent at QoS 2: it goes to others. */
  handBack(uid: number, records: readonly HeldRecord[]): void {
    if (records.length === 0) return
    const saved = new HeldTable<HeldRecord>()
    for (const record of this.withSession(uid)) saved.set(record.log, record.position, record)
    this.#group.giveUp(records.filter(({ log, position }) => !saved.has(log, position)).map(asUnsent))
  }

  #isOutdated(uid: number): boolean {
    return (this.#epochs.get(uid) ?? Number.POSITIVE_INFINITY) < this.#group.epochOf(uid)
  }
}
