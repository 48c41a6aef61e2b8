// SPDX-License-Identifier: Apache-2.0
// Users of the admin API log in as the Go, Python and Rust clients do: with a signature and no security token.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { startClient, startRocketmqNode, untilDisconnected, withoutClient } from './clients.ts'
import { ADMIN } from './consumers.ts'
import { RocketmqWireClient, signed } from './wire-client.ts'

const SECRET = 'pässword of the shop'
const LONG_SECRET = 'longer than one block of SHA-1, '.repeat(3)

test('the official client logs in after a kill, and the password is on no disk', { skip: withoutClient }, async (context) => {
  const directory = temporaryDirectory(context)
  const node = await startRocketmqNode(context, { directory, settings: [ADMIN] })
  const api = await ConnectorApi.login(node.process.httpPort)
  await api.ask('POST', '/users', { username: 'shop', password: SECRET, allowAnonymous: false })
  await node.process.kill()
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  const holding = (text: string) => files.filter(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(text))
  assert.deepEqual([holding('shop').length > 0, holding(SECRET)], [true, []])
  await node.restart()
  await context.test('producer and consumer', async (scope) => {
    const options = { endpoints: node.endpoints, sessionCredentials: { accessKey: 'shop', accessSecret: SECRET } }
    await (await startClient(scope, 'Producer', options)).send({ topic: 'orders', body: Buffer.from('order 17') })
    const consumer = await startClient(scope, 'SimpleConsumer', {
      ...options,
      consumerGroup: 'g',
      subscriptions: new Map([['orders', '*']]),
    })
    assert.equal(String((await consumer.receive(1, 30_000))[0]?.body), 'order 17')
  })
  await untilDisconnected(node.process)
})

test('a signing key follows the password, also if another node than the broker stores it', async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,engine'], joiners: [] }, { settings: [ADMIN] })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  const put = async (change: object) => ((await api.ask('PUT', '/users/shop', change)) as { signingKey: boolean }).signingKey
  await api.ask('POST', '/users', { username: 'shop', password: SECRET, allowAnonymous: false })
  assert.equal(await put({ password: SECRET }), false, 'no key while no broker serves RocketMQ')
  const port = await freePort()
  await (await cluster.spawnBroker('broker', { settings: [ADMIN, `rocketmq.port=${port}`] })).untilReady()
  let lastId = 0
  const untilLogin = (secret: string, code: number) =>
    eventually(async () => {
      const headers = { ...signed('shop', secret), 'x-mq-client-id': `client-${++lastId}` }
      const client = new RocketmqWireClient(context, `127.0.0.1:${port}`)
      assert.equal((await client.status('Heartbeat', Buffer.alloc(0), headers)).code, code)
    })
  await untilLogin(SECRET, CODE.UNAUTHORIZED)
  await eventually(async () => assert.equal(await put({ password: SECRET }), true))
  assert.equal(await put({ superuser: true }), true)
  await untilLogin(SECRET, CODE.OK)
  await put({ password: LONG_SECRET })
  await untilLogin(LONG_SECRET, CODE.OK)
  await untilLogin(SECRET, CODE.UNAUTHORIZED)
  await assert.rejects(put({ signingKey: true }), /expected a password too/)
  assert.equal(await put({ signingKey: false }), false)
  await untilLogin(LONG_SECRET, CODE.UNAUTHORIZED)
})
