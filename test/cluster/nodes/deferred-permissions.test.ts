// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'

const USER = '[[security.users]]\nuser_name = "ann"\npassword = "pw"\n'
const DENY = '[[security.acl]]\npermission = "deny"\naction = "publish"\ntopics = ["jobs/revoked"]\n'

test("an engine publishes due messages by the brokers' users and rules, which its own file lacks", async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,engine'] }, { settings: ['engine.stripes=1'] })
  const broker = await cluster.spawnBroker('broker', { settings: ['engine.stripes=1'], config: USER })
  await broker.untilReady()
  const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, { username: 'ann', password: 'pw', reconnectPeriod: 0 })
  context.after(() => client.endAsync(true))
  const topics: string[] = []
  client.on('error', () => {}).on('message', (topic) => topics.push(topic))
  await client.subscribeAsync('jobs/#', { qos: 1 })
  for (const name of ['revoked', 'allowed']) await client.publishAsync(`$delayed/8/jobs/${name}`, name, { qos: 1 })
  await broker.reload(USER + DENY)
  await cluster.process(1).untilWritten('a delayed message is dropped')
  await eventually(() => assert.deepEqual(topics, ['jobs/allowed']))
})
