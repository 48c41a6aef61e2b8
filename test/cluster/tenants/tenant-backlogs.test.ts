// SPDX-License-Identifier: Apache-2.0
// A tenant's backlogs and Kafka records, on a broker that hosts none of their logs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { eventually } from '../eventually.ts'
import { TenantFixture } from './tenant-fixture.ts'

const SHARE = '$share/workers/jobs/#'

test('with split roles, a tenant gets the depth, history and records of its own', async (context) => {
  const fixture = await TenantFixture.startSplit(context)
  await fixture.setTenant('acme')
  const { password } = await fixture.createUser('acme', 'ann')
  const { api, process } = fixture.at(1, 'acme')
  const column = async (path: string, name: string, from = api) =>
    ((await from.ask('GET', path)) as { readonly data: readonly Record<string, unknown>[] }).data.map((row) => row[name])
  const untilDepths = (depths: readonly number[]) =>
    eventually(async () => assert.deepEqual(await column('/backlogs', 'messages'), depths), { intervalMs: 500 })
  const connect = () =>
    connectAsync(`mqtt://127.0.0.1:${process.port}`, { clientId: 'worker', clean: false, username: 'acme+ann', password })
  const publish = (topic: string, count: number) => api.ask('POST', '/publish/bulk', new Array(count).fill({ topic, payload: 'x', qos: 1 }))

  const worker = await connect()
  await worker.subscribeAsync(SHARE, { qos: 1 })
  await worker.endAsync()
  await api.ask('POST', '/amqp/queues', { name: 'invoices' })
  await api.ask('POST', '/amqp/queues/invoices/messages', { payload: 'due' })
  await Promise.all([publish('jobs/print', 1500), publish('other', 500)])
  await untilDepths([1500, 1])
  await publish('jobs/scan', 7)
  await untilDepths([1507, 1])
  assert.deepEqual(await column('/backlogs', 'name', fixture.at().api), [])

  const returned = await connect()
  context.after(() => returned.endAsync(true))
  await api.ask('DELETE', '/amqp/queues/invoices')
  await untilDepths([])
  const history = await column(`/backlogs/history?kind=shared-subscription&range=5m&name=${encodeURIComponent(SHARE)}`, 'messages')
  assert.ok(history.includes(1507) && history.at(-1) === 0, String(history))

  await api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 6, settings: { 'robustmq.model': 'shared' } })
  for (const partition of [1, 5, 5])
    await api.ask('POST', '/kafka/topics/orders/messages', { partition, key: `k${partition}`, payload: 'x' })
  const records = (await column('/messages?topic=orders', 'kafka')) as readonly Record<string, unknown>[]
  assert.deepEqual(records.map(({ key, partition, offset }) => `${key} ${partition}@${offset}`).sort(), ['k1 1@0', 'k5 5@0', 'k5 5@1'])

  const sleeper = await connectAsync(`mqtt://127.0.0.1:${process.port}`, {
    clientId: 'sleeper',
    clean: false,
    username: 'acme+ann',
    password,
  })
  await sleeper.subscribeAsync('other', { qos: 1 })
  await sleeper.endAsync()
  await publish('other', 9)
  await untilDepths([9])
  // More topics than one page of a log has.
  await api.ask(
    'POST',
    '/publish/bulk',
    Array.from({ length: 900 }, (_, at) => ({ topic: `meter/${at}`, payload: '', qos: 1 })),
  )
  await eventually(async () => assert.deepEqual(await column('/topic-sizes?limit=2', 'messages'), [1500, 509]))
  assert.deepEqual(await column('/topic-sizes?filter=orders', 'messages'), [3])
  await eventually(async () =>
    assert.match(JSON.stringify(await api.ask('GET', '/topic-sizes?filter=meter/%2B')), /"topics":900,"messages":900,/),
  )
  for (const path of ['/topic-sizes?filter=%23', '/backlogs']) assert.deepEqual(await column(path, 'messages', fixture.at().api), [])
})
