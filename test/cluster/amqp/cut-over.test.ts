// SPDX-License-Identifier: Apache-2.0
// Follows the cut-over procedure of the migration guide, with its commands, from a real RabbitMQ with running applications.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import type { Message } from 'amqplib'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { EXECUTABLE, temporaryDirectory } from '../server-process.ts'
import { connectAmqp, endpointAt, openChannel, startAmqpNode } from './amqp-nodes.ts'
import { findReferenceRabbitmq, launchRabbitmq } from './rabbitmq-server.ts'

const GUIDE = readFileSync(new URL('../../../../docs/protocols/amqp-migration.md', import.meta.url), 'utf8')
const program = findReferenceRabbitmq()
const QUEUES = ['orders', 'audit'] as const
const PREFETCH = 10

type Stop = () => Promise<void>

/** The commands of each numbered step. */
function stepsOf(guide: string): readonly string[] {
  const section = /\n## Cutting over\n(.*?)\n#/s.exec(guide)?.[1] ?? ''
  return section
    .split(/^\d\. /m)
    .slice(1)
    .map((step) => /```\n(.*?)```/s.exec(step)?.[1] ?? '')
}

const messageOf = (number: number) => ({
  exchange: 'shop',
  routingKey: `order.${number % 3 === 0 ? 'paid' : 'new'}`,
  body: `order ${number}`,
  properties: {
    messageId: String(number),
    deliveryMode: 2,
    timestamp: 1_800_000_000 + number,
    userId: 'guest',
    headers: { number, items: [{ sku: Buffer.of(number % 256), price: { '!': 'decimal', value: { places: 2, digits: number } } }] },
  },
})

const summaryOf = ({ fields: { exchange, routingKey }, content, properties }: Message) => ({
  exchange,
  routingKey,
  body: content.toString(),
  properties: Object.fromEntries(Object.entries(properties).filter(([, value]) => value !== undefined)),
})

test('the cut-over procedure delivers every message once and in order', {
  skip: program === undefined && 'it needs RabbitMQ 4.2 on PATH',
}, async (context) => {
  const rabbitmq = await launchRabbitmq(context, program as string)
  const node = await startAmqpNode(context, { settings: [`admin.password=${PASSWORD}`] })
  const [before, after] = [rabbitmq.port, node.amqpPort].map((port) => endpointAt(port).url.replace('//', '//guest:guest@')) as [
    string,
    string,
  ]
  const api = await ConnectorApi.login(node.process.httpPort)
  const { token } = (await api.ask('POST', '/login', { username: 'admin', password: PASSWORD })) as { token: string }
  const directory = temporaryDirectory(context)
  writeFileSync(join(directory, 'robustmq'), `#!/bin/sh\nexec '${process.execPath}' '${EXECUTABLE}' "$@"\n`, { mode: 0o755 })
  const env = {
    ...rabbitmq.env,
    PATH: [directory, rabbitmq.env['PATH']].join(delimiter),
    RABBITMQ_URL: before,
    ROBUSTMQ_URL: `http://127.0.0.1:${node.process.httpPort}`,
    ROBUSTMQ_TOKEN: token,
  }
  const steps = stepsOf(GUIDE)
  assert.equal(steps.length, 6)
  const follow = async (step: number): Promise<string> =>
    (await promisify(execFile)('sh', ['-ec', steps[step - 1] as string], { cwd: directory, env })).stdout

  let published = 0
  const received = new Map(QUEUES.map((queue) => [queue, [] as ReturnType<typeof summaryOf>[]]))
  async function startPublisher(url: string): Promise<Stop> {
    const connection = await connectAmqp({ url })
    const channel = await openChannel(connection)
    const timer = setInterval(() => {
      const { exchange, routingKey, body, properties } = messageOf(published++)
      channel.publish(exchange, routingKey, Buffer.from(body), properties)
    }, 10)
    connection.once('close', () => clearInterval(timer))
    return async () => {
      clearInterval(timer)
      await channel.waitForConfirms()
      await connection.close()
    }
  }
  async function startConsumers(url: string): Promise<Stop> {
    const connection = await connectAmqp({ url })
    const channel = await openChannel(connection)
    await channel.prefetch(PREFETCH)
    for (const [queue, messages] of received)
      await channel.consume(queue, (message) => message && messages.push(summaryOf(message)) && channel.ack(message), {
        consumerTag: queue,
      })
    return async () => {
      for (const queue of QUEUES) await channel.cancel(queue)
      await channel.close()
      await connection.close()
    }
  }
  const untilMore = (count: () => number): Promise<boolean> => {
    const start = count()
    return until(() => count() > start + 100)
  }
  const consumed = (): number => received.get('orders')?.length ?? 0

  const setUp = await openChannel(await connectAmqp({ url: before }))
  await setUp.assertExchange('shop', 'topic')
  await setUp.assertQueue('orders', { arguments: { 'x-queue-type': 'quorum' } })
  await setUp.assertQueue('audit')
  for (const queue of QUEUES) await setUp.bindQueue(queue, 'shop', 'order.*')
  const [stopOldPublisher, stopOldConsumers] = [await startPublisher(before), await startConsumers(before)]
  await untilMore(consumed)

  await follow(1)
  await stopOldConsumers()
  const consumedBefore = consumed()
  await follow(2)
  await untilMore(() => published)
  await follow(3)
  const stopConsumers = await startConsumers(after)
  await follow(4)
  await untilMore(consumed)
  await stopOldPublisher()
  await eventually(async () => assert.deepEqual((await follow(5)).match(/^\w+\t\d+$/gm)?.sort(), ['audit\t0', 'orders\t0']))
  const stopPublisher = await startPublisher(after)
  await follow(6)
  await untilMore(consumed)
  await stopPublisher()
  await until(() => [...received.values()].every(({ length }) => length >= published))
  await stopConsumers()

  context.diagnostic(`${published} messages in each of ${QUEUES.length} queues`)
  // RabbitMQ has counted a delivery for the messages that were on their way to the consumer when it stopped.
  for (const { properties } of received.get('orders')?.slice(consumedBefore, consumedBefore + PREFETCH) ?? [])
    delete properties['headers']['x-delivery-count']
  const expected = Array.from({ length: published }, (_, number) => messageOf(number))
  for (const messages of received.values()) assert.deepEqual(messages, expected)
  for (const queue of QUEUES) assert.deepEqual(await setUp.checkQueue(queue), { queue, messageCount: 0, consumerCount: 0 })
})
