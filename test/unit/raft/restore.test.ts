// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '../../../src/base/error.ts'
import { ERROR_CODES } from '../../../src/base/error-code.ts'
import { CONF_NONE } from '../../../src/raft/core/message.ts'
import type { RecoveredGroup } from '../../../src/raft/log-store.ts'
import { bootstrapWrite, checkLogMatchesState, LeftoverReplica, newGroup, newReplicatedGroup } from '../../../src/raft/restore.ts'

/** Group 7 with entries 11 to 20, of which 15 are known to be committed. */
const RECOVERED: RecoveredGroup = {
  group: 7,
  hardState: { term: 3, vote: 1, commit: 15 },
  start: { index: 10, term: 2, conf: { ...CONF_NONE, voters: [1] } },
  lastIndex: 20,
  confEntries: [],
}

const corruptionOf = (recovered: RecoveredGroup, applied: number): string => {
  try {
    checkLogMatchesState(recovered, applied)
  } catch (error) {
    assert.ok(isPlatformError(error, ERROR_CODES.dataDamaged))
    return error.message
  }
  return 'none'
}

test('an applied index anywhere in the log is valid, whether or not it is known to be committed', () => {
  for (const applied of [10, 15, 16, 20]) assert.equal(corruptionOf(RECOVERED, applied), 'none')
})

test('a log that ends before the state has lost entries that were applied', () => {
  assert.match(
    corruptionOf(RECOVERED, 21),
    /group 7: the log has lost entries that were applied: the state covers entry 21, .*11 to 20.*remove it/,
  )
})

test('a log that ends before its commit index has lost entries that were committed', () => {
  const recovered = { ...RECOVERED, hardState: { ...RECOVERED.hardState, commit: 21 } }
  assert.match(corruptionOf(recovered, 15), /group 7: the log has lost entries that were committed: up to 21, .*11 to 20/)
})

test('a state before the start of the log is too old', () => {
  assert.match(corruptionOf(RECOVERED, 9), /group 7: the state is older than the beginning of the log: it covers entry 9, .*11 to 20/)
})

test('a new group has this node as its only voter and nothing else', () => {
  assert.deepEqual(bootstrapWrite(newGroup(7, 2)), {
    group: 7,
    entries: [],
    hardState: { term: 0, vote: 0, commit: 0 },
    start: { index: 0, term: 0, conf: { ...CONF_NONE, voters: [2] } },
  })
})

test('inconsistent data is a leftover only if all of it predates the index at which the node rejoined the group', () => {
  const isLeftover = (recovered: RecoveredGroup, applied: number, joinIndex: number): boolean => {
    try {
      checkLogMatchesState(recovered, applied, joinIndex)
    } catch (error) {
      return error instanceof LeftoverReplica
    }
    return assert.fail('the data is inconsistent')
  }
  const noLog = newReplicatedGroup(7, 1, [])
  assert.deepEqual([isLeftover(noLog, 434, 434), isLeftover(noLog, 434, 433), isLeftover(noLog, 434, 0)], [true, false, false])
  assert.deepEqual([isLeftover(RECOVERED, 0, 21), isLeftover(RECOVERED, 0, 20)], [true, false])
})
