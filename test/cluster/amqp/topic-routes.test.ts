// SPDX-License-Identifier: Apache-2.0
// ACL rules and schemas hold on every route into and out of amq.topic, although only the broker's file has the users and rules.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfirmChannel, Options } from 'amqplib'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort } from '../server-process.ts'
import { connectAmqp, openChannel } from './amqp-nodes.ts'

const TOPICS = '[[topic]]\nfilter = "typed/#"\nschema = "number"\n'
const user = (name: string): string => `[[security.users]]\nuser_name = "${name}"\npassword = "pw"\n`
const deny = (action: string, topic: string): string =>
  `[[security.acl]]\npermission = "deny"\naction = "${action}"\ntopics = ["${topic}"]\nusers = ["ann"]\n`
const CONFIG = TOPICS + user('ann') + user('service') + deny('all', 'doors/#')

const send = (channel: ConfirmChannel, exchange: string, key: string, body: string, options: Options.Publish = {}): Promise<void> =>
  new Promise((resolve, reject) =>
    channel.publish(exchange, key, Buffer.from(body), options, (error) => (error ? reject(error) : resolve())),
  )

/** A cancellation by the broker appears as 'cancelled'. */
async function consume(channel: ConfirmChannel, queue: string): Promise<string[]> {
  const bodies: string[] = []
  await channel.consume(queue, (message) => bodies.push(message?.content.toString() ?? 'cancelled'), { noAck: true })
  return bodies
}

test('routes through amq.topic on split roles', async (context) => {
  const port = await freePort()
  const settings = [`admin.password=${PASSWORD}`, 'engine.stripes=1']
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,engine'] }, { settings, config: TOPICS })
  const broker = await cluster.spawnBroker('broker', { settings: [...settings, `amqp.port=${port}`], config: CONFIG })
  await broker.untilReady()
  const api = await ConnectorApi.login(broker.httpPort)
  await api.ask('POST', '/schemas/number', { type: 'json', schema: '{"type": "number"}' })
  const login = (name: string) => connectAmqp({ url: `amqp://${name}:pw@127.0.0.1:${port}` })
  const ann = await login('ann')
  const service = await openChannel(await login('service'))
  await service.assertQueue('commands')
  for (const key of ['doors.#', 'typed.#']) await service.bindQueue('commands', 'amq.topic', key)
  const commands = await consume(service, 'commands')
  const heldIn = async (queue: string): Promise<string[]> =>
    ((await api.ask('GET', `/amqp/queues/${queue}/dead-letters`)) as { data: { payload: string }[] }).data.map(({ payload }) => payload)

  await service.assertExchange('bound', 'fanout')
  await service.assertExchange('alternate', 'direct', { alternateExchange: 'amq.topic' })
  await service.assertExchange('delayed', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } })
  for (const source of ['bound', 'delayed']) await service.bindExchange('amq.topic', source, '')

  await context.test('a publisher is refused at once where the route is known', async () => {
    for (const [at, exchange] of ['bound', 'alternate', 'delayed'].entries()) {
      const options = { headers: { 'x-delay': 1 } }
      await assert.rejects(send(await openChannel(ann), exchange, 'doors.open', '0', options), /channel closed/)
      await assert.rejects(send(await openChannel(ann), exchange, 'typed.a', '"warm"', options), /nacked/)
      await send(await openChannel(ann), exchange, 'typed.a', String(at + 1), options)
    }
    await assert.rejects(send(await openChannel(ann), 'amq.topic', 'other', '"warm"', { BCC: 'typed.a' }), /nacked/)
    await assert.rejects(
      (await openChannel(ann)).assertQueue('own', { deadLetterExchange: 'amq.topic', deadLetterRoutingKey: 'doors.open' }),
      /403.*doors.open/,
    )
    await assert.rejects((await openChannel(ann)).unbindQueue('commands', 'amq.topic', 'doors.#'), /403/)
    await eventually(() => assert.deepEqual(commands, ['1', '2', '3']))
  })

  await context.test('a refused dead letter is held, and does not delay the next one', async () => {
    commands.length = 0
    const channel = await openChannel(ann)
    await service.assertQueue('expiring', { messageTtl: 0, deadLetterExchange: 'amq.topic' })
    await service.bindQueue('expiring', 'amq.fanout', '')
    await service.assertQueue('fixed', { messageTtl: 0, deadLetterExchange: 'amq.topic', deadLetterRoutingKey: 'doors.open' })
    await channel.assertQueue('detour', { messageTtl: 0, deadLetterExchange: 'bound', deadLetterRoutingKey: 'doors.open' })
    await send(channel, 'amq.fanout', 'doors.open', 'own key')
    await send(channel, 'amq.fanout', 'typed.a', 'no number')
    await send(channel, 'amq.fanout', 'typed.a', '4')
    await send(channel, '', 'fixed', 'fixed key')
    await send(service, '', 'fixed', '5')
    await send(service, '', 'detour', 'declared by ann')
    await eventually(async () => {
      assert.deepEqual(commands.toSorted(), ['4', '5'])
      assert.deepEqual(await Promise.all(['expiring', 'fixed', 'detour'].map(heldIn)), [
        ['own key', 'no number'],
        ['fixed key'],
        ['declared by ann'],
      ])
    })
  })

  await context.test('a new deny rule stops delivery to that client, and takes no message from another', async () => {
    const channel = await openChannel(ann)
    await channel.assertQueue('private', { exclusive: true })
    await channel.assertQueue('common')
    await channel.assertQueue('second')
    await channel.assertQueue('first', { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: 'second' })
    for (const queue of ['private', 'common', 'first']) await channel.bindQueue(queue, 'amq.topic', 'news.#')
    const [own, common, deadLettered] = [
      await consume(channel, 'private'),
      await consume(channel, 'common'),
      await consume(channel, 'second'),
    ]
    await api.ask('PUT', '/rules/later', { order: 0, permission: 'deny', action: 'subscribe', topics: ['news/secret'], users: ['ann'] })
    await until(async () =>
      (await openChannel(ann)).bindQueue('common', 'amq.topic', 'news.secret').then(
        () => false,
        () => true,
      ),
    )
    for (const name of ['secret', 'public']) await api.ask('POST', '/publish', { topic: `news/${name}`, payload: name, qos: 1 })
    await eventually(() => assert.deepEqual([own, common, deadLettered], [['public'], ['cancelled'], ['cancelled']]))
    await eventually(() => assert.rejects(async () => (await openChannel(ann)).get('common'), /403.*news.secret/))
    const rest = await consume(service, 'common')
    await eventually(() => assert.deepEqual(rest.toSorted(), ['public', 'secret']))
  })
})
