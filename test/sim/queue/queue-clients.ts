// SPDX-License-Identifier: Apache-2.0
// The clients of a run with queues. Each one repeats a short connection to any broker. No message is ever sent twice, so every
// duplicate is the server's.
import { EMPTY_TABLE } from '../../../src/protocol/amqp/codec/field-table.ts'
import type { Method } from '../../../src/protocol/amqp/codec/methods.ts'
import { ClientConnection } from '../client/client-connection.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import type { SimNetwork } from '../port/network.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'
import { AmqpClient, Disconnected } from './amqp-client.ts'
import { AMQP_PORT_OFFSET, argumentsOf, LATE_EXCHANGE, type QueueConfiguration } from './queue-configuration.ts'
import { type Delivery, type Published, QUEUES, type QueueLedger, type QueueName, QueueViolation } from './queue-ledger.ts'

export const DEVICE_TOPIC = 'sensor/mqtt'

const RECONNECT_MS = 300
const BURST = { everyMs: 350, messagesMax: 6, perConnection: 10 } as const
/** Short enough for most leader changes to find a message in flight. */
const STEADY_MS = 80
const SESSION_MS = 2_500
/** Less than the 10 seconds that a new leader spares, to allow for the differences between clocks. */
const OUTAGE_MS_MAX = 8_000
const TARGETS: readonly QueueName[] = ['work', 'work', 'work', 'stalled', 'expiring', 'bounded', 'purged']
const COMMON = { ticket: 0, nowait: false, arguments: EMPTY_TABLE } as const
const DURABLE = { ...COMMON, name: 'queue.declare', passive: false, durable: true, exclusive: false, autoDelete: false } as const
const CONSUME = { ...COMMON, name: 'basic.consume', consumerTag: 'c', noLocal: false, noAck: false, exclusive: false } as const

type Work<Result> = (client: AmqpClient, name: string) => Promise<Result>

export interface Recount {
  /** The count in queue.declare-ok. */
  readonly declared: number
  messages: number
  bytes: number
}

export class QueueClients {
  /** The AMQP connections that have not finished, by name. */
  readonly connected = new Map<string, AmqpClient>()
  readonly #world: World
  readonly #random: SimRandom
  readonly #cluster: BrokerCluster
  readonly #network: SimNetwork
  readonly #configuration: QueueConfiguration
  readonly #ledger: QueueLedger
  #connections = 0
  #isStopped = false
  #isRestored = false

  constructor(cluster: BrokerCluster, network: SimNetwork, configuration: QueueConfiguration, ledger: QueueLedger) {
    this.#world = cluster.world
    this.#random = cluster.world.random.stream('queue clients')
    this.#cluster = cluster
    this.#network = network
    this.#configuration = configuration
    this.#ledger = ledger
  }

  async declareAll(): Promise<void> {
    const declare: Work<Method> = async (client) => {
      for (const queue of QUEUES) await client.call({ ...DURABLE, queue, arguments: argumentsOf(queue, this.#configuration) })
      return await client.call({ ...COMMON, name: 'queue.bind', queue: 'topic', exchange: 'amq.topic', routingKey: 'sensor.*' })
    }
    while ((await this.#connect('setup', declare)) === undefined) await this.#pause(RECONNECT_MS)
  }

  /** Resolves when all clients have finished after `stop`. */
  async run(): Promise<void> {
    const { consumed, hasWatcher, consumersFromMs = 0 } = this.#configuration
    const startMs = this.#world.nowMs + consumersFromMs
    const publish: Work<void> = (client, name) => this.#publish(client, name, [...TARGETS, 'topic'])
    const actors = [
      () => this.#connect('publisher', publish),
      () => this.#connect('publisher', publish),
      () => this.#connect('operator', (client, name) => this.#operate(client, name)),
      ...(hasWatcher ? [() => this.#connect('watcher', (client, name) => this.#watch(client, name))] : []),
      ...consumed
        .filter((queue) => !hasWatcher || queue !== 'expiring')
        .map(
          (queue) => () =>
            this.#world.nowMs < startMs ? Promise.resolve() : this.#connect(queue, (client, name) => this.#consume(client, name, queue)),
        ),
      () => this.#publishByMqtt(),
    ]
    const repeat = async (act: () => Promise<unknown>): Promise<void> => {
      for (; !this.#isStopped; await this.#pause(RECONNECT_MS)) await act()
    }
    await Promise.all([...actors.map(repeat), this.#bindLate()])
    if (this.#isRestored) await this.#bindLate()
  }

  onRestore(): void {
    this.#isRestored = true
    for (const client of this.connected.values()) client.drop('reset')
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Runs only the watcher of 'expiring' and a publisher to that queue. Resolves when both have finished after `stop`. */
  async runWatched(): Promise<void> {
    this.#isStopped = false
    const publish = async (): Promise<void> => {
      for (; !this.#isStopped; await this.#pause(RECONNECT_MS))
        await this.#connect('publisher', (client, name) => this.#publish(client, name, ['expiring'], STEADY_MS))
    }
    await Promise.all([this.#connect('watcher', (client, name) => this.#watch(client, name)), publish(), publish()])
  }

  /** Empties a queue that no other client uses. Undefined if the connection was lost. */
  drain(queue: QueueName): Promise<Recount | undefined> {
    return this.#connect(`drain-${queue}`, async (client, name) => {
      const session = this.#ledger.open(name, queue, true)
      const { messageCount } = (await client.call({ ...DURABLE, queue, passive: true })) as Method<'queue.declare-ok'>
      const recount = { declared: messageCount, messages: 0, bytes: 0 }
      const deliveries: Delivery[] = []
      client.onMessage = ({ redelivered }, content) => {
        recount.messages = deliveries.push(this.#ledger.receive(session, content, redelivered))
        recount.bytes += content.body.length
      }
      await client.call({ ...CONSUME, queue })
      await client.until(() => recount.messages >= messageCount)
      await client.call({ name: 'basic.cancel', consumerTag: CONSUME.consumerTag, nowait: false })
      for (const delivery of deliveries) delivery.end = { at: this.#ledger.now(), how: 'ack' }
      client.send({ name: 'basic.ack', deliveryTag: 0, multiple: true })
      await client.closeChannel()
      this.#ledger.close(session)
      return recount
    })
  }

  async #connect<Result>(role: string, work: Work<Result>): Promise<Result | undefined> {
    const name = `${role}#${++this.#connections}`
    const client = new AmqpClient(this.#world, name)
    this.connected.set(name, client)
    try {
      await client.open(this.#network, this.#cluster.portFor(role) + AMQP_PORT_OFFSET)
      return await work(client, name)
    } catch (error) {
      if (!(error instanceof Disconnected)) throw error
      return undefined
    } finally {
      client.drop('reset')
      this.connected.delete(name)
    }
  }

  async #publish(client: AmqpClient, name: string, targets: readonly QueueName[], everyMs: number = BURST.everyMs): Promise<void> {
    const random = this.#random
    const { priorityMax, bodyBytesMax } = this.#configuration
    const unconfirmed = new Map<number, Published>()
    let lastTag = 0
    client.onConfirm = ({ name: method, deliveryTag, multiple }) => {
      if (!unconfirmed.has(deliveryTag)) throw new QueueViolation('protocol', `${name} got a second confirm of ${deliveryTag}`)
      for (const [tag, message] of unconfirmed) {
        if (multiple ? tag > deliveryTag : tag !== deliveryTag) continue
        if (method === 'basic.ack') message.confirmedAt = this.#ledger.now()
        unconfirmed.delete(tag)
      }
    }
    await client.call({ name: 'confirm.select', nowait: false })
    for (let burst = 0; burst < BURST.perConnection && client.isOpen && !this.#isStopped; burst++) {
      for (let left = random.range(1, BURST.messagesMax); left > 0; left--) {
        const message = this.#ledger.publish(random.pick(targets), name, random.range(0, priorityMax), random.range(0, bodyBytesMax))
        unconfirmed.set(++lastTag, message)
        if (message.queue === 'topic') client.publish('amq.topic', 'sensor.amqp', message)
        else client.publish('', message.queue, message)
      }
      await this.#pause(everyMs)
    }
    await client.until(() => unconfirmed.size === 0)
  }

  async #publishByMqtt(): Promise<void> {
    const client = `device#${++this.#connections}`
    const sent: Published[] = []
    const state = { isConnected: false, isLost: false }
    const options = { client, port: this.#cluster.portFor('device'), version: 4, keepAliveMs: 0 } as const
    const connection: ClientConnection = new ClientConnection(this.#world, this.#network, this.#random, options, {
      opened: () =>
        connection.send({ cmd: 'connect', protocolId: 'MQTT', protocolVersion: 4, clientId: client, clean: true, keepalive: 30 }),
      packet: (packet) => {
        if (packet.cmd === 'connack') state.isConnected = packet.returnCode === 0
        const message = packet.cmd === 'puback' ? sent[(packet.messageId ?? 0) - 1] : undefined
        if (message !== undefined) message.confirmedAt = this.#ledger.now()
      },
      lost: () => {
        state.isLost = true
      },
    })
    for (let burst = 0; burst < BURST.perConnection && !state.isLost && !this.#isStopped; burst++) {
      if (state.isConnected) {
        const message = this.#ledger.publish('topic', client, 0, 20)
        message.topic = DEVICE_TOPIC
        const messageId = sent.push(message)
        connection.send({ cmd: 'publish', topic: DEVICE_TOPIC, payload: message.body, qos: 1, dup: false, retain: false, messageId })
      }
      await this.#pause(BURST.everyMs)
    }
    connection.drop('reset')
  }

  async #consume(client: AmqpClient, name: string, queue: QueueName): Promise<void> {
    const random = this.#random
    const session = this.#ledger.open(name, queue)
    const held = new Set<Delivery>()
    const prefetchCount = random.pick([0, 1, 3, 20])
    const isPolling = prefetchCount === 0 && !this.#configuration.hasSingleActiveConsumer
    const outcomes = ['ack', 'ack', 'ack', 'requeue', ...(queue === 'dead' || queue === 'topic' ? [] : (['reject'] as const))] as const
    client.onMessage = ({ deliveryTag, redelivered }, content) => {
      const delivery = this.#ledger.receive(session, content, redelivered)
      held.add(delivery)
      if (prefetchCount > 0 && held.size > prefetchCount) throw new QueueViolation('protocol', `${name} got more than its prefetch count`)
      this.#world.schedule('client', undefined, random.delayMs(random.pick([0, 0, 50, 1_000])), () => {
        if (!client.isOpen) return
        const how = random.pick(outcomes)
        held.delete(delivery)
        delivery.end = { at: this.#ledger.now(), how }
        client.send({ name: how === 'ack' ? 'basic.ack' : 'basic.nack', deliveryTag, multiple: false, requeue: how === 'requeue' })
      })
    }
    await client.call({ name: 'basic.qos', prefetchSize: 0, prefetchCount, global: false })
    if (!isPolling) await client.call({ ...CONSUME, queue })
    for (const endMs = this.#world.nowMs + random.delayMs(SESSION_MS); this.#world.nowMs < endMs && client.isOpen && !this.#isStopped; ) {
      if (isPolling) await client.call({ name: 'basic.get', ticket: 0, queue, noAck: false })
      await this.#pause(BURST.everyMs)
    }
    if (random.chance(0.2)) client.drop(random.pick(['reset', 'reset', 'vanish'] as const))
    for (const delivery of held) delivery.end = { at: this.#ledger.now(), how: 'requeue' }
    await client.closeChannel()
    this.#ledger.close(session)
  }

  async #bindLate(): Promise<void> {
    if (!this.#configuration.hasLateRoute) return
    const bind: Work<Method> = (client) =>
      client.call({ ...COMMON, name: 'queue.bind', queue: 'dead', exchange: LATE_EXCHANGE, routingKey: 'dead' })
    await this.#pause(this.#configuration.durationMs / 2)
    while ((await this.#connect('binder', bind)) === undefined) await this.#pause(RECONNECT_MS)
  }

  /** No message may expire while this consumer is subscribed, unless it is older than the outages that a queue waits out. */
  async #watch(client: AmqpClient, name: string): Promise<void> {
    const session = this.#ledger.open(name, 'expiring')
    client.onMessage = ({ deliveryTag, redelivered }, content) => {
      this.#ledger.receive(session, content, redelivered).end = { at: this.#ledger.now(), how: 'ack' }
      client.send({ name: 'basic.ack', deliveryTag, multiple: false })
    }
    await client.call({ ...CONSUME, queue: 'expiring' })
    // The first credit follows consume-ok, and a queue waits only briefly for it. A round trip to the leader shows that it has arrived.
    const declare = { ...DURABLE, queue: 'expiring', passive: true }
    // A predecessor whose node has died stays subscribed for a while, and takes its share of the messages.
    while (((await client.call(declare)) as Method<'queue.declare-ok'>).consumerCount > 1) await this.#pause(BURST.everyMs)
    const marks: { readonly at: number; readonly ms: number }[] = []
    for (; client.isOpen && !this.#isStopped; await this.#pause(BURST.everyMs))
      marks.push({ at: this.#ledger.now(), ms: this.#world.nowMs })
    const to = this.#ledger.now()
    const { messageCount } = (await client.call(declare)) as Method<'queue.declare-ok'>
    await client.call({ name: 'basic.cancel', consumerTag: CONSUME.consumerTag, nowait: false })
    await client.closeChannel()
    this.#ledger.close(session)
    const from = marks.find(({ ms }) => ms > this.#world.nowMs - OUTAGE_MS_MAX)
    if (messageCount === 0 && from !== undefined) this.#ledger.verifyConsumed('expiring', from.at, to)
  }

  /** Purges a queue, or leaves a message in an exclusive queue, which must go with the connection. */
  async #operate(client: AmqpClient, name: string): Promise<void> {
    await this.#pause(BURST.everyMs)
    if (!this.#configuration.hasExclusiveQueues || this.#random.chance(0.4))
      await this.#ledger.purge(() => client.call({ ...COMMON, name: 'queue.purge', queue: 'purged' }))
    else {
      await client.call({ ...DURABLE, queue: name, durable: false, exclusive: true })
      client.publish('', name, { properties: Buffer.alloc(2), body: Buffer.from('unread') })
    }
    for (let left = 6; left > 0 && !this.#isStopped; left--) await this.#pause(BURST.everyMs)
  }

  #pause(meanMs: number): Promise<void> {
    return new Promise((resolve) => this.#world.schedule('client', undefined, 2 * meanMs * this.#random.fraction(), resolve))
  }
}
