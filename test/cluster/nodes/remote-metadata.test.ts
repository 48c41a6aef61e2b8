// SPDX-License-Identifier: Apache-2.0
// Broker-only nodes as clients of the data and offset groups.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import mqtt, { type MqttClient } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { type ServerProcess, temporaryDirectory } from '../server-process.ts'

const DEVICES = 100
const PAYLOAD_BYTES = 100_000
const RETAINED_MAX = DEVICES + 5
const ROOT_GROUP = 1
const DATA_GROUP = 0x200
const FIRST_LOG_GROUP = 0x1000
const QUOTA_EXCEEDED = 0x97

const stateOf = (device: number): string => String(device).padEnd(PAYLOAD_BYTES, '.')
/** Bytes written to files and sockets since the process started. */
const bytesWritten = ({ pid }: ServerProcess): number => Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1])

test('a broker-only node serves sessions and retained messages without storing them', async (context) => {
  const settings = [`admin.password=${PASSWORD}`, 'engine.stripes=1', 'meta.data_groups=2', `mqtt.retained_max_messages=${RETAINED_MAX}`]
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,engine', 'meta,engine', 'meta,engine'] }, { settings })
  // Coverage disables the code cache, whose writes depend on earlier processes and would count in `bytesWritten`.
  const environment = { NODE_V8_COVERAGE: process.env['NODE_V8_COVERAGE'] ?? temporaryDirectory(context) }
  const startBroker = async (name: string): Promise<ServerProcess> => {
    const broker = await cluster.spawnBroker(name, { settings }, environment)
    await broker.untilReady()
    return broker
  }
  const connect = ({ port }: ServerProcess, clientId: string, received: string[] = []): Promise<MqttClient> => {
    const properties = { sessionExpiryInterval: 3_600 }
    const client = mqtt.connect({ host: '127.0.0.1', port, clientId, clean: false, protocolVersion: 5, properties, reconnectPeriod: 0 })
    client.on('message', (_topic, payload) => received.push(String(payload)))
    context.after(() => void client.end(true))
    return new Promise((resolve, reject) => client.on('connect', () => resolve(client)).on('error', reject))
  }
  const statusOf = async (id: number) => (await cluster.status(1)).find(({ group }) => group === id) ?? assert.fail(`no group ${id}`)

  const first = await startBroker('first')
  const rootEntriesBefore = (await statusOf(ROOT_GROUP)).commit
  for (let device = 0; device < DEVICES; device++) {
    const client = await connect(first, `device-${device}`)
    await client.subscribeAsync(`command/${device}`, { qos: 1 })
    await client.publishAsync(`fleet/${device}/state`, stateOf(device), { qos: 1, retain: true })
    await client.endAsync()
  }
  const rootEntries = (await statusOf(ROOT_GROUP)).commit - rootEntriesBefore
  const late = await startBroker('late')

  await context.test('sessions and messages cause no writes to the root group', () => {
    assert.ok(rootEntries < DEVICES / 2, `${rootEntries} entries`)
  })

  await context.test('a new broker joins only the root group and copies none of the state', async () => {
    const groups = (await cluster.status(1)).filter(({ group }) => group < FIRST_LOG_GROUP)
    assert.deepEqual(
      groups.map(({ learners }) => learners.length),
      [2, 0, 0, 0],
    )
    if (process.platform === 'linux') assert.ok(bytesWritten(late) < (DEVICES * PAYLOAD_BYTES) / 10, `${bytesWritten(late)} bytes`)
    const { meta } = (await (await ConnectorApi.login(late.httpPort)).ask('GET', '/retained?limit=1')) as { meta: { total: number } }
    assert.equal(meta.total, DEVICES)
  })

  await context.test('retained messages are found by topic and by wildcard', async () => {
    const all = Array.from({ length: DEVICES }, (_, device) => stateOf(device)).sort()
    for (const [filter, expected] of [
      ['fleet/7/state', [stateOf(7)]],
      ['+/8/+', [stateOf(8)]],
      ['fleet/#', all],
    ] as const) {
      const received: string[] = []
      await (await connect(late, `reader of ${filter}`, received)).subscribeAsync(filter, { qos: 1 })
      await eventually(() => assert.equal(received.length, expected.length))
      assert.deepEqual(received.sort(), expected)
    }
  })

  await context.test('the retained quota is not exceeded between two updates of the totals', async () => {
    const client = await connect(late, 'filler')
    const retain = (at: number) => client.publishAsync(`extra/${at}`, 'x', { qos: 1, retain: true })
    for (let at = DEVICES; at < RETAINED_MAX; at++) await eventually(() => assert.doesNotReject(retain(at)))
    await assert.rejects(retain(RETAINED_MAX), { code: QUOTA_EXCEEDED })
  })

  await context.test('an exclusive subscription excludes the clients of another broker', async () => {
    const [holder, rival] = [await connect(first, 'holder'), await connect(late, 'rival')]
    await holder.subscribeAsync('$exclusive/lock')
    await assert.rejects(rival.subscribeAsync('$exclusive/lock'))
    await holder.unsubscribeAsync('$exclusive/lock')
    await eventually(() => assert.doesNotReject(rival.subscribeAsync('$exclusive/lock')))
  })

  await context.test('sessions resume after the leader of their group is killed', async () => {
    const devices = [0, 1, 2, 3, 4, 5, 6, 7]
    const sender = await connect(first, 'sender')
    for (const device of devices) await sender.publishAsync(`command/${device}`, `for ${device}`, { qos: 1 })
    await cluster.process((await statusOf(DATA_GROUP)).leader).kill()
    for (const device of devices) {
      const received: string[] = []
      await connect(late, `device-${device}`, received)
      await eventually(() => assert.deepEqual(received, [`for ${device}`]))
    }
  })
})
