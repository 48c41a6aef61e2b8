// SPDX-License-Identifier: Apache-2.0
// Limits how many retained feeds of one session read at once. A client may have thousands of filters and a window of twenty messages;
// if all feeds resumed together, each would read its message hundreds of times.

/** Feeds of a session that read at the same time. */
const READING_MAX = 64

export class FeedQueue<Feed extends { resume(): void }> {
  /** In resume order. */
  readonly #waiting = new Set<Feed>()
  /** A persistent iterator over `#waiting`. A new one would have to skip all deleted slots. */
  readonly #next = this.#waiting.values()
  readonly #reading = new Set<Feed>()
  #hasCapacity = false

  get isEmpty(): boolean {
    return this.#waiting.size + this.#reading.size === 0
  }

  /** The feed starts after the next `resume`. */
  add(feed: Feed): void {
    this.#waiting.add(feed)
  }

  /** Reports that the client may have capacity again. */
  resume(): void {
    this.#hasCapacity = true
    this.proceed()
  }

  /** The client had no capacity for the feed's message. No feed starts until `resume`. */
  paused(feed: Feed): void {
    this.#reading.delete(feed)
    this.#waiting.add(feed)
    this.#hasCapacity = false
  }

  /** The feed is done or closed. Call `proceed` for another one to take its place. */
  remove(feed: Feed): void {
    this.#waiting.delete(feed)
    this.#reading.delete(feed)
  }

  /** Starts waiting feeds up to the limit, if the client has capacity. */
  proceed(): void {
    while (this.#hasCapacity && this.#waiting.size > 0 && this.#reading.size < READING_MAX) {
      const feed = this.#next.next().value as Feed
      this.#waiting.delete(feed)
      this.#reading.add(feed)
      feed.resume()
    }
  }
}
