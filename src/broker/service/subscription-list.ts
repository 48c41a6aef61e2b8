// SPDX-License-Identifier: Apache-2.0
// Lists subscriptions for the admin API: those of connected clients from their brokers, and those of offline sessions from the meta
// service.
import { lowest } from '#base/collection/lowest'
import { matches } from '#base/topic-filter'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type {
  ClientSubscription,
  SubscriptionDirectory,
  SubscriptionFilter,
  SubscriptionPage,
  SubscriptionPageCursor,
} from '#contract/client/directory/subscription-directory'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import type { Subscription } from '#contract/record/session'
import { parseShared } from '#messaging'
import type { ConnectedClients } from '../network/connected-clients.ts'
import { compareKeys, mergePages } from './merged-page.ts'

/** Maximum live subscriptions and stored sessions scanned for one filtered page. */
const SCANNED_MAX = 20_000
const SESSIONS_MAX = 1_000
const SESSIONS_READ = 100
const CURSOR_LENGTH_MAX = 1_000

type Clients = Pick<ConnectedClients, 'subscribers' | 'subscriberOf'>

/** Each broker returns the subscriptions of its connected clients after a cursor. */
const queriesOf = (node: number, clients: Clients) => ({
  page: async (after: SubscriptionPageCursor | undefined, limit: number, filter: SubscriptionFilter): Promise<SubscriptionPage> => {
    const page = new Page(after, limit, filter)
    if (filter.clientId === undefined) addConnected(page, node, clients, after)
    else page.add(filter.clientId, node, clients.subscriberOf(filter.clientId) ?? [])
    return page.end()
  },
})

export class SubscriptionList implements SubscriptionDirectory {
  readonly #tenant: string
  readonly #self: number
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>
  readonly #meta: Pick<MetaClient, 'findSession' | 'subscribers'>
  readonly #clients: Clients

  constructor(tenant: string, nodes: ClusterQueries, meta: Pick<MetaClient, 'findSession' | 'subscribers'>, clients: Clients) {
    this.#tenant = tenant
    this.#self = nodes.self
    this.#nodes = nodes.share('subscriptions', queriesOf(nodes.self, clients))
    this.#meta = meta
    this.#clients = clients
  }

  async page(after: SubscriptionPageCursor | undefined, limit: number, filter: SubscriptionFilter): Promise<SubscriptionPage> {
    const connected = after?.isAway === true ? NONE : await this.#connected(after, limit, filter)
    if (connected.next !== undefined) return connected
    const page = new Page(after, limit, filter, connected.subscriptions)
    if (filter.clientId === undefined) await this.#addAway(page, after)
    else {
      const stored = await this.#meta.findSession({ tenant: this.#tenant, clientId: filter.clientId })
      if (stored !== undefined) this.#addStored(page, stored)
    }
    return { ...page.end(), missing: connected.missing ?? [] }
  }

  async #connected(after: SubscriptionPageCursor | undefined, limit: number, filter: SubscriptionFilter): Promise<SubscriptionPage> {
    const { answers, missing } = await this.#nodes.all('page', [after, limit, filter])
    const pages = answers.map(({ value: { subscriptions, next } }) => ({ entries: subscriptions, next }))
    const { entries, next } = mergePages(pages, limit, ORDER)
    return { subscriptions: entries, next: next?.filter === undefined ? next : { ...next, filter: cursorOf(next.filter) }, missing }
  }

  async #addAway(page: Page, after: SubscriptionPageCursor | undefined): Promise<void> {
    if (after?.isAway === true && after.filter !== undefined) {
      const rest = await this.#meta.findSession({ tenant: this.#tenant, clientId: after.clientId })
      if (rest !== undefined && !this.#addStored(page, rest)) return
    }
    let clientId = after?.isAway === true ? after.clientId : ''
    for (let lookedAt = 0; lookedAt < SESSIONS_MAX; lookedAt += SESSIONS_READ) {
      const found = await this.#meta.subscribers({ tenant: this.#tenant, clientId }, SESSIONS_READ)
      const own = found.filter(({ session }) => session.tenant === this.#tenant)
      for (const stored of own) if (!this.#addStored(page, stored)) return
      clientId = own.at(-1)?.session.clientId ?? ''
      if (own.length === 0 || own.length < found.length) return
    }
    page.truncate()
  }

  /** A client that has just disconnected here counts as offline, even while its session is being saved. */
  #addStored(page: Page, { session: { clientId, owner }, subscriptions }: StoredSession): boolean {
    const isConnected = owner !== undefined && (owner.node !== this.#self || this.#clients.subscriberOf(clientId) !== undefined)
    return page.add(clientId, undefined, isConnected ? [] : subscriptions)
  }
}

const NONE: SubscriptionPage = Object.freeze({ subscriptions: [], next: undefined })

/** The order of live subscriptions. A cursor without a filter follows all subscriptions of its client. */
const ORDER = {
  cursorOf: ({ clientId, subscription: { filter } }: ClientSubscription): SubscriptionPageCursor => ({ isAway: false, clientId, filter }),
  compare: (a: SubscriptionPageCursor, b: SubscriptionPageCursor): number =>
    compareKeys(a.clientId, b.clientId) ||
    (a.filter === undefined || b.filter === undefined
      ? Number(a.filter === undefined) - Number(b.filter === undefined)
      : compareKeys(a.filter, b.filter)),
  newer: (_: ClientSubscription, b: ClientSubscription) => b,
}

/** Stops when the page is full or the scan limit is reached. */
function addConnected(page: Page, node: number, clients: Clients, after: SubscriptionPageCursor | undefined): void {
  let lookedAt = 0
  for (const [clientId, subscriptions] of clients.subscribers(after?.clientId)) {
    if (lookedAt > SCANNED_MAX) {
      page.truncate()
      return
    }
    if (!page.add(clientId, node, subscriptions)) return
    lookedAt += 1 + subscriptions.length
  }
}

/** Builds one page. */
class Page {
  readonly #after: SubscriptionPageCursor | undefined
  readonly #limit: number
  readonly #filter: SubscriptionFilter
  readonly #found: ClientSubscription[]
  /** The last client scanned. */
  #last: SubscriptionPageCursor | undefined
  #isTruncated = false

  /** `found`: the page's initial entries. */
  constructor(
    after: SubscriptionPageCursor | undefined,
    limit: number,
    filter: SubscriptionFilter,
    found: readonly ClientSubscription[] = [],
  ) {
    this.#found = [...found]
    this.#after = after
    this.#limit = limit
    this.#filter = filter
  }

  /** Adds a client's matching subscriptions. Returns false if they do not all fit. */
  add(clientId: string, node: number | undefined, subscriptions: readonly Subscription[]): boolean {
    const isAway = node === undefined
    const after = this.#after?.clientId === clientId && this.#after.isAway === isAway ? this.#after : undefined
    const fitting = subscriptions.filter(
      (subscription) => fits(subscription, this.#filter) && (after === undefined || isBehind(subscription.filter, after)),
    )
    // One extra entry shows that another page follows.
    for (const subscription of lowest(fitting, this.#limit + 1 - this.#found.length, ({ filter }) => filter))
      this.#found.push({ clientId, node, subscription })
    this.#last = { isAway, clientId, filter: undefined }
    return this.#found.length <= this.#limit
  }

  /** Ends the page early, at the scan limit. */
  truncate(): void {
    this.#isTruncated = true
  }

  end(): SubscriptionPage {
    const isFull = this.#found.length > this.#limit
    const subscriptions = this.#found.slice(0, this.#limit)
    const shown = subscriptions.at(-1)
    if (!isFull || shown === undefined) return { subscriptions, next: this.#isTruncated ? this.#last : undefined }
    return {
      subscriptions,
      next: { isAway: shown.node === undefined, clientId: shown.clientId, filter: cursorOf(shown.subscription.filter) },
    }
  }
}

/** A cursor is part of a URL, so a long filter is truncated. Other filters with the same long prefix are skipped. */
const cursorOf = (filter: string): string =>
  filter.length <= CURSOR_LENGTH_MAX ? filter : `${filter.slice(0, CURSOR_LENGTH_MAX).replace(/[\ud800-\udbff]$/, '')}\uffff`

const isBehind = (filter: string, after: SubscriptionPageCursor): boolean => after.filter !== undefined && filter > after.filter

const fits = ({ filter }: Subscription, wanted: SubscriptionFilter): boolean =>
  (wanted.filter === undefined || filter === wanted.filter) &&
  (wanted.topic === undefined || matches(parseShared(filter)?.filter ?? filter, wanted.topic))
