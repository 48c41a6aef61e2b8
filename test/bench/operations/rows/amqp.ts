// SPDX-License-Identifier: Apache-2.0
// AMQP 0-9-1: every method that a client sends, beside RabbitMQ's classic queues.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Channel, ConfirmChannel, ConsumeMessage } from 'amqplib'
import { openChannel } from '../../../cluster/amqp/amqp-nodes.ts'
import {
  type Address,
  BODY,
  confirming,
  connect,
  consume,
  declare,
  dial,
  exchangeOf,
  exclusiveQueue,
  plainChannel,
  send,
} from '../clients/amqp.ts'
import { Counter } from '../clients/counter.ts'
import { counting, once, type Prepare, type Round, type Run, row, type Suite, times, unique } from '../operation.ts'
import { rabbitmq } from '../peers.ts'

/** The class and the method of channel.flow. */
const CHANNEL_FLOW = (20 << 16) | 20

const DIRECT_REPLY = 'amq.rabbitmq.reply-to'

/** Fills a queue before each round. */
const backlog =
  (drain: (channel: Channel, queue: string, count: number) => Promise<unknown>): Prepare =>
  async (run) => {
    const [publisher, consumer] = [await confirming(run), await plainChannel(run)]
    const key = await declare(run, publisher)
    return { before: () => send(publisher, run.size, () => ({ key })), round: counting(run.size, () => drain(consumer, key, run.size)) }
  }

const consumeAll = (prefetch: number) => async (channel: Channel, queue: string, count: number) => {
  const { received, cancel } = await consume(channel, queue, { prefetch })
  await received.take(count)
  await cancel()
}

/** Publishes `count` messages per round, which one consumer of `queue` receives. */
async function through(
  run: Run,
  publisher: ConfirmChannel,
  queue: string,
  count: number,
  addressOf: (index: number) => Address,
): Promise<Round> {
  const { received } = await consume(await plainChannel(run), queue)
  return counting(count, () => Promise.all([send(publisher, count, addressOf), received.take(count)]))
}

const rpc =
  (replyQueueOf: (channel: Channel) => Promise<string>): Prepare =>
  async (run) => {
    const worker = await plainChannel(run)
    const [requests, received] = [await exclusiveQueue(worker), new Counter()]
    await consume(worker, requests, { noAck: true, settle: ({ properties }) => worker.sendToQueue(properties.replyTo, BODY) })
    const connectCaller = async () => {
      const channel = await plainChannel(run, 0)
      const replyTo = await replyQueueOf(channel)
      await consume(channel, replyTo, { noAck: true, received })
      return () => channel.sendToQueue(requests, BODY, { replyTo })
    }
    const callers = await Promise.all(times(run.size, connectCaller))
    return counting(run.size, () => Promise.all([...callers.map((call) => call()), received.take(run.size)]))
  }

/** A queue whose dead letters reach a consumer. `reject` makes a consumer reject every message. */
const deadLetters =
  (queueArguments: object, reject?: (channel: Channel, message: ConsumeMessage) => void): Prepare =>
  async (run) => {
    const publisher = await confirming(run)
    const target = await declare(run, publisher)
    const key = await declare(run, publisher, { ...queueArguments, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': target })
    const channel = await plainChannel(run)
    if (reject !== undefined) await consume(channel, key, { settle: (message) => reject(channel, message) })
    return await through(run, publisher, target, run.size, () => ({ key }))
  }

/** Each message matches one of the bindings. */
const routing =
  (type: string, bindingOf: (index: number) => readonly [key: string, headers?: object], addressOf: (index: number) => Address): Prepare =>
  async (run) => {
    const publisher = await confirming(run)
    const [exchange, queue] = [await exchangeOf(publisher, type), await declare(run, publisher)]
    for (let index = 0; index < run.size; index++) await publisher.bindQueue(queue, exchange, ...bindingOf(index))
    let count = 0
    return await through(run, publisher, queue, 500, () => ({ exchange, ...addressOf(count++ % run.size) }))
  }

/** amqplib has no API for transactions, and reaches other methods by their class and method ids. */
const TX = { select: 10, commit: 20, rollback: 30 } as const
function tx(channel: Channel, method: number): Promise<unknown> {
  const id = (90 << 16) + method
  return (channel as unknown as { rpc(id: number, fields: object, reply: number): Promise<unknown> }).rpc(id, {}, id + 1)
}

export const AMQP_MESSAGES: Suite = {
  name: 'amqp-messages',
  peer: rabbitmq(),
  rows: [
    row('confirm', 'message', [1, 'in flight'], async (run) => {
      const publisher = await confirming(run)
      const key = await declare(run, publisher)
      return await through(run, publisher, key, run.size, () => ({ key }))
    }),
    row('transient', 'message', [10, 'in flight'], async (run) => {
      const [publisher, consumer] = [await plainChannel(run, 0), await plainChannel(run)]
      const queue = await exclusiveQueue(consumer)
      const { received } = await consume(consumer, queue, { noAck: true })
      return counting(run.size, () => Promise.all([times(run.size, () => publisher.sendToQueue(queue, BODY)), received.take(run.size)]))
    }),
    row('rpc', 'call', [1, 'callers'], rpc(exclusiveQueue)),
    row(
      'direct-reply',
      'call',
      [1, 'callers'],
      rpc(async () => DIRECT_REPLY),
    ),
    row('drain', 'message', [2000, 'messages'], backlog(consumeAll(100))),
    row('prefetch-1', 'message', [100, 'messages'], backlog(consumeAll(1))),
    row(
      'get',
      'message',
      [50, 'messages'],
      backlog(async (channel, queue, count) => {
        for (let left = count; left > 0; left--) channel.ack((await channel.get(queue)) || assert.fail('the queue is empty'))
      }),
    ),
    // The pause covers deletion in the background.
    row(
      'purge',
      'message',
      [2000, 'messages'],
      backlog(async (channel, queue, count) => {
        assert.equal((await channel.purgeQueue(queue)).messageCount, count)
        await sleep(300)
      }),
    ),
    ...Object.entries({ requeue: (channel: Channel) => channel.nackAll(), recover: (channel: Channel) => channel.recover() }).map(
      ([name, giveBack]) =>
        row(name, 'message', [50, 'unacknowledged'], async (run) => {
          const [publisher, consumer] = [await confirming(run), await plainChannel(run)]
          const key = await declare(run, publisher)
          await send(publisher, run.size, () => ({ key }))
          const { received } = await consume(consumer, key, { prefetch: run.size, settle: () => {} })
          await received.take(run.size)
          return counting(run.size, () => Promise.all([giveBack(consumer), received.take(run.size)]))
        }),
    ),
    row(
      'reject',
      'message',
      [100, 'messages'],
      deadLetters({}, (channel, message) => channel.reject(message, false)),
    ),
    row('ttl-dead-letter', 'message', [500, 'messages'], deadLetters({ 'x-message-ttl': 100 })),
    row('max-length', 'message', [500, 'messages'], async (run) => {
      const publisher = await confirming(run)
      const key = await declare(run, publisher, { 'x-max-length': run.size })
      await send(publisher, run.size, () => ({ key }))
      return counting(500, async () => {
        await send(publisher, 500, () => ({ key }))
        assert.equal((await publisher.checkQueue(key)).messageCount, run.size)
      })
    }),
    row('priority', 'message', [500, 'messages'], async (run) => {
      const [publisher, consumer] = [await confirming(run), await plainChannel(run)]
      const key = await declare(run, publisher, { 'x-max-priority': 9 })
      return counting(run.size, async () => {
        await send(publisher, run.size, (index) => ({ key, priority: (index * 3) % 10 }))
        await consumeAll(100)(consumer, key, run.size)
      })
    }),
    row('consumers', 'message', [10, 'consumers'], async (run) => {
      const [publisher, consumer, received] = [await confirming(run), await plainChannel(run), new Counter()]
      const key = await declare(run, publisher)
      for (let count = 0; count < run.size; count++) await consume(consumer, key, { prefetch: 10, received })
      return counting(500, () => Promise.all([send(publisher, 500, () => ({ key })), received.take(500)]))
    }),
    row('stream', 'message', [1000, 'messages'], async (run) => {
      const [publisher, consumer] = [await confirming(run), await plainChannel(run)]
      const key = await declare(run, publisher, { 'x-queue-type': 'stream' })
      await send(publisher, run.size, () => ({ key }))
      return counting(run.size, async () => {
        const { received, cancel } = await consume(consumer, key, { arguments: { 'x-stream-offset': 'first' } })
        await received.take(run.size)
        await cancel()
      })
    }),
    row('mandatory', 'message', [10, 'in flight'], async (run) => {
      const [publisher, returned] = [await confirming(run), new Counter()]
      publisher.on('return', () => returned.add())
      return counting(run.size, () =>
        Promise.all([send(publisher, run.size, () => ({ key: 'nowhere', mandatory: true })), returned.take(run.size)]),
      )
    }),
    row('tx', 'transaction', [1, 'messages'], async (run) => {
      const publisher = await plainChannel(run, 0)
      const queue = await declare(run, publisher)
      const { received } = await consume(await plainChannel(run), queue)
      await tx(publisher, TX.select)
      return once(async () => {
        for (const outcome of [TX.rollback, TX.commit]) {
          times(run.size, () => publisher.sendToQueue(queue, BODY, { persistent: true }))
          await tx(publisher, outcome)
        }
        await received.take(run.size)
      })
    }),
  ],
}

/** Declares durable queues with one binding each, and resolves with a channel. */
async function besideQueues(run: Run): Promise<ConfirmChannel> {
  const connection = await connect(run)
  const channels = await Promise.all(times(10, () => openChannel(connection)))
  await run.server.populate('queues', run.size, async (index) => {
    const [channel, name] = [channels[index % channels.length] as Channel, `other${index}`]
    await channel.assertQueue(name)
    await channel.bindQueue(name, 'amq.direct', name)
  })
  return await openChannel(connection)
}

const topology = (name: string, unit: string, prepare: (channel: ConfirmChannel, run: Run) => Promise<() => Promise<unknown>>) =>
  row(name, unit, [100, 'queues'], async (run) => once(await prepare(await besideQueues(run), run)))

/** Resolves once a mandatory message has been routed, or returned. */
async function isRouted(channel: ConfirmChannel, address: Address): Promise<boolean> {
  let isReturned = false
  channel.removeAllListeners('return').once('return', () => (isReturned = true))
  await send(channel, 1, () => ({ ...address, mandatory: true }))
  return !isReturned
}

export const AMQP_ROUTING: Suite = {
  name: 'amqp-routing',
  peer: rabbitmq(),
  rows: [
    row('fanout', 'copy', [10, 'queues'], async (run) => {
      const [publisher, consumer, received] = [await confirming(run), await plainChannel(run), new Counter()]
      const exchange = await exchangeOf(publisher, 'fanout')
      for (let count = 0; count < run.size; count++) {
        const queue = await declare(run, publisher)
        await publisher.bindQueue(queue, exchange, '')
        await consume(consumer, queue, { received })
      }
      return counting(10 * run.size, () => Promise.all([send(publisher, 10, () => ({ exchange })), received.take(10 * run.size)]))
    }),
    row(
      'topic-routing',
      'message',
      [50, 'bindings'],
      routing(
        'topic',
        (at) => [`hall.${at}.*.#`],
        (at) => ({ key: `hall.${at}.${unique('pump')}.flow` }),
      ),
    ),
    row(
      'headers-routing',
      'message',
      [50, 'bindings'],
      routing(
        'headers',
        (hall) => ['', { 'x-match': 'all', hall }],
        (hall) => ({ headers: { hall } }),
      ),
    ),
    row('bind', 'binding', [50, 'bindings'], async (run) => {
      const channel = await confirming(run)
      let [exchange, queue] = ['', '']
      const before = async (): Promise<void> => {
        if (queue !== '') assert.ok(await isRouted(channel, { exchange, key: `hall.${run.size - 1}.pump` }))
        ;[exchange, queue] = [await exchangeOf(channel, 'topic'), await declare(run, channel)]
      }
      const round = counting(run.size, async () => {
        for (let index = 0; index < run.size; index++) {
          await channel.bindQueue(queue, exchange, `hall.${index}.*.#`)
          await send(channel, 1, () => ({ exchange, key: 'unbound' }))
        }
      })
      return { before, round }
    }),
    topology('connection', 'connection', async (_, run) => async () => {
      const connection = await dial(run)
      await connection.createChannel()
      await connection.close()
    }),
    topology('channel', 'channel', async (_, run) => {
      const connection = await connect(run)
      return async () => {
        const channel = await connection.createConfirmChannel()
        await channel.prefetch(10)
        await channel.close()
      }
    }),
    topology('flow', 'call', async (channel) => async () => {
      // amqplib has no public call for channel.flow.
      const raw = channel as unknown as { rpc(method: number, fields: object, reply: number): Promise<{ active: boolean }> }
      assert.ok((await raw.rpc(CHANNEL_FLOW, { active: true }, CHANNEL_FLOW + 1)).active)
    }),
    topology('update-secret', 'call', async (_, run) => {
      const connection = await connect(run)
      return () => connection.updateSecret(Buffer.from(run.server.login?.password ?? 'guest'), 'rotation')
    }),
    topology('redeclare', 'call', async (channel) => async () => assert.equal((await channel.assertQueue('other0')).queue, 'other0')),
    topology('consume-cancel', 'cycle', async (channel) => async () => (await consume(channel, 'other0')).cancel()),
    topology('declare-cycle', 'cycle', async (channel) => async () => {
      const queue = await exclusiveQueue(channel)
      await channel.bindQueue(queue, 'amq.direct', queue)
      await consume(channel, queue, { noAck: true })
      await channel.deleteQueue(queue)
    }),
    topology('durable-queue', 'cycle', async (channel) => async () => {
      const { queue } = await channel.assertQueue(unique('brief'))
      await send(channel, 1, () => ({ key: queue }))
      assert.equal((await channel.deleteQueue(queue)).messageCount, 1)
    }),
    topology('unbind', 'cycle', async (channel, run) => {
      const [queue, key] = [await declare(run, channel), unique('key')]
      return async () => {
        await channel.bindQueue(queue, 'amq.direct', key)
        await channel.unbindQueue(queue, 'amq.direct', key)
        assert.ok(!(await isRouted(channel, { exchange: 'amq.direct', key })))
      }
    }),
    topology('exchange-cycle', 'cycle', async (channel) => async () => {
      const exchange = await exchangeOf(channel, 'fanout')
      await channel.bindExchange('amq.direct', exchange, '')
      assert.ok(await isRouted(channel, { exchange, key: 'other0' }))
      await channel.unbindExchange('amq.direct', exchange, '')
      await channel.deleteExchange(exchange)
    }),
  ],
}
