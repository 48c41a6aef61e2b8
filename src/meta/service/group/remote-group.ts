// SPDX-License-Identifier: Apache-2.0
// Access to a meta group through its leader on another node.
//
// The client follows the highest term that a host has announced. A host announces a term only after applying all entries of earlier
// terms, so reads never go back in time and see this node's completed proposals and barriers, without tracking log indexes.

import { CoalescedCall } from '#base/async/coalesced-call'
import { keyAfter } from '#base/binary/bytes'
import type { KvPair, KvRange } from '#base/port/kv'
import type { NodeId } from '#base/port/peer-transport'
import { decodeReply } from '../../codec/reply-codec.ts'
import { commandCountOf } from '../../command/command.ts'
import type { ProposalWaiter } from '../proposer.ts'
import type { StateReads } from '../replica-reads.ts'
import { type GroupReplica, type Page, type RetainedSearch, type StateCounters, ZERO_COUNTERS } from './group-access.ts'
import { type LeaderStatus, malformedFrame, noLeader, type Operation, QUERY_ITEMS_MAX, type Query } from './group-wire.ts'
import type { Call, HostConnection } from './host-connection.ts'

/** The default limit of `Kv.scan`. */
const SCAN_PAIRS = 1000
/** Clients are not told the index of their entries. */
const INDEX_UNKNOWN = 0

export class RemoteGroup implements GroupReplica {
  readonly isLeader = false
  readonly id: number
  /** A large result is read in several steps, and is then not a consistent view. */
  readonly kv: StateReads = {
    get: async (key) => (await this.#getMany([key]))[0],
    getMany: (keys) => this.#getMany(keys),
    scan: (range) => this.#scan(range),
  }
  readonly #barriers = new CoalescedCall(
    () => new Promise<void>((resolve, fail) => this.#send({ kind: 'barrier' }, { complete: () => resolve(), fail })),
  )
  #host: HostConnection | undefined
  #term = 0
  #counters = ZERO_COUNTERS

  constructor(id: number) {
    this.id = id
  }

  /** 0 while no leader is reachable. */
  get leader(): NodeId {
    return this.#host?.leads(this.id) === true ? this.#host.node : 0
  }

  get counters(): StateCounters {
    return this.#counters
  }

  onStatus(from: HostConnection, { term, counters }: LeaderStatus): void {
    if (term < this.#term) return
    if (from !== this.#host) this.#host?.depose(this.id)
    this.#host = from
    this.#term = term
    this.#counters = counters
  }

  /** Reports a term of the local replica's leader, which may be this node and then announces nothing. */
  observeTerm(term: number): void {
    if (term <= this.#term) return
    this.#term = term
    this.#host?.depose(this.id)
    this.#host = undefined
  }

  propose(data: Buffer, waiter: ProposalWaiter): void {
    const count = commandCountOf(data)
    const complete = (result: Buffer): void => {
      const replies = decodeReply(result)
      if (!Array.isArray(replies) || replies.length !== count) throw malformedFrame()
      waiter.committed(INDEX_UNKNOWN, replies)
    }
    this.#send({ kind: 'propose', data }, { complete, fail: (error) => waiter.failed(error) })
  }

  readIndex(): Promise<void> {
    return this.#barriers.join()
  }

  searchRetained(search: RetainedSearch): Promise<Page> {
    return this.#query({ kind: 'retained', search: { ...search, count: Math.min(search.count, QUERY_ITEMS_MAX) } })
  }

  async #getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    const values: (Buffer | undefined)[] = []
    while (values.length < keys.length) {
      const asked = keys.slice(values.length, values.length + QUERY_ITEMS_MAX)
      const { pairs, isLast } = await this.#query({ kind: 'get', keys: asked })
      let next = 0
      for (const key of asked) {
        if (next === pairs.length && !isLast) break
        values.push(pairs[next]?.key.equals(key) === true ? pairs[next++]?.value : undefined)
      }
    }
    return values
  }

  async #scan({ gte, lt, reverse = false, limit = SCAN_PAIRS }: KvRange): Promise<readonly KvPair[]> {
    const found: KvPair[] = []
    let rest = { gte, lt }
    while (found.length < limit) {
      const range = { ...rest, reverse, limit: Math.min(limit - found.length, QUERY_ITEMS_MAX) }
      const { pairs, isLast } = await this.#query({ kind: 'scan', range })
      for (const pair of pairs) found.push(pair)
      const last = pairs.at(-1)
      if (last === undefined || (isLast && pairs.length < range.limit)) break
      rest = reverse ? { gte, lt: last.key } : { gte: keyAfter(last.key), lt }
    }
    return found
  }

  #query(query: Query): Promise<Page> {
    return this.#host?.query(this.id, query) ?? Promise.reject(noLeader(this.id))
  }

  #send(operation: Operation, call: Call): void {
    if (this.#host === undefined) call.fail(noLeader(this.id))
    else this.#host.send(this.id, operation, call)
  }
}
