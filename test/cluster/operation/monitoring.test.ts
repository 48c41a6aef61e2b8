// SPDX-License-Identifier: Apache-2.0
// Monitoring a three-node cluster: the metrics that dashboards and alert rules use, traces across nodes, and alarms.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { connectAsync, type IPublishPacket, type MqttClient } from 'mqtt'
import { parse } from 'yaml'
import { startAmqpCluster } from '../amqp/amqp-nodes.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import type { MetaCluster } from '../meta-cluster.ts'
import { fetchWithNames } from '../process-figures.ts'

const PASSWORD = 'password-of-the-operator'

interface SentSpan {
  readonly node: string
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string
  readonly name: string
  readonly startTimeUnixNano: string
  readonly endTimeUnixNano: string
}

interface ExportRequest {
  readonly resourceSpans: readonly {
    readonly resource: { readonly attributes: readonly { readonly key: string; readonly value: { readonly stringValue?: string } }[] }
    readonly scopeSpans: readonly { readonly spans: readonly Omit<SentSpan, 'node'>[] }[]
  }[]
}

interface ReportedAlarm {
  readonly alarm: string
  readonly state: string
  readonly node: number
}

const ending: (() => Promise<void> | void)[] = []
const clients: MqttClient[] = []
const spans: SentSpan[] = []
const told: ReportedAlarm[] = []
let collector: Server
let cluster: MetaCluster

/** An HTTP server that collects spans and alarms. */
async function openCollector(): Promise<string> {
  collector = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      const body = JSON.parse(Buffer.concat(chunks).toString()) as unknown
      if (request.url === '/alarm') told.push(body as ReportedAlarm)
      else spans.push(...spansIn(body as ExportRequest))
      response.writeHead(200, { 'content-type': 'application/json' }).end('{}')
    })
  })
  collector.listen(0, '127.0.0.1')
  await once(collector, 'listening')
  return `http://127.0.0.1:${(collector.address() as AddressInfo).port}`
}

const spansIn = ({ resourceSpans }: ExportRequest): readonly SentSpan[] =>
  resourceSpans.flatMap(({ resource, scopeSpans }) => {
    const node = resource.attributes.find(({ key }) => key === 'service.instance.id')?.value.stringValue ?? ''
    return scopeSpans.flatMap((scope) => scope.spans.map((span) => ({ ...span, node })))
  })

async function connect(node: number, clientId: string): Promise<MqttClient> {
  const client = await connectAsync(`mqtt://127.0.0.1:${cluster.process(node).port}`, { protocolVersion: 5, clientId, reconnectPeriod: 0 })
  clients.push(client)
  return client
}

const httpOf = (node: number): string => `http://127.0.0.1:${cluster.process(node).httpPort}`

before(async () => {
  const url = await openCollector()
  const started = await startAmqpCluster(
    { after: (end) => void ending.push(end) },
    {
      settings: [`admin.password=${PASSWORD}`, `tracing.endpoint=${url}/v1/traces`, 'tracing.one_in=1', `alarm.webhook=${url}/alarm`],
    },
  )
  cluster = started.cluster
})

after(async () => {
  for (const client of clients) client.end(true)
  for (const end of ending.reverse()) await end()
  collector.close().closeAllConnections()
})

/** Expressions of the dashboard and of the alert rules. */
function expressions(): readonly string[] {
  const file = (name: string): string => readFileSync(fileURLToPath(new URL(`../../../../deploy/${name}`, import.meta.url)), 'utf8')
  const { panels } = JSON.parse(file('grafana/robustmq.json')) as {
    readonly panels: readonly { readonly targets?: readonly { readonly expr: string }[] }[]
  }
  const { groups } = parse(file('prometheus/robustmq-alerts.yml')) as {
    readonly groups: readonly { readonly rules: readonly { readonly alert: string; readonly expr: string }[] }[]
  }
  const drawn = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))
  const ruled = groups.flatMap(({ rules }) => rules.map(({ expr }) => expr))
  assert.ok(drawn.length > 20 && ruled.length > 4)
  return [...drawn, ...ruled]
}

/** Names that Prometheus adds itself. */
const ADDED_BY_PROMETHEUS: readonly string[] = ['instance', 'job']

it('every metric and label that the dashboard and alert rules use exists', async () => {
  const api = await ConnectorApi.login(cluster.process(1).httpPort, PASSWORD)
  await eventually(() => api.ask('POST', '/amqp/queues', { name: 'orders' }))
  // Only the queue's leader has its series.
  const exposition = await until(async () => {
    const all = await Promise.all([1, 2, 3].map(async (node) => (await fetchWithNames(cluster.process(node), '/metrics')).text))
    return all.find((text) => text.includes('queue="orders"'))
  })
  for (const node of [1, 2, 3])
    assert.doesNotMatch(await (await fetch(`${httpOf(node)}/metrics`)).text(), /orders/, 'a scrape without a login names no queue')
  const labelsOf = new Map<string, ReadonlySet<string>>()
  for (const [, name = '', labels = ''] of exposition.matchAll(/^(\w+)(?:\{(.*)\})? \S+$/gm))
    labelsOf.set(name, new Set([...labels.matchAll(/(\w+)="/g)].map(([, label = '']) => label)))
  // The operands of `and` are matched after their aggregation, so each selects its own labels.
  for (const expression of expressions().flatMap((whole) => whole.split(' and '))) {
    const names = [...expression.matchAll(/\b(?:robustmq|process|nodejs)_\w+/g)].map(([name]) => name)
    assert.ok(names.length > 0 || expression.startsWith('up{'), expression)
    const [, grouped = ''] = /\bby \(([^)]*)\)/.exec(expression) ?? []
    const selected = [...expression.matchAll(/[{,](\w+)[!=]=?~?"/g)].map(([, label = '']) => label)
    const wanted = [...grouped.split(/, */), ...selected].filter((label) => label !== '' && !ADDED_BY_PROMETHEUS.includes(label))
    for (const name of names) {
      const labels = labelsOf.get(name)
      assert.ok(labels !== undefined, `${name} of ${expression}`)
      for (const label of wanted) assert.ok(labels.has(label), `${name} has the label ${label} of ${expression}`)
    }
  }
})

it("a trace continues on the subscriber's node, and the publisher's traceparent is unchanged", async () => {
  const subscriber = await connect(2, 'subscriber')
  const received: IPublishPacket[] = []
  subscriber.on('message', (_topic, _payload, packet) => received.push(packet))
  await subscriber.subscribeAsync('traced/#', { qos: 1 })
  const publisher = await connect(1, 'publisher')
  const [traceId, spanId] = ['4bf92f3577b34da6a3ce929d0e0e4736', '00f067aa0ba902b7']
  const traceparent = `00-${traceId}-${spanId}-01`
  await publisher.publishAsync('traced/own', 'x', { qos: 1, properties: { userProperties: { a: 'b', traceparent } } })
  await publisher.publishAsync('traced/unwanted', 'x', {
    qos: 1,
    properties: { userProperties: { traceparent: `00-${'1'.repeat(32)}-${spanId}-00` } },
  })
  await publisher.publishAsync('traced/new', 'x', { qos: 0 })
  const spanOf = (name: string) => until(() => spans.find((span) => span.name === name))
  const [taken, delivered] = [await spanOf('receive traced/own'), await spanOf('deliver traced/own')]
  assert.deepEqual([taken.node, taken.traceId, taken.parentSpanId], ['1', traceId, spanId])
  assert.deepEqual([delivered.node, delivered.traceId, delivered.parentSpanId], ['2', traceId, spanId])
  assert.ok(BigInt(taken.endTimeUnixNano) > BigInt(taken.startTimeUnixNano))
  const [begun, ended] = [await spanOf('receive traced/new'), await spanOf('deliver traced/new')]
  assert.deepEqual([begun.parentSpanId, ended.node, ended.traceId, ended.parentSpanId], [undefined, '2', begun.traceId, begun.spanId])
  await until(() => (received.length === 3 ? true : undefined))
  const propertiesOf = (topic: string) => ({ ...received.find((packet) => packet.topic === topic)?.properties?.userProperties })
  assert.deepEqual(propertiesOf('traced/own'), { a: 'b', traceparent })
  assert.deepEqual(propertiesOf('traced/new'), { traceparent: `00-${begun.traceId}-${begun.spanId}-01` })
  assert.equal(spans.filter(({ name }) => name.endsWith('unwanted')).length, 0)
})

it('missing replicas raise a warning alarm that every node lists and the webhook receives', async () => {
  const body = JSON.stringify({ username: 'admin', password: PASSWORD })
  const login = await fetch(`${httpOf(1)}/api/v1/login`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  const { token } = (await login.json()) as { readonly token: string }
  await cluster.process(3).kill()
  interface Answer {
    readonly data: readonly { readonly name: string; readonly node: number; readonly message: string }[]
    readonly meta: { readonly missingNodes?: readonly number[] }
  }
  const raised = await until(async () => {
    const answer = await fetch(`${httpOf(1)}/api/v1/alarms`, { headers: { authorization: `Bearer ${token}` } })
    const { data, meta } = (await answer.json()) as Answer
    // Each node reports on the groups that it leads.
    const alarm = data.find(({ node, message }) => node === 2 && /^node 3 is unreachable or lagging/.test(message))
    return meta.missingNodes?.join() === '3' ? alarm : undefined
  })
  assert.equal(raised.name, 'replicas')
  await until(() => told.find(({ alarm, state, node }) => alarm === 'replicas' && state === 'raised' && node === 2))
  // The alarm starts with node 3's groups while they are electing new leaders.
  await eventually(async () => {
    const { warnings = [] } = (await (await fetch(`${httpOf(2)}/health/ready`)).json()) as { readonly warnings?: readonly string[] }
    assert.ok(
      warnings.some((warning) => warning.startsWith('alarms: node 3 is unreachable')),
      String(warnings),
    )
  })
})
