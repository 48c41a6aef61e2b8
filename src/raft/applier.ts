// SPDX-License-Identifier: Apache-2.0
// Applies committed entries to a state machine: in order, one call at a time, in bounded pages read from memory or from the log store.
import { assert } from '#base/assert'
import { errorOf, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { CommittedPage } from './core/log.ts'
import type { Entry, GroupId, LogIndex } from './core/message.ts'
import type { ReadLog } from './log-store.ts'
import { CONFLICTING_ENTRY, type StateMachine } from './state-machine.ts'

export interface ApplierOptions {
  readonly id: GroupId
  /** Maximum bytes per `apply` call. */
  readonly bytesMax: number
  /** The next page to apply. Returns the same page until `applied` reports it. */
  readonly next: () => CommittedPage | undefined
  readonly appliedIndex: () => LogIndex
  readonly applied: (entries: readonly Entry[], replies: readonly unknown[]) => void
  /** The state machine rejected an entry. `next` must return nothing from now on. */
  readonly conflicted: () => void
  /** Called after an asynchronous apply, once the pages that became available meanwhile have been started. */
  readonly settled: () => void
  readonly crash: (reason: Error) => void
}

export class Applier {
  readonly #machine: StateMachine
  readonly #store: ReadLog
  readonly #options: ApplierOptions
  /** 'suspended' while a snapshot replaces the state; 'halted' after a failure. */
  #state: 'idle' | 'applying' | 'suspended' | 'halted' = 'idle'

  constructor(machine: StateMachine, store: ReadLog, options: ApplierOptions) {
    this.#machine = machine
    this.#store = store
    this.#options = options
  }

  get isIdle(): boolean {
    return this.#state === 'idle'
  }

  get isSuspended(): boolean {
    return this.#state === 'suspended'
  }

  get isHalted(): boolean {
    return this.#state === 'halted'
  }

  /** Applies pages until none is left or one turns out to be asynchronous. */
  run(): void {
    while (this.#state === 'idle') {
      const page = this.#options.next()
      if (page === undefined) break
      if (page.kind === 'held') this.#apply(page.entries)
      else this.#replay(page.from, page.to)
    }
  }

  suspend(): void {
    assert(this.#state === 'idle', 'a state machine is taken over between two calls')
    this.#state = 'suspended'
  }

  resume(): void {
    assert(this.#state === 'suspended', 'only what was suspended is resumed')
    this.#state = 'idle'
  }

  halt(): void {
    this.#state = 'halted'
  }

  #apply(entries: readonly Entry[]): void {
    this.#state = 'applying'
    let replies: readonly unknown[] | Promise<readonly unknown[]>
    try {
      replies = this.#machine.apply(entries)
    } catch (error) {
      this.#options.crash(this.#applyError(error))
      return
    }
    if (replies instanceof Promise) this.#applyLater(entries, replies)
    else this.#applied(entries, replies)
  }

  #applyLater(entries: readonly Entry[], later: Promise<readonly unknown[]>): void {
    later
      .then(
        (replies) => {
          if (this.#state === 'halted') return
          this.#applied(entries, replies)
          this.#continue()
        },
        (error: unknown) => this.#options.crash(this.#applyError(error)),
      )
      .catch((bug: Error) => this.#options.crash(bug))
  }

  /** A page that is no longer in memory: after a restart, or when the state machine is far behind. */
  #replay(from: LogIndex, to: LogIndex): void {
    this.#state = 'applying'
    this.#store
      .read(this.#options.id, from, to, this.#options.bytesMax)
      .then(
        (entries) => {
          if (this.#state === 'halted') return
          assert(entries[0]?.index === from, 'a read of the log begins where it was asked to')
          this.#apply(entries)
          this.#continue()
        },
        (error: unknown) => this.#options.crash(errorOf(error)),
      )
      .catch((bug: Error) => this.#options.crash(bug))
  }

  #continue(): void {
    this.run()
    this.#options.settled()
  }

  #applied(entries: readonly Entry[], replies: readonly unknown[]): void {
    if (replies.at(-1) === CONFLICTING_ENTRY) {
      this.#state = 'idle'
      if (replies.length > 1) this.#options.applied(entries.slice(0, replies.length - 1), replies.slice(0, -1))
      this.#options.conflicted()
      return
    }
    assert(replies.length === entries.length, 'a state machine gives one reply for each entry')
    this.#state = 'idle'
    this.#options.applied(entries, replies)
  }

  /** A state machine exception is fatal: skipping the entry would let replicas diverge. */
  #applyError(error: unknown): Error {
    const { id } = this.#options
    const applied = this.#options.appliedIndex()
    const text = `the state machine of raft group ${id} failed after entry ${applied}: ${messageOf(error)}`
    return new PlatformError(ERROR_CODES.internal, text, { cause: error, detail: { group: id, applied } })
  }
}
