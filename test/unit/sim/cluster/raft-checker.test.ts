// SPDX-License-Identifier: Apache-2.0
// Each invariant is shown to be able to fail.
import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import type { Entry, GroupStatus, HardState, LogIndex, NodeId, Term } from '#raft'
import { type Invariant, InvariantBroken, RaftChecker } from '../../../sim/cluster/checker/raft-checker.ts'

const CONF = { voters: [1, 2, 3], learners: [], outgoing: [], learnersNext: [] }
const START = { index: 0, term: 0, conf: CONF }

const entry = (index: LogIndex, term: Term, text = 'x', kind: Entry['kind'] = 'normal'): Entry => ({
  index,
  term,
  kind,
  data: Buffer.from(text),
})

const status = (role: GroupStatus['role'], term: Term, commit: LogIndex, lastIndex = commit): GroupStatus => ({
  id: 1,
  role,
  term,
  leader: 0,
  absent: [],
  commit,
  applied: commit,
  lastIndex,
  conf: CONF,
})

const breaks = (invariant: Invariant, act: () => void): void =>
  assert.throws(act, (error) => error instanceof InvariantBroken && error.checker === invariant)

describe('the invariants of a group', () => {
  let checker: RaftChecker
  const write = (node: NodeId, entries: readonly Entry[], hardState?: HardState): void =>
    checker.written(node, hardState === undefined ? { group: 1, entries } : { group: 1, entries, hardState })
  const elect = (leader: NodeId, term: Term, voters = [1, 3]): void => {
    for (const node of voters) write(node, [], { term, vote: leader, commit: 0 })
  }

  beforeEach(() => {
    checker = new RaftChecker(1)
    for (const node of [...CONF.voters, 4]) {
      checker.written(node, { group: 1, entries: [], hardState: { term: 1, vote: 0, commit: 0 }, start: START })
    }
  })

  it('a term has one leader', () => {
    elect(1, 2)
    checker.status(1, 1, status('leader', 2, 0))
    assert.throws(() => checker.status(2, 1, status('leader', 2, 0)), /election safety: .* both led/)
  })

  it('a leader needs durable votes of a quorum, or later terms in their place (R12)', () => {
    elect(1, 2, [1])
    write(2, [], { term: 2, vote: 0, commit: 0 })
    breaks('election safety', () => checker.status(1, 1, status('leader', 2, 0)))
    write(2, [], { term: 3, vote: 0, commit: 0 })
    checker.status(1, 2, status('leader', 2, 0))
  })

  it('a replica votes once in a term', () => {
    write(1, [], { term: 2, vote: 2, commit: 0 })
    breaks('monotonic', () => write(1, [], { term: 2, vote: 3, commit: 0 }))
  })

  it('the term does not go back', () => {
    checker.status(1, 1, status('follower', 5, 0))
    breaks('monotonic', () => checker.status(1, 1, status('follower', 4, 0)))
  })

  it('the commit index does not go back in a process, and may after a restart', () => {
    for (const node of [1, 2]) write(node, [entry(1, 1), entry(2, 1)])
    elect(1, 1)
    checker.status(1, 1, status('leader', 1, 2))
    checker.status(1, 2, status('follower', 1, 1))
    breaks('monotonic', () => checker.status(1, 2, status('follower', 1, 0)))
  })

  it('only a commit index may be written without a sync (R5)', () => {
    checker.deferred(1, { group: 1, entries: [], hardState: { term: 1, vote: 0, commit: 5 } })
    breaks('durability', () => checker.deferred(1, { group: 1, entries: [], hardState: { term: 1, vote: 2, commit: 0 } }))
    breaks('durability', () => checker.deferred(1, { group: 1, entries: [], hardState: { term: 2, vote: 0, commit: 0 } }))
    breaks('durability', () => checker.deferred(1, { group: 1, entries: [entry(1, 1)] }))
  })

  it('a vote survives a restart', () => {
    write(1, [], { term: 2, vote: 2, commit: 0 })
    const recovered = { group: 1, hardState: { term: 2, vote: 0, commit: 0 }, start: START, lastIndex: 0, confEntries: [] }
    breaks('monotonic', () => checker.opened(1, recovered, () => undefined))
  })

  it('a synced entry survives a restart', () => {
    write(1, [entry(1, 1), entry(2, 1)])
    const recovered = { group: 1, hardState: { term: 1, vote: 0, commit: 0 }, start: START, lastIndex: 1, confEntries: [] }
    breaks('durability', () => checker.opened(1, recovered, () => 1))
  })

  it('entries of one index and term are the same everywhere', () => {
    write(1, [entry(1, 1, 'x')])
    breaks('log matching', () => write(2, [entry(1, 1, 'y')]))
  })

  it('entries of one index and term follow on the same entry everywhere', () => {
    write(1, [entry(1, 1), entry(2, 3)])
    breaks('log matching', () => write(2, [entry(1, 2), entry(2, 3)]))
  })

  it('all replicas apply the same entry at an index', () => {
    checker.applied(1, entry(1, 1), 7)
    breaks('state machine safety', () => checker.applied(2, entry(1, 2), 7))
  })

  it('applying the same entry gives the same state', () => {
    checker.applied(1, entry(1, 1), 7)
    breaks('state machine safety', () => checker.applied(2, entry(1, 1), 8))
  })

  it('committed entries are durable on a quorum', () => {
    write(1, [entry(1, 2)])
    elect(1, 2)
    breaks('commit', () => checker.status(1, 1, status('leader', 2, 1)))
    write(3, [entry(1, 2)])
    checker.status(1, 2, status('leader', 2, 1))
    assert.equal(checker.commit, 1)
  })

  it('an entry of an older term is not committed by counting (R20, figure 8)', () => {
    for (const node of [1, 2, 3]) write(node, [entry(1, 2)])
    elect(1, 4)
    breaks('commit', () => checker.status(1, 1, status('leader', 4, 1)))
  })

  it('both halves of a joint configuration must agree', () => {
    const joint = { ...CONF, voters: [1, 2, 3], outgoing: [1, 4, 5] }
    for (const node of [1, 2, 3]) write(node, [entry(1, 2)])
    elect(1, 2, [1, 2, 4])
    breaks('commit', () => checker.status(1, 1, { ...status('leader', 2, 1), conf: joint }))
  })

  it('a new leader has what was committed before', () => {
    for (const node of [1, 2]) write(node, [entry(1, 2)])
    elect(1, 2)
    checker.status(1, 1, status('leader', 2, 1))
    elect(3, 3)
    checker.status(3, 1, status('leader', 3, 0))
    breaks('leader completeness', () => write(3, [entry(1, 3, '', 'empty')]))
  })

  it('a leader has at most one uncommitted membership change', () => {
    for (const node of [1, 2]) write(node, [entry(1, 2, '', 'empty')])
    elect(1, 2)
    checker.status(1, 1, status('leader', 2, 1))
    write(1, [entry(2, 2, 'a', 'conf')])
    checker.status(1, 1, status('leader', 2, 1, 2))
    breaks('membership', () => write(1, [entry(3, 2, 'b', 'conf')]))
  })

  it('a leader changes the membership only after it has committed an entry of its term (R33)', () => {
    for (const node of [1, 2]) write(node, [entry(1, 1)])
    elect(1, 2)
    checker.status(1, 1, status('leader', 2, 0))
    write(1, [entry(2, 2)])
    write(2, [entry(2, 2)])
    checker.status(1, 1, status('leader', 2, 2))
    write(1, [entry(3, 2, 'change', 'conf')])
    elect(2, 3)
    checker.status(2, 1, status('leader', 3, 2))
    breaks('membership', () => write(2, [entry(3, 3), entry(4, 3, 'change', 'conf')]))
  })

  it('acknowledgements from before a disk loss still count for the entries that they committed', () => {
    for (const node of [1, 2]) write(node, [entry(1, 2)])
    checker.lost(2)
    elect(1, 2)
    checker.status(1, 1, status('leader', 2, 1))
    assert.equal(checker.commit, 1)
  })
})
