// SPDX-License-Identifier: Apache-2.0
// Counts and lists the messages queued for a session. A session has no queue of its own, so they are read from the logs, starting at its
// saved cursors. Reading changes nothing.

import { LoopShare } from '#base/async/loop-share'
import { hasExpired } from '#base/clock-correction'
import { FilterList } from '#base/collection/filter-list'
import { ignoreFailure } from '#base/error'
import { type Clock, expiryTime } from '#base/port/clock'
import { requireKnown } from '#contract/client/confirmation'
import type { LogBacklog, QueuedPage } from '#contract/client/directory/session-directory'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import type { PageReader } from '#contract/client/page-reader'
import { positionOf } from '#contract/record/backlog-start'
import { type SessionKey, type Subscription, TENANT } from '#contract/record/session'
import { isShared, ScanBudget, type ShardStore, startPositionIn } from '#messaging'
import type { BacklogSample } from '../backlog/backlog-table.ts'
import { type BacklogRange, countBacklogs, scanBacklog } from './log-backlog.ts'
import { byStoredTime, decodePositions, type Entry, encodePositions, entryOf, fittingCount, type Positions } from './message-page.ts'

const COUNTED_PER_LOG_MAX = 10_000
const SUMMARY_MESSAGES_MAX = 1000
const SUMMARY_BYTES_MAX = 4 * 1024 * 1024
const PAGE_BYTES_PER_LOG_MAX = 4 * 1024 * 1024
const SESSIONS_PER_STEP = 100

type Store = Pick<ShardStore, 'confirm' | 'extent' | 'logs' | 'logsOf' | 'isUnavailable' | 'describe' | 'heldBack' | 'read'>

const logOf = ({ log }: BacklogRange): LogId => log

function sampleOf({ session, cursors }: StoredSession, backlog: readonly LogBacklog[]): BacklogSample {
  const inFlight = cursors.flatMap((cursor) => cursor.inFlight).filter(({ share }) => share === undefined)
  return {
    name: session.clientId,
    messages: backlog.reduce((sum, { messages, estimate = messages }) => sum + estimate, inFlight.length),
    isEstimate: backlog.some(({ isMore }) => isMore),
  }
}

export class SessionBacklogs {
  readonly #store: Store
  readonly #clock: Clock
  readonly #share: LoopShare

  constructor(store: Store, clock: Clock) {
    this.#store = store
    this.#clock = clock
    this.#share = new LoopShare(clock)
  }

  async count(stored: StoredSession): Promise<readonly LogBacklog[]> {
    return await this.#count(stored, (ranges) => countBacklogs(this.#store, ranges, new ScanBudget(this.#clock), COUNTED_PER_LOG_MAX))
  }

  /** A count that is cheap enough for every row of a list. */
  async summarize(stored: StoredSession, confirmed?: Map<LogId, boolean>): Promise<readonly LogBacklog[]> {
    const budget = new ScanBudget(this.#clock, { bytesMax: SUMMARY_BYTES_MAX })
    const countIn = (ranges: readonly BacklogRange[]) =>
      countBacklogs(this.#store, ranges, budget, SUMMARY_MESSAGES_MAX, SUMMARY_MESSAGES_MAX)
    return await this.#count(stored, countIn, confirmed)
  }

  /** The `BacklogSource` of all persistent sessions. */
  async *samples(reader: Pick<MetaClient, 'subscribers'>): AsyncGenerator<readonly (BacklogSample | undefined)[], void> {
    const confirmed = new Map<LogId, boolean>()
    for (let last: SessionKey | undefined = { tenant: TENANT, clientId: '' }; last !== undefined; ) {
      const page: readonly StoredSession[] = await reader.subscribers(last, SESSIONS_PER_STEP)
      const own = page.filter(({ session }) => session.tenant === TENANT)
      const samples: (BacklogSample | undefined)[] = []
      for (const stored of own.filter(({ session }) => session.expirySeconds > 0)) {
        const backlog = await this.summarize(stored, confirmed).catch(ignoreFailure)
        if (backlog !== undefined) samples.push(sampleOf(stored, backlog))
        if (backlog?.some(({ isMore, estimate }) => isMore && estimate === undefined) ?? true) samples.push(undefined)
      }
      yield samples
      last = own.at(-1)?.session
    }
  }

  /** An unknown log makes the count a lower bound. `confirmed` has the logs that earlier counts have asked, and whether they are known. */
  async #count(
    stored: StoredSession,
    countIn: (ranges: readonly BacklogRange[]) => Promise<readonly LogBacklog[]>,
    confirmed = new Map<LogId, boolean>(),
  ): Promise<readonly LogBacklog[]> {
    const ranges = await this.#rangesOf(stored)
    const unasked = ranges.map(logOf).filter((log) => !confirmed.has(log))
    const extents = unasked.length === 0 ? undefined : await this.#store.confirm(unasked)
    for (const log of unasked) confirmed.set(log, extents?.get(log)?.kind !== 'unknown')
    const unknown = ranges.filter(({ log }) => confirmed.get(log) === false)
    const counts = await countIn(ranges.filter(({ log }) => confirmed.get(log)))
    return [...counts, ...unknown.map(({ log }) => ({ log, messages: 0, isMore: true }))]
  }

  async page(stored: StoredSession, after: string | undefined, limit: number, payloadBytesMax: number): Promise<QueuedPage> {
    const positions: Positions = after === undefined ? new Map() : decodePositions(after)
    const messages: Entry[] = []
    const budget = new ScanBudget(this.#clock, { mustProgress: true })
    let hasMore = false
    const ranges = await this.#rangesOf(stored)
    await requireKnown(this.#store, ranges.map(logOf))
    for (const range of ranges) {
      const { log } = range
      const from = Math.max(range.from, positions.get(log) ?? 0)
      const described = this.#store.describe(log) ?? { id: log }
      const countMax = messages.length + limit
      let bytesLeft = PAGE_BYTES_PER_LOG_MAX
      const { next, isMore } = await scanBacklog(this.#store, { ...range, from }, budget, ({ batch, record }) => {
        if (messages.length === countMax || bytesLeft <= 0) return false
        bytesLeft -= record.end - record.start
        messages.push(entryOf(described, batch, record, payloadBytesMax))
        return true
      })
      if (next > from) positions.set(log, next)
      const deferred = messages.sort(byStoredTime).splice(fittingCount(messages, limit))
      for (const message of deferred.reverse()) positions.set(message.log, message.offset)
      hasMore ||= isMore || deferred.length > 0
      await this.#share.enter()
    }
    return { messages, next: hasMore ? encodePositions(positions) : undefined }
  }

  /** Drops the unavailable logs that hold no topic of the filters. */
  async #withoutUnrelatedOutages(logs: readonly LogId[], filters: readonly string[]): Promise<readonly LogId[]> {
    const unrelated = new Set(logs.filter((log) => this.#store.isUnavailable(log)))
    for (const filter of filters) {
      if (unrelated.size === 0) break
      for (const { id } of this.#store.logsOf(filter)) unrelated.delete(id)
      await this.#share.enter()
    }
    return logs.filter((log) => !unrelated.has(log))
  }

  async #rangesOf({ session, subscriptions, cursors }: StoredSession): Promise<readonly BacklogRange[]> {
    await this.#share.enter()
    const durable = new FilterList(subscriptions.filter(({ filter, qos }) => qos > 0 && !isShared(filter)))
    const filters = durable.items.map(({ filter }) => filter)
    if (filters.length === 0) return []
    const matching = this.#store.logs().flatMap(({ id, topic }) => (topic === undefined || durable.first(topic) !== undefined ? [id] : []))
    const logs = await this.#withoutUnrelatedOutages(matching, filters)
    const nowMs = expiryTime(this.#clock)
    const cursorsByLog = new Map(cursors.map((cursor) => [cursor.log, cursor]))
    return logs.map((log) => {
      const cursor = cursorsByLog.get(log)
      const startOf = (subscription: Subscription): Position =>
        Math.max(positionOf(subscription, cursor) ?? 0, startPositionIn(subscription.since, log))
      const includes = ({ topic, record: { expiryMs, position, publisher } }: PageReader): boolean =>
        !hasExpired(this.#clock, nowMs, expiryMs) &&
        durable.all(topic).some((subscription) => position >= startOf(subscription) && !(subscription.noLocal && publisher === session.uid))
      const from = durable.items.reduce((first, subscription) => Math.min(first, startOf(subscription)), Number.POSITIVE_INFINITY)
      return { log, from, filters, includes }
    })
  }
}
