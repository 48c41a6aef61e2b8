// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReplicaKv } from '#raft'
import { SimKvStore } from '../../sim/port/kv.ts'
import { Incarnation } from '../../sim/world/incarnation.ts'
import { World } from '../../sim/world/world.ts'

const pair = (key: string, value: string) => ({ key: Buffer.from(key), value: Buffer.from(value) })
const ALL = { gte: Buffer.from('a'), lt: Buffer.from('z') }

test('revoking waits for writes in flight, and afterwards the replica neither changes nor sees the store', async () => {
  const world = new World({ seed: 1, selfRunning: true })
  const store = new SimKvStore(world, world.random, { delayMs: 0, syncDelayMs: 1_000 }).open(new Incarnation(1, 1))
  const replica = new ReplicaKv(store)
  void replica.write([pair('k', 'in flight')], { sync: true })
  await replica.revoke()
  await replica.write([pair('k', 'late'), pair('l', 'late')], { sync: false })
  assert.deepEqual(await store.scan(ALL), [pair('k', 'in flight')])
  const key = Buffer.from('k')
  const seen = [await replica.get(key), await replica.getMany([key]), await replica.scan(ALL), await replica.iterate(ALL).next(1)]
  assert.deepEqual(seen, [undefined, [undefined], [], []])
})
