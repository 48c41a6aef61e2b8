// SPDX-License-Identifier: Apache-2.0
// Finds a replica's retained messages that match a filter. Their names are in memory, so a search reads only the rows that match
// (D-4480). Names that are not loaded yet, or exceed the budget, are scanned in the store.
import { sleep } from '#base/async/sleep'
import { keyAfter } from '#base/binary/bytes'
import { ignoreFailure } from '#base/error'
import type { Kv, KvOperation, KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { type GroupKeys, indexedTableOf, type KeyRange } from '../../codec/key.ts'
import { decodeHead } from '../../codec/retained-codec.ts'
import { retainedNameOf } from '../../codec/tenant-codec.ts'
import type { Page, RetainedSearch } from '../group/group-access.ts'
import type { ReplicaReads } from '../replica-reads.ts'
import { READ_BYTES } from './retained-lookups.ts'
import { NameQuery, RetainedNames } from './retained-names.ts'
import { scanRetained, scanSubtree } from './retained-scan.ts'

/** About 1.5 million topics like `fleet/123456/status`. */
const BYTES_MAX = 32 << 20
const LOAD_PAIRS = 1000

type Replica = Pick<ReplicaReads, 'stableRead'>

export class RetainedSearcher {
  readonly #keys: GroupKeys
  readonly #table: KeyRange
  readonly #replica: Replica
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #bytesMax: number
  #names: RetainedNames
  /** While a page is being loaded: the changes that it may have missed. */
  #missed: Map<string, boolean> | undefined
  #isLoading = false
  #isClosed = false

  /** Starts loading the names in the background. */
  constructor(keys: GroupKeys, replica: Replica, ports: Pick<Ports, 'clock' | 'crash'>, bytesMax = BYTES_MAX) {
    this.#keys = keys
    this.#table = keys.table('retainedHead')
    this.#replica = replica
    this.#ports = ports
    this.#bytesMax = bytesMax
    this.#names = new RetainedNames(bytesMax)
    this.#loadIfDue()
  }

  search(search: RetainedSearch): Promise<Page> {
    this.#loadIfDue()
    return this.#replica.stableRead((kv) => (search.readsBodies ? this.#searchBodies(kv, search) : this.#searchHeads(kv, search)))
  }

  onWrites(writes: readonly KvOperation[]): void {
    for (const { key, value } of writes) {
      if (indexedTableOf(key) !== 'retainedHead') continue
      const [name, isPresent] = [this.#nameOf(key), value !== undefined && !decodeHead(value).removed]
      this.#names.set(name, isPresent)
      this.#missed?.set(name, isPresent)
    }
  }

  /** Call when the state has been replaced. */
  reload(): void {
    this.#names = new RetainedNames(this.#bytesMax)
    this.#loadIfDue()
  }

  close(): void {
    this.#isClosed = true
  }

  async #searchBodies(kv: Kv, { tenant, filter, after, count }: RetainedSearch): Promise<Page> {
    const pairs: KvPair[] = []
    const limit = { count, bytes: READ_BYTES }
    const isLast = await scanSubtree(kv, this.#keys, retainedNameOf(tenant), filter, after, limit, (_topic, pair) => pairs.push(pair))
    return { pairs, isLast }
  }

  async #searchHeads(kv: Kv, search: RetainedSearch): Promise<Page> {
    const { filter, after, count, nowMs } = search
    const tenant = retainedNameOf(search.tenant)
    const pairs: KvPair[] = []
    const collect = (pair: KvPair): boolean => {
      const { removed, dueMs } = decodeHead(pair.value)
      if (!removed && (dueMs === 0 || dueMs > nowMs)) pairs.push(pair)
      return pairs.length < count
    }
    const range = this.#keys.retainedHeads(tenant, filter)
    const resumed = after === undefined ? range.gte : keyAfter(this.#keys.retainedHead(tenant, after))
    const [query, lt] = [new NameQuery(tenant, filter), this.#nameOf(range.lt)]
    let from = this.#nameOf(resumed.compare(range.gte) > 0 ? resumed : range.gte)
    while (from < lt && from < this.#names.end) {
      const { names, next } = this.#names.search(query, from, lt, count - pairs.length)
      const keys = names.slice(0, count - pairs.length).map((name) => this.#keyOf(name))
      from = names[keys.length] ?? next
      const values = keys.length === 0 ? [] : await kv.getMany(keys)
      for (const [at, value] of values.entries())
        if (value !== undefined && !collect({ key: keys[at] as Buffer, value })) return { pairs, isLast: false }
      if (keys.length === 0 && from < lt) await sleep(this.#ports.clock, 0)
    }
    if (from < lt) await scanRetained(kv, this.#keys, tenant, filter, this.#keyOf(from), count, (_topic, pair) => collect(pair))
    return { pairs, isLast: pairs.length < count }
  }

  /** Names that have exceeded the budget are loaded again once half of it is free. After a failed read, the next search retries. */
  #loadIfDue(): void {
    if (this.#isLoading || this.#names.isComplete || this.#names.bytes > this.#bytesMax / 2) return
    this.#load().catch(ignoreFailure).catch(this.#ports.crash)
  }

  async #load(): Promise<void> {
    this.#isLoading = true
    try {
      for (let hasRoom = true; hasRoom && !this.#isClosed && !this.#names.isComplete; ) hasRoom = await this.#loadPage()
    } finally {
      this.#missed = undefined
      this.#isLoading = false
    }
  }

  /** Returns whether the budget allows another page. */
  async #loadPage(): Promise<boolean> {
    const [names, from, missed] = [this.#names, this.#names.end, new Map<string, boolean>()]
    this.#missed = missed
    const pairs = await this.#replica.stableRead(async (kv) => {
      // Unlike a scan, an iterator that meets a corrupt table does not end the process.
      const iterator = kv.iterate({ gte: this.#keyOf(from), lt: this.#table.lt, limit: LOAD_PAIRS })
      return await iterator.next(LOAD_PAIRS).finally(() => iterator.close())
    })
    if (names !== this.#names) return true
    if (names.end !== from) return false
    const last = pairs.at(-1)
    const present = pairs.filter(({ value }) => !decodeHead(value).removed).map(({ key }) => this.#nameOf(key))
    const hasRoom = names.extend(present, last && this.#nameOf(keyAfter(last.key)))
    for (const [name, isPresent] of missed) names.set(name, isPresent)
    return hasRoom
  }

  #nameOf(key: Buffer): string {
    return key.toString('latin1', this.#table.gte.length)
  }

  #keyOf(name: string): Buffer {
    return Buffer.from(this.#table.gte.toString('latin1') + name, 'latin1')
  }
}
