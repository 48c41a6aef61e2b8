// SPDX-License-Identifier: Apache-2.0
// A tenant's table on S3 has its own messages and schema, and each row once when the stripes split under an open batch.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { splitTo } from '../nodes/stripe-traffic.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { openLake } from './table-lake.ts'

const DAY_MS = 86_400_000
const FIRST_MS = Date.UTC(2026, 0, 31)
const TOPICS = 12

test("a tenant's rows appear once through a stripe split and a kill", async (context) => {
  const lake = await openLake(context)
  if (lake === undefined) return
  const options = { directory: temporaryDirectory(context), context, settings: [`admin.password=${PASSWORD}`, 'engine.stripes=1'] }
  const node = await ServerProcess.start(options)
  let api = await ConnectorApi.login(node.httpPort)
  const destination = lake.settingsOf('acme')
  await api.ask('PUT', '/tenants/acme', { settings: { connector_hosts: [new URL(destination.url).host] } })
  for (const [tenant, type] of Object.entries({ default: 'number', acme: 'integer' })) {
    const schema = JSON.stringify({ type: 'object', properties: { seq: { type } } })
    await api.ask('POST', `/schemas/reading?tenant=${tenant}`, { type: 'json', schema })
  }
  const publish = async (tenant: string, first: number): Promise<void> => {
    for (let seq = first; seq < first + TOPICS; seq++) {
      const payload = JSON.stringify({ seq, ts: FIRST_MS + (seq % 2) * DAY_MS })
      await api.ask('POST', `/publish?tenant=${tenant}`, { topic: `plant/${seq % TOPICS}`, payload, qos: 1 })
    }
  }
  const rows = { filter: 'plant/#', decode: 'reading', time: '${payload.ts}', batch_records: TOPICS, batch_time: '1h' }
  await api.set('lake?tenant=acme', { ...destination, ...rows })

  lake.interruptAfter(1)
  await publish('default', 100)
  await publish('acme', 0)
  await until(lake.isInterrupted)
  await splitTo(node, 2)
  await publish('acme', TOPICS)
  await node.kill()
  lake.resume()
  api = await ConnectorApi.login((await ServerProcess.start(options)).httpPort)
  await api.until('lake?tenant=acme', ({ written }) => written >= 2 * TOPICS)

  const table = await lake.read('acme')
  assert.deepEqual(
    await table.query('select seq, typeof(seq) as type from t order by seq'),
    Array.from({ length: 2 * TOPICS }, (_, seq) => ({ seq, type: 'BIGINT' })),
  )
})
