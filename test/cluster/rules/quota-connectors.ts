// SPDX-License-Identifier: Apache-2.0
// The ways in which a tenant's connectors store or read bytes. The remote system is a second tenant of the same node, without quotas.
import assert from 'node:assert/strict'
import { eventually, until } from '../eventually.ts'
import { basic, send } from '../tenants/http-caller.ts'
import { KAFKA, MQTT } from './drivers.ts'
import { uniqueName } from './matrix-node.ts'
import { createQueue, NAME, type ReadRoute, type Tenant, type WriteRoute } from './quota-routes.ts'

/** Sends a message, and resolves when it has arrived. */
type Pipe = (value: string) => Promise<unknown>

export const setConnector = ({ node }: Tenant, settings: object, name = NAME) => node.api.ask('PUT', `/connectors/${name}`, { settings })

export const connectorOf = async ({ node }: Tenant, name = NAME) =>
  (await node.api.ask('GET', `/connectors/${name}`)) as { readonly state: string; readonly written: number; readonly deadLetters: number }

async function startConnector(tenant: Tenant, settings: object): Promise<void> {
  await setConnector(tenant, settings)
  await eventually(async () => assert.equal((await connectorOf(tenant)).state, 'running'))
}

/** A message has arrived once the connector of `owner` has counted it. */
function countedPipe(owner: Tenant, send: Pipe, counter: 'written' | 'deadLetters' = 'written'): Pipe {
  let sent = 0
  return async (value) => {
    await send(value)
    sent++
    await until(async () => (await connectorOf(owner))[counter] >= sent, { intervalMs: 200 })
  }
}

const postTo =
  ({ node }: Tenant, path: string, fields = () => ({})): Pipe =>
  (payload) =>
    node.api.ask('POST', path, { payload, ...fields() })
const publishIn = (tenant: Tenant, retain = false): Pipe =>
  postTo(tenant, '/publish', () => ({ topic: `in/${uniqueName(NAME)}`, qos: 1, retain }))
const mqttOf = ({ node, login }: Tenant) => ({ url: `mqtt://127.0.0.1:${node.process.port}`, ...login })

const mqttSource = (counter: 'written' | 'deadLetters') => async (tenant: Tenant) => {
  const remote = await tenant.createNeighbour()
  const template = counter === 'deadLetters' && { payload: '${payload.absent}' }
  await startConnector(tenant, { type: 'mqtt-source', ...mqttOf(remote), filter: 'in/#', ...template })
  return countedPipe(tenant, publishIn(remote), counter)
}

async function kafkaSource(tenant: Tenant): Promise<Pipe> {
  const remote = await tenant.createNeighbour()
  await KAFKA.createTopic(remote.node, NAME)
  const brokers = `127.0.0.1:${remote.node.ports.kafka}`
  await startConnector(tenant, { type: 'kafka-source', brokers, ...remote.login, mechanism: 'plain', filter: NAME })
  return countedPipe(tenant, postTo(remote, `/kafka/topics/${NAME}/messages`))
}

async function rabbitmqSource(tenant: Tenant): Promise<Pipe> {
  const remote = await tenant.createNeighbour()
  await Promise.all([tenant, remote].map(createQueue))
  const url = `amqp://127.0.0.1:${remote.node.ports.amqp}`
  await startConnector(tenant, { type: 'rabbitmq-source', url, ...remote.login, queue: NAME, to_queue: NAME })
  return countedPipe(tenant, postTo(remote, `/amqp/queues/${NAME}/messages`))
}

async function httpSource(tenant: Tenant): Promise<Pipe> {
  const { name, node } = tenant
  await startConnector(tenant, { type: 'http-source', topic: NAME })
  const { secret } = (await node.api.ask('POST', '/api-keys', { name: NAME, role: 'ingest' })) as { readonly secret: string }
  return async (value) => {
    const { status, text } = await send(node.process.httpPort, basic(`${name}+${NAME}`, secret), 'POST', `/ingest/${NAME}`, value)
    assert.ok(status < 300, text)
  }
}

async function mqttSink(tenant: Tenant): Promise<Pipe> {
  await startConnector(tenant, { type: 'mqtt', ...mqttOf(await tenant.createNeighbour()), filter: 'in/#' })
  return countedPipe(tenant, publishIn(tenant))
}

/** With `copies`, the input is that much smaller than the output, so that only the transform can exceed a byte quota. */
const transform = (copies: number, retain: boolean) => async (tenant: Tenant) => {
  await startConnector(tenant, { type: 'republish', filter: 'in/#', topic: 'out/${topic}', payload: '${payload}'.repeat(copies), retain })
  return countedPipe(tenant, (value) => publishIn(tenant)(value.slice(0, value.length / copies)))
}

export async function startLink(edge: Tenant, hub: Tenant, direction: 'up' | 'down', settings = {}): Promise<void> {
  const url = `ws://127.0.0.1:${hub.ports.webSocket}/link`
  await startConnector(edge, { type: 'link', url, ...hub.login, [direction]: [{ filter: 'in/#' }], ...settings })
}

/** `side` is that of the tenant with the quotas. */
const link = (side: 'edge' | 'hub', direction: 'up' | 'down') => async (tenant: Tenant) => {
  const remote = await tenant.createNeighbour()
  const [edge, hub] = side === 'edge' ? [tenant, remote] : [remote, tenant]
  const [from, to] = direction === 'up' ? [edge, hub] : [hub, edge]
  await startLink(edge, hub, direction)
  const { values } = await (await MQTT.connect(to.node, to.login)).subscribe('in/#')
  return async (value: string) => {
    const before = values.length
    await publishIn(from, true)(value)
    await until(() => values.length > before)
  }
}

function through(open: (tenant: Tenant) => Promise<Pipe>): WriteRoute & ReadRoute {
  const pipes = new WeakMap<Tenant, Pipe>()
  const write = (tenant: Tenant, value: string) => (pipes.get(tenant) ?? assert.fail('not prepared'))(value)
  return {
    prepare: async (tenant) => pipes.set(tenant, await open(tenant)),
    write,
    read: (tenant, value) => write(tenant, value).then(() => value),
  }
}

export const CONNECTOR_WRITES: Readonly<Record<string, WriteRoute>> = {
  'MQTT source': through(mqttSource('written')),
  "MQTT source's dead letter": through(mqttSource('deadLetters')),
  'Kafka source': through(kafkaSource),
  'RabbitMQ source': { ...through(rabbitmqSource), isPinned: true },
  'HTTP source': through(httpSource),
  transform: { ...through(transform(16, true)), isPinned: true },
  'link to a hub': { ...through(link('hub', 'up')), isPinned: true, connections: 2 },
  'link to an edge': { ...through(link('edge', 'down')), isPinned: true, connections: 1 },
}

export const CONNECTOR_READS: Readonly<Record<string, ReadRoute>> = {
  sink: through(mqttSink),
  transform: through(transform(1, false)),
  'link from a hub': through(link('hub', 'down')),
  'link from an edge': through(link('edge', 'up')),
}
