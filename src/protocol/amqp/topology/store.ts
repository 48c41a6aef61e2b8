// SPDX-License-Identifier: Apache-2.0
// Changes the topology in the root metadata. A change is decided on the local catalog, and commits only if the rows that it depends on
// are unchanged, so unrelated declarations never conflict (D-1145).
//
// A standalone node does not commit the rows of temporary memory queues: no other node needs them, and a restart deletes these queues.
import { CoalescedCall } from '#base/async/coalesced-call'
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { VersionedTable } from '#contract/client/cluster/cluster-table'
import { AmqpError } from '../codec/amqp-error.ts'
import type { AmqpContext } from '../context.ts'
import { Catalog } from './catalog.ts'
import { DEFAULT_VHOST, type Exchange, type Queue } from './model.ts'
import { MultiMap } from './multi-map.ts'
import { isTemporary } from './queue-storage.ts'
import { keyOf, markerKeyOf, type Row, readRow, TABLE_NAME } from './rows.ts'

/** Per cluster. Each node checks its own copy, so declarations in flight can exceed them. */
export const TOPOLOGY_LIMITS = Object.freeze({ exchange: 250_000, queue: 250_000, binding: 500_000, policy: 10_000, vhost: 10_000 })

const READ_DEADLINE_MS = 10_000
/** How long a reply waits for a node that neither responds nor is fenced yet. */
const PROPAGATION_MS_MAX = 1_000
const ATTEMPTS_MAX = 32
/** Keeps a transaction with the largest bindings within the limits of the key-value store. */
export const DELETES_PER_COMMIT = 50
/** A generous estimate of an object's share of the heap. */
const OBJECT_BYTES = 16 * 1024
/** An estimate of the temporary memory that one change takes on its way through Raft and the store. */
const CHANGE_GARBAGE_BYTES = 16 * 1024
const UID_BYTES = 6
/** How long a declaration keeps an auto-delete exchange from the cleanup after a lost connection (D-4193). */
const RECLAIM_MS = 10_000

/** A row and its new value; undefined deletes it. */
type Write = readonly [key: string, row: Row | undefined]

/** Throws if the catalog is not what the caller's change was planned for. Runs whenever the change is decided, so the commit depends on it. */
export type Precondition = () => void

export interface Change {
  /** The keys of the rows, present or absent, on which the decision was based. */
  readonly reads: readonly string[]
  readonly writes: readonly Write[]
}

export class TopologyStore {
  readonly catalog: Catalog
  readonly #context: AmqpContext
  readonly #table: VersionedTable<Row>
  readonly #uncommitted = new Map<string, Row>()
  /** The commits in flight, by the keys that they write. */
  readonly #committing = new MultiMap<string, Change>()
  readonly #refresh: CoalescedCall<void>
  readonly #propagation: CoalescedCall<void>
  readonly #danglingRemoval = new CoalescedCall(() => this.#removeDanglingRows())
  /** All live nodes were asked to reach this revision. */
  #propagatedRevision = 0

  constructor(context: AmqpContext) {
    const { meta, nodes, cluster } = context
    const table = meta.tables.versionedTable(TABLE_NAME, readRow)
    const peers = nodes.share('amqpTopology', { reached: (revision: number) => table.reached(revision) })
    this.catalog = new Catalog({ row: (key) => this.row(key), revisionOf: (key) => table.revisionOf(key) })
    context.shared.quota?.countStored('queues', () => this.catalog.counts.queue)
    this.#context = context
    this.#table = table
    this.#refresh = new CoalescedCall(() => table.upToDate(READ_DEADLINE_MS))
    this.#propagation = new CoalescedCall(async () => {
      const { revision } = table
      if (revision <= this.#propagatedRevision) return
      const live = cluster?.others().filter((node) => !cluster.roster.isDown(node)) ?? []
      await Promise.all(live.map((node) => peers.at(node, 'reached', [revision], PROPAGATION_MS_MAX).catch(ignoreFailure)))
      this.#propagatedRevision = revision
    })
  }

  /** False if this version cannot read some rows, in which case a missing row proves nothing. */
  get isComplete(): boolean {
    return this.#table.isComplete
  }

  get isEmpty(): boolean {
    return this.#table.entries.size + this.#uncommitted.size === 0
  }

  get revision(): number {
    return this.#table.revision
  }

  /** Resolves when the catalog has another node's `revision`. */
  reached(revision: number): Promise<void> {
    return this.#table.reached(revision)
  }

  isConfigured(vhost: string): boolean {
    return vhost === DEFAULT_VHOST || this.#context.config().amqp.virtualHosts.includes(vhost)
  }

  hasVhost(vhost: string): boolean {
    const state = this.catalog.vhostRows.get(vhost)?.state
    return state === 'created' || (state !== 'deleting' && this.isConfigured(vhost))
  }

  /**
   * Throws NOT_FOUND unless rows may be added to the virtual host; the change must then read its key. That includes one that has contents
   * but is not in this node's configuration.
   */
  checkVhost(vhost: string): void {
    const isDeleting = this.catalog.vhostRows.get(vhost)?.state === 'deleting'
    if (isDeleting || !(this.hasVhost(vhost) || this.catalog.isUsed(vhost))) throw new AmqpError('NOT_FOUND', `vhost '${vhost}' not found`)
  }

  load(): Promise<void> {
    return this.#table.watch((keys) => {
      for (const key of keys) if (this.#table.entries.has(key)) this.#uncommitted.delete(key)
      this.catalog.apply(keys)
      // Bounds the heap's growth during mass declarations. V8 would let garbage pile up to three times the live objects.
      this.#context.ports.memory.noteBulk?.(keys.length * CHANGE_GARBAGE_BYTES)
    })
  }

  row(key: string): Row | undefined {
    return this.#table.entries.get(key) ?? this.#uncommitted.get(key)
  }

  /** Resolves when the catalog has everything that was committed before the call. */
  upToDate(): Promise<void> {
    return this.#refresh.join()
  }

  /** Resolves when the other live nodes have everything that the catalog has. */
  propagate(): Promise<void> {
    return this.#propagation.join()
  }

  /** Random, so that a uid is not reused even after the metadata was restored to an earlier state. */
  newUid(): number {
    for (;;) {
      const uid = this.#context.ports.random.bytes(UID_BYTES).readUIntBE(0, UID_BYTES)
      if (uid !== 0 && this.catalog.queueById(uid) === undefined) return uid
    }
  }

  checkCapacity(kind: keyof typeof TOPOLOGY_LIMITS): void {
    const limit = TOPOLOGY_LIMITS[kind]
    if (this.catalog.counts[kind] >= limit)
      throw new AmqpError('PRECONDITION_FAILED', `cannot declare ${kind}: ${kind} limit in cluster (${limit}) is reached`)
    if (!this.#context.shared.network.heapBudget.take(OBJECT_BYTES))
      throw new AmqpError('PRECONDITION_FAILED', `cannot declare ${kind}: the broker is low on memory`)
  }

  /** Runs `create`, which adds one queue, unless the tenant's quota is reached. Undefined if another client has created the queue meanwhile. */
  async withinQueueQuota(
    { vhost, name }: Pick<Queue, 'vhost' | 'name'>,
    create: () => Promise<Queue | undefined>,
  ): Promise<Queue | undefined> {
    const { quota } = this.#context.shared
    if (quota === undefined) return await create()
    const reservation = await quota.reserve('queues')
    if (reservation.count === 0 && this.catalog.queue(vhost, name) !== undefined) return undefined
    if (reservation.count === 0) throw new AmqpError('PRECONDITION_FAILED', `cannot declare queue: ${quota.refuse('queues')}`)
    return await create().finally(reservation.release)
  }

  /** Commits the change that `decide` returns, if any, and calls it again after a conflict. Resolves with whether it committed. */
  async update(decide: () => Change | undefined): Promise<boolean> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const change = decide()
      if (change === undefined) return false
      const writes = change.writes.filter((write) => !this.#applyUncommitted(write))
      if (writes.length === 0 || (await this.#commit({ reads: change.reads, writes }))) return true
    }
    throw new PlatformError(ERROR_CODES.notReady, 'other clients keep changing this exchange, queue or binding; try again')
  }

  async #commit(change: Change): Promise<boolean> {
    const expected = new Map(change.reads.map((key) => [key, this.#table.revisionOf(key)]))
    for (const [key] of change.writes) this.#committing.add(key, change)
    try {
      return await this.#table.commitIf(expected, new Map(change.writes))
    } finally {
      for (const [key] of change.writes) this.#committing.delete(key, change)
    }
  }

  /** Returns false if the write has to be committed. That includes a race for the name, which the commits' order then decides. */
  #applyUncommitted([key, row]: Write): boolean {
    const isEligible = this.#context.cluster === undefined && isTemporaryInMemory(row) && !this.#committing.has(key)
    if (!this.#uncommitted.has(key) && (!isEligible || this.#table.entries.has(key))) return false
    if (row === undefined) this.#uncommitted.delete(key)
    else this.#uncommitted.set(key, row)
    this.catalog.apply([key])
    return true
  }

  /**
   * Removes an object with its bindings, and the auto-delete exchanges that this leaves unused. An exchange stays unless
   * `isUnused` holds for its bindings and its marker when the removal commits.
   */
  async remove(object: Exchange | Queue, isUnused?: () => boolean): Promise<void> {
    const sources = new Set<Exchange>()
    await this.update(() => {
      if (!this.catalog.has(object)) return undefined
      if (isUnused?.() === false) return undefined
      const bindings = [...this.catalog.bindingsOf(object)]
      for (const { source } of bindings) sources.add(source)
      const own = object.kind === 'exchange' ? [keyOf(object), markerKeyOf(object)] : [keyOf(object)]
      const keys = [...own, ...bindings.slice(0, DELETES_PER_COMMIT).map(({ key }) => key)]
      return { reads: isUnused === undefined ? [keyOf(object)] : own, writes: keys.map(deletion) }
    })
    void this.removeDangling().catch(ignoreFailure)
    for (const source of sources) await this.autoDelete(source)
  }

  /**
   * Whether the exchange is auto-delete and has lost its last binding. A client that has just declared it may be about to bind it, so it
   * stays unless a request has removed that binding.
   */
  isObsolete(exchange: Exchange, isRequested = false): boolean {
    if (!exchange.isAutoDelete || this.catalog.hasBindingsFrom(exchange)) return false
    const ageMs = this.#sinceDeclaredMs(exchange)
    return ageMs !== undefined && (isRequested || ageMs >= RECLAIM_MS)
  }

  async autoDelete(exchange: Exchange, isRequested = false): Promise<void> {
    const isUnused = (): boolean => this.isObsolete(exchange, isRequested)
    if (this.isComplete && isUnused()) await this.remove(exchange, isUnused)
  }

  /** Records a repeated declaration. A publisher may declare before every message, so a recent record is not replaced. */
  noteDeclaration(exchange: Exchange): Change | undefined {
    if (!exchange.isAutoDelete || (this.#sinceDeclaredMs(exchange) ?? 0) < RECLAIM_MS / 2) return undefined
    const key = markerKeyOf(exchange)
    return {
      reads: [keyOf(exchange), key],
      writes: [[key, { kind: 'marker', declaredMs: Math.floor(this.#context.ports.clock.realtime()) }]],
    }
  }

  /** Undefined if the exchange has never had a binding. A time in the future is from before the clock was set. */
  #sinceDeclaredMs(exchange: Exchange): number | undefined {
    const marker = this.row(markerKeyOf(exchange))
    return marker?.kind === 'marker'
      ? Math.abs(this.#context.ports.clock.realtime() - (marker.declaredMs ?? Number.NEGATIVE_INFINITY))
      : undefined
  }

  /** Removes the rows of bindings that have lost an end. */
  removeDangling(): Promise<void> {
    return this.#danglingRemoval.join()
  }

  async #removeDanglingRows(): Promise<void> {
    if (!this.isComplete) return
    for (const keys of slicesOf(this.catalog.danglingKeys, DELETES_PER_COMMIT))
      await this.update(() => ({ reads: [], writes: keys.map(deletion) }))
  }
}

const isTemporaryInMemory = (row: Row | undefined): boolean =>
  row?.kind === 'queue' && row.home !== undefined && isTemporary({ ...row, isExclusive: row.owner !== undefined })

const deletion = (key: string): Write => [key, undefined]
