// SPDX-License-Identifier: Apache-2.0
// Access to a meta group that switches between a local replica and the remote leader while requests are running.
//
// A switch holds new proposals until those on the old route have an outcome, which keeps their order. The new route may be behind the
// old one, so reads wait for a barrier on it, and a read that overlaps the switch is repeated.
import { CoalescedCall } from '#base/async/coalesced-call'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { AppliedSignal } from '../../applied-signal.ts'
import type { ProposalWaiter } from '../proposer.ts'
import { readsThrough } from '../replica-reads.ts'
import type { GroupAccess, GroupReplica, Page, RetainedSearch, StateCounters } from './group-access.ts'
import { noLeader } from './group-wire.ts'

interface Route {
  readonly replica: GroupReplica
  /** Undefined once the replica is known to have everything that was seen on earlier routes. */
  catchUp: CoalescedCall<void> | undefined
}

export class RoutedGroup implements GroupAccess {
  readonly id: number
  readonly signal = new AppliedSignal()
  readonly kv = readsThrough((read) => this.#read(({ kv }) => read(kv)))
  readonly #remote: GroupReplica
  #route: Route
  /** Differs from the route's replica during a switch. */
  #target: GroupReplica
  #inFlight = 0
  readonly #held: { readonly data: Buffer; readonly waiter: ProposalWaiter }[] = []

  constructor(remote: GroupReplica) {
    this.id = remote.id
    this.#remote = remote
    this.#target = remote
    this.#route = { replica: remote, catchUp: undefined }
  }

  get isLeader(): boolean {
    return this.#route.replica.isLeader
  }

  get isRemote(): boolean {
    return this.#route.replica === this.#remote
  }

  get counters(): StateCounters {
    return this.#route.replica.counters
  }

  /** Takes effect once no proposal is in flight. */
  switchTo(replica: GroupReplica): void {
    this.#target = replica
    this.#advance()
  }

  propose(data: Buffer, waiter: ProposalWaiter): void {
    if (this.#target !== this.#route.replica) {
      this.#held.push({ data, waiter })
      return
    }
    this.#inFlight++
    this.#route.replica.propose(data, {
      committed: (index, reply) => {
        waiter.committed(index, reply)
        this.#settled()
      },
      failed: (error) => {
        waiter.failed(error)
        this.#settled()
      },
    })
  }

  async readIndex(): Promise<void> {
    const route = this.#route
    try {
      await route.replica.readIndex()
    } catch (error) {
      const wasDropped = route.replica !== this.#target && isPlatformError(error, ERROR_CODES.stopping)
      throw wasDropped ? noLeader(this.id) : error
    }
    route.catchUp = undefined
  }

  searchRetained(search: RetainedSearch): Promise<Page> {
    return this.#read((replica) => replica.searchRetained(search))
  }

  /** A local replica's counters are loaded when it opens, and a remote leader sends its counters with every response. */
  async loadCounters(): Promise<void> {
    if (this.isRemote) await this.readIndex()
  }

  async #read<T>(read: (replica: GroupReplica) => Promise<T>): Promise<T> {
    for (;;) {
      const route = this.#route
      if (route.catchUp !== undefined) await route.catchUp.join()
      const result = await read(route.replica)
      if (route === this.#route) return result
    }
  }

  #settled(): void {
    this.#inFlight--
    // Deferred, because the caller may be a Raft group that is in the middle of applying entries.
    if (this.#target !== this.#route.replica) queueMicrotask(() => this.#advance())
  }

  #advance(): void {
    if (this.#target !== this.#route.replica) {
      if (this.#inFlight > 0) return
      this.#route = { replica: this.#target, catchUp: new CoalescedCall(() => this.readIndex()) }
    }
    for (const { data, waiter } of this.#held.splice(0)) this.propose(data, waiter)
  }
}
