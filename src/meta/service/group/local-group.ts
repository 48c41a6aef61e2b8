// SPDX-License-Identifier: Apache-2.0
// Access to a meta group through its replica on this node.
import type { KvOperation } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import type { AppliedSignal } from '../../applied-signal.ts'
import { decodeCount } from '../../codec/count-codec.ts'
import { GroupKeys } from '../../codec/key.ts'
import type { ProposalWaiter, Proposer } from '../proposer.ts'
import { ReplicaReads } from '../replica-reads.ts'
import { RetainedSearcher } from '../retained/retained-searcher.ts'
import { type GroupAccess, type Page, type RetainedSearch, type StateCounters, ZERO_COUNTERS } from './group-access.ts'

export class LocalGroup<Raft extends Proposer = Proposer> implements GroupAccess {
  readonly isRemote = false
  readonly id: number
  readonly raft: Raft
  readonly signal: AppliedSignal
  readonly keys: GroupKeys
  readonly kv: ReplicaReads
  readonly #counterKeys: readonly (readonly [keyof StateCounters, Buffer])[]
  readonly #retained: RetainedSearcher
  readonly #stopListening: readonly (() => void)[]
  #counters = ZERO_COUNTERS
  /** Counters written since the last snapshot installation. They are at least as new as a concurrent load. */
  #written: Partial<Record<keyof StateCounters, number>> = {}

  /** `signal` is that of the replica's state machine. */
  constructor({ kv, clock, crash }: Pick<Ports, 'kv' | 'clock' | 'crash'>, raft: Raft, signal: AppliedSignal) {
    this.id = raft.id
    this.raft = raft
    this.signal = signal
    this.keys = new GroupKeys(raft.id)
    this.kv = new ReplicaReads(kv, signal)
    this.#retained = new RetainedSearcher(this.keys, this.kv, { clock, crash })
    this.#counterKeys = [
      ['epoch', this.keys.sessionCounter],
      ['retainedCount', this.keys.retainedCount],
      ['retainedBytes', this.keys.retainedBytes],
    ]
    let { replacements } = signal
    const reloadAfterSnapshot = (): void => {
      if (signal.isReplacing || signal.replacements === replacements) return
      replacements = signal.replacements
      this.#written = {}
      this.#retained.reload()
      this.loadCounters().catch(crash)
    }
    this.#stopListening = [signal.observeWrites((writes) => this.#onWrites(writes)), signal.listen(reloadAfterSnapshot), this.kv.close]
  }

  get isLeader(): boolean {
    return this.raft.isLeader
  }

  get counters(): StateCounters {
    return this.#counters
  }

  propose(data: Buffer, waiter: ProposalWaiter): void {
    this.raft.propose(data, waiter)
  }

  readIndex(): Promise<void> {
    return this.raft.readIndex()
  }

  searchRetained(search: RetainedSearch): Promise<Page> {
    return this.#retained.search(search)
  }

  async loadCounters(): Promise<void> {
    const values = await this.kv.getMany(this.#counterKeys.map(([, key]) => key))
    const stored = Object.fromEntries(this.#counterKeys.map(([name], at) => [name, decodeCount(values[at])]))
    this.#counters = { ...ZERO_COUNTERS, ...stored, ...this.#written }
  }

  /** Stops following the signal, which a later replica may reuse. */
  close(): void {
    this.#retained.close()
    for (const stopListening of this.#stopListening) stopListening()
  }

  #onWrites(writes: readonly KvOperation[]): void {
    this.#retained.onWrites(writes)
    const keyBytes = this.keys.sessionCounter.length
    for (const { key, value } of writes) {
      if (key.length !== keyBytes) continue
      for (const [name, counterKey] of this.#counterKeys) {
        if (!key.equals(counterKey)) continue
        this.#written[name] = decodeCount(value)
        this.#counters = { ...this.#counters, ...this.#written }
      }
    }
  }
}
