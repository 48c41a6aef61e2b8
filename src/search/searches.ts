// SPDX-License-Identifier: Apache-2.0
// A node's search service: admits queries, assigns budgets and owns the worker thread.
import { withTimeout } from '#base/async/deadline'
import { BoundedMap } from '#base/collection/bounded-map'
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { requireKnown } from '#contract/client/confirmation'
import type { MessageProperties } from '#contract/client/message-client'
import type { QuotaGuard } from '#contract/client/quota-guard'
import type {
  FoundMessages,
  InvalidQuery,
  MessageQuery,
  SearchClient,
  SearchQuery,
  Series,
  SeriesQuery,
} from '#contract/client/search-client'
import { birthFiltersOf } from '#schema'
import { BirthIndex, type IsBirthCovered, type TopicPlace } from './birth-index.ts'
import { MessageSearch } from './message-search.ts'
import { type Budget, Scan, type ScanDeps } from './scan.ts'
import { readToken } from './search-token.ts'
import { SearchWorker } from './search-worker.ts'
import { buildSeries } from './series.ts'

export interface Budgets {
  /** For a paginated request. */
  readonly part: Budget
  /** For a series that must be complete. */
  readonly whole: Budget
}

/** Concurrent searches per node. A dashboard queries all its panels in parallel. */
export const REQUESTS_MAX = 32
const BIRTH_INDEXES_MAX = 4
const MIB = 1024 * 1024
/** Grafana times out after 30 s, so an error that names the cause must arrive sooner. */
const BUDGETS: Budgets = {
  part: { timeMs: 3000, bytes: 256 * MIB, allowsPartial: true },
  whole: { timeMs: 20_000, bytes: 2048 * MIB, allowsPartial: false },
}
const INVALID_TOKEN: InvalidQuery = { mistakeIn: 'after', message: 'expected the `next` of an earlier response to the same query' }

interface SearchDeps extends Pick<ScanDeps, 'schemas'> {
  readonly properties: (headers: Buffer) => MessageProperties
  readonly isBirthCovered: IsBirthCovered
  readonly quota: QuotaGuard | undefined
}

export class Searches implements SearchClient, Component {
  readonly name = 'searches'
  readonly #deps: ScanDeps
  readonly #thread: SearchWorker
  readonly #decode: (headers: Buffer) => MessageProperties
  readonly #budgets: Budgets
  readonly #quota: QuotaGuard | undefined
  readonly #isBirthCovered: IsBirthCovered
  readonly #births = new BoundedMap<string, BirthIndex>(BIRTH_INDEXES_MAX)
  #requests = 0
  #isStopped = false

  constructor(
    { clock, threads }: Pick<Ports, 'clock' | 'threads'>,
    store: ScanDeps['store'],
    { properties, schemas, quota, isBirthCovered }: SearchDeps,
    budgets = BUDGETS,
  ) {
    this.#thread = new SearchWorker(clock, threads)
    this.#deps = { clock, store, thread: this.#thread, schemas, birthsOf: (filter) => this.#birthsOf(filter) }
    this.#decode = properties
    this.#budgets = budgets
    this.#quota = quota
    this.#isBirthCovered = isBirthCovered
    quota?.countLocal('searches', () => this.#requests)
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#thread.stop()
  }

  find(query: MessageQuery): Promise<FoundMessages | InvalidQuery> {
    return this.#execute(query, this.#budgets.part, (scan) => new MessageSearch(scan, query, this.#decode).run())
  }

  series(query: SeriesQuery): Promise<Series | InvalidQuery> {
    return this.#execute(query, query.takesParts ? this.#budgets.part : this.#budgets.whole, async (scan) =>
      // Only the token of a search for messages can lack an end.
      Number.isFinite(scan.range.toMs) ? await buildSeries(this.#deps.clock, scan, query) : INVALID_TOKEN,
    )
  }

  /** The definitions of the Sparkplug birth before a message that `filter` matches. Rejects with notReady. */
  async definitionsAt(filter: string, message: TopicPlace): Promise<string | undefined> {
    const births = this.#birthsOf(filter)
    const slow = (): Error => new PlatformError(ERROR_CODES.notReady, 'they are still being indexed; try again')
    await withTimeout(this.#deps.clock, this.#budgets.part.timeMs, births.catchUp(), slow)
    return await births.lookUp(message)
  }

  /** Filters within one Sparkplug namespace share an index, since the panels of a dashboard query many devices. */
  #birthsOf(filter: string): BirthIndex {
    const namespace = filter.replace(/(?<=(?:^|\/)spBv1\.0\/).*/, '#')
    const index =
      this.#births.get(namespace) ??
      new BirthIndex(
        { ...this.#deps, isBirthCovered: this.#isBirthCovered, isCoverageLasting: false, isStopped: () => this.#isStopped },
        birthFiltersOf(namespace),
      )
    this.#births.set(namespace, index)
    return index
  }

  async #execute<T>(query: SearchQuery, budget: Budget, work: (scan: Scan) => Promise<T>): Promise<T | InvalidQuery> {
    const bookmark = query.after === undefined ? undefined : readToken(query.after)
    if (query.after !== undefined && bookmark === undefined) return INVALID_TOKEN
    if (this.#requests === REQUESTS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `this node is busy with ${REQUESTS_MAX} searches: try again in a moment`)
    if (this.#quota?.admits('searches') === false) throw new PlatformError(ERROR_CODES.quotaExceeded, this.#quota.refuse('searches'))
    this.#requests++
    try {
      const isAbandoned = (): boolean => this.#isStopped || query.isAbandoned()
      const scan = new Scan(this.#deps, { ...query, isAbandoned }, bookmark, budget)
      const logs = scan.walks.map(({ log }) => log.id)
      await requireKnown(this.#deps.store, logs)
      return (await scan.check()) ?? (await work(scan))
    } finally {
      this.#requests--
      this.#quota?.released('searches')
    }
  }
}
