// SPDX-License-Identifier: Apache-2.0
// The estimates in the effects of topic settings, on whole nodes.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Effect } from '#contract/change/effect'
import { World } from '../world/world.ts'
import { Installation, type Layout } from './installation.ts'

const CASES: readonly (readonly [string, Layout, object])[] = [
  ['in an archive', { voters: 1, brokers: 0 }, { archive: 'cold', keep_local: '1s' }],
  ['of a tenant, asked on a broker-only node', { voters: 3, brokers: 1, tenant: 'acme' }, {}],
]

for (const [where, layout, storage] of CASES)
  it(`an estimate counts the old messages ${where}, without those of a narrower row`, async () => {
    const world = new World({ seed: 1 })
    const nodes = new Installation(world, layout, { tables: [], ages: {} })
    const estimatesOf = ({ effects }: { effects: Effect[] }) => effects.map(({ estimate }) => estimate)
    const set = async (name: string, settings: object, query = {}) =>
      estimatesOf(
        await nodes.request('PUT /topic-settings/{name}', { params: { name }, query, body: { settings: { ...storage, ...settings } } }),
      )
    await nodes.start()
    await nodes.request('POST /kafka/topics', { body: { name: 'orders', partitions: 1 } })
    await set('1', { filter: 'a/kept' })
    await set('2', { filter: '#' })
    for (const topic of ['a/1', 'a/2', 'a/kept', 'a/1', 'a/kept']) await nodes.publish(topic, 'old')
    await nodes.produce('orders', 'old')
    await world.runFor(12_000)
    await nodes.publish('a/1', 'new')

    const [topics, kafka] = await set('2', { filter: '#', max_age: '9s' }, { dryRun: 'true' })
    assert.deepEqual([topics, kafka?.messages], [{ messages: 3, bytes: 9 }, 1])
    assert.deepEqual(await set('2', { filter: '#', max_age: '9s' }), [topics, kafka])

    await nodes.request('DELETE /topic-settings/{name}', { params: { name: '1' } })
    const { data } = await nodes.request<{ data: { effects: Effect[] }[] }>('GET /changes')
    assert.deepEqual(data.flatMap(estimatesOf), [{ messages: 2, bytes: 6 }])
  })
