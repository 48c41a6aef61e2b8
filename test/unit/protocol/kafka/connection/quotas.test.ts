// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Quota } from '../../../../../src/protocol/kafka/quota/client-quotas.ts'
import { BEAT, ConnectionRig, MIB, READ, STORE, WORK } from './connection-rig.ts'

test('a throttled producer is paused without holding memory, and loses nothing', async () => {
  const rig = new ConnectionRig({}, [{ entity: { user: null }, values: { producer_byte_rate: 100_000 } }])
  const client = rig.connect()
  client.send(...[1, 2].map(() => client.frame(STORE, { payload: Buffer.alloc(MIB) })))
  await rig.settle()
  rig.stores.shift()?.()
  await rig.pass(9)
  assert.deepEqual([client.correlationIds, rig.stores.length, client.isPaused, rig.deps.requestPool.bytes], [[1], 0, true, 0])
  await rig.pass(1)
  rig.stores.shift()?.()
  await rig.settle()
  assert.deepEqual([client.correlationIds, client.isClosed], [[1, 2], false])
})

test("a throttled consumer's heartbeat is answered, and its other requests wait", async () => {
  const rig = new ConnectionRig({}, [{ entity: { user: null }, values: { consumer_byte_rate: 1_000 } }])
  const client = rig.connect()
  await client.call(READ, { count: 60_000 })
  client.send(client.frame(BEAT, {}), client.frame(WORK, {}))
  await rig.pass(1)
  assert.deepEqual([client.correlationIds.at(-1), rig.workCount], [2, 0])
})

/** Two connections of one client fetch 6,000 bytes each. Returns for how many seconds the second is then paused. */
async function pauseUnder(quotas: readonly Quota[]): Promise<number> {
  const rig = new ConnectionRig({}, quotas)
  const client = rig.connect()
  for (const one of [rig.connect(), client]) await one.call(READ, { count: 6000 - 12 })
  client.send(client.frame(WORK, {}))
  let seconds = 0
  for (; rig.workCount === 0; seconds++) await rig.pass(1)
  return seconds
}

test('connections share the quota of the most specific entity', async () => {
  const entities = [
    { user: 'ANONYMOUS', 'client-id': 'wire-client' },
    { user: 'ANONYMOUS' },
    { user: null },
    { 'client-id': null },
    { user: 'ann' },
  ]
  const quotas = entities.map((entity, at) => ({ entity, values: { consumer_byte_rate: 1000 * (at + 1) } }))
  assert.deepEqual(await Promise.all(quotas.map((_, at) => pauseUnder(quotas.slice(at)))), [11, 5, 3, 2, 0])
})

test('request_percentage limits time on the event loop', async () => {
  const rig = new ConnectionRig({}, [{ entity: { user: null }, values: { request_percentage: 0.25 } }])
  const client = rig.connect()
  client.send(...Array.from({ length: 10 }, () => client.frame(WORK, {})))
  await rig.settle()
  assert.equal(rig.workCount, 3)
  await rig.pass(7)
  assert.equal(rig.workCount, 10)
})
