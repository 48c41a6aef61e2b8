// SPDX-License-Identifier: Apache-2.0
// Commits the entries of a log that is only in memory. Such a log has one replica and nothing to recover, so it needs no Raft group: an entry is applied
// as soon as its proposer has returned, and is kept nowhere.
import { assert } from '#base/assert'
import type { IdleFastPath } from '#base/async/idle-fast-path'
import { soon } from '#base/async/soon'
import { errorOf } from '#base/error'
import type { Entry, StateMachine } from '#raft'
import type { ProposalWaiter, Proposer } from './append/append.ts'

/** The term never changes, because there is no other replica. */
const TERM = 1

export class MemoryProposer implements Proposer {
  readonly #machine: StateMachine
  readonly #crash: (reason: Error) => void
  readonly #lone: IdleFastPath | undefined
  /** `#waiters[i]` waits for `#entries[i]`. */
  #entries: Entry[] = []
  #waiters: ProposalWaiter[] = []
  #proposed = 0
  #applied = 0

  constructor(machine: StateMachine, crash: (reason: Error) => void, lone?: IdleFastPath) {
    this.#machine = machine
    this.#crash = crash
    this.#lone = lone
  }

  /** Call after the log is connected to this proposer. */
  lead(): void {
    this.#machine.onLeader?.(TERM)
  }

  status(): { readonly commit: number; readonly applied: number } {
    return { commit: this.#applied, applied: this.#applied }
  }

  propose(data: Buffer, waiter: ProposalWaiter): void {
    this.#entries.push({ index: ++this.#proposed, term: TERM, kind: 'normal', data })
    if (this.#waiters.push(waiter) === 1 && this.#lone?.tryDefer(this.#commit) !== true) soon(this.#commit)
  }

  readonly #commit = (): void => {
    const entries = this.#entries
    const waiters = this.#waiters
    this.#entries = []
    this.#waiters = []
    try {
      const replies = this.#machine.apply(entries)
      assert(!(replies instanceof Promise), 'a log in memory has no store to wait for')
      for (let at = 0; at < waiters.length; at++) (waiters[at] as ProposalWaiter).committed(++this.#applied, replies[at])
    } catch (error) {
      this.#crash(errorOf(error))
    }
  }
}
