// SPDX-License-Identifier: Apache-2.0
// The topic tree through the API and in Chromium, on a node with worker processes.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import kafkajs from 'kafkajs'
import { connectAsync, type MqttClient } from 'mqtt'
import { SimRandom } from '../../sim/world/random.ts'
import { expectedLevel, randomTopics } from '../../unit/broker/topic-tree/tree-model.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { freePortsFrom } from '../free-ports.ts'
import { type KafkaNode, startKafkaNode } from '../kafka/kafka-nodes.ts'
import type { TestScope } from '../server-process.ts'

interface Entry {
  readonly topic: string
  readonly hasChildren: boolean
  readonly isRetained: boolean
  readonly rate: number
  readonly last?: { readonly payload: string; readonly payloadEncoding: string; readonly payloadBytes: number }
}

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
const TOPICS = randomTopics(new SimRandom(1), 80)

let node: KafkaNode
let api: ConnectorApi
let client: MqttClient

async function connect(): Promise<MqttClient> {
  const connected = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`)
  scope.after(() => connected.endAsync(true))
  return connected
}

async function list(prefix: string): Promise<readonly Entry[]> {
  const entries: Entry[] = []
  for (let next: string | undefined = ''; next !== undefined; ) {
    const query: URLSearchParams = new URLSearchParams({ prefix, limit: '3', ...(next && { after: next }) })
    const { data, meta } = (await api.ask('GET', `/topic-tree?${query}`)) as { data: Entry[]; meta: { next?: string } }
    entries.push(...data)
    next = meta.next
  }
  return entries
}

// Everything here is published before the watch starts, so it can only come from the stores.
before(async () => {
  node = await startKafkaNode(scope, {
    settings: [`admin.password=${PASSWORD}`, 'broker.workers=2', 'engine.stripes=2', `grpc_port=${await freePortsFrom(3)}`],
    config: '[[topic]]\nfilter = "kinds/dedicated"\nmodel = "independent"\n',
  })
  api = await ConnectorApi.login(node.process.httpPort)
  client = await connect()
  await Promise.all(
    TOPICS.map(async (topic) => {
      await client.publishAsync(`stored/${topic}`, 'older', { qos: 1 })
      await client.publishAsync(`stored/${topic}`, topic, { qos: 1 })
      await client.publishAsync(`retained/${topic}`, topic, { qos: 1, retain: true })
      await api.ask('DELETE', `/topics/${encodeURIComponent(`retained/${topic}`)}`)
    }),
  )
  const kinds = { binary: Buffer.of(0xff, 0), dedicated: 'own log', deleted: 'gone', large: '€'.repeat(1000) }
  for (const [name, payload] of Object.entries(kinds)) await client.publishAsync(`kinds/${name}`, payload, { qos: 1 })
  await api.ask('DELETE', '/topics/kinds%2Fdeleted')
})

after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

test('payloads are shown exactly or cut at a character, and a deleted topic is gone', async () => {
  assert.deepEqual(
    (await list('kinds/')).map(({ topic, last }) => [topic, last?.payload, last?.payloadEncoding, last?.payloadBytes]),
    [
      ['kinds/binary', '/wA=', 'base64', 2],
      ['kinds/dedicated', 'own log', 'text', 7],
      ['kinds/large', '€'.repeat(341), 'text', 3000],
    ],
  )
  await assert.rejects(list('kinds/+/x'), /without wildcards/)
})

test('stored, retained and QoS 0 topics each form the same tree, page by page', async () => {
  const publishers = [client, await connect(), await connect()]
  await list('live/')
  for (const [at, topic] of TOPICS.entries()) publishers[at % publishers.length]?.publish(`live/${topic}`, topic)
  for (const source of ['stored', 'retained', 'live']) {
    for (const [parent, stem] of [
      ['', ''],
      ['', 'a'],
      ['/', ''],
      ['a/', ''],
    ] as const) {
      const expected = expectedLevel(TOPICS, parent)
        .filter(({ name }) => name.startsWith(stem))
        .map(({ name, hasChildren }) => {
          const payload = TOPICS.find((topic) => topic === parent + name)
          return [`${source}/${parent}${name}`, hasChildren, payload, source === 'retained' && payload !== undefined]
        })
      await eventually(async () => {
        const entries = await list(`${source}/${parent}${stem}`)
        assert.deepEqual(
          entries.map(({ topic, hasChildren, last, isRetained }) => [topic, hasChildren, last?.payload, isRetained]),
          expected,
        )
      })
    }
  }
})

test('a Kafka topic has a rate, and the last record of a compressed batch as its value', async (context) => {
  const kafka = new kafkajs.Kafka({ brokers: [node.bootstrap], logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer()
  context.after(() => producer.disconnect())
  await producer.connect()
  await api.ask('GET', '/topic-tree')
  const messages = ['first', 'second', 'third'].map((value) => ({ key: 'key', value }))
  await producer.send({ topic: 'orders', messages, compression: kafkajs.CompressionTypes.GZIP })
  assert.ok(((await list('orders'))[0]?.rate ?? 0) > 0)
  await eventually(async () => assert.equal((await list('orders'))[0]?.last?.payload, 'third'))
})

test('the console follows a QoS 0 topic, charts its numbers, and pages through a level', async (context) => {
  const browser = await launchChromium()
  scope.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${node.process.httpPort}/#/topics`)
  await logIn(page, PASSWORD)
  const tree = page.getByRole('table', { name: 'Topics' })
  const button = (name: string) => tree.getByRole('button', { name, exact: true })
  await button('stored').waitFor()
  await client.publishAsync('plant/<b>oven', '{"temp": -4.5, "fan": {"rpm": "900"}}', { qos: 1 })
  for (let at = 10; at < 70; at++) client.publish(`plant/meter-${at}`, String(at))
  await button('Subtopics of plant').press('Enter')
  await button('<b>oven').click()
  const panel = page.getByRole('region', { name: 'Selected topic' })
  await panel.getByRole('img', { name: 'Values from -4.5 to -4.5' }).waitFor()
  client.publish('plant/<b>oven', '{"temp": 21.0, "fan": {"rpm": "950"}}')
  await tree.getByText('"temp": 21.0').waitFor()

  await page.reload()
  await panel.getByRole('img', { name: 'Values from -4.5 to 21' }).waitFor()
  await panel.getByLabel('Charted field').selectOption('payload.fan.rpm')
  await panel.getByRole('img', { name: 'Values from 900 to 950' }).waitFor()

  await button('Next').click()
  await button('meter-59').waitFor()
  assert.equal(await button('meter-58').count(), 0)
  await button('Previous').click()
  await button('meter-58').waitFor()

  await page.getByLabel('Topic prefix').fill('plant/meter-6')
  await button('plant/meter-69').waitFor()
  assert.equal(await tree.getByRole('rowheader').count(), 10)
  await page.getByLabel('Topic prefix').fill('kinds/#')
  await button('kinds/large').click()
  await panel.getByText('Only the beginning is shown').waitFor()
  await page.getByLabel('Topic prefix').fill('plant/+/power')
  await page.getByText('without wildcards').waitFor()
})
