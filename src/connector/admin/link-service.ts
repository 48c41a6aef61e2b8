// SPDX-License-Identifier: Apache-2.0
// The status of this cluster's links to hubs, and of the sites that link to it.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { Plan } from '#contract/http/route'
import { withoutSecrets } from '../definition/secrets.ts'
import type { Sites } from '../hub/sites.ts'
import type { SenderReport } from '../link/frames.ts'
import type { LinkState } from '../link/link-state.ts'
import { LINK } from '../link/link-type.ts'
import { filtersIn } from '../link/routes.ts'
import { countBacklog } from '../run/backlog.ts'
import type { Connectors } from '../run/connectors.ts'
import type { DeadLetter, DeadLetterPage, DeadLetterQuery } from '../run/dead-letter-reader.ts'
import { connectorNameOf } from '../run/hold/filter-change.ts'
import type { ReadStore } from '../run/log-reader.ts'
import { NO_TOTALS, type Totals } from '../run/progress-store.ts'
import type { RunStats } from '../run/run.ts'

/** How long one request may read the logs to count the backlogs of offline sites. */
const COUNT_MS_MAX = 1_000
const COUNT_PAGES_MAX = 8
const REPLAY_MS = 30_000

export type LinkSide = 'edge' | 'hub'

export interface DirectionStatus extends SenderReport {
  readonly filters: readonly string[]
  readonly messages: number
}

export interface LinkStatus {
  readonly name: string
  /** This cluster's side. */
  readonly side: LinkSide
  readonly state: 'connected' | 'offline' | 'blocked' | 'paused'
  readonly node?: number | undefined
  /** The hub's URL, or the address of a connected site. */
  readonly peer?: string | undefined
  readonly contactMs: number
  readonly problem?: string | undefined
  readonly outgoing: DirectionStatus
  readonly incoming: DirectionStatus
}

/** A link as the node that runs it sees it. */
interface LiveLink extends Pick<LinkState, 'received' | 'contactMs'> {
  readonly isConnected: boolean
  readonly address?: string
  readonly stats: RunStats
  readonly totals: Totals
  readonly report: SenderReport | undefined
}

type LinkRequests = {
  /** By the name of the link's progress. */
  readonly live: (names: readonly string[]) => Promise<readonly (readonly [name: string, LiveLink | string])[]>
  /** Undefined unless the site is connected to that node. */
  readonly replay: (site: string, id: string | undefined) => Promise<number | undefined>
}

type Listed = Pick<LinkStatus, 'name' | 'side' | 'peer'> & {
  readonly key: string
  readonly isPaused: boolean
  readonly sends: readonly string[]
  readonly receives: readonly string[]
}

export class LinkService {
  readonly #connectors: Connectors
  readonly #sites: Sites
  readonly #store: ReadStore
  readonly #clock: Clock
  readonly #nodes: ClusterQueryClient<LinkRequests>

  constructor(connectors: Connectors, sites: Sites, store: ReadStore, clock: Clock, nodes: ClusterQueries) {
    this.#connectors = connectors
    this.#sites = sites
    this.#store = store
    this.#clock = clock
    this.#nodes = nodes.share<LinkRequests>('links', {
      live: async (names) => this.#live(new Set(names)),
      replay: async (site, id) => await sites.sessionOf(site)?.end.replay(id),
    })
  }

  /** Links first, then sites, each by name. */
  async page(query: { readonly limit: number; readonly after?: string | undefined; readonly name?: string | undefined }) {
    const all = this.#listed().filter(({ name }) => name.includes(query.name ?? ''))
    const rest = all.filter((link) => cursorOf(link) > (query.after ?? ''))
    const listed = rest.slice(0, query.limit)
    const { answers, missing } = await this.#nodes.all('live', [listed.map(({ key }) => key)])
    const deadlineMs = this.#clock.monotonic() + COUNT_MS_MAX
    const live = new Map<string, LiveLink & { readonly node: number }>()
    const problems = new Map<string, string>()
    for (const { node, value } of answers)
      for (const [key, found] of value) typeof found === 'string' ? problems.set(key, found) : live.set(key, { ...found, node })
    const links: LinkStatus[] = []
    for (const link of listed) {
      const running = live.get(link.key)
      links.push(
        running === undefined
          ? await this.#savedStatus(link, this.#connectors.obstacle ?? problems.get(link.key), deadlineMs)
          : liveStatus(link, running),
      )
    }
    const last = rest.length > listed.length ? listed.at(-1) : undefined
    return { links, total: all.length, next: last && cursorOf(last), missing }
  }

  /** Undefined if there is no such site. */
  async planRemoval(site: string): Promise<Plan<void> | undefined> {
    const { entries } = this.#sites
    await entries.refresh(site)
    const entry = entries.entries.get(site)
    if (entry === undefined) return undefined
    return {
      effects: () => this.#connectors.holds.effectsOfDeletion(connectorNameOf(site), filtersIn(entry.down)),
      commit: async () => void (await this.#sites.remove(site)),
    }
  }

  /** The messages that a site has refused, newest first. Undefined if there is no such site. */
  async deadLetters<T>(site: string, query: DeadLetterQuery, excerptOf: (letter: DeadLetter) => T): Promise<DeadLetterPage<T> | undefined> {
    if (!this.#sites.entries.entries.has(site)) return undefined
    return await this.#connectors.deadLetterReader(connectorNameOf(site)).page(query, excerptOf)
  }

  /** Sends a site one of its dead letters again, or all. Resolves with their number, or undefined if there is no such site. */
  async replay(site: string, id: string | undefined): Promise<number | undefined> {
    const entry = this.#sites.entries.entries.get(site)
    if (entry === undefined) return undefined
    if (entry.down.length === 0) throw new PlatformError(ERROR_CODES.conflict, `the site '${site}' has no route in \`down\``)
    const { answers } = await this.#nodes.all('live', [[connectorNameOf(site)]])
    const owner = answers.find(({ value }) => value.length > 0)
    const count = owner && (await this.#nodes.at(owner.node, 'replay', [site, id], REPLAY_MS))
    if (count !== undefined) return count
    throw new PlatformError(ERROR_CODES.notReady, `the site '${site}' is offline: try again when it is connected`)
  }

  #listed(): readonly Listed[] {
    const links = [...this.#connectors.known].flatMap(([name, { table, isPaused }]): Listed | [] => {
      if (table['type'] !== LINK.type) return []
      const peer = String(withoutSecrets(table, LINK.secrets)['url'])
      return { name, key: name, side: 'edge', peer, isPaused, sends: filtersIn(table['up']), receives: filtersIn(table['down']) }
    })
    const sites = [...this.#sites.entries.entries].map(
      ([name, { up, down }]): Listed => ({
        name,
        key: connectorNameOf(name),
        side: 'hub',
        isPaused: false,
        sends: filtersIn(down),
        receives: filtersIn(up),
      }),
    )
    return [...links, ...sites].sort((a, b) => (cursorOf(a) < cursorOf(b) ? -1 : 1))
  }

  #live(names: ReadonlySet<string>): readonly (readonly [string, LiveLink | string])[] {
    const found: (readonly [string, LiveLink | string])[] = []
    const fieldsOf = ({ received, contactMs, peer }: LinkState) => ({ received, contactMs, report: peer?.report })
    for (const [name, supervisor] of this.#connectors.supervisors) {
      const [{ link, problem }, stats] = [supervisor, names.has(name) ? supervisor.stats() : undefined]
      if (link !== undefined && stats !== undefined)
        found.push([name, { ...fieldsOf(link.state()), isConnected: link.isConnected, stats, totals: stats.totals }])
      else if (problem !== undefined && names.has(name)) found.push([name, problem])
    }
    for (const session of this.#sites.sessions) {
      const { end, peer } = session
      const name = connectorNameOf(peer.site)
      if (!names.has(name) || !end.isConnected) continue
      found.push([
        name,
        { ...fieldsOf(end.state()), isConnected: true, address: peer.address, stats: end.stats(), totals: session.progress.totals },
      ])
    }
    return found
  }

  async #savedStatus(listed: Listed, problem: string | undefined, deadlineMs: number): Promise<LinkStatus> {
    const { name, side, peer, key, isPaused, sends, receives } = listed
    const { link, totals = NO_TOTALS } = (await this.#connectors.progress.readStale(key))?.progress ?? {}
    const backlog = await countBacklog(link?.routes ?? [], {
      store: this.#store,
      clock: this.#clock,
      deadlineMs,
      pagesMax: COUNT_PAGES_MAX,
    })
    return {
      ...{ name, side, peer, problem, contactMs: link?.contactMs ?? 0 },
      state: isPaused ? 'paused' : problem === undefined ? 'offline' : 'blocked',
      outgoing: { filters: sends, messages: totals.written, ...backlog, deadLetters: totals.deadLetters, lost: totals.lost },
      incoming: incomingStatus(receives, link?.received ?? 0, link?.peer?.report),
    }
  }
}

const cursorOf = ({ side, name }: Listed): string => `${side}/${name}`

function liveStatus({ name, side, peer, sends, receives }: Listed, live: LiveLink & { readonly node: number }): LinkStatus {
  const { node, address, isConnected, stats, totals, received, contactMs, report } = live
  const { trouble, lastError, buffered, unread, oldestMs } = stats
  return {
    ...{ name, side, node, contactMs, peer: address ?? peer, problem: trouble && lastError?.message },
    state: isConnected ? 'connected' : trouble === 'blocked' ? 'blocked' : 'offline',
    outgoing: {
      ...{ filters: sends, messages: totals.written, backlog: buffered === 0 ? 0 : buffered + unread, oldestMs },
      ...{ deadLetters: totals.deadLetters, lost: totals.lost },
    },
    incoming: incomingStatus(receives, received, report),
  }
}

const incomingStatus = (filters: readonly string[], messages: number, report: SenderReport | undefined): DirectionStatus => ({
  filters,
  messages,
  ...(report ?? { backlog: 0, deadLetters: 0, lost: 0 }),
})
