// SPDX-License-Identifier: Apache-2.0
// The clients of a run with memory queues, and what they check. No message is ever sent twice, so every duplicate is the server's.
import { EMPTY_TABLE } from '../../../src/protocol/amqp/codec/field-table.ts'
import type { Method } from '../../../src/protocol/amqp/codec/methods.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import type { SimNetwork } from '../port/network.ts'
import type { SimRandom } from '../world/random.ts'
import { AmqpClient, Disconnected } from './amqp-client.ts'
import { AMQP_PORT_OFFSET, fieldOf } from './queue-configuration.ts'
import { type Content, QueueViolation } from './queue-ledger.ts'

const IN_MEMORY = { 'x-queue-storage': 'memory' }
/** Each is bound to amq.direct by its name. 'stalled' has no consumer until the end, and the messages of 'expiring' go to 'dead'. */
const QUEUES = {
  work: IN_MEMORY,
  stalled: IN_MEMORY,
  expiring: { ...IN_MEMORY, 'x-message-ttl': 100, 'x-dead-letter-exchange': 'amq.direct', 'x-dead-letter-routing-key': 'dead' },
  dead: {},
}
export const MEMORY_QUEUES = ['work', 'stalled', 'expiring'] as const
type QueueName = keyof typeof QUEUES

const PAUSE_MS = 300
const BODY_BYTES_MAX = 2_000
const NOT_FOUND = 404
const COMMON = { ticket: 0, nowait: false, arguments: EMPTY_TABLE } as const
const DURABLE = { ...COMMON, name: 'queue.declare', passive: false, durable: true, exclusive: false, autoDelete: false } as const
const CONSUME = { ...COMMON, name: 'basic.consume', consumerTag: 'c', noLocal: false, noAck: false, exclusive: false } as const

interface Sent extends Content {
  readonly id: number
  readonly queue: string
  /** The messages of one flow stay in order. */
  readonly flow: string
  isConfirmed: boolean
  isReceived: boolean
  isAcknowledged: boolean
}

export class MemoryClients {
  readonly sent: Sent[] = []
  readonly #cluster: BrokerCluster
  readonly #network: SimNetwork
  readonly #random: SimRandom
  #connections = 0
  #isStopped = false

  constructor(cluster: BrokerCluster, network: SimNetwork) {
    this.#cluster = cluster
    this.#network = network
    this.#random = cluster.world.random.stream('memory clients')
  }

  /** Each queue is declared on a connection of its own, so that the homes differ. */
  async declareAll(): Promise<void> {
    for (const [queue, table] of Object.entries(QUEUES))
      await this.#insist(`declare-${queue}`, async (client) => {
        await client.call({ ...DURABLE, queue, arguments: new Map(Object.entries(table).map(([key, value]) => [key, fieldOf(value)])) })
        await client.call({ ...COMMON, name: 'queue.bind', queue, exchange: 'amq.direct', routingKey: queue })
      })
  }

  /** Resolves when all clients have finished after `stop`. */
  async run(): Promise<void> {
    const actors = [() => this.publish(), () => this.publish(), () => this.#consume(), () => this.#consume(), () => this.request()]
    const repeat = async (act: () => Promise<unknown>): Promise<void> => {
      for (; !this.#isStopped; await this.#pause(PAUSE_MS)) await act()
    }
    await Promise.all(actors.map(repeat))
  }

  stop(): void {
    this.#isStopped = true
  }

  async publish(): Promise<void> {
    await this.#connect('publisher', async (client, name) => {
      const send = await this.#confirmed(client, name)
      for (let burst = 0; burst < 5; burst++) {
        await send('amq.direct', [...MEMORY_QUEUES, ...MEMORY_QUEUES, 'stalled', 'stalled'])
        await this.#pause(PAUSE_MS)
      }
    })
  }

  /** Declares a server-named queue, to which another connection replies at once or later. Undefined if a connection was lost. */
  request(): Promise<readonly Sent[] | undefined> {
    const work = async (client: AmqpClient): Promise<readonly Sent[] | undefined> => {
      const declared = await client.call({ ...DURABLE, queue: '', durable: false, exclusive: true })
      const { queue } = declared as Method<'queue.declare-ok'>
      const isBound = this.#random.chance(0.3)
      if (isBound) await client.call({ ...COMMON, name: 'queue.bind', queue, exchange: 'amq.direct', routingKey: queue })
      this.#receiveOn(client, queue)
      await client.call({ ...CONSUME, queue, noAck: true })
      const replies = await this.#connect('responder', async (responder, name) => {
        const send = await this.#confirmed(responder, name)
        const first = await send(isBound ? 'amq.direct' : '', [queue, queue])
        await this.#pause(this.#random.pick([0, 1_000]))
        return [...first, ...(await send('', [queue, queue]))]
      })
      // The cancellation follows the deliveries.
      await client.call({ name: 'basic.cancel', consumerTag: CONSUME.consumerTag, nowait: false })
      return replies
    }
    return this.#connect('requester', work, [NOT_FOUND])
  }

  /** Takes some messages, and gives them back after `holdMs`. */
  async hold(queue: QueueName, holdMs: number): Promise<void> {
    await this.#connect('holder', async (client) => {
      this.#receiveOn(client, queue)
      await client.call({ name: 'basic.qos', prefetchSize: 0, prefetchCount: 10, global: false })
      await client.call({ ...CONSUME, queue })
      await new Promise<void>((resolve) => this.#cluster.world.schedule('client', undefined, holdMs, resolve))
      await client.closeChannel()
    })
  }

  /** Acknowledges what is ready. */
  drain(queue: QueueName): Promise<void> {
    return this.#insist(`drain-${queue}`, async (client) => {
      this.#receiveOn(client, queue, (deliveryTag, message) => {
        message.isAcknowledged = true
        client.send({ name: 'basic.ack', deliveryTag, multiple: false })
      })
      while ((await client.call({ name: 'basic.get', ticket: 0, queue, noAck: false })).name !== 'basic.get-empty');
      await client.closeChannel()
    })
  }

  async #consume(): Promise<void> {
    await this.#connect('consumer', async (client) => {
      this.#receiveOn(client, 'work', (deliveryTag) => {
        if (this.#random.chance(0.8)) client.send({ name: 'basic.ack', deliveryTag, multiple: false })
      })
      await client.call({ ...CONSUME, queue: 'work' })
      await this.#pause(2_000)
      await client.closeChannel()
    })
  }

  #receiveOn(client: AmqpClient, queue: string, settle: (deliveryTag: number, message: Sent) => void = () => {}): void {
    const lastIds = new Map<string, number>()
    client.onMessage = ({ deliveryTag, redelivered }, { body }) => {
      const message = this.sent[Number.parseInt(body.toString('latin1'), 10)]
      const home = message?.queue === 'expiring' ? 'dead' : message?.queue
      if (message === undefined || home !== queue || !body.equals(message.body))
        throw new QueueViolation('content', `${queue} delivered '${body.toString('latin1', 0, 20)}'`)
      if (message.isReceived && !redelivered) throw new QueueViolation('duplicate', `message ${message.id} was stored twice`)
      if (!redelivered && message.id < (lastIds.get(message.flow) ?? 0) && queue !== 'dead')
        throw new QueueViolation('order', `message ${message.id} of ${queue} was overtaken`)
      if (!redelivered) lastIds.set(message.flow, message.id)
      message.isReceived = true
      settle(deliveryTag, message)
    }
  }

  /** Returns a function that publishes one message per routing key, and waits for the answers. */
  async #confirmed(client: AmqpClient, flow: string): Promise<(exchange: string, keys: readonly string[]) => Promise<readonly Sent[]>> {
    const unconfirmed = new Map<number, Sent>()
    let lastTag = 0
    client.onConfirm = ({ name, deliveryTag, multiple }) => {
      for (const [tag, message] of unconfirmed)
        if (tag === deliveryTag || (multiple && tag < deliveryTag)) {
          message.isConfirmed = name === 'basic.ack'
          unconfirmed.delete(tag)
        }
    }
    await client.call({ name: 'confirm.select', nowait: false })
    return async (exchange, keys) => {
      const messages = keys.map((queue) => {
        const id = this.sent.length
        const body = Buffer.from(`${id} `.padEnd(this.#random.range(0, BODY_BYTES_MAX), `of ${id}`))
        const message = { id, queue, flow, body, properties: Buffer.alloc(2), isConfirmed: false, isReceived: false, isAcknowledged: false }
        this.sent.push(message)
        unconfirmed.set(++lastTag, message)
        client.publish(exchange, queue, message)
        return message
      })
      await client.until(() => unconfirmed.size === 0)
      return messages
    }
  }

  async #insist(role: string, work: (client: AmqpClient) => Promise<void>): Promise<void> {
    while ((await this.#connect(role, (client) => work(client).then(() => true))) === undefined) await this.#pause(PAUSE_MS)
  }

  async #connect<Result>(
    role: string,
    work: (client: AmqpClient, name: string) => Promise<Result>,
    refusals: readonly number[] = [],
  ): Promise<Result | undefined> {
    const name = `${role}#${++this.#connections}`
    const client = new AmqpClient(this.#cluster.world, name, refusals)
    try {
      await client.open(this.#network, this.#cluster.portFor(role) + AMQP_PORT_OFFSET)
      return await work(client, name)
    } catch (error) {
      if (!(error instanceof Disconnected)) throw error
      return undefined
    } finally {
      client.drop('reset')
    }
  }

  #pause(meanMs: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.world.schedule('client', undefined, 2 * meanMs * this.#random.fraction(), resolve))
  }
}
