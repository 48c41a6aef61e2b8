// SPDX-License-Identifier: Apache-2.0
// Fences stale reports from one node. After a pause or partition, a node may report the resume, join or close of a connection whose
// session has since reconnected elsewhere. Such a report must not affect the newer connection or the session's saved records.
import { asUnsent, type HeldRecord } from '../held-record.ts'
import type { ShareGroup, ShareMember } from '../share-group.ts'
import { HeldTable } from './held-table.ts'

export class MemberFence {
  readonly #group: ShareGroup
  readonly #isOfNode: (member: ShareMember) => boolean
  /** The session epochs that this node has reported, by uid. */
  readonly #epochs = new Map<number, number>()

  constructor(group: ShareGroup, isOfNode: (member: ShareMember) => boolean) {
    this.#group = group
    this.#isOfNode = isOfNode
  }

  get isEmpty(): boolean {
    return this.#epochs.size === 0
  }

  /** Whether the node may add the member: false if a newer connection is known. Older versions send no epoch. */
  admits(uid: number, epoch: number | undefined): boolean {
    if (epoch !== undefined) {
      this.#epochs.set(uid, epoch)
      if (epoch < this.#latestEpoch(uid)) return false
    }
    this.#group.recalls.delete(uid)
    return true
  }

  /** Returns the records held for a resuming session. If a newer connection is known, they are left for it and `take` is not called. */
  recall(uid: number, epoch: number | undefined, take: () => readonly HeldRecord[]): readonly HeldRecord[] {
    if (epoch === undefined) return take()
    this.#epochs.set(uid, epoch)
    if (epoch < this.#latestEpoch(uid)) return []
    const records = take()
    this.#group.recalls.set(uid, { epoch, records })
    return records
  }

  /** Records the epoch of a closing connection, which may have joined over an earlier stream or under a previous owner. */
  noteClosing(uid: number, epoch: number | undefined): void {
    if (epoch !== undefined && !this.#epochs.has(uid)) this.#epochs.set(uid, epoch)
  }

  /** Cancels the recalls of an unreachable node. */
  endRecalls(): void {
    for (const uid of this.#epochs.keys()) this.#endRecall(uid)
  }

  /** Whether the member has moved, or is resuming on another node. */
  isSuperseded(uid: number): boolean {
    const recall = this.#group.recalls.get(uid)
    return this.hasMoved(uid) || (recall !== undefined && recall.epoch !== this.#epochs.get(uid))
  }

  hasMoved(uid: number): boolean {
    const member = this.#group.memberOf(uid)
    return (member !== undefined && !this.#isOfNode(member)) || this.#isOutdated(uid)
  }

  /** Forgets the member after the node's final report. Returns whether it has moved. */
  forget(uid: number): boolean {
    const hasMoved = this.hasMoved(uid)
    this.#endRecall(uid)
    this.#epochs.delete(uid)
    return hasMoved
  }

  /** The group's records that the session holds, on any node. */
  heldBySession(uid: number): readonly HeldRecord[] {
    return this.#group.memberOf(uid)?.holds?.(this.#group.number) ?? this.#group.held(uid)
  }

  /**
   * Requeues the records of a superseded connection that the session did not save, and so never sent at QoS 2. During a recall they
   * are held instead, because the saved set is unknown until the member is added.
   */
  requeueUnsaved(uid: number, records: readonly HeldRecord[]): void {
    if (records.length === 0) return
    const recall = this.#group.recalls.get(uid)
    if (recall === undefined) this.#group.abandon(without(records, this.heldBySession(uid)).map(asUnsent))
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
