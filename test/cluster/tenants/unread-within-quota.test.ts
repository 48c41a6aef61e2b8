// SPDX-License-Identifier: Apache-2.0
// A tenant keeps unread messages beyond the default size limit, while consumed ones are trimmed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'

const MIB = 1024 * 1024
const PAYLOAD = Buffer.alloc(MIB / 4)
/** Twice the default limit. */
const COUNT = 8
const LOGS = { segment: {}, rocksdb: { storage: 'rocksdb' }, independent: { model: 'independent', storage: 'rocksdb' } }

test('unread messages outlast the default limit, a suspension, a restart and a held removal of their setting', async (context) => {
  const settings = [
    `admin.password=${PASSWORD}`,
    'engine.stripes=1',
    'meta.data_groups=1',
    'engine.retention.max_bytes=1MiB',
    'engine.retention.unread=delete',
    'engine.retention.check_interval=1s',
  ]
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'] }, { settings })
  const broker = await cluster.spawnBroker('broker', { settings })
  await broker.untilReady()
  const api = await ConnectorApi.login(broker.httpPort)
  const inTenant = (method: string, path: string, body?: unknown) => api.ask(method, `${path}?tenant=acme`, body)
  const connect = async (clientId: string) => {
    const options = { clientId, clean: false, reconnectPeriod: 0, username: 'acme+ann', password: PASSWORD }
    const client = await eventually(() => connectAsync(`mqtt://127.0.0.1:${broker.port}`, options, false))
    context.after(() => client.endAsync(true))
    return client
  }
  const fill = async (...topics: readonly string[]): Promise<void> => {
    const writer = await connect('writer')
    for (const topic of topics) for (let at = 0; at < COUNT; at++) await writer.publishAsync(topic, PAYLOAD, { qos: 1 })
    await writer.endAsync()
  }
  const countOf = async (topic: string): Promise<number> => {
    const reply = await api.ask('DELETE', `/topics/${encodeURIComponent(topic)}?tenant=acme&dryRun=true`)
    return (reply as { effects: { estimate: { messages: number } }[] }).effects[0]?.estimate.messages ?? 0
  }
  const untilTrimmed = async (topics: readonly string[]): Promise<void> => {
    for (const topic of topics) await eventually(async () => assert.ok((await countOf(topic)) <= COUNT / 2, topic))
  }
  const unread = Object.keys(LOGS).map((log) => `${log}/unread`)
  /** The trimming of newer messages shows that retention has passed the unread ones. */
  const expectKept = async (step: string): Promise<void> => {
    const unwanted = Object.keys(LOGS).map((log) => `${log}/${step}`)
    await fill(...unwanted)
    await untilTrimmed(unwanted)
    for (const topic of unread) assert.equal(await countOf(topic), COUNT, `${topic} after ${step}`)
  }

  await api.ask('PUT', '/tenants/acme', {})
  await inTenant('POST', '/users', { username: 'ann', password: PASSWORD, allowAnonymous: false })
  await api.ask('PATCH', '/tenants/acme', { settings: { stored_bytes: '50MiB' } })
  for (const [log, keys] of Object.entries({ ...LOGS, capped: { ...LOGS.independent, max_bytes: '1MiB' } }))
    await inTenant('PUT', `/topic-settings/${log}`, { settings: { filter: `${log}/#`, inherit: true, ...keys } })
  await inTenant('PUT', '/topic-settings/all', { order: 1, settings: { filter: '#', unread: 'keep' } })
  const reader = await connect('reader')
  await reader.subscribeAsync('+/unread', { qos: 1 })
  await reader.endAsync()
  await fill(...unread, 'capped/unread')
  await untilTrimmed(['capped/unread'])
  await expectKept('start')
  assert.match(JSON.stringify(await inTenant('GET', '/topics/a/explain')), /consumed-messages.*"50MiB","source":"stored_bytes/)

  await inTenant('DELETE', '/topic-settings/all')
  assert.match(JSON.stringify(await inTenant('GET', '/changes')), /topics-1.*delete unread messages, by engine.retention.unread/)
  await api.ask('PUT', '/tenants/acme/suspend')
  await cluster.process(2).kill()
  await (await cluster.spawnJoiner(2, 1, ['roles=engine'])).untilReady()
  await api.ask('DELETE', '/tenants/acme/suspend')
  await expectKept('restart')
  await inTenant('POST', '/changes/topics-1/confirm')
  await untilTrimmed(unread.slice(-1))
})
