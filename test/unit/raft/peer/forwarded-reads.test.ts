// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { Forwarder } from '../../../../src/raft/peer/forwarder.ts'
import { PendingProposals } from '../../../../src/raft/pending-proposals.ts'
import type { PeerMessage } from '../../../../src/raft/wire/peer-message.ts'

const [LEADER, NEXT_LEADER] = [1, 2]

function follower(requestsMax = 1000) {
  const sent: { to: number; request: number }[] = []
  const results: (number | string)[] = []
  const send = (to: number, message: PeerMessage) => message.kind === 'readRequest' && sent.push({ to, request: message.request })
  const forwarder = new Forwarder({
    group: 1,
    proposals: new PendingProposals(),
    send,
    congestion: {},
    responseTicks: 3,
    requestsMax,
    firstRequest: 1,
  })
  const read = (count: number, leader = LEADER) => {
    for (let left = count; left > 0; left--) {
      const slot = results.push('pending') - 1
      const settle = (result: number | string) => results.splice(slot, 1, result)
      forwarder.read(leader, { readable: settle, failed: (error) => settle(error.code.name) })
    }
  }
  const respond = (position: number, index: number) => {
    const { to, request } = must(sent[position], 'the request was sent')
    forwarder.onReadResponse(to, { kind: 'readResponse', group: 1, request, outcome: { kind: 'readable', index } })
  }
  return { forwarder, sent, results, read, respond }
}

test('a burst of reads shares requests, and no read uses a request that was sent before it began', () => {
  const { forwarder, sent, results, read, respond } = follower()
  read(500)
  assert.equal(sent.length, 4)
  respond(0, 10)
  read(1)
  assert.equal(sent.length, 5)
  respond(4, 20)
  assert.deepEqual(results, [10, ...Array(3).fill('pending'), ...Array(496).fill(20), 'pending'])
  for (const position of [1, 2, 3, 5]) respond(position, 30)
  assert.deepEqual([results.at(-1), sent.length, forwarder.count], [30, 6, 0])
})

test('unanswered requests to an earlier leader do not delay reads', () => {
  const { sent, results, read, respond } = follower()
  read(5)
  read(1, NEXT_LEADER)
  assert.equal(sent[4]?.to, NEXT_LEADER)
  respond(4, 10)
  assert.deepEqual(results, [...Array(4).fill('pending'), 'not-leader', 10])
})

test('unsent reads count toward the limit, and fail with the others when the leader is unreachable', () => {
  const { forwarder, sent, results, read } = follower(6)
  read(7)
  forwarder.unreachable(LEADER)
  assert.deepEqual(results, [...Array(6).fill('not-leader'), 'proposal-dropped'])
  assert.deepEqual([sent.length, forwarder.count], [4, 0])
})

test('reads that wait behind lost requests are sent when those time out', () => {
  const { forwarder, results, read, respond } = follower()
  read(4)
  forwarder.tick(1)
  read(1)
  for (let ticks = 0; ticks < 3; ticks++) forwarder.tick(1)
  respond(4, 10)
  assert.deepEqual(results, [...Array(4).fill('not-leader'), 10])
})
