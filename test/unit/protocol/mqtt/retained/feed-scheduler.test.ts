// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FeedScheduler } from '../../../../../src/protocol/mqtt/retained/feed-scheduler.ts'

test('a client with many filters does not hold up the retained messages of another one', async () => {
  const turns = new FeedScheduler()
  const order: string[] = []
  const greedy = { name: 'greedy' }
  const modest = { name: 'modest' }
  const feed = async (owner: { readonly name: string }): Promise<void> => {
    await turns.enter(owner)
    order.push(owner.name)
    await null
    turns.leave()
  }
  const feeds = Array.from({ length: 1000 }, () => feed(greedy))
  feeds.push(feed(modest))
  await Promise.all(feeds)
  assert.equal(order.length, 1001)
  assert.ok(order.indexOf('modest') < 5, `its turn was number ${order.indexOf('modest')}`)
})
