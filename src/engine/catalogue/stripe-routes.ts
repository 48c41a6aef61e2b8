// SPDX-License-Identifier: Apache-2.0
// Maps topics to stripes. A topic starts at the stripe that it hashes to among the initial count, and follows that log's splits.
//
// Stripe k is added by giving its parent's route (m/2, k - m/2) the child (m, k), in every set. The split begins by creating stripe k of
// the initial rocksdb set, the *marker*. Logs with a lower id may hold records of the moved topics, and hand them over one by one. A log
// with a higher id never stores them, which is safe because every node that knows such a log also knows the marker (D-2122).

import type { Compatibility } from '#base/compatibility/compatibility'
import type { StripeOrigin } from '#contract/client/engine-client'
import { type LogDescription, type LogId, PROVISIONAL_LOGS, type StorageType } from '#contract/client/engine-client'
import { firstModulusOf, parentIndexOf } from '#contract/client/stripe-lineage'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { isSparkplug } from '#contract/topic/order-key'
import type { ChildRoute } from '../log/state/split-table.ts'
import { stripeHash, topicHash } from '../log/topic/topic-hash.ts'
import { nameOfStripe, orderByOf, qualifiedSet } from './dynamic-stripe.ts'
import type { SplitRows } from './split-rows.ts'

/** Identifies a stripe whether or not its log exists. */
export interface StripeAddress {
  readonly storage: StorageType
  /** See `qualifiedSet`. */
  readonly set: string | undefined
  readonly index: number
}

export interface StoredStripe extends StripeAddress {
  readonly id: LogId
}

/** Returns or creates a stripe's log. The id may be provisional. */
export type ObtainStripe = (storage: StorageType, name: string) => LogId

export interface RouteListener {
  /** The old routes still apply. */
  beforeChange(): void
  /** The topics of stripe `child` are now routed past `parent`. */
  onRouted(parent: StripeAddress, child: number): void
  afterChange(): void
}

interface KnownLogs {
  initialIdOf(storage: StorageType, index: number): LogId
  idOf(storage: StorageType, name: string): LogId | undefined
}

export interface HashingFacts {
  readonly compatibility: Pick<Compatibility, 'topicHashing'>
  readonly isCluster: boolean
}

const BOTH_HASHINGS = ['name', 'key'] as const
/** For the topics on which they agree. */
const ONE_HASHING = ['name'] as const
const UNKNOWN_HANDOVER = { position: Number.POSITIVE_INFINITY, offsetBase: 0 }

export class StripeRoutes {
  readonly initialCount: number
  readonly #hashing: HashingFacts
  readonly #logs: KnownLogs
  /** The durable stripes, by ascending id. */
  readonly #stripes = new Map<LogId, StoredStripe>()
  #rows: Pick<SplitRows, 'handoverOf' | 'markerOf'> | undefined
  #listener: RouteListener | undefined
  #count: number
  /** The count once the split in progress is complete. */
  #begunCount: number
  /** By log: the highest stripe index whose topics are routed past it. A log's children are split off in ascending order. */
  #lastChildren: ReadonlyMap<LogId, number> = new Map()
  #origins: ReadonlyMap<LogId, StripeOrigin> = new Map()

  constructor(initialCount: number, hashing: HashingFacts, logs: KnownLogs) {
    this.initialCount = initialCount
    this.#hashing = hashing
    this.#logs = logs
    this.#count = this.#begunCount = initialCount
  }

  /** The number of stripes per set whose splits are complete. */
  get count(): number {
    return this.#count
  }

  /** Whether any split has begun. */
  get isSplit(): boolean {
    return this.#begunCount > this.initialCount
  }

  get origins(): ReadonlyMap<LogId, StripeOrigin> {
    return this.#origins
  }

  connect(rows: Pick<SplitRows, 'handoverOf' | 'markerOf'>, listener: RouteListener): void {
    this.#rows = rows
    this.#listener = listener
  }

  add(description: LogDescription): void {
    const address = this.addressOf(description)
    if (address === undefined) return
    this.#stripes.set(description.id, { ...address, id: description.id })
    this.refresh()
  }

  remove(log: LogId): void {
    if (this.#stripes.delete(log)) this.refresh()
  }

  /** Undefined unless the log is a durable stripe. */
  addressOf({ id, tenant, storage, model, holdsQueues, holdsPartitions, set, index }: LogDescription): StripeAddress | undefined {
    if (model !== 'shared' || storage === 'memory' || holdsQueues || holdsPartitions) return undefined
    return { storage, set: qualifiedSet(tenant ?? DEFAULT_TENANT, set), index: index ?? id % this.initialCount }
  }

  idOf({ storage, set, index }: StripeAddress): LogId | undefined {
    const isInitial = set === undefined && index < this.initialCount
    return isInitial ? this.#logs.initialIdOf(storage, index) : this.#logs.idOf(storage, nameOfStripe(set, index))
  }

  markerAddressOf(index: number): StripeAddress {
    return { storage: 'rocksdb', set: undefined, index }
  }

  /** The id of the marker of the split that creates stripe `index`; undefined until that split has begun. */
  markerOf(index: number): LogId | undefined {
    return this.#rows?.markerOf(index) ?? this.idOf(this.markerAddressOf(index))
  }

  /** Several memory logs add no throughput. Only a cluster that hashes by name spreads topics over them. */
  memoryLogOf(topic: string, isOrdered: boolean): LogId {
    const { compatibility, isCluster } = this.#hashing
    const isSpread = isCluster && compatibility.topicHashing === 'name' && !isOrdered
    return this.#logs.initialIdOf('memory', isSpread ? topicHash(topic) % this.initialCount : 0)
  }

  /** The log for a topic's next message. A stripe is created before its children, because its id decides whether it is split already. */
  logOf(storage: StorageType, set: string | undefined, topic: string, obtain: ObtainStripe): LogId {
    const hash = stripeHash(topic, orderByOf(set), this.#hashing.compatibility.topicHashing)
    for (let index = hash % this.initialCount, modulus = this.initialCount; ; index = hash % modulus) {
      const log = this.idOf({ storage, set, index }) ?? obtain(storage, nameOfStripe(set, index))
      const lastChild = log < PROVISIONAL_LOGS ? this.#lastChildren.get(log) : undefined
      if (lastChild === undefined) return log
      do modulus *= 2
      while (hash % modulus === index && modulus <= lastChild)
      if (hash % modulus === index || hash % modulus > lastChild) return log
    }
  }

  /** The existing logs of a set that hold, or are about to hold, a topic's messages. */
  logsOf(storage: StorageType, set: string | undefined, topic: string): readonly LogId[] {
    if (storage === 'memory')
      return set === undefined ? [...new Set([true, false].map((isOrdered) => this.memoryLogOf(topic, isOrdered)))] : []
    // An installation that has run both 0.2.0 and 0.3.0 has messages under both hashes, as may one that was restored without metadata.
    const hashes = (isSparkplug(topic) ? BOTH_HASHINGS : ONE_HASHING).map((hashing) => stripeHash(topic, orderByOf(set), hashing))
    const indexes = new Set(hashes.flatMap((hash) => this.#indexesOf(hash, this.#begunCount)))
    return [...indexes].sort((a, b) => a - b).flatMap((index) => this.idOf({ storage, set, index }) ?? [])
  }

  /** The stripes in which a release that hashes by name looks for a topic. */
  indexesByName(topic: string): readonly number[] {
    return this.#indexesOf(topicHash(topic), this.#begunCount)
  }

  /** The index that a name hashes to among the current count. */
  indexOf(name: string): number {
    return this.#indexesOf(topicHash(name), this.#count).at(-1) ?? 0
  }

  /** The logs that must hand topics over to stripe `index`, or have done so. */
  parentsOf(index: number): readonly StoredStripe[] {
    const parentIndex = parentIndexOf(index, this.initialCount)
    const marker = this.markerOf(index) ?? Number.POSITIVE_INFINITY
    return [...this.#stripes.values()].filter((stripe) => stripe.index === parentIndex && stripe.id < marker)
  }

  /** The routes that were split off a stripe before its log was created. */
  splitBefore(log: LogId): readonly ChildRoute[] {
    const stripe = this.#stripes.get(log)
    return stripe === undefined ? [] : this.#childRoutesOf(stripe.index).filter(({ child }) => log > (this.markerOf(child) ?? log))
  }

  /**
   * The logs of one set that descend from one initial index and take appends, by descending index. No stripe up to index `through` that
   * inherits sequences is missing, unless it was discarded.
   */
  familyOf(member: StripeAddress): { readonly stripes: readonly StoredStripe[]; readonly through: number } {
    const { initialCount } = this
    const isRelated = ({ storage, set, index }: StripeAddress): boolean =>
      storage === member.storage && set === member.set && index % initialCount === member.index % initialCount
    const stripes = [...this.#stripes.values()]
      .filter((stripe) => isRelated(stripe) && this.#origins.get(stripe.id)?.position !== UNKNOWN_HANDOVER.position)
      .sort((a, b) => b.index - a.index)
    // The rows can be ahead of the catalogue. A child that is missing although a later marker is known was discarded.
    const lastMarked = [...this.#stripes.values()].reduce((last, { index }) => Math.max(last, index), 0)
    return { stripes, through: Math.max(stripes[0]?.index ?? 0, Math.min(lastMarked, this.#count) - 1) }
  }

  /** Whether topics are routed past the log. */
  hasChildren(log: LogId): boolean {
    return this.#lastChildren.has(log)
  }

  /** Derives the routes from the catalogue and the rows. Either may be ahead of the other. */
  refresh(): void {
    while (this.markerOf(this.#begunCount) !== undefined) this.#begunCount++
    if (!this.isSplit) return
    const { lastChildren, origins } = this.#derive()
    const routed = [...this.#stripes.values()].flatMap((parent) =>
      this.#childRoutesOf(parent.index)
        .filter(({ child }) => child > (this.#lastChildren.get(parent.id) ?? 0) && child <= (lastChildren.get(parent.id) ?? 0))
        .map(({ child }) => ({ parent, child })),
    )
    if (routed.length > 0) this.#listener?.beforeChange()
    this.#lastChildren = lastChildren
    this.#origins = origins
    while (this.#rows?.markerOf(this.#count) !== undefined) this.#count++
    for (const { parent, child } of routed) this.#listener?.onRouted(parent, child)
    this.#listener?.afterChange()
  }

  #derive(): { readonly lastChildren: Map<LogId, number>; readonly origins: Map<LogId, StripeOrigin> } {
    const lastChildren = new Map<LogId, number>()
    const origins = new Map<LogId, StripeOrigin>()
    for (const parent of this.#stripes.values())
      for (const { child: index } of this.#childRoutesOf(parent.index)) {
        const handover = this.#rows?.handoverOf(parent.id, index)
        const isSplitBefore = handover === undefined && parent.id > (this.markerOf(index) ?? parent.id)
        if (isSplitBefore || handover !== undefined) lastChildren.set(parent.id, index)
        const child = isSplitBefore ? undefined : this.idOf({ ...parent, index })
        if (child !== undefined) origins.set(child, { parent: parent.id, ...(handover ?? UNKNOWN_HANDOVER) })
      }
    return { lastChildren, origins }
  }

  /** The routes of the splits of a stripe that have begun, in order. */
  #childRoutesOf(index: number): readonly ChildRoute[] {
    const routes: ChildRoute[] = []
    for (let half = firstModulusOf(index, this.initialCount); index + half < this.#begunCount; half *= 2)
      routes.push({ child: index + half, modulus: 2 * half })
    return routes
  }

  /** The indexes that a hash has led to while the count grew to `count`. */
  #indexesOf(hash: number, count: number): readonly number[] {
    const indexes = [hash % this.initialCount]
    for (let modulus = 2 * this.initialCount; modulus / 2 < count && hash % modulus < count; modulus *= 2)
      if (hash % modulus !== indexes.at(-1)) indexes.push(hash % modulus)
    return indexes
  }
}
