// SPDX-License-Identifier: Apache-2.0
// How a feed client chooses its source. Node 1 leads the log from another zone, and node 2 is a follower in the client's zone.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asOneBuffer } from '#base/binary/gathered'
import type { DuplexListener, RpcClient } from '#contract/client/cluster/rpc'
import { FeedClient } from '../../../../../src/engine/cluster/feed/feed-client.ts'
import { decodeFeedRequest, encodeFeedEvent, FEED_TICK_MS, type FeedEvent } from '../../../../../src/engine/cluster/feed/feed-wire.ts'
import { RemoteLog } from '../../../../../src/engine/cluster/feed/remote-log.ts'
import type { LocalFilters } from '../../../../../src/engine/cluster/local-filters.ts'
import { ManualClock } from '../../../raft/log/manual-clock.ts'

const [LEADER, NEAR, LOG] = [1, 2, 0]

function setUp() {
  const clock = new ManualClock()
  const near = { isUp: true, isFull: true, hearsLeader: true, isLagging: false }
  const hosts = new Map<number, { readonly listener: DuplexListener; cursor?: number | undefined; told?: string }>()
  const duplex: RpcClient['duplex'] = (node, _call, listener) => {
    hosts.set(node, { listener })
    const write = (frame: Parameters<typeof asOneBuffer>[0]): boolean => {
      const request = decodeFeedRequest(Buffer.from(asOneBuffer(frame)))
      hosts.set(node, { listener, cursor: request.kind === 'follow' ? request.cursor : undefined })
      return true
    }
    return { write, end: () => {}, pause: () => {}, resume: () => {} }
  }
  const feed = new FeedClient({ duplex }, clock, {
    node: 9,
    filters: { watch: () => {}, all: () => [] } as unknown as LocalFilters,
    hostsOf: () => [3, LEADER, NEAR],
    zone: { includes: (node) => node === NEAR, laggingOf: () => (near.isLagging ? [NEAR] : []) },
  })
  feed.follow(new RemoteLog(LOG, { onCommitted: () => {}, onGrown: () => {} }))
  const stateAt = (node: number, cursor: number): FeedEvent => {
    if (node === NEAR && !near.isFull) return { kind: 'refused', cursor }
    return { kind: 'state', cursor, state: { first: 0, leader: node === NEAR && !near.hearsLeader ? 0 : LEADER, voters: [1, 2, 3] } }
  }
  /** Returns the host that served reads in each tick: 0 if none in this zone did. */
  const pass = (ms: number): readonly number[] =>
    Array.from({ length: ms / FEED_TICK_MS }, () => {
      clock.advance(FEED_TICK_MS)
      for (const [node, host] of hosts) {
        if (node === NEAR && !near.isUp) continue
        const send = (event: FeedEvent): void => host.listener.onMessage(Buffer.from(asOneBuffer(encodeFeedEvent(event))))
        send({ kind: 'progress', advances: [] })
        const state = host.cursor === undefined ? undefined : stateAt(node, host.cursor)
        if (state !== undefined && JSON.stringify(state) !== host.told) send(state)
        host.told = JSON.stringify(state)
      }
      return feed.nearSourceOf(LOG) ?? 0
    })
  return { feed, near, pass }
}

for (const [trouble, change] of Object.entries({
  'is silent': { isUp: false },
  'is still backfilling': { isFull: false },
  'does not hear its leader': { hearsLeader: false },
  'lags behind': { isLagging: true },
})) {
  test(`the feed takes the log from its leader while the follower in its zone ${trouble}`, () => {
    const { feed, near, pass } = setUp()
    const healthy = { ...near }
    assert.equal(pass(1_000).at(-1), NEAR)
    Object.assign(near, change)
    pass(4_000)
    assert.equal(feed.sourceOf(LOG), LEADER)
    assert.ok(!pass(20_000).includes(NEAR), 'no read goes to the follower')
    Object.assign(near, healthy)
    pass(10_000)
    assert.ok(
      pass(10_000).every((host) => host === NEAR),
      'the feed returns to its zone and stays there',
    )
  })
}
