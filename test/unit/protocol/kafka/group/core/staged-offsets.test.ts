// SPDX-License-Identifier: Apache-2.0
// The last offset sent for a partition wins, whether a commit or a transaction sends it.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { OffsetTable } from '../../../../../../src/protocol/kafka/group/core/offset-table.ts'
import { StagedOffsets } from '../../../../../../src/protocol/kafka/group/core/staged-offsets.ts'

const TOPIC = '1'.repeat(32)
const [FIRST, SECOND] = [
  { producer: 1, token: 1 },
  { producer: 2, token: 1 },
]

const offsetOf = (offset: number, committedAtMs = 1000) => ({ offset, leaderEpoch: -1, metadata: '', committedAtMs })

describe('staged offsets', () => {
  it('do not overwrite a later commit, also after a failover', () => {
    const [staged, committed] = [new StagedOffsets([]), new OffsetTable()]
    for (const partition of [0, 1]) staged.stage(FIRST, TOPIC, partition, offsetOf(5))
    staged.supersede(TOPIC, 0, offsetOf(3))
    new StagedOffsets(staged.takeChanges()).end(FIRST, committed)
    assert.deepEqual([committed.get(TOPIC, 0)?.offset, committed.get(TOPIC, 1)?.offset], [3, 5])
  })

  it('of the later transaction win in either order of commits, even if the clock was set back', () => {
    for (const order of [
      [FIRST, SECOND],
      [SECOND, FIRST],
    ]) {
      const [staged, committed] = [new StagedOffsets([]), new OffsetTable()]
      staged.stage(FIRST, TOPIC, 0, offsetOf(5, 2000))
      staged.stage(SECOND, TOPIC, 0, offsetOf(3, 1000))
      for (const transaction of order) staged.end(transaction, committed)
      assert.equal(committed.get(TOPIC, 0)?.offset, 3)
    }
  })

  it('of an aborted transaction override nothing', () => {
    const [staged, committed] = [new StagedOffsets([]), new OffsetTable()]
    staged.stage(FIRST, TOPIC, 0, offsetOf(5))
    staged.stage(SECOND, TOPIC, 0, offsetOf(7))
    staged.end(SECOND, undefined)
    staged.end(FIRST, committed)
    assert.equal(committed.get(TOPIC, 0)?.offset, 5)
  })

  it('do not bring back a deleted offset, and leave nothing in the store', () => {
    const [staged, committed] = [new StagedOffsets([]), new OffsetTable()]
    staged.stage(FIRST, TOPIC, 0, offsetOf(5))
    staged.takeChanges()
    staged.delete(TOPIC, 0)
    staged.end(FIRST, committed)
    assert.equal(committed.get(TOPIC, 0), undefined)
    assert.deepEqual(staged.takeChanges(), [{ ...FIRST, topicId: TOPIC, index: 0, offsets: [] }])
  })
})
