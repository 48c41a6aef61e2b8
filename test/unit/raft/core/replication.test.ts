// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Progress } from '../../../../src/raft/core/leader/progress.ts'
import { Replication } from '../../../../src/raft/core/leader/replication.ts'
import { RaftLog } from '../../../../src/raft/core/log.ts'
import { Membership } from '../../../../src/raft/core/membership.ts'
import { CONF_NONE } from '../../../../src/raft/core/message.ts'
import { Outbox } from '../../../../src/raft/core/outbox.ts'
import { WIDE_LIMITS } from './replica.ts'

const LIMITS = { inflightMessagesMax: 2, inflightBytesMax: 1000 }

/** Entries 1 and 2 of term 1, and entry 3 of term 4, led by node 1 of three in term 4. */
function lead(): { readonly log: RaftLog; readonly replication: Replication } {
  const start = { index: 0, term: 0, conf: { ...CONF_NONE, voters: [1, 2, 3] } }
  const log = new RaftLog({ stable: { term: () => 1 }, start, lastIndex: 2, commit: 0, applied: 0 })
  log.append(4, 'empty', Buffer.alloc(0))
  const membership = new Membership(1, start, 0, [])
  const replication = new Replication({ node: 1, log, membership, outbox: new Outbox(), limits: WIDE_LIMITS, skipsAhead: () => false })
  replication.begin(4)
  return { log, replication }
}

test('entries of an older term are committed only by one of this term above them (R20, figure 8)', () => {
  const { log, replication } = lead()
  assert.equal(replication.acknowledge(1, 2), false)
  assert.equal(replication.acknowledge(2, 2), false, 'a majority has entry 2, but it is of term 1')
  assert.equal(replication.acknowledge(1, 3), false)
  assert.equal(replication.acknowledge(2, 3), true)
  assert.equal(log.commit, 3)
})

test('a new leader term resets follower progress', () => {
  const { log, replication } = lead()
  replication.acknowledge(2, 3)
  replication.begin(4)
  assert.equal(replication.acknowledge(1, 3), false)
  assert.equal(log.commit, 0)
})

test('D-203: applied entries stay in memory until all members have acknowledged them', () => {
  const { log, replication } = lead()
  const heldFrom = (): number => {
    log.keepTrailing(1000, replication.firstUnacknowledged)
    return log.firstInMemory
  }
  assert.equal(heldFrom(), 3)
  log.takeUnsubmitted()
  log.stableTo(3, 4)
  for (const node of [1, 2]) replication.acknowledge(node, 3)
  log.appliedTo(3)
  assert.equal(heldFrom(), 3)
  replication.acknowledge(3, 3)
  assert.equal(heldFrom(), 4)
})

test('acknowledgements from non-members do not count', () => {
  const { log, replication } = lead()
  replication.acknowledge(1, 3)
  assert.equal(replication.acknowledge(9, 3), false)
  assert.equal(log.commit, 0)
})

test("an acknowledgement beyond the leader's log is not accepted", () => {
  const { replication } = lead()
  assert.throws(() => replication.acknowledge(2, 4), /does not have/)
})

test('an acknowledgement that is late or repeated does not move progress back', () => {
  const progress = new Progress(3)
  assert.equal(progress.acknowledge(5), true)
  assert.equal(progress.acknowledge(5), false)
  assert.equal(progress.acknowledge(4), false)
  assert.deepEqual([progress.match, progress.next], [5, 6])
})

test('an acknowledgement below what was sent leaves the next entry to send where it is', () => {
  const progress = new Progress(9)
  progress.acknowledge(2)
  assert.deepEqual([progress.match, progress.next], [2, 9])
})

test('one probe is in flight at a time, and is resent when the replica responds (R23)', () => {
  const progress = new Progress(5)
  assert.equal(progress.isPaused, false)
  progress.sent(0, 0, 0)
  assert.equal(progress.isPaused, true)
  progress.resume(9)
  assert.equal(progress.isPaused, false)
})

test('the in-flight window is bounded in messages and bytes, and acknowledgements free it (R9)', () => {
  const progress = new Progress(1)
  progress.replicate()
  progress.sent(2, 100, 0)
  assert.equal(progress.isFull(LIMITS), false)
  progress.sent(1, 100, 0)
  assert.equal(progress.isFull(LIMITS), true)
  progress.acknowledge(2)
  assert.equal(progress.isFull(LIMITS), false)
  progress.sent(1, 1000, 0)
  assert.equal(progress.isFull(LIMITS), true)
})

test('a responsive replica is still sent a message when its window is full, since the window may have been lost (R23)', () => {
  const progress = new Progress(1)
  progress.replicate()
  progress.sent(2, 100, 0)
  progress.sent(1, 100, 0)
  assert.equal(progress.needsEmptyAppend(0), false)
  progress.resume(3)
  assert.equal(progress.needsEmptyAppend(0), true)
})

test('only the rejection of a message sent after an acknowledgement proves that the replica lost entries (R46)', () => {
  const progress = new Progress(1)
  progress.acknowledge(5, 7)
  assert.equal(progress.provesLogLoss(2, 7), false, 'the request was on its way when the entries were stored')
  assert.equal(progress.provesLogLoss(5, 8), false)
  assert.equal(progress.provesLogLoss(4, 8), true)
})

test('a broker node gets an entry together with its commit, unless much is uncommitted', () => {
  const broker = 65_537
  const start = { index: 0, term: 0, conf: { ...CONF_NONE, voters: [1], learners: [2, broker] } }
  const log = new RaftLog({ stable: { term: () => 1 }, start, lastIndex: 2, commit: 2, applied: 0 })
  const outbox = new Outbox()
  const limits = { ...WIDE_LIMITS, messageBytesMax: 1000 }
  const replication = new Replication({
    node: 1,
    log,
    membership: new Membership(1, start, 0, []),
    outbox,
    limits,
    skipsAhead: () => false,
  })
  const sent = (): readonly string[] => {
    replication.flush()
    const { messages } = outbox.take()
    return messages.map((one) =>
      one.kind === 'appendRequest' ? `${one.to}: [${one.entries.map(({ index }) => index)}] ${one.commit}` : '',
    )
  }
  replication.begin(4)
  for (const node of [2, broker]) replication.acknowledge(node, 2)
  sent()
  log.append(4, 'normal', Buffer.alloc(10))
  assert.deepEqual(sent(), ['2: [3] 2'])
  replication.acknowledge(1, 3)
  assert.deepEqual(sent(), ['2: [] 3', '65537: [3] 3'])
  log.append(4, 'normal', Buffer.alloc(2000))
  assert.deepEqual(sent(), ['2: [4] 3', '65537: [4] 3'])
})
