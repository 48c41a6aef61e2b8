// SPDX-License-Identifier: Apache-2.0
// The retained messages that a session's new subscriptions are still owed. What does not fit into the connection that subscribed goes on in
// the next one: they are QoS 1 and 2 messages like others.
import { LazyMap } from '#base/collection/lazy-map'
import type { Subscription } from '#contract/record/session'
import type { BrokerContext } from '../context.ts'
import { FeedQueue } from '../retained/feed-queue.ts'
import type { RetainedFeed } from '../retained/retained-feed.ts'
import { storedForm } from './stored-subscription.ts'

/** The session that the feeds belong to. */
interface FeedOwner {
  readonly persistent: boolean
  readonly epoch: number
  readonly record: { readonly tenant: string; readonly clientId: string }
  failed(error: unknown): void
}

export class SessionFeeds {
  readonly #context: Pick<BrokerContext, 'meta' | 'durableLogs'>
  readonly #owner: FeedOwner
  /** By filter. */
  readonly #feeds = new LazyMap<string, RetainedFeed>()
  /** Undefined while there is no feed, as for most of a session's life. */
  #queue: FeedQueue<RetainedFeed> | undefined

  constructor(context: Pick<BrokerContext, 'meta' | 'durableLogs'>, owner: FeedOwner) {
    this.#context = context
    this.#owner = owner
  }

  /** Begins to send with the next `resume`. */
  add(feed: RetainedFeed): void {
    this.#feeds.set(feed.filter, feed)
    this.#queue ??= new FeedQueue()
    this.#queue.add(feed)
  }

  /** The subscription is gone, or replaced. */
  stop(filter: string): void {
    const feed = this.#feeds.get(filter)
    if (feed === undefined) return
    feed.close()
    this.#remove(feed)
  }

  /** A retained message was delivered live. */
  touch(topic: string): void {
    for (const feed of this.#feeds.values()) feed.touch(topic)
  }

  resume(): void {
    this.#queue?.resume()
  }

  paused(feed: RetainedFeed): void {
    this.#queue?.paused(feed)
  }

  done(feed: RetainedFeed): void {
    this.#remove(feed)
    if (feed.continued && this.#owner.persistent) void this.#save([feed.subscription])
  }

  /** Stops all; resolves when the session remembers what it is still owed. */
  async close(): Promise<void> {
    const feeds = [...this.#feeds.values()]
    this.#feeds.clear()
    this.#queue = undefined
    const unfinished = feeds.map((feed) => feed.unfinished)
    for (const feed of feeds) feed.close()
    if (unfinished.length > 0 && this.#owner.persistent) await this.#save(unfinished)
  }

  #remove(feed: RetainedFeed): void {
    // A SUBSCRIBE that names a filter twice has two feeds for it [MQTT-3.8.4-5].
    if (this.#feeds.get(feed.filter) === feed) this.#feeds.delete(feed.filter)
    this.#queue?.remove(feed)
    if (this.#queue?.isEmpty === true) this.#queue = undefined
  }

  async #save(subscriptions: readonly Subscription[]): Promise<void> {
    const { tenant, clientId } = this.#owner.record
    const { meta, durableLogs } = this.#context
    try {
      await meta.subscribe(
        { tenant, clientId },
        this.#owner.epoch,
        subscriptions.map((subscription) => storedForm(durableLogs, subscription)),
      )
    } catch (error) {
      this.#owner.failed(error)
    }
  }
}
