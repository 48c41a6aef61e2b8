// SPDX-License-Identifier: Apache-2.0
// The ways to read a topic other than a plain subscription, and the copies that the broker makes of messages.
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { ForwardMessageToDeadLetterQueueRequest } from '#contract/proto/generated/rocketmq'
import { ORIGIN_PROPERTY } from '#contract/record/copy-origin'
import { SHARE_GROUP_HEARTBEAT } from '../../../src/protocol/kafka/share/share-api.ts'
import { until } from '../eventually.ts'
import { configure } from '../kafka/share-setup.ts'
import { WireShareConsumer } from '../kafka/wire-share-consumer.ts'
import { assertReceives } from './cell.ts'
import { AMQP, KAFKA, MQTT, polling, type Reader, ROCKETMQ } from './drivers.ts'
import { startConnector, startSource } from './entry-points.ts'
import { type Login, type MatrixNode, ROOT, uniqueName } from './matrix-node.ts'

/** A topic, and its name for Kafka and RocketMQ. */
export interface View {
  readonly name: string
  readonly filter: string
}

/** Subscribes. The returned function is called after the messages are published. */
type ReadRoute = (node: MatrixNode, login: Login, view: View) => Promise<() => Promise<Reader>>

const live =
  (subscribe: (...route: Parameters<ReadRoute>) => Promise<Reader>): ReadRoute =>
  async (...route) => {
    const reader = await subscribe(...route)
    return async () => reader
  }

/** Only such a queue skips a withheld message. Any other keeps it, and cancels the consumer. */
const EXCLUSIVE = { exclusive: true }
export const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 3600 } }
export const FROM_EARLIEST = { 'replay-from': 'earliest' }

async function joinShareGroup(node: MatrixNode, login: Login, group: string, name: string): Promise<Reader> {
  const { wire } = await KAFKA.connect(node, login)
  assert.equal(await configure(wire, group, { 'auto.offset.reset': 'earliest', 'delivery.count.limit': '2' }), 0)
  const consumer = new WireShareConsumer(wire, group, uniqueName('member'))
  const { error } = await wire.call(SHARE_GROUP_HEARTBEAT, { ...consumer.ids, epoch: 0, topicNames: [name] })
  assert.equal(error, 0, `error ${error}`)
  await consumer.join([wire], [name])
  return await polling((waitMsMax) => consumer.poll({ waitMsMax }))
}

async function joinRocketmqGroup(node: MatrixNode, login: Login, group: string, name: string): Promise<Reader> {
  const client = await ROCKETMQ.connect(node, login)
  return await polling(async (waitMs) => (await client.receive(group, name, waitMs)).map(({ body }) => String(body)))
}

export const READ_ROUTES: Readonly<Record<string, ReadRoute>> = {
  'MQTT subscription': live(async (node, login, { filter }) => (await MQTT.connect(node, login)).subscribe(filter)),
  'MQTT shared subscription': live(async (node, login, { filter }) => (await MQTT.connect(node, login)).join(uniqueName('group'), filter)),
  'MQTT backlog': async (node, user, { filter }) => {
    const login = { ...user, clientId: uniqueName('client') }
    const client = await MQTT.connect(node, login, PERSISTENT)
    await client.subscribe(filter)
    await client.raw.disconnect()
    return async () => (await MQTT.connect(node, login, PERSISTENT)).reader
  },
  'MQTT replay':
    async (node, login, { filter }) =>
    async () =>
      (await MQTT.connect(node, login)).subscribe(filter, FROM_EARLIEST),
  'Kafka view': live(async (node, login, { name }) => (await KAFKA.connect(node, login)).subscribe(name)),
  'Kafka share group': live((node, login, { name }) => joinShareGroup(node, login, uniqueName('group'), name)),
  'RocketMQ named topic': live(async (node, login, { name }) => (await ROCKETMQ.connect(node, login)).subscribe(name)),
  'AMQP binding with a wildcard': live(async (node, login, { filter }) =>
    (await AMQP.connect(node, login)).subscribe(`${filter}/#`, EXCLUSIVE),
  ),
  'AMQP binding with # first': live(async (node, login, { filter }) => (await AMQP.connect(node, login)).subscribe(`#/${filter}`)),
  'AMQP exchange binding': live(async (node, login, { filter }) => {
    const [client, exchange] = [await AMQP.connect(node, login), uniqueName('exchange')]
    const channel = await client.open()
    await channel.assertExchange(exchange, 'fanout')
    await channel.bindExchange(exchange, 'amq.topic', filter.replaceAll('/', '.'))
    return await client.subscribe('', { exchange, ...EXCLUSIVE })
  }),
}

/** Messages of the topics 'NAME/LEVEL' are copied to `filter`. */
export interface CopyKind extends View {
  /** Resolves with a function that causes one copy, whose payload is the level. */
  prepare(node: MatrixNode): Promise<(level: string) => Promise<void>>
}

const publisherBelow = async (node: MatrixNode, name: string): Promise<(level: string) => Promise<void>> => {
  const { raw } = await MQTT.connect(node, ROOT)
  // The origin that a publisher claims must not count.
  const userProperties = Object.fromEntries(Object.values(ORIGIN_PROPERTY).map((property) => [property, `${name}/public`]))
  return async (level) => {
    raw.send({
      cmd: 'publish',
      messageId: 1,
      topic: `${name}/${level}`,
      payload: level,
      qos: 1,
      dup: false,
      retain: false,
      properties: { userProperties },
    })
    await raw.next('puback')
  }
}

export const GROUP_INPUT: View = { name: 'input', filter: 'group/+' }

export const COPY_KINDS: readonly CopyKind[] = [
  {
    name: 'schema',
    filter: '$dlq/schema/numbers',
    prepare: (node) => node.requireNumbers('schema/+', 'dead-letter', 'numbers').then(() => publisherBelow(node, 'schema')),
  },
  {
    name: 'sink',
    filter: '$dlq/sink',
    async prepare(node) {
      // No payload has the member, so no request is ever sent.
      await startConnector(node, 'sink', {
        type: 'http',
        filter: 'sink/+',
        start: 'earliest',
        url: `http://127.0.0.1:${node.api.port}/\${payload.absent}`,
      })
      return await publisherBelow(node, 'sink')
    },
  },
  {
    name: 'source',
    filter: '$dlq/source',
    async prepare(node) {
      const remote = await startSource(node, 'source', { topic: 'source/${topic}', payload: '${payload.absent}' })
      return (level) => remote.publish(level, level)
    },
  },
  {
    name: 'group',
    filter: '%DLQ%billing',
    async prepare(node) {
      const [client, publish] = [await ROCKETMQ.connect(node, ROOT), await publisherBelow(node, 'group')]
      await client.join('billing', GROUP_INPUT.name)
      return async (level) => {
        await publish(level)
        const { receiptHandle = '' } = await until(async () => (await client.receive('billing', GROUP_INPUT.name))[0]?.systemProperties)
        const request = { group: { name: 'billing' }, topic: { name: GROUP_INPUT.name }, receiptHandle }
        await client.call('ForwardMessageToDeadLetterQueue', ForwardMessageToDeadLetterQueueRequest.encode(request))
      }
    },
  },
]

/** Both users are allowed the dead letters by name, and a rule denies one of them the topic 'NAME/secret'. */
export async function checkCopies(context: TestContext, node: MatrixNode, kind: CopyKind): Promise<void> {
  const allowed = [`${kind.filter}/#`, `$share/+/${kind.filter}`]
  const [denied, control] = [await node.deniedUser('subscribe', `${kind.name}/secret`, allowed), await node.user(allowed)]
  // Bindings never match system topics, and a leading '#' needs the permission for all topics.
  const routes = Object.entries(READ_ROUTES).filter(([name]) => !(kind.filter.startsWith('$') ? /^AMQP/ : /# first/).test(name))
  const readers = await Promise.all(
    routes.map(async ([name, read]) => [name, await read(node, denied, kind), await read(node, control, kind)] as const),
  )
  const copy = await kind.prepare(node)
  await copy('secret')
  await assertReceives(await (await MQTT.connect(node, ROOT)).subscribe(kind.filter, FROM_EARLIEST), 'secret')
  // A consumer that passed a withheld message would lose it for its group.
  await assert.rejects((await KAFKA.connect(node, denied)).subscribe(kind.name), KAFKA.denial)
  await assertReceives(await (await KAFKA.connect(node, control)).subscribe(kind.name), 'secret')
  await copy('public')
  for (const [name, readDenied, readControl] of readers)
    await context.test(name, async () => {
      await assertReceives(await readDenied(), ...(name === 'Kafka view' ? [] : ['public']))
      await assertReceives(await readControl(), 'secret', 'public')
    })
  for (const join of [joinShareGroup, joinRocketmqGroup])
    await context.test(`${join.name}: the group keeps a dead letter for a member that may read it`, async () => {
      const group = uniqueName('group')
      await assertReceives(await join(node, denied, group, kind.name), 'public')
      await assertReceives(await join(node, control, group, kind.name), 'secret')
    })
}
