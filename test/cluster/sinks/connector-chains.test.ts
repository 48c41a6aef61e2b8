// SPDX-License-Identifier: Apache-2.0
// Three installations whose sinks, or whose sources, follow each other with default settings. Every route exists in both directions.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'

/** From and to, by the index of the installation. */
const ROUTES = [
  [0, 1],
  [1, 2],
  [1, 0],
  [2, 1],
] as const

test('a chain of connectors loses nothing, and returns nothing', async (context) => {
  const start = async () => {
    const { process: node, bootstrap } = await startKafkaNode(context, { settings: [`admin.password=${PASSWORD}`] })
    return { url: `mqtt://127.0.0.1:${node.port}`, brokers: bootstrap, api: await ConnectorApi.login(node.httpPort) }
  }
  const sites = await Promise.all([start(), start(), start()])
  type Site = (typeof sites)[number]
  const tables = {
    mqtt: ({ url }: Site) => ({ url, filter: 'mqtt' }),
    'mqtt-source': ({ url }: Site) => ({ url, filter: 'mqtt-source' }),
    kafka: ({ brokers }: Site) => ({ brokers, filter: 'kafka', topic: 'kafka' }),
  }

  for (const [type, tableOf] of Object.entries(tables))
    await context.test(type, async () => {
      const routes = ROUTES.map(([from, to]) => {
        const [owner, peer] = type.endsWith('source') ? [sites[to], sites[from]] : [sites[from], sites[to]]
        return { api: owner.api, name: `${type}-${from}-${to}`, table: { type, ...tableOf(peer) } }
      })
      if (type === 'kafka') for (const { api } of sites) await api.ask('POST', '/kafka/topics', { name: type, partitions: 1 })
      for (const { api, name, table } of routes) await api.set(name, table)
      for (const { api, name } of routes) await api.until(name, ({ state }) => state === 'running')

      const [first] = sites
      if (type === 'kafka') await first.api.ask('POST', '/kafka/topics/kafka/messages', { payload: 'once' })
      else await first.api.ask('POST', '/publish', { topic: type, payload: 'once', qos: 1 })

      for (const [at, { api, name }] of routes.entries()) {
        const { inputs } = await api.until(name, ({ inputs }) => Object.values(inputs ?? {}).some((count) => count > 0), 30_000)
        assert.deepEqual([inputs?.['forwarded'], inputs?.['filtered']], at < 2 ? [1, 0] : [0, 1], name)
      }
      for (const { api } of sites) {
        const read = async () => ((await api.ask('GET', `/messages?topic=${type}`)) as { data: { payload: string }[] }).data
        await until(async () => (await read()).length > 0)
        assert.deepEqual(
          (await read()).map(({ payload }) => payload),
          ['once'],
        )
      }
    })
})
