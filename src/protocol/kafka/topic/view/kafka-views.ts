// SPDX-License-Identifier: Apache-2.0
// Keeps the layouts of a tenant's Kafka views in the metadata, so that all brokers number the partitions alike (D-2820).
//
// Any broker appends what a layout lacks: the stripe sets in which the settings place matching topics, the independent logs of such topics,
// and the sets in which a search finds matching messages. Being late loses nothing, because groups read an added partition from its start.
import { CoalescedCall } from '#base/async/coalesced-call'
import { ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { VersionedTable } from '#contract/client/cluster/cluster-table'
import type { LogDescription, LogId, Position } from '#contract/client/engine-client'
import { STRIPE_REPLICAS } from '#contract/client/stripe-set'
import { type Placement, Placements, planOf } from '#contract/topic/placement'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { describeView, type Messaging, regionsUnder, type Stripes, stripesOf, type View } from '#messaging'
import type { KafkaContext } from '../../context.ts'
import {
  extended,
  firstLayoutOf,
  isMixed,
  layoutKeyOf,
  logsBySource,
  readLayout,
  releasedStripesOf,
  type Source,
  setNameOf,
  setsOf,
  VIEW_PARTITIONS_MAX,
  type ViewLayout,
} from './view-layout.ts'

/** A view as a Kafka topic. */
export interface ViewTopic {
  readonly id: string
  readonly filter: string
  readonly partitionCount: number
  readonly firstAddedPartition: number
  /** Undefined for the default of a standalone node or of the initial stripes. */
  readonly replicas: number | undefined
}

interface ViewState {
  readonly view: View
  readonly key: string
  /** The stripes of the first partitions, unless a layout is stored. */
  readonly first: Stripes
  readonly layout: ViewLayout
  /** By region of the filter. */
  readonly placements: ReadonlyMap<string, Placement>
  /** The sets in which a search has found matching messages. */
  readonly foundSets: Set<string>
  /** The end of each log when it was last searched. */
  readonly searchedTo: Map<LogId, Position>
}

const CHECK_MS = 1000
const SEARCH_PAUSE_MS = 30_000
const READ_DEADLINE_MS = 3000

export class KafkaViews {
  readonly #context: KafkaContext
  readonly #messaging: Pick<Messaging, 'store' | 'views'>
  readonly #table: VersionedTable<ViewLayout>
  readonly #onChange: (names: Iterable<string>) => void
  readonly #reads = new CoalescedCall(() => this.#table.upToDate(READ_DEADLINE_MS))
  readonly #writes = new CoalescedCall(() => this.#write().catch(ignoreFailure))
  readonly #searches = new CoalescedCall(() => this.#search().catch(ignoreFailure))
  #resolver: TopicResolver
  #placements: Placements
  #states = new Map<string, ViewState>()
  /** Cached until the engine's log list (`among`) changes. */
  #logs = { among: [] as readonly LogDescription[], bySource: logsBySource([]) }
  /** The log list that the stored layouts are known to cover. */
  #coveredLogs: readonly LogDescription[] | undefined
  #nextSearchMs = 0
  #isRunning = false
  #timer: Timer | undefined

  constructor(context: KafkaContext, onChange: (names: Iterable<string>) => void) {
    this.#context = context
    this.#messaging = context.shared.messaging
    this.#onChange = onChange
    this.#table = context.tables.versionedTable('kafka-view-layouts', readLayout)
    this.#resolver = TopicResolver.ofConfig(context.config())
    this.#placements = this.#placementsOf(this.#resolver)
    const { store, views } = this.#messaging
    store.lineage.addUnorderedReaders(async () => views.all('kafka').map(describeView))
  }

  async start(): Promise<void> {
    await this.#table.watch((keys) => this.#onLayouts(keys))
    this.#messaging.views.watch(() => this.#onViews())
    this.#messaging.store.lineage.afterCountChange(() => this.#update())
    this.#isRunning = true
    this.#update()
  }

  stop(): void {
    this.#isRunning = false
    this.#timer?.cancel()
  }

  setResolver(resolver: TopicResolver): void {
    this.#resolver = resolver
    this.#placements = this.#placementsOf(resolver)
    this.#update()
  }

  names(): readonly string[] {
    return [...this.#states.keys()]
  }

  topicOf(name: string): ViewTopic | undefined {
    const state = this.#states.get(name)
    if (state === undefined) return undefined
    const {
      view: { filter },
      layout,
    } = state
    const { replicas } = this.#placements.of(filter).set
    return {
      id: layout.id,
      filter,
      partitionCount: layout.sources.length,
      firstAddedPartition: isMixed(layout) ? 0 : this.#messaging.store.lineage.initialCount,
      replicas: replicas === STRIPE_REPLICAS ? undefined : replicas,
    }
  }

  logOf({ name, id }: { readonly name: string; readonly id: string }, partition: number): LogId | undefined {
    const layout = this.#states.get(name)?.layout
    const source = layout?.id === id ? layout.sources[partition] : undefined
    return source === undefined ? undefined : this.#logsBySource().get(source)?.id
  }

  /** Changes with the stored layouts. */
  get layoutsRevision(): number {
    return this.#table.revision
  }

  /** By topic id. Includes the views that only another node's file has, or had. */
  layoutsById(): ReadonlyMap<string, ViewLayout> {
    const own = Array.from(this.#states.values(), ({ layout, view: { filter } }) => ({ ...layout, filter }))
    return new Map([...this.#table.entries.values(), ...own].map((layout) => [layout.id, layout]))
  }

  async upToDate(): Promise<void> {
    await Promise.all([this.#messaging.views.upToDate(), this.#reads.join()])
  }

  /** Resolves after one attempt to give every view all its partitions. */
  async complete(): Promise<void> {
    if (!this.#mayWrite) return
    await this.#searches.join()
    await this.#writes.join()
  }

  /** Describes the matching messages that a view omits. */
  omissionsOf(name: string): readonly string[] {
    const state = this.#states.get(name)
    if (state === undefined || state.layout.sources.length < VIEW_PARTITIONS_MAX) return []
    return [
      `${describeView(state.view)} has the maximum of ${VIEW_PARTITIONS_MAX} partitions, and omits further logs; replace it with a new view`,
    ]
  }

  /** What may surprise about the partitions of a new view. */
  noticesOf(view: View): readonly string[] {
    const placements = [...this.#placementsUnder(view.filter).values()]
    if (placements.some(({ model }) => model === 'independent'))
      return [`${describeView(view)} gets a partition for each independent topic, and new partitions rebalance its groups`]
    const sets = new Set(placements.map((placement) => setNameOf(stripesOf(placement))))
    if (sets.size > 1 || this.#messaging.store.lineage.count > 1) return []
    return [
      `${describeView(view)} has one partition for new messages, because there is one stripe, so only one consumer of a group is active; add more with robustmq ctl cluster split stripes --to COUNT --force`,
    ]
  }

  /** Only a broker's settings are sure to give the id that clients know. */
  get #mayWrite(): boolean {
    return this.#isRunning && this.#context.config().roles.includes('broker')
  }

  /** A reload has nobody to answer to, so its notices go to the log. */
  #onViews(): void {
    if (!this.#isRunning) return
    const { views } = this.#messaging
    const added = views.all('kafka').filter((view) => !views.isStored(view) && this.#states.get(view.name)?.view.filter !== view.filter)
    for (const notice of added.flatMap((view) => this.noticesOf(view))) this.#context.ports.logger.log('warn', notice)
    this.#update()
  }

  #onLayouts(keys: readonly string[]): void {
    const changed = [...this.#states.values()].filter(({ key }) => keys.includes(key))
    for (const state of changed) this.#states.set(state.view.name, { ...state, layout: this.#table.entries.get(state.key) ?? state.layout })
    this.#onChange(changed.map(({ view }) => view.name))
  }

  #update(): void {
    if (!this.#isRunning) return
    const before = this.names()
    this.#states = new Map(this.#messaging.views.all('kafka').map((view) => [view.name, this.#stateOf(view)]))
    this.#coveredLogs = undefined
    this.#nextSearchMs = 0
    this.#onChange(new Set([...before, ...this.names()]))
    this.#check()
  }

  #stateOf(view: View): ViewState {
    const { ports } = this.#context
    const key = layoutKeyOf(ports.hashing, view)
    const previous = this.#states.get(view.name)
    // The settings may change between the first use of an id and its storage.
    const kept = previous?.key === key ? previous : undefined
    const { first = this.#firstStripesOf(view), foundSets = new Set<string>(), searchedTo = new Map<LogId, Position>() } = kept ?? {}
    const layout = this.#table.entries.get(key) ?? firstLayoutOf(ports.hashing, view, first, this.#messaging.store.lineage.count)
    return { view, key, first, layout, foundSets, searchedTo, placements: this.#placementsUnder(view.filter) }
  }

  #firstStripesOf({ filter, uid }: View): Stripes {
    const { compatibility, liveness } = this.#context
    if (uid !== undefined || !compatibility.has('viewIdsFromSettings')) return stripesOf(this.#placements.of(filter))
    return releasedStripesOf(this.#resolver.resolve(filter), liveness !== undefined)
  }

  #placementsOf({ policy }: TopicResolver): Placements {
    const { liveness, compatibility } = this.#context
    return new Placements(
      planOf(policy, { isCluster: liveness !== undefined, movesSparkplug: compatibility.has('sparkplugInSharedStripes') }),
    )
  }

  /** If there are too many regions, the search finds their sets. */
  #placementsUnder(filter: string): ReadonlyMap<string, Placement> {
    const placements = this.#placements
    return new Map((regionsUnder(filter, placements) ?? [filter]).map((region) => [region, placements.of(region)]))
  }

  #logsBySource(): ReadonlyMap<Source, LogDescription> {
    const among = this.#messaging.store.logs()
    if (among !== this.#logs.among) this.#logs = { among, bySource: logsBySource(among) }
    return this.#logs.bySource
  }

  /** Polls for new logs while there are views, which also retries failed writes. */
  #check(): void {
    const { clock } = this.#context.ports
    this.#timer?.cancel()
    if (this.#states.size > 0) this.#timer = clock.after(CHECK_MS, () => this.#check())
    if (!this.#mayWrite) return
    if (this.#coveredLogs !== this.#messaging.store.logs()) void this.#writes.join()
    if (clock.monotonic() < this.#nextSearchMs) return
    this.#nextSearchMs = clock.monotonic() + SEARCH_PAUSE_MS
    void this.#searches.join()
  }

  async #write(): Promise<void> {
    const logs = this.#messaging.store.logs()
    this.#coveredLogs = undefined
    for (const name of this.names()) await this.#extend(name)
    await this.#removeOrphans()
    this.#coveredLogs = logs
  }

  async #extend(name: string): Promise<void> {
    for (let state = this.#states.get(name); state !== undefined && this.#isRunning; state = this.#states.get(name)) {
      const { view, key, layout, placements, foundSets } = state
      const sets = [...Array.from(placements.values(), (placement) => setNameOf(stripesOf(placement))), ...foundSets]
      const logs = [...this.#logsBySource().values()].flatMap(({ id, topic }) =>
        topic !== undefined && matches(view.filter, topic) ? id : [],
      )
      const named = layout.filter === undefined ? { ...layout, filter: view.filter } : layout
      const next = extended(named, this.#messaging.store.lineage.count, sets, logs)
      const revision = this.#table.revisionOf(key)
      if (next === this.#table.entries.get(key) || (revision === 0 && !this.#table.isComplete)) return
      if (await this.#table.commitIf(new Map([[key, revision]]), new Map([[key, next]]))) return
    }
  }

  /** The layout of a file's view stays, because another node's file may have the view, or this one may get it back. */
  async #removeOrphans(): Promise<void> {
    const { views } = this.#messaging
    const isOrphan = ({ uid }: ViewLayout): boolean => uid !== undefined && !views.all().some((view) => view.uid === uid)
    for (const [key, layout] of [...this.#table.entries].filter(([, stored]) => isOrphan(stored))) {
      // This node may have heard of a layout before its view.
      await views.upToDate()
      if (this.#isRunning && isOrphan(layout)) await this.#table.commitIf(new Map(), new Map([[key, undefined]]))
    }
  }

  /** Finds messages that were stored under settings which no broker saw together with the view. */
  async #search(): Promise<void> {
    const stripes = [...this.#logsBySource().values()].filter(({ model }) => model === 'shared')
    const candidates = [...this.#states.values()].flatMap((state) => {
      const shown = setsOf(state.layout)
      return stripes.filter((log) => !shown.has(setNameOf(log))).map((log) => ({ state, log }))
    })
    if (candidates.length === 0 || !this.#isRunning) return
    const extents = await this.#messaging.store.confirm([...new Set(candidates.map(({ log }) => log.id))])
    for (const { state, log } of candidates) {
      const extent = extents.get(log.id)
      // A log that fails is searched again in the next round.
      if (extent?.kind === 'current' && this.#isRunning) await this.#searchLog(state, log, extent.end).catch(ignoreFailure)
    }
  }

  async #searchLog({ view, foundSets, searchedTo }: ViewState, log: LogDescription, end: Position): Promise<void> {
    if (foundSets.has(setNameOf(log)) || end === (searchedTo.get(log.id) ?? 0)) return
    const lastMatch = await this.#context.partitions.endOfMatching(log.id, view.filter)
    searchedTo.set(log.id, end)
    if (lastMatch === undefined) return
    foundSets.add(setNameOf(log))
    void this.#writes.join()
  }
}
