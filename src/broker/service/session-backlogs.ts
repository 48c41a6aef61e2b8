// SPDX-License-Identifier: Apache-2.0
// Counts and lists the messages queued for a session. A session has no queue of its own, so they are read from the logs, starting at its
// saved cursors. Reading changes nothing.
import { LoopShare } from '#base/async/loop-share'
import { FilterList } from '#base/collection/filter-list'
import { type Clock, expiryTime } from '#base/port/clock'
import type { LogBacklog, QueuedPage } from '#contract/client/directory/session-directory'
import type { Position } from '#contract/client/engine-client'
import type { StoredSession } from '#contract/client/meta-client'
import type { PageReader } from '#contract/client/page-reader'
import type { Subscription } from '#contract/record/session'
import { isShared, type ShardStore, startPositionIn } from '#messaging'
import { type BacklogRange, countBacklog, scanBacklog } from './log-backlog.ts'
import { byStoredTime, decodePositions, type Entry, encodePositions, entryOf, fittingCount, type Positions } from './message-page.ts'

const COUNTED_PER_LOG_MAX = 10_000
const SUMMARY_MESSAGES_MAX = 1000
/** Per summary, and per log for a page of messages. */
const READ_BYTES_MAX = 4 * 1024 * 1024

type Store = Pick<ShardStore, 'logs' | 'describe' | 'extent' | 'read' | 'refreshExtents'>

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
    const backlog: LogBacklog[] = []
    for (const range of await this.#rangesOf(stored)) backlog.push(await countBacklog(this.#store, range, COUNTED_PER_LOG_MAX))
    return backlog.filter(({ messages }) => messages > 0)
  }

  /** A count that is cheap enough for every row of a list: its limits apply to all logs together. */
  async summarize(stored: StoredSession): Promise<readonly LogBacklog[]> {
    const backlog: LogBacklog[] = []
    const budget = { bytes: READ_BYTES_MAX }
    let remaining = SUMMARY_MESSAGES_MAX
    for (const range of await this.#rangesOf(stored)) {
      const counted = await countBacklog(this.#store, range, remaining, budget)
      if (counted.messages > 0 || counted.isMore) backlog.push(counted)
      if (counted.isMore) break
      remaining -= counted.messages
    }
    return backlog
  }

  async page(stored: StoredSession, after: string | undefined, limit: number, payloadBytesMax: number): Promise<QueuedPage> {
    const positions: Positions = after === undefined ? new Map() : decodePositions(after)
    const messages: Entry[] = []
    let hasMore = false
    for (const range of await this.#rangesOf(stored)) {
      const { log } = range
      const from = Math.max(range.from, positions.get(log) ?? 0)
      const described = this.#store.describe(log) ?? { id: log }
      const countMax = messages.length + limit
      const { next, isMore } = await scanBacklog(this.#store, { ...range, from }, { bytes: READ_BYTES_MAX }, ({ batch, record }) => {
        if (messages.length === countMax) return false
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

  async #rangesOf({ session, subscriptions, cursors }: StoredSession): Promise<readonly BacklogRange[]> {
    await this.#share.enter()
    const owed = new FilterList(subscriptions.filter(({ filter, qos }) => qos > 0 && !isShared(filter)))
    const filters = owed.items.map(({ filter }) => filter)
    if (filters.length === 0) return []
    const logs = this.#store.logs().flatMap(({ id, topic }) => (topic === undefined || owed.first(topic) !== undefined ? [id] : []))
    await this.#store.refreshExtents?.(logs)
    const nowMs = expiryTime(this.#clock)
    const cursorsByLog = new Map(cursors.map((cursor) => [cursor.log, cursor]))
    return logs.map((log) => {
      const cursor = cursorsByLog.get(log)
      const startOf = ({ filter, since }: Subscription): Position =>
        cursor?.replays?.find((replay) => replay.filter === filter)?.next ?? Math.max(cursor?.next ?? 0, startPositionIn(since, log))
      const includes = ({ topic, record: { expiryMs, position, publisher } }: PageReader): boolean =>
        (expiryMs === 0 || expiryMs > nowMs) &&
        owed.all(topic).some((subscription) => position >= startOf(subscription) && !(subscription.noLocal && publisher === session.uid))
      const from = owed.items.reduce((first, subscription) => Math.min(first, startOf(subscription)), Number.POSITIVE_INFINITY)
      return { log, from, filters, includes }
    })
  }
}
