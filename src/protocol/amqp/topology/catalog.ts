// SPDX-License-Identifier: Apache-2.0
// This node's copy of the topology, indexed for lookups. It changes synchronously with the cached table, so the two always agree.
import type { VersionedTable } from '#contract/client/cluster/cluster-table'
import type { Binding, Exchange, Queue, TopologyListener, TopologyObject } from './model.ts'
import { MultiMap } from './multi-map.ts'
import { StoredBinding, StoredExchange, StoredQueue } from './objects.ts'
import { PolicySet, StoredPolicy } from './policy-index.ts'
import { type BindingRow, type Row, type VhostRow, vhostOfKey } from './rows.ts'

const PREDECLARED = [
  { name: '', type: 'direct' },
  { name: 'amq.direct', type: 'direct' },
  { name: 'amq.fanout', type: 'fanout' },
  { name: 'amq.headers', type: 'headers' },
  { name: 'amq.match', type: 'headers' },
  { name: 'amq.topic', type: 'topic' },
]

const NO_QUEUES: ReadonlyMap<string, Queue> = new Map()

interface VirtualHost {
  readonly exchanges: Map<string, Exchange>
  readonly queues: Map<string, Queue>
  readonly policies: PolicySet
}

type VhostListener = (name: string, before: VhostRow | undefined, after: VhostRow | undefined) => void

interface Table extends Pick<VersionedTable<Row>, 'revisionOf'> {
  row(key: string): Row | undefined
}

/** Callers check that a virtual host exists: the catalog creates one on its first use. */
export class Catalog {
  readonly #table: Table
  readonly #hosts = new Map<string, VirtualHost>()
  /** By row key. */
  readonly #objects = new Map<string, TopologyObject>()
  readonly #queuesByUid = new Map<number, Queue>()
  readonly #bySource = new MultiMap<Exchange, Binding>()
  readonly #byDestination = new MultiMap<Exchange | Queue, Binding>()
  readonly #danglingKeys = new Set<string>()
  /** By row key. */
  readonly #policies = new Map<string, StoredPolicy>()
  readonly #vhostRows = new Map<string, VhostRow>()
  readonly #counts = { exchange: 0, queue: 0, binding: 0 }
  readonly #listeners: TopologyListener[] = []
  readonly #policyListeners: ((policy: StoredPolicy) => void)[] = []
  readonly #vhostListeners: VhostListener[] = []

  constructor(table: Table) {
    this.#table = table
  }

  /** Without the predeclared exchanges. */
  get counts(): Readonly<Record<TopologyObject['kind'] | 'policy' | 'vhost', number>> {
    return { ...this.#counts, policy: this.#policies.size, vhost: this.#vhostRows.size }
  }

  /** By name. */
  get vhostRows(): ReadonlyMap<string, VhostRow> {
    return this.#vhostRows
  }

  /** The keys of stored bindings that have no effect, because one of their ends was deleted. */
  get danglingKeys(): ReadonlySet<string> {
    return this.#danglingKeys
  }

  /** The virtual hosts in which something is declared. */
  *usedVhosts(): Iterable<string> {
    for (const vhost of this.#hosts.keys()) if (this.isUsed(vhost)) yield vhost
  }

  isUsed(vhost: string): boolean {
    const host = this.#hosts.get(vhost)
    if (host === undefined) return false
    const { queues, exchanges, policies } = host
    if (queues.size > 0 || exchanges.size > PREDECLARED.length || policies.size > 0) return true
    return [...exchanges.values()].some((exchange) => this.hasBindingsFrom(exchange))
  }

  policiesOf(vhost: string): PolicySet | undefined {
    return this.#hosts.get(vhost)?.policies
  }

  allPolicies(): Iterable<StoredPolicy> {
    return this.#policies.values()
  }

  exchanges(vhost: string): ReadonlyMap<string, Exchange> {
    return this.#host(vhost).exchanges
  }

  queues(vhost: string): ReadonlyMap<string, Queue> {
    return this.#hosts.get(vhost)?.queues ?? NO_QUEUES
  }

  exchange(vhost: string, name: string): Exchange | undefined {
    return this.#host(vhost).exchanges.get(name)
  }

  queue(vhost: string, name: string): Queue | undefined {
    return this.#hosts.get(vhost)?.queues.get(name)
  }

  find(kind: 'queue' | 'exchange', vhost: string, name: string): Queue | Exchange | undefined {
    return kind === 'queue' ? this.queue(vhost, name) : this.exchange(vhost, name)
  }

  binding(key: string): Binding | undefined {
    const object = this.#objects.get(key)
    return object?.kind === 'binding' ? object : undefined
  }

  /** False once the object is deleted, even if its name is in use again. */
  has(object: Queue | Exchange): boolean {
    return this.find(object.kind, object.vhost, object.name) === object
  }

  queueById(uid: number): Queue | undefined {
    return this.#queuesByUid.get(uid)
  }

  allQueues(): Iterable<Queue> {
    return this.#queuesByUid.values()
  }

  *allExchanges(): Iterable<Exchange> {
    for (const { exchanges } of this.#hosts.values()) yield* exchanges.values()
  }

  *bindings(): Iterable<Binding> {
    for (const object of this.#objects.values()) if (object.kind === 'binding') yield object
  }

  bindingsFrom(source: Exchange): Iterable<Binding> {
    return this.#bySource.get(source)
  }

  bindingsTo(destination: Exchange | Queue): Iterable<Binding> {
    return this.#byDestination.get(destination)
  }

  hasBindingsFrom(source: Exchange): boolean {
    return this.#bySource.has(source)
  }

  /** Reports the stored objects that exist, and then each change. */
  watch(listener: TopologyListener): void {
    this.#listeners.push(listener)
    for (const object of this.#objects.values()) listener.onAdded(object)
  }

  /** Reports each policy that is added or removed from now on. A change is both. */
  watchPolicies(listener: (policy: StoredPolicy) => void): void {
    this.#policyListeners.push(listener)
  }

  watchVhosts(listener: VhostListener): void {
    this.#vhostListeners.push(listener)
  }

  /** Follows a change of the table. */
  apply(keys: readonly string[]): void {
    for (const key of keys) this.#removeIfOutdated(key)
    for (const key of keys) this.#applyPolicy(key)
    for (const key of keys) {
      const [row, object] = [this.#table.row(key), this.#objects.get(key)]
      if (row?.kind === 'exchange' && object === undefined) this.#add(key, new StoredExchange(row, this.#host(row.vhost).policies))
      else if (row?.kind === 'queue' && object instanceof StoredQueue) object.follow(row)
      else if (row?.kind === 'queue') this.#add(key, new StoredQueue(row, this.#host(row.vhost).policies))
    }
    for (const key of keys) {
      const row = this.#table.row(key)
      this.#danglingKeys.delete(key)
      if (row?.kind === 'binding') this.#addBinding(key, row)
    }
    for (const key of keys) this.#applyVhost(key)
  }

  #applyPolicy(key: string): void {
    const row = this.#table.row(key)
    const before = this.#policies.get(key)
    const after = row?.kind === 'policy' || row?.kind === 'operatorPolicy' ? new StoredPolicy(row) : undefined
    if (before === undefined && after === undefined) return
    if (before !== undefined) this.#host(before.vhost).policies.delete(before)
    if (after === undefined) this.#policies.delete(key)
    else {
      this.#policies.set(key, after)
      this.#host(after.vhost).policies.add(after)
    }
    for (const listener of this.#policyListeners) for (const policy of [before, after]) if (policy !== undefined) listener(policy)
  }

  #applyVhost(key: string): void {
    const name = vhostOfKey(key)
    if (name === undefined) return
    const row = this.#table.row(key)
    const [before, after] = [this.#vhostRows.get(name), row?.kind === 'vhost' ? row : undefined]
    if (after !== undefined) this.#vhostRows.set(name, after)
    else {
      this.#vhostRows.delete(name)
      if (!this.isUsed(name)) this.#forget(name)
    }
    for (const listener of this.#vhostListeners) listener(name, before, after)
  }

  /** Lets the listeners release what they keep for the predeclared exchanges. */
  #forget(vhost: string): void {
    const exchanges = this.#hosts.get(vhost)?.exchanges.values() ?? []
    this.#hosts.delete(vhost)
    for (const exchange of exchanges) for (const listener of this.#listeners) listener.onRemoved(exchange)
  }

  #removeIfOutdated(key: string): void {
    const object = this.#objects.get(key)
    if (object === undefined) return
    if (object.kind !== 'binding') {
      const row = this.#table.row(key)
      if (row?.kind === object.kind && row.uid === object.uid) return
      for (const binding of this.bindingsOf(object)) {
        this.#remove(binding.key, binding)
        this.#danglingKeys.add(binding.key)
      }
    }
    this.#remove(key, object)
  }

  /** The bindings that have the object at either end. */
  bindingsOf(object: Exchange | Queue): ReadonlySet<Binding> {
    return new Set([...this.bindingsTo(object), ...(object.kind === 'exchange' ? this.bindingsFrom(object) : [])])
  }

  #addBinding(key: string, row: BindingRow): void {
    const source = this.exchange(row.vhost, row.source)
    const destination = this.find(row.destinationKind, row.vhost, row.destination)
    if (source?.uid === row.sourceUid && destination?.uid === row.destinationUid)
      this.#add(key, new StoredBinding(key, row, source, destination, this.#table.revisionOf(key)))
    else this.#danglingKeys.add(key)
  }

  #add(key: string, object: TopologyObject): void {
    this.#objects.set(key, object)
    this.#counts[object.kind]++
    if (object.kind === 'binding') {
      this.#bySource.add(object.source, object)
      this.#byDestination.add(object.destination, object)
    } else if (object.kind === 'queue') {
      this.#host(object.vhost).queues.set(object.name, object)
      this.#queuesByUid.set(object.uid, object)
    } else {
      this.#host(object.vhost).exchanges.set(object.name, object)
    }
    for (const listener of this.#listeners) listener.onAdded(object)
  }

  #remove(key: string, object: TopologyObject): void {
    this.#objects.delete(key)
    this.#counts[object.kind]--
    if (object.kind === 'binding') {
      this.#bySource.delete(object.source, object)
      this.#byDestination.delete(object.destination, object)
    } else if (object.kind === 'queue') {
      this.#host(object.vhost).queues.delete(object.name)
      this.#queuesByUid.delete(object.uid)
    } else {
      this.#host(object.vhost).exchanges.delete(object.name)
    }
    for (const listener of this.#listeners) listener.onRemoved(object)
  }

  #host(vhost: string): VirtualHost {
    let host = this.#hosts.get(vhost)
    if (host === undefined) {
      host = { exchanges: new Map(), queues: new Map(), policies: new PolicySet() }
      const common = { kind: 'exchange', vhost, uid: 0, isDurable: true, isAutoDelete: false, isInternal: false, arguments: '' } as const
      for (const { name, type } of PREDECLARED) host.exchanges.set(name, new StoredExchange({ ...common, name, type }, host.policies))
      this.#hosts.set(vhost, host)
    }
    return host
  }
}
