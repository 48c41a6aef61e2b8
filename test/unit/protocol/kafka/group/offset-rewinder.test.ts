// SPDX-License-Identifier: Apache-2.0
// A coordinator loads a group whose stored offsets a restore has marked.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { readAll } from '../../../../../src/protocol/kafka/group/store/claimed-keys.ts'
import { markRestoredOffsets } from '../../../../../src/protocol/kafka/group/store/group-store.ts'
import { GroupWorld } from './group-nodes.ts'

const TRANSACTION = { producer: 1, token: 1 }

test('committed and staged offsets are clamped once the epoch of the restore has begun', async () => {
  const world = await GroupWorld.create()
  const { id } = must(world.topics.byName('t'), 'the world has a topic')
  const before = (await world.node(1)).side.coordinator
  await world.settle(before.ensureLoaded('g', 'create'))
  const group = must(before.loaded('g'), 'it was created')
  const committed = { offset: 9, leaderEpoch: -1, metadata: '', committedAtMs: world.clock.realtime() }
  group.step(() => {
    for (const table of [group.offsets, group.staged.tableOf(TRANSACTION)]) table.set(id, 0, committed)
  })
  await world.settle(before.stop())
  for (const { key, value } of await readAll(world.shard, { gte: Buffer.from('kafka/'), lt: Buffer.from('kafka0') }, {})) {
    const marked = markRestoredOffsets({ key, value }, () => 0) ?? value
    await world.settle(world.shard.transaction({ compares: [], success: [{ kind: 'put', key, value: marked }], failure: [] }))
  }

  world.topics.logOf = () => 7
  const after = (await world.node(1)).side.coordinator
  assert.equal(await world.settle(after.ensureLoaded('g', 'find')), KAFKA_ERROR.notCoordinator)
  Object.assign(world.epochs, { current: 1, keptAfter: () => 4 })
  assert.equal(await world.settle(after.ensureLoaded('g', 'find')), KAFKA_ERROR.none)
  const { offsets, staged } = must(after.loaded('g'), 'it was loaded')
  assert.deepEqual([offsets.get(id, 0)?.offset, staged.tableOf(TRANSACTION).get(id, 0)?.offset], [4, 4])
})
