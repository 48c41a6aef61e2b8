// SPDX-License-Identifier: Apache-2.0
// An engine is lost with the only copy of an external topic's log.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { done, picture } from '../operator-command.ts'
import { subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { tomlTable } from './real-stores.ts'

const SLOW = { timeoutMs: 60_000 }

test('packed messages outlive their log, and connected subscribers do not get them again', { timeout: 300_000 }, async (context) => {
  const path = mkdtempSync(join(tmpdir(), 'lost-log-'))
  const tables = [
    tomlTable('archive', { name: 'lake', type: 'directory', path, delete_after: '1s' }),
    tomlTable('topic', { filter: 'load/#', storage: 'external', archive: 'lake', replicas: 1, copies: 1 }),
  ]
  const config = `admin.password = "${PASSWORD}"\nengine.stripes = 1\n${tables.join('')}`
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'], config })
  context.after(() => rmSync(path, { recursive: true, force: true, maxRetries: 3 }))
  const connect = async (node: number, id: string): Promise<RawClient> => {
    const { client } = await RawClient.connectPatiently(cluster.process(node).port, id, { clean: id !== 'offline' })
    context.after(() => client.destroy())
    return client
  }
  const publish = async (node: number, payload: string): Promise<void> => {
    const client = await connect(node, 'writer')
    client.send({ cmd: 'publish', messageId: 1, topic: 'load/a', payload, qos: 1, dup: false, retain: false })
    assert.ok(((await client.next('puback')).reasonCode ?? 0) < 0x80)
  }
  const take = async (client: RawClient): Promise<string> => String((await client.next('publish')).payload)
  await done(cluster.ctl('wait'))
  await subscribeAndLeave(cluster.process(1).port, 'offline', 1)
  await publish(1, 'packed')
  const host = (await picture(cluster)).groups.find(({ voters }) => voters.length === 1)?.voters[0] as number
  const survivors = cluster.nodes.filter((node) => node !== host)
  const survivor = survivors[0] as number
  const api = await ConnectorApi.login(cluster.process(survivor).httpPort)
  await eventually(() => api.ask('POST', '/archives/snapshot'), SLOW)
  const connected = await Promise.all(survivors.map((node) => connect(node, `connected-${node}`)))
  for (const client of connected) {
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'load/#', qos: 1 }] })
    await client.next('suback')
  }

  await cluster.process(host).kill()
  await done(cluster.ctl('remove', String(host), '--lose-messages', '--timeout', '120s'))
  await eventually(async () => assert.match(JSON.stringify(await api.ask('GET', '/archives')), /"messages":1\b/), SLOW)
  await publish(survivor, 'new').catch(() => publish(survivor, 'new'))
  const offline = await connect(survivor, 'offline')
  assert.deepEqual([await take(offline), await take(offline)], ['packed', 'new'])
  assert.deepEqual(await Promise.all(connected.map(take)), ['new', 'new'])
})
