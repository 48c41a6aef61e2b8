// SPDX-License-Identifier: Apache-2.0
// Which members of one node have connected elsewhere since. A node that stood still or was cut off tells of their earlier connection late: that it is back, has a seat, or has ended.
// None of it must touch the seat of the later connection, nor the records that the session has saved.
import { asUnsent, type HeldRecord } from '../held-record.ts'
import type { ShareGroup, ShareMember } from '../share-group.ts'
import { HeldTable } from './held-table.ts'

export class MovedMembers {
  readonly #group: ShareGroup
  readonly #isOfNode: (member: ShareMember) => boolean
  /** Of the sessions for which the node has asked for a seat or for their records, by uid. */
  readonly #epochs = new Map<number, number>()

  constructor(group: ShareGroup, isOfNode: (member: ShareMember) => boolean) {
    this.#group = group
    this.#isOfNode = isOfNode
  }

  /** The node asks for a seat. False when the group knows of a later connection. Nodes of earlier versions name no epoch. */
  admits(uid: number, epoch: number | undefined): boolean {
    if (epoch !== undefined) {
      this.#epochs.set(uid, epoch)
      if (epoch < this.#latestEpoch(uid)) return false
    }
    this.#group.recalls.delete(uid)
    return true
  }

  /** The node asks what is still with a client that is back. `take` is not called when the group knows of a later connection: the records are for that one. */
  recall(uid: number, epoch: number | undefined, take: () => readonly HeldRecord[]): readonly HeldRecord[] {
    if (epoch === undefined) return take()
    this.#epochs.set(uid, epoch)
    if (epoch < this.#latestEpoch(uid)) return []
    const records = take()
    this.#group.recalls.set(uid, { epoch, records })
    return records
  }

  /** The node tells of the end of a connection. It may have had its seat before the node was out of reach, or with another broker. */
  ends(uid: number, epoch: number | undefined): void {
    if (epoch !== undefined && !this.#epochs.has(uid)) this.#epochs.set(uid, epoch)
  }

  /** The node is out of reach: the clients that were back there are not waited for. */
  endRecalls(): void {
    for (const uid of this.#epochs.keys()) this.#endRecall(uid)
  }

  /** The member has moved, or is back elsewhere and about to take a seat there. */
  isSuperseded(uid: number): boolean {
    const recall = this.#group.recalls.get(uid)
    return this.hasMoved(uid) || (recall !== undefined && recall.epoch !== this.#epochs.get(uid))
  }

  hasMoved(uid: number): boolean {
    const member = this.#group.memberOf(uid)
    return (member !== undefined && !this.#isOfNode(member)) || this.#isOutdated(uid)
  }

  /** The node says its last word on the member. Returns whether that has moved. */
  part(uid: number): boolean {
    const hasMoved = this.hasMoved(uid)
    this.#endRecall(uid)
    this.#epochs.delete(uid)
    return hasMoved
  }

  /** What the session has of the group, wherever its client is. */
  withSession(uid: number): readonly HeldRecord[] {
    return this.#group.memberOf(uid)?.holds?.(this.#group.number) ?? this.#group.held(uid)
  }

  /**
   * The earlier connection had these. What the session lacks was not saved, so none of it was sent at QoS 2: it goes to others. What a client has that is back is not known
   * before it takes its seat: until then they are kept for it.
   */
  handBack(uid: number, records: readonly HeldRecord[]): void {
    if (records.length === 0) return
    const recall = this.#group.recalls.get(uid)
    if (recall === undefined) this.#group.giveUp(without(records, this.withSession(uid)).map(asUnsent))
    else this.#group.hold(uid, without(records, [...recall.records, ...this.#group.held(uid)]))
  }

  #endRecall(uid: number): void {
    if (this.#group.recalls.get(uid)?.epoch === this.#epochs.get(uid)) this.#group.recalls.delete(uid)
  }

  #latestEpoch(uid: number): number {
    return Math.max(this.#group.epochOf(uid), this.#group.recalls.get(uid)?.epoch ?? 0)
  }

  #isOutdated(uid: number): boolean {
    return (this.#epochs.get(uid) ?? Number.POSITIVE_INFINITY) < this.#group.epochOf(uid)
  }
}

function without(records: readonly HeldRecord[], others: readonly HeldRecord[]): readonly HeldRecord[] {
  const table = new HeldTable<HeldRecord>()
  for (const record of others) table.set(record.log, record.position, record)
  return records.filter(({ log, position }) => !table.has(log, position))
}
