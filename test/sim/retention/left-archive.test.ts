// SPDX-License-Identifier: Apache-2.0
// Topics that have no archive any more, in logs that have packs.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Explanation } from '#contract/topic/explanation'
import { World } from '../world/world.ts'
import { type ConfigFile, Installation } from './installation.ts'
import { MessageModel } from './message-model.ts'

async function start(file: ConfigFile) {
  const world = new World({ seed: 1 })
  const nodes = new Installation(world, { voters: 1, brokers: 0 }, file)
  await nodes.start()
  const put = (name: string, settings: object) => nodes.request('PUT /topic-settings/{name}', { params: { name }, body: { settings } })
  const remove = (name: string) => nodes.request('DELETE /topic-settings/{name}', { params: { name } })
  return { world, nodes, put, remove }
}

for (const topic of ['a/1', 'orders'])
  it(`'${topic}' keeps its old messages if it leaves an archive with a short max_age and later gets another`, async () => {
    const isKafka = topic === 'orders'
    const { world, nodes, put, remove } = await start({ tables: [], ages: { default: isKafka ? '7s' : '1h', cold: '9s' } })
    if (isKafka) await nodes.request('POST /kafka/topics', { body: { name: topic, partitions: 1, settings: { 'retention.ms': -1 } } })
    const send = (payload: string) => nodes[isKafka ? 'produce' : 'publish'](topic, payload)
    await send('old')
    await world.runFor(12_000)
    await put('one', { filter: topic, archive: 'cold' })
    await world.runFor(5_000)
    assert.deepEqual(nodes.archivesWith('old'), ['cold'])
    await send('new')
    await remove('one')
    await world.runFor(5_000)
    await put('one', { filter: topic, archive: 'deep', keep_local: '3s', max_age: '1h' })
    await world.runFor(40_000)
    assert.deepEqual([...(await nodes.readAll())], ['old', 'new'])
  })

it("a lower default age lets a former archive's packs expire at the age of that archive", async () => {
  const { world, nodes, put, remove } = await start({ tables: [], ages: { default: '1h', cold: '30s' } })
  const explain = () => nodes.request<Explanation>('GET /topics/{topic}/explain', { params: { topic: 'a/1' } })
  const stateAfter = async (delayMs: number) => {
    await world.runFor(delayMs)
    message.observe(await explain(), { heldIds: [] }, world.nowMs)
    return { isReadable: (await nodes.readAll()).has('old'), mayBeGone: message.mayBeGone }
  }
  await put('one', { filter: 'a/1', archive: 'cold', keep_local: '3s' })
  await world.runFor(5_000)
  const message = new MessageModel('a/1', 'old', world.nowMs, await explain())
  await nodes.publish('a/1', 'old')
  await world.runFor(8_000)
  for (const name of nodes.archivesWith('old')) message.archives.add(name)
  await remove('one')
  assert.deepEqual(await stateAfter(40_000), { isReadable: true, mayBeGone: false })

  await nodes.reload({ tables: [], ages: { default: '7s', cold: '30s' } })
  const operation = { kind: 'reload', named: [{ filter: '#', ageMs: 7_000 }], detail: undefined } as const
  message.observe(await explain(), { operation, heldIds: [] }, world.nowMs)
  assert.deepEqual(await stateAfter(15_000), { isReadable: false, mayBeGone: true })
})

it('a read that merges packs and local records returns those that a hold keeps', async () => {
  const { world, nodes, put, remove } = await start({
    tables: [{ filter: 'a/#', archive: 'cold', keep_local: '3s' }],
    ages: { default: '7s' },
  })
  await put('long', { filter: 'b/1', max_age: '1h' })
  for (const topic of ['b/1', 'a/1']) await nodes.publish(topic, topic)
  await world.runFor(10_000)
  await remove('long')
  await put('short', { filter: '#', max_age: '6s' })
  await world.runFor(3_000)
  assert.ok((await nodes.readAll()).has('b/1'))
})
