// SPDX-License-Identifier: Apache-2.0
// Sends a new subscription the retained messages that match it, page by page, as fast as the client takes them (D10).
//
// There are no gaps or reorderings, because the subscription is live before the first page is read. A value is skipped if its record
// is delivered live (it is at or past `since`, or in a newer log), or if its topic had a live message while the feed ran.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Clock, expiryTime } from '#base/port/clock'
import { hasWildcard } from '#base/topic-filter'
import type { LogPosition } from '#contract/client/engine-client'
import type { MetaClient, RetainedReader, RetainedValue } from '#contract/client/meta-client'
import { startIn } from '#contract/record/positions'
import type { Subscription } from '#contract/record/session'
import { type LogSet, type ShardStore, startPositionIn } from '#messaging'
import type { FeedScheduler } from './feed-scheduler.ts'
import type { TouchedTopics } from './touched-topics.ts'

export interface RetainedOutlet {
  /** Sends a retained message. Returns false if the client has no capacity; `resume` follows when it has. */
  offerRetained(subscription: Subscription, value: RetainedValue): boolean
  /** QoS 0 messages are stored for offline sessions. */
  readonly storesQos0: boolean
  /** About how many messages the client can accept now. */
  readonly credit: number
  /** The feed was refused a message, and waits to be resumed. */
  feedPaused(feed: RetainedFeed): void
  feedDone(feed: RetainedFeed): void
  failed(error: unknown): void
}

const PAGE_MAX = 512
const RETRY_MS = 1_000

/** What feeds read from. */
export interface RetainedSource {
  readonly store: Pick<ShardStore, 'retainedUpTo'>
  readonly meta: Pick<MetaClient, 'retainedReader'>
  readonly clock: Clock
  readonly turns: FeedScheduler
  readonly durableLogs: LogSet
}

/** The subscription without its retained feed's progress. */
export function withoutFeed(subscription: Subscription): Subscription {
  if (subscription.retainedAfter === undefined) return subscription
  const { retainedAfter: _, ...plain } = subscription
  return plain
}

export class RetainedFeed {
  readonly #source: RetainedSource
  readonly #outlet: RetainedOutlet
  readonly subscription: Subscription
  /** The feed continues one from an earlier connection. */
  readonly continued: boolean
  readonly #since: readonly LogPosition[]
  /** The filter has no wildcard. */
  readonly #isOneTopic: boolean
  #touched: TouchedTopics | undefined
  /** Messages that `#touched` had counted before this feed. */
  #touchedBefore = 0
  /** The last topic that was sent; '' before the first one. */
  #after: string
  #viewed = false
  #running = false
  #closed = false

  /**
   * The feed starts after the subscription's `retainedAfter`, if set. `since` is the end of each matching durable log when the
   * subscription went live, ordered by log.
   */
  constructor(source: RetainedSource, outlet: RetainedOutlet, subscription: Subscription, since: readonly LogPosition[]) {
    this.#source = source
    this.#outlet = outlet
    const { retainedAfter, filter } = subscription
    this.subscription = withoutFeed(subscription)
    this.#isOneTopic = !hasWildcard(filter)
    this.continued = retainedAfter !== undefined
    this.#after = retainedAfter ?? ''
    this.#since = since
  }

  get filter(): string {
    return this.subscription.filter
  }

  /** The subscription with this feed's progress, for storing. */
  get unfinished(): Subscription {
    return { ...this.subscription, retainedAfter: this.#after }
  }

  get isClosed(): boolean {
    return this.#closed
  }

  /** The retained value of a topic that is touched from now on is not sent. */
  watch(touched: TouchedTopics): void {
    this.#touched = touched
    this.#touchedBefore = touched.count
  }

  /** Starts the feed, or continues it after a pause. */
  resume(): void {
    if (!this.#running && !this.#closed) void this.#run()
  }

  close(): void {
    this.#closed = true
  }

  async #run(): Promise<void> {
    this.#running = true
    try {
      if (!this.#viewed) {
        // Every record before `since` that is retained must be in the view, or it would be in neither.
        const topic = this.#isOneTopic ? this.filter : undefined
        for (const { log, position } of this.#since) await this.#source.store.retainedUpTo(log, position, topic)
        this.#viewed = true
      }
      const read = await this.#source.meta.retainedReader(this.filter)
      // A single topic needs no turn: the reader bounds how many of those are in memory.
      while (await (this.#isOneTopic ? this.#sendPage(read) : this.#sendPageInTurn(read))) {
        // Each page is read after the previous one was accepted.
      }
    } catch (error) {
      this.#running = false
      // Without a quorum the read is retried, while live delivery continues.
      if (isPlatformError(error) && error.retry !== 'never' && error.code !== ERROR_CODES.stopping)
        this.#source.clock.after(RETRY_MS, () => this.resume())
      else this.#outlet.failed(error)
    }
  }

  async #sendPageInTurn(read: RetainedReader): Promise<boolean> {
    const { turns } = this.#source
    await turns.enter(this.#outlet)
    try {
      return await this.#sendPage(read)
    } finally {
      turns.leave()
    }
  }

  /** Returns false when the feed is finished or paused. */
  async #sendPage(read: RetainedReader): Promise<boolean> {
    if (this.#closed) return false
    const count = Math.min(PAGE_MAX, Math.max(1, this.#outlet.credit))
    const { values, isLast } = await read(this.#after === '' ? undefined : this.#after, count, expiryTime(this.#source.clock))
    if (this.#closed) return false
    for (const value of values) {
      if (!this.#isLive(value) && !this.#outlet.offerRetained(this.subscription, value)) {
        // Cleared first, because `feedPaused` may resume the feed synchronously.
        this.#running = false
        this.#outlet.feedPaused(this)
        return false
      }
      this.#after = value.topic
    }
    if (!isLast) return true
    this.#closed = true
    this.#outlet.feedDone(this)
    return false
  }

  #isLive(value: RetainedValue): boolean {
    const since = startIn(this.#since, value.log)
    // A log that was not there when the subscription became live has only what came after.
    const isLater =
      since === undefined ? this.#source.durableLogs.has(value.log) : since.isPending !== true && value.position >= since.position
    const isTouched = this.#touched?.isTouchedAfter(value.topic, this.#touchedBefore) === true
    return isLater || isTouched || (this.continued && this.#isInBacklog(value))
  }

  /** Whether the value was published after the subscription started, and so is delivered from the session's backlog. */
  #isInBacklog({ log, position, qos }: RetainedValue): boolean {
    const { subscription } = this
    const isKept = Math.min(subscription.qos, qos) > 0 || this.#outlet.storesQos0
    return isKept && this.#source.durableLogs.has(log) && position >= startPositionIn(subscription.since, log)
  }
}
