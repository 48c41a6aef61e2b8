// SPDX-License-Identifier: Apache-2.0
// The matrix of limits, alarms and metrics against every entry point. These concern the whole node, so one rule is in force at a time.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { eventually, until } from '../eventually.ts'
import { fetchText, metric, metrics } from '../process-figures.ts'
import { assertReceives, newCell, publishAs, type Rules, runCells, subscribeAs, watch } from './cell.ts'
import { type Client, DRIVERS, type Driver, type EntryPoint, type Publisher } from './drivers.ts'
import { TRUSTED } from './entry-points.ts'
import { MatrixNode, ROOT } from './matrix-node.ts'

const ENTRY_POINTS: readonly EntryPoint[] = [...DRIVERS, ...TRUSTED]
const CONNECTIONS_MAX = 12
const BASE = Object.fromEntries(DRIVERS.map(({ name }) => [name, { connections_max: CONNECTIONS_MAX }]))
const VALUE_BYTES = 1000

const valuesOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `"${String(at).padStart(VALUE_BYTES - 2, '0')}"`)

const timesReached = ({ process }: MatrixNode, limit: string): Promise<number> =>
  metric(process, `robustmq_limits_reached_total{limit="${limit}"}`)

async function publishWithRetries(client: Publisher, topic: string, values: readonly string[]): Promise<void> {
  for (const value of values) await eventually(() => client.publish(topic, value))
}

/** Applies `config`, and closes the connections of the previous rule. */
async function reset(node: MatrixNode, config = {}): Promise<void> {
  await node.reload({ ...BASE, ...config })
  await eventually(async () => {
    const { data } = (await node.api.ask('GET', '/connections')) as { data: { id: string }[] }
    await Promise.allSettled(data.map(({ id }) => node.api.ask('DELETE', `/connections/${id}`)))
    const protocols = Object.fromEntries(DRIVERS.map(({ name }) => [name, 0]))
    assert.deepEqual(await node.api.ask('GET', '/stats/connections'), { total: 0, protocols, meta: {} })
  })
}

const connectionLimit = (key: string, max: number): Rules => ({
  [`${key} counts only this protocol, and frees closed connections`]: async ({ node, entry }) => {
    const series = ['connections', 'connections_rejected_total'].map((name) => `robustmq_protocol_${name}{protocol="${entry.name}"}`)
    const [, rejected = 0] = await metrics(node.process, ...series)
    const clients: Client[] = []
    while (clients.length < max) clients.push(await entry.connect(node, ROOT))
    await assert.rejects(entry.connect(node, ROOT), /was closed|closed abruptly|ECONNRESET/)
    assert.deepEqual(await metrics(node.process, ...series), [max, rejected + 1])
    clients[0]?.close()
    await until(async () => (await metrics(node.process, ...series))[0] === max - 1)
    await entry.connect(node, ROOT)
  },
})

/** The limit is five messages a second. The bound on the duration is a lower one, which a slow machine cannot break. */
const rateLimit = (key: string): Rules => ({
  [`${key} slows a publisher, and loses nothing`]: async (cell) => {
    const [watcher, client, values] = [await watch(cell), await cell.entry.connect(cell.node, ROOT), valuesOf(12)]
    const startMs = performance.now()
    await publishWithRetries(client, cell.topic, values)
    assert.ok(performance.now() - startMs >= 1000)
    await assertReceives(watcher, ...values)
  },
})

/** Runs alone, so that any change of another entry point's series is an error. */
async function checkTraffic(node: MatrixNode, entry: EntryPoint | Driver): Promise<void> {
  const labels = [...new Set(ENTRY_POINTS.map(({ name, label = name }) => label))]
  const own = entry.label ?? entry.name
  const cell = await newCell(node, entry)
  const [client, values] = [await entry.connect(node, ROOT), valuesOf(3)]
  const reader = 'denial' in entry ? await subscribeAs({ ...cell, entry }, ROOT) : undefined
  const before = await trafficOf(node)
  await publishWithRetries(client, cell.topic, values)
  if (reader !== undefined) await assertReceives(reader, ...values)
  const after = await trafficOf(node)
  for (const label of labels)
    for (const direction of ['received', 'sent']) {
      const growth = (unit: string): number =>
        (after.get(`${unit}_${direction} ${label}`) ?? 0) - (before.get(`${unit}_${direction} ${label}`) ?? 0)
      const count = label === own && (direction === 'received' || reader !== undefined) ? values.length : 0
      // Rounding down removes the framing that some protocols count.
      assert.deepEqual([growth('messages'), Math.floor(growth('bytes') / VALUE_BYTES)], [count, count], `${direction} ${label}`)
    }
}

async function trafficOf({ process }: MatrixNode): Promise<ReadonlyMap<string, number>> {
  const series = (await fetchText(process, '/metrics')).text.matchAll(/^robustmq_protocol_(\w+)_total\{protocol="(\w+)"\} (\d+)$/gm)
  return new Map([...series].map(([, name, label, value]) => [`${name} ${label}`, Number(value)]))
}

const ALARMS = [
  { name: 'disk', limit: 'disk_free', limits: { disk_free_min: '1000TiB' } },
  { name: 'memory', limit: 'memory_high', limits: { memory_high: '1MiB' } },
] as const

async function checkAlarm(context: TestContext, node: MatrixNode, { name, limit, limits }: (typeof ALARMS)[number]): Promise<void> {
  await reset(node)
  const values = valuesOf(3)
  const flows = await Promise.all(
    ENTRY_POINTS.map(async (entry) => {
      const cell = await newCell(node, entry)
      return { ...cell, watcher: await watch(cell), client: await entry.connect(node, ROOT), acknowledged: 0 }
    }),
  )
  await node.reload({ ...BASE, limits })
  await until(async () => (await metric(node.process, `robustmq_${name}_alarm`)) === 1)
  const attempts: Promise<unknown>[] = []
  for (const flow of flows) {
    const before = await timesReached(node, limit)
    const publish = async (): Promise<void> => {
      for (const value of values) await flow.client.publish(flow.topic, value).then(() => flow.acknowledged++)
    }
    attempts.push(Promise.allSettled([publish()]))
    await until(async () => flow.acknowledged === values.length || (await timesReached(node, limit)) > before, { what: flow.entry.name })
  }
  // A protocol that pauses its socket learns from the first message that the client is a publisher.
  const unstopped = flows.filter(({ acknowledged }) => acknowledged > 1)
  await node.reload(BASE)
  await Promise.all(attempts)
  for (const flow of flows)
    await context.test(`${flow.entry.name}: the ${name} alarm stops a publisher until it clears`, async () => {
      assert.ok(!unstopped.includes(flow))
      await publishWithRetries(flow.client, flow.topic, values.slice(flow.acknowledged))
      await assertReceives(flow.watcher, ...values)
    })
}

async function checkAddressBan(node: MatrixNode): Promise<void> {
  const clients = await Promise.all(DRIVERS.map((driver) => driver.connect(node, ROOT)))
  await node.api.ask('POST', '/bans', { kind: 'address', value: '127.0.0.1' })
  for (const client of clients) await until(client.isClosed)
  for (const driver of DRIVERS) await assert.rejects(driver.connect(node, ROOT), driver.name)
  await Promise.all(TRUSTED.map(async (entry) => publishAs(await newCell(node, entry), ROOT, '1')))
  await node.api.ask('DELETE', '/bans/address/127.0.0.1')
}

test('limits, alarms and metrics', { concurrency: true }, async (context) => {
  const node = await MatrixNode.start(context, BASE)
  await runCells(context, node, DRIVERS, connectionLimit('connections_max', CONNECTIONS_MAX))
  assert.equal(await metric(node.process, 'robustmq_connections'), CONNECTIONS_MAX, 'the released series counts only MQTT')
  await reset(node, { mqtt: { ...BASE['mqtt'], connections_per_ip_max: 3 } })
  await runCells(context, node, DRIVERS, connectionLimit('connections_per_ip_max', 3))

  await reset(node)
  for (const entry of ENTRY_POINTS)
    await context.test(`${entry.name}: traffic is counted under its own label`, () => checkTraffic(node, entry))
  await context.test('a ban on an address stops every protocol, but not operators and connectors', () => checkAddressBan(node))

  for (const [limit, value] of Object.entries({ message_rate: 5, byte_rate: `${5 * VALUE_BYTES}B` })) {
    assert.equal(await timesReached(node, limit), 0)
    await reset(node, { limits: { [`client_${limit}`]: value } })
    await runCells(context, node, DRIVERS, rateLimit(`limits.client_${limit}`))
  }
  for (const alarm of ALARMS) await checkAlarm(context, node, alarm)

  await context.test('shutdown is clean while clients of all protocols are connected', async () => {
    const clients = await Promise.all(DRIVERS.map((driver) => driver.connect(node, ROOT)))
    assert.equal(await node.process.stop(), 0)
    for (const client of clients) await until(client.isClosed)
  })
})
