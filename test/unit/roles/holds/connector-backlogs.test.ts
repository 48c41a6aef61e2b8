// SPDX-License-Identifier: Apache-2.0
// What connectors and their dead letters are owed, according to a real node's stored state.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { ConnectorApi } from '../../../cluster/connector-api.ts'
import { until } from '../../../cluster/eventually.ts'
import { type HoldingNode, startHoldingNode } from './holding-node.ts'

/** The status with which the sink's server answers, by path. 200 by default. */
const statuses = new Map<string, number>()
const server = createServer((request, response) => {
  request.resume().on('end', () => response.writeHead(statuses.get(request.url ?? '') ?? 200).end())
})
const urlOf = (path: string): string => `http://127.0.0.1:${(server.address() as AddressInfo).port}/${path}`
let node: HoldingNode
let api: ConnectorApi

before(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  node = await startHoldingNode()
  api = await ConnectorApi.login(node.ports.http)
})
after(async () => {
  await node.stop()
  server.close()
  server.closeAllConnections()
})

const create = (name: string, settings: object = {}): Promise<void> =>
  api.set(name, { type: 'http', filter: `${name}/#`, url: urlOf(name), ...settings })

async function pause(name: string): Promise<void> {
  await node.ctl.done(`connectors pause ${name}`)
  await api.until(name, ({ state }) => state === 'paused')
}

const untilOwed = (kind: 'connector' | 'dead-letters', name: string, payloads: readonly string[]): Promise<unknown> =>
  until(async () => (await node.owedTo(kind, name)).join() === payloads.join(), { timeoutMs: 30_000 })

test('a paused connector is owed what it has not forwarded, until it is deleted', async () => {
  await node.publish('hook/1', 'before')
  await create('hook')
  await node.publish('hook/1', 'forwarded')
  await untilOwed('connector', 'hook', [])
  await pause('hook')
  await node.publish('hook/1', 'a', 'b')
  assert.deepEqual(await node.owedTo('connector', 'hook'), ['a', 'b'])
  await node.release('connector', 'hook')
  assert.equal(await node.readerOf('connector', 'hook'), undefined)
})

test('a removed filter is owed until its change is confirmed', async () => {
  await create('edited')
  await pause('edited')
  await node.publish('edited/1', 'a')
  await create('edited', { filter: 'other/#' })
  assert.deepEqual(await node.owedTo('connector', 'edited'), ['a'])
  const { release = [] } = (await node.holds()).owed.find(({ filter }) => filter === 'edited/#')?.reader ?? {}
  await node.ctl.done(`${release.join(' ')} --yes`)
  assert.deepEqual(await node.owedTo('connector', 'edited'), [])
})

test('missing progress holds everything, and progress without a connector nothing', async () => {
  await node.publish('lost/1', 'before')
  await create('lost')
  await pause('lost')
  const key = Buffer.from('connector/lost')
  const { item } = await node.meta.kv.get(key)
  assert.ok(item !== undefined)
  await node.meta.kv.delete(key)
  assert.deepEqual(await node.owedTo('connector', 'lost'), ['before'])
  await node.meta.kv.put(Buffer.from('connector/leftover'), item.value)
  assert.equal(await node.readerOf('connector', 'leftover'), undefined)
})

test('dead letters are owed until they are redriven or deleted', async () => {
  statuses.set('/picky', 400)
  await create('picky')
  await node.publish('picky/1', 'a')
  await api.until('picky', ({ deadLetters }) => deadLetters === 1)
  assert.deepEqual(await node.owedTo('dead-letters', 'picky'), ['a'])
  statuses.delete('/picky')
  await node.ctl.done('connectors redrive picky')
  await untilOwed('dead-letters', 'picky', [])

  statuses.set('/picky', 400)
  await node.publish('picky/1', 'b')
  await untilOwed('dead-letters', 'picky', ['b'])
  await node.release('dead-letters', 'picky')
  assert.deepEqual([await node.owedTo('dead-letters', 'picky'), await api.deadLetters('picky')], [[], []])
})

test('a purge releases the backlog of a running connector, which continues with later messages', async () => {
  statuses.set('/stuck', 503)
  await create('stuck')
  await node.publish('stuck/1', 'a', 'b')
  await api.until('stuck', ({ state }) => state === 'retrying')
  await node.ctl.done('connectors purge stuck --yes')
  assert.deepEqual(await node.owedTo('connector', 'stuck'), [])
  await api.until('stuck', ({ state, lost }) => state === 'running' && lost === 2)
  statuses.delete('/stuck')
  await node.publish('stuck/1', 'c')
  await untilOwed('connector', 'stuck', [])
  await api.until('stuck', ({ written }) => written === 1)
})

test('the saved offsets pass the messages that `where` skips', async () => {
  await create('choosy', { where: 'false' })
  await node.publish('choosy/1', 'a')
  await untilOwed('connector', 'choosy', [])
})

test('a failed read of the progress rejects', async (t) => {
  t.mock.method(node.meta.kv, 'range', () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader')))
  await assert.rejects(node.holds(), /no leader/)
})
