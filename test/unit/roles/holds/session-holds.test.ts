// SPDX-License-Identifier: Apache-2.0
// What sessions and shared subscriptions are owed, according to a real node's stored state.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { TENANT } from '#contract/record/session'
import { eventually, until } from '../../../cluster/eventually.ts'
import { type HoldingNode, PERSISTENT, startHoldingNode } from './holding-node.ts'

const HOUR_MS = 3_600_000
let node: HoldingNode
before(async () => {
  node = await startHoldingNode(['mqtt_offline_message.max_age=1h'])
})
after(() => node.stop())

async function leave(clientId: string, filters: Readonly<Record<string, 0 | 1>>): Promise<void> {
  const client = await node.connect(clientId, PERSISTENT)
  for (const [filter, qos] of Object.entries(filters)) await client.subscribeAsync(filter, { qos })
  await client.endAsync()
  await until(async () => (await node.meta.sessionRecord({ tenant: TENANT, clientId }))?.owner === undefined)
}

test('an offline session is owed what follows its subscriptions above QoS 0, until it is deleted', async () => {
  await node.publish('plant/1', 'before')
  await leave('erp', { 'plant/#': 1, 'office/#': 0 })
  await node.publish('plant/1', 'a')
  await node.publish('plant/2', 'b')
  await node.publish('office/1', 'unowed')
  assert.deepEqual(await node.owedTo('session', 'erp'), ['a', 'b'])
  assert.equal((await node.readerOf('session', 'erp'))?.maxAgeMs, HOUR_MS)
  await node.release('session', 'erp')
  assert.equal(await node.readerOf('session', 'erp'), undefined)
})

test('a connected session is owed its unacknowledged messages, without an age limit, and a clean one nothing', async () => {
  const customHandleAcks = (): void => {}
  for (const [clientId, options] of [
    ['slow', PERSISTENT],
    ['clean', {}],
  ] as const)
    await (await node.connect(clientId, { ...options, customHandleAcks })).subscribeAsync('slow/#', { qos: 1 })
  await node.publish('slow/1', 'a')
  await until(async () => (await node.holds()).owedRecords.length === 1)
  assert.equal((await node.holds()).neededRecords.length, 1)
  assert.deepEqual(await node.readerOf('session', 'slow'), { kind: 'session', name: 'slow', release: ['sessions', 'delete', 'slow'] })
  assert.equal(await node.readerOf('session', 'clean'), undefined)
  await node.release('session', 'slow')
  assert.deepEqual((await node.holds()).owedRecords, [])
})

test('the stored cursor of a connected session passes the messages that it skips', async () => {
  const client = await node.connect('echo', PERSISTENT)
  await client.subscribeAsync('echo/#', { qos: 1, nl: true })
  await client.publishAsync('echo/1', 'own', { qos: 1 })
  await until(async () => (await node.owedTo('session', 'echo')).length === 0)
})

test('saved cursors do not invalidate the cached holds, and a subscription does', async () => {
  const client = await node.connect('reader', PERSISTENT)
  await client.subscribeAsync('news/#', { qos: 1 })
  const publisher = await node.connect('writer', PERSISTENT)
  const inputsOf = async () => (await node.holds()).inputs.find(([name]) => name === TENANT)
  await eventually(async () => {
    const first = await inputsOf()
    await publisher.publishAsync('news/1', 'a', { qos: 1 })
    await until(async () => (await node.owedTo('session', 'reader')).length === 0)
    assert.deepEqual(await inputsOf(), first)
  })
  const first = await inputsOf()
  await client.subscribeAsync('more/#', { qos: 1 })
  assert.notDeepEqual(await inputsOf(), first)
})

test('a shared subscription is owed its backlog until it is deleted with its offline and connected members', async () => {
  const name = '$share/pool/jobs/#'
  await leave('worker', { [name]: 1, 'own/#': 1 })
  await node.publish('jobs/1', 'a', 'b')
  assert.deepEqual(await node.owedTo('shared-subscription', name), ['a', 'b'])
  assert.match(await node.ctl.done(`shared-subscriptions delete ${name} --dry-run`), /2 messages/)
  const stuck = await node.connect('stuck', { ...PERSISTENT, customHandleAcks: () => {} })
  await stuck.subscribeAsync(name, { qos: 1 })

  await node.release('shared-subscription', name)
  await until(() => !stuck.connected)
  assert.equal(await node.readerOf('shared-subscription', name), undefined)
  const { subscriptions = [] } = (await node.meta.findSession({ tenant: TENANT, clientId: 'worker' })) ?? {}
  assert.deepEqual(
    subscriptions.map(({ filter }) => filter),
    ['own/#'],
  )
  assert.match((await node.ctl.run(`shared-subscriptions delete ${name} --yes`)).err, /no shared subscription/)

  await leave('worker', { [name]: 1 })
  await node.publish('jobs/1', 'c')
  assert.deepEqual(await node.owedTo('shared-subscription', name), ['c'])
})

test('a shared subscription whose stored members have QoS 0 is owed nothing', async () => {
  await leave('viewer', { '$share/screens/live/#': 0 })
  assert.equal(await node.readerOf('shared-subscription', '$share/screens/live/#'), undefined)
})

test('a failed read of the sessions rejects', async (t) => {
  t.mock.method(node.meta, 'scanSessions', () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader')))
  await assert.rejects(node.holds(), /no leader/)
})
