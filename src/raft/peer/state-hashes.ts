// SPDX-License-Identifier: Apache-2.0
// Detects diverging state machines. The leader announces its state hash at fixed index intervals, and each follower compares it once
// it has applied that far.
import type { LogIndex, Term } from '../core/message.ts'
import type { RaftCore } from '../core/raft-core.ts'
import type { StateMachine } from '../state-machine.ts'

/** State machines remember their hashes at multiples of this index. */
export const HASHED_EVERY = 64

export class StateHashes {
  readonly #machine: StateMachine
  #announcedIndex: LogIndex = 0
  /** The leader's latest hash for an index that is not applied here yet. */
  #awaited: { readonly index: LogIndex; readonly hash: number; readonly term: Term } | undefined

  constructor(machine: StateMachine) {
    this.#machine = machine
  }

  /** The next hash for the leader to announce, if there is a new one. */
  next(applied: LogIndex): { readonly index: LogIndex; readonly hash: number } | undefined {
    const index = applied - (applied % HASHED_EVERY)
    if (index === 0 || index === this.#announcedIndex) return undefined
    const hash = this.#machine.stateHash?.(index)
    if (hash === undefined) return undefined
    this.#announcedIndex = index
    return { index, hash }
  }

  /** Records a hash from the leader of `term`. */
  expect(index: LogIndex, hash: number, term: Term): void {
    this.#awaited = { index, hash, term }
  }

  /** Whether the awaited index is applied now, with another hash. A hash counts only after an entry of its sender is applied: until then the logs are not known to match. */
  differs(replica: Pick<RaftCore, 'applied' | 'termAt'>): boolean {
    const awaited = this.#awaited
    if (awaited === undefined || awaited.index > replica.applied || replica.termAt(replica.applied) !== awaited.term) return false
    this.#awaited = undefined
    const own = this.#machine.stateHash?.(awaited.index)
    return own !== undefined && own !== awaited.hash
  }
}
