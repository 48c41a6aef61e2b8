// SPDX-License-Identifier: Apache-2.0
// The feeds of one session: each comes to its end, and a client with little room costs no more reads than it has filters.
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
  /** Ends the reads that are under way, and those that follow from them. */
  const take = (roomMax: number): void => {
    let room = roomMax
    for (let feed = reading.shift(); feed !== undefined; feed = reading.shift()) {
      if (room-- <= 0) queue.paused(feed)
      else {
        sent.push(feed.number)
        queue.remove(feed)
        queue.proceed()
      }
    }
  }
  return { queue, feeds, reading, sent, take, reads: () => reads }
}

it('nothing is read before the first resume, and then by some feeds at a time, in the order of their filters', () => {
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

it('with room for twenty messages at a time, ten times the filters take ten times the reads', () => {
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

it('feeds that are removed one after the other do not begin to read on their way out', () => {
  const { queue, feeds, reads } = sessionWith(1000)
  queue.resume()
  for (const feed of feeds.slice(0, -1)) queue.remove(feed)
  assert.equal(reads(), 64)
  queue.proceed()
  assert.equal(reads(), 65)
})
