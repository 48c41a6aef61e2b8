// SPDX-License-Identifier: Apache-2.0
// A Kafka topic loses `retention.ms=-1`, and then gets an archive, under which that config would not keep its messages anyway.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { must } from '#base/assert'
import type { Explanation } from '#contract/topic/explanation'
import { World } from '../world/world.ts'
import { Installation } from './installation.ts'
import { MessageModel } from './message-model.ts'
import { type Operation, Operator } from './operator.ts'

const LOSS = "Kafka topic 'events': retention falls from unlimited to 18s, by max_age of the [[topic]] table '#'"
const FILE = { tables: [{ filter: '#', archive: 'cold', keep_local: '3s', max_age: '18s' }], ages: { default: '15s' } }

it('a message that depends on two held changes stays until the operator confirms one that lists its loss', async () => {
  const world = new World({ seed: 1 })
  const nodes = new Installation(world, { voters: 1, brokers: 0 }, FILE)
  const operator = new Operator(world.random, nodes)
  const explain = () => nodes.request<Explanation>('GET /topics/{topic}/explain', { params: { topic: 'events' } })
  const setRetention = (value: number | null) =>
    nodes.request('PATCH /kafka/topics/{name}', { params: { name: 'events' }, body: { settings: { 'retention.ms': value } } })
  await nodes.start()
  await nodes.request('PUT /topic-settings/{name}', { params: { name: 'local' }, body: { settings: { filter: '#', storage: 'rocksdb' } } })
  for (const change of await operator.heldChanges()) await operator.confirm(change)
  await nodes.request('POST /kafka/topics', { body: { name: 'events', partitions: 1 } })
  await setRetention(-1)
  const message = new MessageModel('events', 'old', world.nowMs, await explain())
  await nodes.produce('events', 'old')
  const observe = async (step: { readonly newId?: string; readonly operation?: Operation } = {}) =>
    message.observe(await explain(), { ...step, heldIds: await operator.heldIds() }, world.nowMs)
  const stateAfter = async (delayMs: number) => {
    await world.runFor(delayMs)
    await observe()
    return { isReadable: (await nodes.readAll()).has('old'), mayBeGone: message.mayBeGone }
  }
  await stateAfter(20_000)

  await setRetention(null)
  await observe({ newId: 'kafka-events' })
  await nodes.request('DELETE /topic-settings/{name}', { params: { name: 'local' } })
  await observe({ newId: 'topics-2' })
  assert.deepEqual(await stateAfter(8_000), { isReadable: true, mayBeGone: false })
  const changes = await operator.heldChanges()
  const listingLoss = changes.filter(({ effects }) => effects.some((effect) => effect.message.startsWith(LOSS))).map(({ id }) => id)
  assert.deepEqual(listingLoss, ['kafka-events', 'topics-2'])

  await observe({ operation: await operator.confirm(must(changes[1], 'two changes are held')) })
  assert.deepEqual(await stateAfter(8_000), { isReadable: false, mayBeGone: true })
})
