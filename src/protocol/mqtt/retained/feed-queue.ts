// SPDX-License-Identifier: Apache-2.0
// Which feeds of one session read. A client may have thousands of filters and room for twenty messages: if all of them went on whenever there is room, each would read its
// message hundreds of times.

/** Feeds of a session that read at the same time. */
const READING_MAX = 64

export class FeedQueue<Feed extends { resume(): void }> {
  /** In the order in which they are to go on. */
  readonly #waiting = new Set<Feed>()
  /** Stands before the first that waits. A new iterator would have to step over the places of all that were taken out. */
  readonly #next = this.#waiting.values()
  readonly #reading = new Set<Feed>()
  #hasRoom = false

  get isEmpty(): boolean {
    return this.#waiting.size + this.#reading.size === 0
  }

  /** Call `resume` when it may begin. */
  add(feed: Feed): void {
    this.#waiting.add(feed)
  }

  /** The client has room, or may have. */
  resume(): void {
    this.#hasRoom = true
    this.proceed()
  }

  /** The client had no room for a message of the feed. No further feed begins until `resume`. */
  paused(feed: Feed): void {
    this.#reading.delete(feed)
    this.#waiting.add(feed)
    this.#hasRoom = false
  }

  /** The feed is done or closed. Call `proceed` for another one to take its place. */
  remove(feed: Feed): void {
    this.#waiting.delete(feed)
    this.#reading.delete(feed)
  }

  /** Lets as many begin as may, unless the client has no room. */
  proceed(): void {
    while (this.#hasRoom && this.#waiting.size > 0 && this.#reading.size < READING_MAX) {
      const feed = this.#next.next().value as Feed
      this.#waiting.delete(feed)
      this.#reading.add(feed)
      feed.resume()
    }
  }
}
