// SPDX-License-Identifier: Apache-2.0
// A copied log is converted to a single-member group, whatever its membership was.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeSoleMember } from '#raft'
import { type ConfChange, encodeConfChange } from '../../../../src/raft/core/conf-change.ts'
import { Membership } from '../../../../src/raft/core/membership.ts'
import { CONF_NONE, type Entry } from '../../../../src/raft/core/message.ts'
import type { GroupWrite, LogStore, RecoveredGroup } from '../../../../src/raft/log-store.ts'

/** Resolves with the group's state once the store has applied the write. */
async function restored(node: number, voters: readonly number[], changes: readonly ConfChange[]): Promise<RecoveredGroup> {
  const conf = (index: number, change: ConfChange): Entry => ({ index, term: 3, kind: 'conf', data: encodeConfChange(change) })
  const recovered: RecoveredGroup = {
    group: 7,
    hardState: { term: 3, vote: 2, commit: 10 },
    start: { index: 10, term: 2, conf: { ...CONF_NONE, voters } },
    lastIndex: 10 + changes.length,
    confEntries: changes.map((change, at) => conf(11 + at, change)),
  }
  const written: GroupWrite[] = []
  const store = {
    open: async () => [recovered],
    write: async (batch: readonly GroupWrite[]) => void written.push(...batch),
    close: async () => undefined,
  }
  await makeSoleMember(store as unknown as LogStore, node)
  const { entries = [], hardState = recovered.hardState } = written[0] ?? {}
  return { ...recovered, hardState, lastIndex: recovered.lastIndex + entries.length, confEntries: [...recovered.confEntries, ...entries] }
}

for (const { what, node, voters, changes } of [
  { what: 'a member of three', node: 1, voters: [1, 2, 3], changes: [] },
  { what: 'a stranger', node: 9, voters: [1, 2, 3], changes: [] },
  { what: 'a learner', node: 4, voters: [1, 2, 3], changes: [[{ kind: 'addLearner', node: 4 }]] },
  {
    what: 'a voter that is about to go, of two that change at once',
    node: 1,
    voters: [1, 2],
    changes: [
      [
        { kind: 'addVoter', node: 3 },
        { kind: 'addLearner', node: 1 },
      ],
    ],
  },
] satisfies readonly { what: string; node: number; voters: readonly number[]; changes: readonly ConfChange[] }[]) {
  test(`${what} is the only member afterwards, and all is committed`, async () => {
    const { start, lastIndex, confEntries, hardState } = await restored(node, voters, changes)
    assert.deepEqual(new Membership(node, start, lastIndex, confEntries).conf, { ...CONF_NONE, voters: [node] })
    assert.deepEqual(hardState, { term: 4, vote: 0, commit: lastIndex })
  })
}

test('a log of one node is left as it is', async () => {
  assert.deepEqual((await restored(1, [1], [])).hardState, { term: 3, vote: 2, commit: 10 })
})
