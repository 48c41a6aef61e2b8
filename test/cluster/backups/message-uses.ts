// SPDX-License-Identifier: Apache-2.0
// What users do with messages. Each use stores its messages, and returns what a user later does with them, once.
import assert from 'node:assert/strict'
import { connectAsync } from 'mqtt'
import { EndTransactionRequest, RecallMessageRequest } from '#contract/proto/generated/rocketmq'
import { LIST_OFFSETS } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { DELETE_RECORDS } from '../../../src/protocol/kafka/topic/request/delete-records.ts'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { MESSAGE_TYPE, timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { eventually, until } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { prepare, startAndLag } from '../kafka/share-setup.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { ACK, WireShareConsumer } from '../kafka/wire-share-consumer.ts'
import { messageOf, RocketmqWireClient } from '../rocketmq/wire-client.ts'
import type { TestScope } from '../server-process.ts'
import { readStored } from '../transform/transform-fixture.ts'
import { numbered, type Site } from './site.ts'

export interface User {
  readonly site: Site
  readonly scope: TestScope
  readonly rocketmqPort: number
}

export interface MessageUse {
  /** Its messages are in no archive. */
  readonly isLocal?: true
  prepare(user: User): Promise<(user: User) => Promise<void>>
}

const HOUR_MS = 3_600_000
const COMMIT = 1
const [EARLY, LATE] = [numbered('early', 2), numbered('late', 2)]
const BOTH = [...EARLY, ...LATE]

const payloadsOf = async ({ site }: User, path: string): Promise<readonly string[]> =>
  (await site.list<{ readonly payload: string }>(path)).map(({ payload }) => payload)

/** Resolves with a time between the two writes. An index has a resolution of 100 ms. */
async function writeApart(write: (payloads: readonly string[]) => Promise<void>): Promise<string> {
  await write(EARLY)
  const betweenMs = Date.now() + 150
  await until(() => Date.now() > betweenMs + 150)
  await write(LATE)
  return new Date(betweenMs).toISOString()
}

async function receiveMqtt(
  { site }: User,
  count: number,
  filter: string | undefined,
  options = {},
  replayFrom?: string,
): Promise<string[]> {
  const received: string[] = []
  const client = await connectAsync(`mqtt://127.0.0.1:${site.ports.port}`, { protocolVersion: 5, reconnectPeriod: 0, ...options })
  client.on('message', (_, payload) => received.push(String(payload)))
  const properties = replayFrom === undefined ? {} : { properties: { userProperties: { 'replay-from': replayFrom } } }
  if (filter !== undefined) await client.subscribeAsync(filter, { qos: 1, ...properties })
  await until(() => received.length >= count, { what: () => `${count} messages, after ${received}` })
  await client.endAsync()
  return received
}

const rocketmqOf = ({ scope, rocketmqPort }: User) => new RocketmqWireClient(scope, `127.0.0.1:${rocketmqPort}`)

async function receiveRocketmq(user: User, topic: string, count: number, invisibleMs = HOUR_MS) {
  const [wire, messages] = [rocketmqOf(user), [] as Awaited<ReturnType<RocketmqWireClient['receive']>>[number][]]
  await until(async () => messages.push(...(await wire.receive({ group: topic, topic }, count - messages.length, invisibleMs))) >= count)
  return messages
}

const bodiesOf = (messages: readonly { readonly body: Uint8Array }[]): readonly string[] => messages.map(({ body }) => String(body))

async function withChannel({ site }: User, use: (channel: Awaited<ReturnType<typeof openChannel>>) => Promise<void>): Promise<void> {
  const connection = await connectAmqp(endpointAt(site.ports.amqp))
  await use(await openChannel(connection))
  await connection.close()
}

const fillQueue = (user: User, queue: string, args = {}): Promise<void> =>
  withChannel(user, async (channel) => {
    await channel.assertQueue(queue, { durable: true, arguments: args })
    for (const payload of BOTH) channel.sendToQueue(queue, Buffer.from(payload), { persistent: true })
    await channel.waitForConfirms()
  })

const untilQueued = (user: User, queue: string, payloads: readonly string[]): Promise<void> =>
  eventually(async () => assert.deepEqual(await payloadsOf(user, `/amqp/queues/${queue}/messages`), payloads))

const storedUse = (topic: string): MessageUse => ({
  async prepare({ site }) {
    const between = await writeApart((payloads) => site.publish(topic, payloads))
    const stored = await readStored(site.api, topic)
    const { id } = (await site.list<{ readonly id: string }>(`/messages?topic=${topic}`))[0] ?? assert.fail()
    return async (user) => {
      const { api } = user.site
      assert.deepEqual(await readStored(api, topic), stored)
      assert.deepEqual(await payloadsOf(user, `/messages?topic=${topic}&from=${between}`), LATE)
      assert.deepEqual(await payloadsOf(user, `/messages?topic=${topic}&where=${encodeURIComponent(`id == "${id}"`)}`), EARLY.slice(0, 1))
      await api.ask('GET', `/message-status/${encodeURIComponent(id)}`)
      assert.deepEqual(await receiveMqtt(user, 4, topic, {}, 'earliest'), BOTH)
      assert.deepEqual(await receiveMqtt(user, 2, topic, {}, between), LATE)
    }
  },
})

export const MESSAGE_USES: Readonly<Record<string, MessageUse>> = {
  'list, search, status and replay': storedUse('plant/a'),
  'list, search, status and replay of an external topic': storedUse('logs/a'),
  'export and delete a topic': {
    async prepare({ site }) {
      await site.publish('gone/a', BOTH)
      const exported = await site.ctl('messages', 'export', 'gone/a')
      return async ({ site }) => {
        assert.equal(await site.ctl('messages', 'export', 'gone/a'), exported)
        await site.api.ask('DELETE', '/topics/gone%2Fa')
        assert.deepEqual(await site.stored('gone/a'), [])
      }
    },
  },
  'count a series': {
    async prepare({ site }) {
      await site.publish('series/a', BOTH)
      const path = `/series?topic=series/a&every=all&from=${new Date(Date.now() - HOUR_MS).toISOString()}&to=${new Date(Date.now() + 1).toISOString()}`
      const series = await site.list(path)
      return async ({ site }) => assert.deepEqual(await site.list(path), series)
    },
  },
  'read and delete a retained message': {
    async prepare({ site }) {
      await site.api.ask('POST', '/publish', { topic: 'state/a', payload: 'on', qos: 1, retain: true })
      return async (user) => {
        assert.deepEqual(await receiveMqtt(user, 1, 'state/#'), ['on'])
        await user.site.api.ask('DELETE', '/retained/state%2Fa')
        assert.deepEqual(await user.site.list('/retained?topic=state/%23'), [])
      }
    },
  },
  "see a session's backlog, and who waits for a message": {
    async prepare(user) {
      const session = { clientId: 'away', clean: false, properties: { sessionExpiryInterval: 86_400 } }
      await receiveMqtt(user, 0, 'inbox/#', session)
      await user.site.publish('inbox/a', BOTH)
      const { id } = (await user.site.list<{ readonly id: string }>('/messages?topic=inbox/a'))[0] ?? assert.fail()
      const readers = await user.site.list(`/message-status/${encodeURIComponent(id)}`)
      assert.equal(readers.length, 1)
      return async (user) => {
        assert.deepEqual(await payloadsOf(user, '/sessions/away/messages'), BOTH)
        assert.deepEqual(await user.site.list(`/message-status/${encodeURIComponent(id)}`), readers)
      }
    },
  },
  'list and cancel a delayed message': {
    async prepare({ site }) {
      await site.publish('$delayed/3600/later/a', ['soon'])
      const delayedAt = async (site: Site) =>
        (await site.list<{ readonly id: string; readonly topic: string }>('/delayed')).filter(({ topic }) => topic === 'later/a')
      const delayed = await delayedAt(site)
      return async ({ site }) => {
        assert.deepEqual(await delayedAt(site), delayed)
        await site.api.ask('DELETE', `/delayed/${delayed[0]?.id}`)
        assert.deepEqual(await delayedAt(site), [])
      }
    },
  },
  'Kafka offsets by time, group resets and DeleteRecords': {
    async prepare({ site }) {
      await site.api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 1 })
      const between = await writeApart((payloads) => site.produce('orders', payloads))
      await site.api.ask('POST', '/kafka/groups/billing/reset', { topic: 'orders', to: 'earliest' })
      return async ({ site, scope }) => {
        const wire = await WireClient.connect(scope, site.ports.kafka)
        const { topics } = await wire.call(LIST_OFFSETS, {
          topics: [{ name: 'orders', partitions: [{ index: 0, timeMs: Date.parse(between) }] }],
        })
        assert.equal(topics[0]?.partitions[0]?.offset, 2)
        assert.deepEqual(await site.consume('orders'), BOTH)
        await site.api.ask('POST', '/kafka/groups/billing/reset', { to: between })
        assert.deepEqual(
          (await site.list<{ readonly lag: number }>('/kafka/groups/billing/offsets')).map(({ lag }) => lag),
          [2],
        )
        await wire.call(DELETE_RECORDS, { topics: [{ name: 'orders', partitions: [{ index: 0, offset: 3 }] }] })
        assert.deepEqual(await site.consume('orders'), BOTH.slice(3))
        await site.api.ask('DELETE', '/kafka/topics/orders')
        await site.api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 1 })
        assert.deepEqual(await site.consume('orders'), [])
      }
    },
  },
  'read a Kafka view': {
    async prepare({ site }) {
      await site.ctl('kafka-views', 'create', 'viewed', 'viewed/#', '--yes')
      await site.publish('viewed/a', BOTH)
      return async ({ site }) => assert.deepEqual(await runKcat(`127.0.0.1:${site.ports.kafka}`, '-C -q -e -t viewed'), BOTH)
    },
  },
  'a share group continues': {
    async prepare({ site, scope }) {
      const wire = await WireClient.connect(scope, site.ports.kafka)
      await prepare(wire, 'shared', ['abc'])
      const member = await new WireShareConsumer(wire, 'shared', 'old').join()
      assert.equal(await member.fetch(), 'a1 b1 c1')
      assert.equal(await member.acknowledge(0, ACK.accept, ACK.release, ACK.release), 0)
      await member.leave()
      return async ({ site, scope }) => {
        const wire = await WireClient.connect(scope, site.ports.kafka)
        await eventually(async () => assert.deepEqual(await startAndLag(wire, 'shared'), [1, 2]))
        assert.equal(await (await new WireShareConsumer(wire, 'shared', 'new').join()).fetch(), 'b2 c2')
      }
    },
  },
  'RocketMQ retries, receipts, resets and a search by key': {
    async prepare(user) {
      await user.site.api.ask('POST', '/rocketmq/groups/retried/reset', { topic: 'retried', to: 'earliest' })
      await rocketmqOf(user).send(['held', 'failed'].map((body) => messageOf('retried', body, { keys: [body] })))
      const { systemProperties: held } = (await receiveRocketmq(user, 'retried', 1))[0] ?? assert.fail()
      await receiveRocketmq(user, 'retried', 1, 100)
      return async (user) => {
        const [again] = await receiveRocketmq(user, 'retried', 1)
        assert.deepEqual([String(again?.body), again?.systemProperties.deliveryAttempt], ['failed', 2])
        assert.equal((await rocketmqOf(user).ack({ group: 'retried', topic: 'retried' }, held)).code, CODE.OK)
        const byKey = encodeURIComponent('properties["rocketmq.key"] == "held"')
        assert.deepEqual(await payloadsOf(user, `/messages?topic=retried&where=${byKey}`), ['held'])
        await user.site.api.ask('POST', '/rocketmq/groups/retried/reset', { to: 'earliest' })
        assert.deepEqual(bodiesOf(await receiveRocketmq(user, 'retried', 2)), ['held', 'failed'])
      }
    },
  },
  'redrive RocketMQ dead letters': {
    async prepare(user) {
      const { api } = user.site
      await api.ask('PATCH', '/rocketmq/groups/dying', { attemptsMax: 1 })
      await api.ask('POST', '/rocketmq/groups/dying/reset', { topic: 'dying', to: 'earliest' })
      await rocketmqOf(user).send([messageOf('dying', 'redriven'), messageOf('dying', 'dead')])
      const untilDead = (user: User, count: number) =>
        eventually(async () => {
          await rocketmqOf(user).receive({ group: 'dying', topic: 'dying' }, 1, 100)
          assert.equal(((await user.site.api.ask('GET', '/rocketmq/groups/dying')) as { deadLetters: number }).deadLetters, count)
        })
      await untilDead(user, 2)
      await user.site.ctl('rocketmq-groups', 'redrive', 'dying', '--count', '1')
      const [redriven] = await receiveRocketmq(user, 'dying', 1)
      await rocketmqOf(user).ack({ group: 'dying', topic: 'dying' }, redriven?.systemProperties ?? {})
      return async (user) => {
        assert.equal(await user.site.ctl('rocketmq-groups', 'redrive', 'dying'), '1 of 1 moved\n')
        assert.deepEqual(bodiesOf(await receiveRocketmq(user, 'dying', 1)), ['dead'])
      }
    },
  },
  'commit a half message, and recall a timed one': {
    isLocal: true,
    async prepare(user) {
      const send = async (system: object) =>
        (await rocketmqOf(user).send([messageOf('halves', 'half', system)])).entries[0] ?? assert.fail()
      const { transactionId } = await send({ messageType: MESSAGE_TYPE.transaction })
      const { recallHandle } = await send({ deliveryTimestamp: timeOf(Date.now() + HOUR_MS) })
      return async (user) => {
        const [wire, topic] = [rocketmqOf(user), { name: 'halves' }]
        const ended = await wire.status('EndTransaction', EndTransactionRequest.encode({ topic, transactionId, resolution: COMMIT }))
        const recalled = await wire.status('RecallMessage', RecallMessageRequest.encode({ topic, recallHandle }))
        assert.deepEqual([ended.code, recalled.code], [CODE.OK, CODE.OK])
        await eventually(async () => assert.deepEqual(await user.site.stored('halves'), ['half']))
      }
    },
  },
  'peek, export, move and purge a queue': {
    isLocal: true,
    async prepare(user) {
      await fillQueue(user, 'jobs')
      await user.site.api.ask('POST', '/amqp/queues', { name: 'other' })
      const exported = await user.site.ctl('messages', 'export', '--queue', 'jobs')
      return async (user) => {
        await untilQueued(user, 'jobs', BOTH)
        assert.equal(await user.site.ctl('messages', 'export', '--queue', 'jobs'), exported)
        await user.site.api.ask('POST', '/amqp/queues/jobs/move', { to: 'other', count: 2 })
        await untilQueued(user, 'other', EARLY)
        await untilQueued(user, 'jobs', LATE)
        await user.site.api.ask('DELETE', '/amqp/queues/jobs/messages')
        await untilQueued(user, 'jobs', [])
      }
    },
  },
  'redrive AMQP dead letters': {
    isLocal: true,
    async prepare(user) {
      await user.site.api.ask('POST', '/amqp/queues', { name: 'rejected' })
      await fillQueue(user, 'work', { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'rejected' })
      await withChannel(user, async (channel) => {
        await channel.consume('work', (message) => message && channel.reject(message, false))
        await untilQueued(user, 'rejected', BOTH)
      })
      return async (user) => {
        await user.site.api.ask('POST', '/amqp/queues/rejected/redrive', {})
        await untilQueued(user, 'work', BOTH)
      }
    },
  },
  'read a stream from an offset': {
    isLocal: true,
    async prepare(user) {
      await fillQueue(user, 'events', { 'x-queue-type': 'stream' })
      return (user) =>
        withChannel(user, async (channel) => {
          const received: string[] = []
          await channel.prefetch(10)
          await channel.consume('events', (message) => void received.push(String(message?.content)), {
            arguments: { 'x-stream-offset': 2 },
          })
          await eventually(() => assert.deepEqual(received, LATE))
        })
    },
  },
  "search and delete a tenant's messages": {
    isLocal: true,
    async prepare({ site }) {
      await site.createTenant('acme')
      const between = await writeApart((payloads) => site.publish('plant/a', payloads, 'acme'))
      const stored = await readStored(site.api, 'plant/a', '&tenant=acme')
      return async (user) => {
        await eventually(async () => assert.deepEqual(await readStored(user.site.api, 'plant/a', '&tenant=acme'), stored))
        assert.deepEqual(await payloadsOf(user, `/messages?topic=plant/a&from=${between}&tenant=acme`), LATE)
        await user.site.api.ask('DELETE', '/topics/plant%2Fa?tenant=acme')
        assert.deepEqual(await user.site.stored('plant/a', 'acme'), [])
      }
    },
  },
}
