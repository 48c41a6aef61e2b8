// SPDX-License-Identifier: Apache-2.0
// ReadIndex: linearizable reads without a log entry. A read records the commit index at its arrival, waits until a quorum acknowledges
// a later heartbeat round, and is served once that index is applied.
import { assert } from '#base/assert'
import type { LogIndex } from '../message.ts'

/** Assigned by the leader, increasing from 1. Caller-supplied ids could collide. */
export type ReadNumber = number

/** 'lost': leadership ended before the read was confirmed. The caller may retry at the new leader. */
export interface ReadResult {
  readonly read: ReadNumber
  readonly kind: 'servable' | 'lost'
}

interface IndexedRead {
  readonly read: ReadNumber
  readonly index: LogIndex
}

interface UnconfirmedRead extends IndexedRead {
  /** The first heartbeat round sent after the read arrived. */
  readonly round: number
}

export class ReadQueue {
  #lastRead: ReadNumber = 0
  /** Reads that arrived before the term's first commit, when the leader's commit index may still be stale. */
  #held: ReadNumber[] = []
  /** Reads that wait for a heartbeat round. In arrival order, so neither rounds nor indexes decrease. */
  #unconfirmed: UnconfirmedRead[] = []
  /** Reads confirmed by a quorum, in arrival order. */
  #confirmed: IndexedRead[] = []
  #lost: ReadNumber[] = []
  /** The last round sent. Never reset, so no round is reused within a term. */
  #round = 0

  /** Number of pending reads. */
  get count(): number {
    return this.#held.length + this.#unconfirmed.length + this.#confirmed.length
  }

  get round(): number {
    return this.#round
  }

  /** Whether reads wait for heartbeat responses. */
  get hasUnconfirmed(): boolean {
    return this.#unconfirmed.length > 0
  }

  /** Whether reads have come since the last round was sent. */
  get needsRound(): boolean {
    const last = this.#unconfirmed.at(-1)
    return last !== undefined && last.round > this.#round
  }

  hold(): ReadNumber {
    this.#held.push(++this.#lastRead)
    return this.#lastRead
  }

  /**
   * Queues a read for the next round. Each read records its own commit index: reusing an earlier read's index could return stale
   * state.
   */
  enqueue(commit: LogIndex): ReadNumber {
    assert(this.#held.length === 0, 'reads held before the first commit of a term are asked with it')
    this.#unconfirmed.push({ read: ++this.#lastRead, index: commit, round: this.#round + 1 })
    return this.#lastRead
  }

  /** Queues a read on a sole voter, which needs no heartbeat round. */
  confirm(commit: LogIndex): ReadNumber {
    assert(this.#held.length === 0, 'reads held before the first commit of a term are confirmed by it')
    this.#confirmed.push({ read: ++this.#lastRead, index: commit })
    return this.#lastRead
  }

  /** Queues the held reads once an entry of the leader's term is committed. */
  enqueueHeld(commit: LogIndex): void {
    for (const read of this.#held) this.#unconfirmed.push({ read, index: commit, round: this.#round + 1 })
    this.#held = []
  }

  nextRound(): number {
    return ++this.#round
  }

  /** Confirms the reads up to a round that a quorum has acknowledged. */
  confirmTo(round: number): void {
    let count = 0
    while (count < this.#unconfirmed.length && (this.#unconfirmed[count] as UnconfirmedRead).round <= round) count++
    if (count > 0) this.#confirmed.push(...this.#unconfirmed.splice(0, count))
  }

  /** Fails the unconfirmed reads when leadership ends. Confirmed reads stay valid. */
  failUnconfirmed(): void {
    for (const { read } of this.#unconfirmed) this.#lost.push(read)
    this.#lost.push(...this.#held)
    this.#unconfirmed = []
    this.#held = []
  }

  /** Removes and returns the reads that are servable or lost. */
  take(applied: LogIndex): readonly ReadResult[] {
    const decided: ReadResult[] = this.#lost.map((read) => ({ read, kind: 'lost' }))
    this.#lost = []
    let servable = 0
    for (const { read, index } of this.#confirmed) {
      if (index > applied) break
      decided.push({ read, kind: 'servable' })
      servable++
    }
    this.#confirmed.splice(0, servable)
    return decided
  }
}
