// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { LiveFeed } from '#base/async/live-feed'

function feedOf(sizeMax: number) {
  const closed: string[] = []
  const feed = new LiveFeed<number, string>({
    sizeMax,
    show: String,
    showLost: (count) => `lost ${count}`,
    closed: () => closed.push('closed'),
  })
  const read = async (count: number): Promise<readonly string[]> => {
    const values: string[] = []
    while (values.length < count) values.push((await feed.next()).value ?? 'end')
    return values
  }
  return { feed, read, closed }
}

describe('LiveFeed', () => {
  it('delivers each value immediately to a waiting reader', async () => {
    const { feed, read } = feedOf(2)
    for (const value of [1, 2, 3, 4]) {
      const next = read(1)
      feed.push(value)
      assert.deepEqual(await next, [String(value)])
    }
  })

  it('buffers up to its capacity, and replaces dropped values with their count', async () => {
    const { feed, read } = feedOf(4)
    for (let value = 1; value <= 9; value++) feed.push(value)
    assert.deepEqual(await read(2), ['1', '2'])
    feed.push(10)
    assert.deepEqual(await read(1), ['3'])
    feed.push(11)
    feed.push(12)
    assert.deepEqual(await read(4), ['4', 'lost 6', '11', '12'])
    for (let value = 1; value <= 6; value++) feed.push(value)
    assert.deepEqual(await read(5), ['1', '2', '3', '4', 'lost 2'], 'also when nothing follows')
  })

  it('ends after the last value, and at once for a reader that leaves while it waits', async () => {
    const ended = feedOf(4)
    ended.feed.push(1)
    ended.feed.end()
    ended.feed.push(2)
    assert.deepEqual(await ended.read(3), ['1', 'end', 'end'])
    assert.deepEqual(ended.closed, ['closed'])
    const left = feedOf(4)
    const waiting = left.feed.next()
    await left.feed.return()
    assert.equal((await waiting).done, true)
    assert.deepEqual(left.closed, ['closed'])
  })
})
