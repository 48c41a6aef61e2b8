// SPDX-License-Identifier: Apache-2.0
// A session's retained-message feeds: all complete, and a client with a small window needs at most one read per filter.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FeedQueue } from '../../../../../src/protocol/mqtt/retained/feed-queue.ts'

/** Each feed has one message. */
function sessionWith(feedCount: number) {
  const reading: Feed[] = []
  const sent: number[] = []
  let reads = 0
  class Feed {
    readonly number: number

    constructor(number: number) {
      this.number = number
    }

    resume(): void {
      reads++
      reading.push(this)
    }
  }
  const queue = new FeedQueue<Feed>()
  const feeds = Array.from({ length: feedCount }, (_, number) => new Feed(number))
  for (const feed of feeds) queue.add(feed)
  /** Completes the pending reads and any that they trigger. */
  const take = (capacityMax: number): void => {
    let capacity = capacityMax
    for (let feed = reading.shift(); feed !== undefined; feed = reading.shift()) {
      if (capacity-- <= 0) queue.paused(feed)
      else {
        sent.push(feed.number)
        queue.remove(feed)
        queue.proceed()
      }
    }
  }
  return { queue, feeds, reading, sent, take, reads: () => reads }
}

it('reads start at the first resume, a few feeds at a time, in filter order', () => {
  const { queue, feeds, reading, sent, take } = sessionWith(1000)
  queue.remove(feeds[500] as (typeof feeds)[number])
  assert.equal(reading.length, 0)
  queue.resume()
  queue.resume()
  assert.equal(reading.length, 64)
  take(Number.POSITIVE_INFINITY)
  assert.deepEqual(
    sent,
    feeds.map(({ number }) => number).filter((number) => number !== 500),
  )
  assert.ok(queue.isEmpty)
})

it('with a window of twenty messages, reads grow linearly with the number of filters', () => {
  const readsOf = (feedCount: number): number => {
    const { queue, sent, take, reads } = sessionWith(feedCount)
    while (!queue.isEmpty) {
      queue.resume()
      take(20)
    }
    assert.equal(new Set(sent).size, feedCount)
    assert.equal(sent.length, feedCount)
    return reads()
  }
  assert.ok(readsOf(20_000) < 11 * readsOf(2000))
})

it('removing feeds one by one starts no reads for them', () => {
  const { queue, feeds, reads } = sessionWith(1000)
  queue.resume()
  for (const feed of feeds.slice(0, -1)) queue.remove(feed)
  assert.equal(reads(), 64)
  queue.proceed()
  assert.equal(reads(), 65)
})
