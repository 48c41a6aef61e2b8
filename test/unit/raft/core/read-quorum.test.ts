// SPDX-License-Identifier: Apache-2.0
// When a follower's read needs no heartbeat round (R28).
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Leadership } from '../../../../src/raft/core/leader/leadership.ts'
import { Replication } from '../../../../src/raft/core/leader/replication.ts'
import { RaftLog } from '../../../../src/raft/core/log.ts'
import { Membership } from '../../../../src/raft/core/membership.ts'
import { CONF_NONE, type ConfState } from '../../../../src/raft/core/message.ts'
import { Outbox } from '../../../../src/raft/core/outbox.ts'
import { Election } from '../../../../src/raft/core/vote/election.ts'
import { TIMING, WIDE_LIMITS } from './replica.ts'

/** Node 1 leads term 2, and has committed its first entry unless `isNew`. */
function lead(conf: Partial<ConfState>, isNew = false) {
  const start = { index: 1, term: 1, conf: { ...CONF_NONE, ...conf } }
  const log = new RaftLog({ stable: { term: () => 1 }, start, lastIndex: 1, commit: 1, applied: 1 })
  const shared = { node: 1, log, membership: new Membership(1, start, 1, []), outbox: new Outbox() }
  const replication = new Replication({ ...shared, limits: WIDE_LIMITS, skipsAhead: () => false })
  const leadership = new Leadership({ ...shared, replication, election: new Election(1, 2, 1, () => 10, undefined), timing: TIMING })
  replication.begin(2)
  log.append(2, 'empty', Buffer.alloc(0))
  if (!isNew) log.commitTo(2)
  return { leadership, replication }
}

const THREE = { voters: [1, 2, 3] }

test('only a voter and its leader that form a quorum confirm a read', () => {
  const { leadership } = lead({ ...THREE, learners: [4] })
  assert.deepEqual(
    [2, 3, 4, 5].map((node) => leadership.isReadQuorumWith(node)),
    [true, true, false, false],
  )
  assert.equal(lead({ voters: [1, 2, 3, 4] }).leadership.isReadQuorumWith(2), false)
})

test('they do not before the first commit of the term, during a membership change, or after the follower has lost its log', () => {
  const [changing, lost] = [lead(THREE), lead(THREE)]
  changing.leadership.appendConf([{ kind: 'addLearner', node: 4 }])
  lost.replication.progress(2)?.markLogLost()
  assert.deepEqual(
    [lead(THREE, true), changing, lost].map(({ leadership }) => leadership.isReadQuorumWith(2)),
    [false, false, false],
  )
})
