// SPDX-License-Identifier: Apache-2.0
// Delivers retained messages to a session's new subscriptions, with one `RetainedFeed` per subscription.
// In a persistent session, an unfinished feed continues on the next connection.
import { LazyMap } from '#base/collection/lazy-map'
import { slicesOf } from '#base/collection/slices'
import type { Subscription } from '#contract/record/session'
import type { MqttContext } from '../context.ts'
import { FeedQueue } from '../retained/feed-queue.ts'
import type { RetainedFeed } from '../retained/retained-feed.ts'
import { TouchedTopics } from '../retained/touched-topics.ts'
import { COMMIT_FILTERS_MAX, storedForm } from './stored-subscription.ts'

/** The session that the feeds belong to. */
interface FeedOwner {
  readonly isOnDisk: boolean
  readonly epoch: number
  readonly record: { readonly tenant: string; readonly clientId: string }
  failed(error: unknown): void
}

export class SessionFeeds {
  readonly #context: Pick<MqttContext, 'meta' | 'durableLogs'>
  readonly #owner: FeedOwner
  /** By filter. */
  readonly #feeds = new LazyMap<string, RetainedFeed>()
  /** Undefined while there is no feed, as for most of a session's life. */
  #queue: FeedQueue<RetainedFeed> | undefined
  /** Undefined while there is no feed. */
  #touched: TouchedTopics | undefined

  constructor(context: Pick<MqttContext, 'meta' | 'durableLogs'>, owner: FeedOwner) {
    this.#context = context
    this.#owner = owner
  }

  /** Registers feeds, which send nothing until queued. Call in the event-loop turn in which their subscriptions become live. */
  add(feeds: readonly RetainedFeed[]): void {
    for (const feed of feeds) {
      this.#touched ??= new TouchedTopics()
      feed.watch(this.#touched)
      this.#feeds.set(feed.filter, feed)
    }
  }

  /** Feeds that were added begin to send with the next `resume`. */
  queue(feeds: readonly RetainedFeed[]): void {
    for (const feed of feeds) {
      if (feed.isClosed) continue
      this.#queue ??= new FeedQueue()
      this.#queue.add(feed)
    }
  }

  /** Stops the feed of a removed or replaced subscription. No other feed starts until `resume`, since it may be stopped next. */
  stop(filter: string): void {
    const feed = this.#feeds.get(filter)
    if (feed === undefined) return
    feed.close()
    this.#remove(feed)
  }

  /** A retained message was delivered live. */
  touch(topic: string): void {
    this.#touched?.touch(topic)
  }

  resume(): void {
    this.#queue?.resume()
  }

  paused(feed: RetainedFeed): void {
    this.#queue?.paused(feed)
  }

  done(feed: RetainedFeed): void {
    this.#remove(feed)
    this.#queue?.proceed()
    if (feed.continued && this.#owner.isOnDisk) void this.#save([feed.subscription])
  }

  /** The subscription with the progress of its feed, if that is unfinished. */
  unfinished(subscription: Subscription): Subscription {
    const retainedAfter = this.#feeds.get(subscription.filter)?.unfinished.retainedAfter
    return retainedAfter === undefined ? subscription : { ...subscription, retainedAfter }
  }

  /** Stops all feeds, and saves their progress if the session is on disk. */
  async close(): Promise<void> {
    const feeds = [...this.#feeds.values()]
    this.#feeds.clear()
    this.#queue = undefined
    this.#touched = undefined
    for (const feed of feeds) feed.close()
    if (!this.#owner.isOnDisk) return
    for (const slice of slicesOf(feeds, COMMIT_FILTERS_MAX)) if (!(await this.#save(slice.map((feed) => feed.unfinished)))) return
  }

  #remove(feed: RetainedFeed): void {
    // A SUBSCRIBE that names a filter twice has two feeds for it [MQTT-3.8.4-5].
    if (this.#feeds.get(feed.filter) === feed) this.#feeds.delete(feed.filter)
    this.#queue?.remove(feed)
    if (this.#queue?.isEmpty === true) this.#queue = undefined
    if (this.#queue === undefined && this.#feeds.size === 0) this.#touched = undefined
  }

  /** False when the session was fenced or the write failed. */
  async #save(subscriptions: readonly Subscription[]): Promise<boolean> {
    const { tenant, clientId } = this.#owner.record
    const { meta, durableLogs } = this.#context
    try {
      const written = await meta.subscribe(
        { tenant, clientId },
        this.#owner.epoch,
        subscriptions.map((subscription) => storedForm(durableLogs, subscription)),
      )
      return written.kind !== 'fenced'
    } catch (error) {
      this.#owner.failed(error)
      return false
    }
  }
}
