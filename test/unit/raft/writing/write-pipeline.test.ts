// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { START_NONE } from '../../../../src/raft/core/message.ts'
import { WritePipeline, type WritingGroup } from '../../../../src/raft/write-pipeline.ts'
import { FakeLogStore, fakePorts, settled } from '../fakes.ts'

test('a group that begins while others are written is durable only with the next write', async () => {
  const { ports } = fakePorts()
  const store = new FakeLogStore()
  store.manual = true
  const options = { name: 'durable', writeBytesMax: 1000, aheadBytesMin: 100, onWritten: () => undefined, crash: assert.fail }
  const pipeline = new WritePipeline(store, ports.clock, ports.metrics, options)
  const hardState = { term: 1, vote: 0, commit: 0 }
  const ready = { entries: [], hardState, snapshot: undefined, mustSync: true, messagesAfterPersist: [] }
  const busy: WritingGroup = {
    id: 1,
    collect: () => ({ ...ready, start: START_NONE, term: 1, lastIndex: 0, lastTerm: 0 }),
    entriesAhead: () => [],
    written: () => undefined,
    applyCommitted: () => undefined,
  }
  pipeline.schedule(busy)
  await settled()
  let isDurable = false
  void pipeline.writeOnce({ group: 2, entries: [], hardState, start: START_NONE }).then(() => {
    isDurable = true
  })
  store.complete()
  await settled()
  assert.deepEqual([isDurable, store.writes.map(({ batch }) => batch.map(({ group }) => group))], [false, [[1], [2]]])
  store.complete()
  await settled()
  assert.equal(isDurable, true)
})
