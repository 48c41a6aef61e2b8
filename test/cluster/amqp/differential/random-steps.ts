// SPDX-License-Identifier: Apache-2.0
// Seeded operation sequences on a few queues and exchanges. They include mistakes, and avoid outcomes that depend on timing:
// a channel has one consumer or a transaction, consumers differ in priority, and dead letters go to a queue that has no bindings.
import { SimRandom } from '../../../sim/world/random.ts'
import { CLIENTS, type ClientIndex, type Step } from './lockstep.ts'
import type { Command, Fields, Received } from './recording-client.ts'

const BOUND_QUEUES = ['~work', '~other']
const QUEUES = [...BOUND_QUEUES, '~dead']
const EXCHANGE_TYPES = ['direct', 'fanout', 'topic', 'headers']
const KEYS = ['a', 'a', 'b', 'a.b', 'a.b.c', '', 'a..c', 'é/ü']
const PATTERNS = [...KEYS, '#', '*', 'a.*', 'a.#', '#.c', '*.*.c', 'a.#.c', '#.#']
export const CLOSE = { replyCode: 200, classId: 0, methodId: 0 }

const EVERY_TYPE = {
  ...Object.fromEntries(
    ['int8', 'uint8', 'int16', 'uint16', 'int32', 'uint32', 'int64', 'float', 'double', 'timestamp'].map((type) => [
      type,
      { '!': type, value: 7 },
    ]),
  ),
  decimal: { '!': 'decimal', value: { places: 2, digits: 1999 } },
  nested: { list: [true, null, 'é', Buffer.from([0, 255]), { empty: [] }] },
}

interface ChannelState {
  /** Delivery tags that have not been settled. */
  tags: number[]
  isConsuming: boolean
  isNoAck: boolean
  isTransactional: boolean
}

const newChannel = (): ChannelState => ({ tags: [], isConsuming: false, isNoAck: false, isTransactional: false })

export class RandomSteps {
  readonly #random: SimRandom
  readonly #channels: [ChannelState, ChannelState, ChannelState] = [newChannel(), newChannel(), newChannel()]
  readonly #declarations: readonly Command[]
  readonly #bindings: Fields[] = []
  readonly #setup: Command[]
  #published = 0

  constructor(seed: number) {
    this.#random = new SimRandom(seed)
    this.#declarations = [...QUEUES.map((queue) => this.#declareQueue(queue)), ...EXCHANGE_TYPES.map((type) => this.#declareExchange(type))]
    this.#setup = [...this.#declarations, ...Array.from({ length: 8 }, () => this.#bind())]
  }

  next(): Step {
    if (this.#setup.length > 0) return { client: 0, commands: this.#setup.splice(0) }
    const random = this.#random
    const client = random.pick(CLIENTS)
    const channel = this.#channels[client]
    const queue = random.pick(['~work', ...QUEUES])
    const weighted: readonly (readonly [weight: number, make: () => Command[]])[] = [
      [35, () => [this.#publish(queue)]],
      [channel.tags.length > 0 ? 40 : 0, () => [this.#settle(channel)]],
      [12, () => [['BasicGet', { queue, noAck: random.chance(0.2) }]]],
      [channel.isConsuming || channel.isTransactional ? 0 : 6, () => this.#consume(client, queue)],
      [channel.isConsuming ? 5 : 0, () => [['BasicCancel', { consumerTag: 'consumer' }]]],
      [channel.isTransactional ? 25 : 0, () => [[random.pick(['TxCommit', 'TxCommit', 'TxRollback'])]]],
      [4, () => [[channel.isConsuming || random.chance(0.6) ? 'ConfirmSelect' : 'TxSelect']]],
      [8, () => [random.pick(this.#declarations)]],
      [4, () => [this.#bind()]],
      [2, () => [this.#unbind()]],
      [7, () => [this.#disruption(queue)]],
    ]
    const commands = random.pick(weighted.flatMap(([weight, make]) => Array.from({ length: weight }, () => make)))()
    return { client, commands }
  }

  /** Tracks each channel's state from what its client has received, so that most operations are valid. */
  update({ commands }: Step, received: readonly (readonly Received[])[]): void {
    for (const client of CLIENTS) {
      for (const { method, fields } of received[client] ?? []) {
        const channel = this.#channels[client]
        const needsAck = method === 'BasicGetOk' ? !commands[0]?.[1]?.['noAck'] : method === 'BasicDeliver' && !channel.isNoAck
        if (needsAck) channel.tags.push(Number(fields['deliveryTag']))
        else if (method === 'BasicConsumeOk') channel.isConsuming = true
        else if (method.startsWith('BasicCancel')) channel.isConsuming = false
        else if (method === 'TxSelectOk') channel.isTransactional = true
        else if (method.includes('Close')) this.#channels[client] = newChannel()
      }
    }
  }

  /** Includes each field with probability `ratio`, with a random one of its values. */
  #some(ratio: number, choices: Readonly<Record<string, readonly unknown[]>>): Fields {
    const chosen = Object.entries(choices).filter(() => this.#random.chance(ratio))
    return Object.fromEntries(chosen.map(([name, values]) => [name, values[this.#random.range(0, values.length - 1)]]))
  }

  #exchange(): string {
    return `~${this.#random.pick(EXCHANGE_TYPES)}`
  }

  #declareQueue(queue: string): Command {
    const deadLetters = { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queue === '~work' ? '~dead' : '~work' }
    const limits = this.#some(0.25, {
      'x-max-length': [0, 1, 2, 4],
      'x-max-length-bytes': [12, 30_000],
      'x-overflow': ['drop-head', 'reject-publish', 'reject-publish-dlx'],
      'x-max-priority': [1, 3],
      'x-message-ttl': [0, 600_000, 600_000],
    })
    const flags = this.#some(0.1, { durable: [false], exclusive: [true], autoDelete: [true] })
    const hasDeadLetters = queue !== '~other' && this.#random.chance(0.7)
    return [
      'QueueDeclare',
      { queue, durable: true, ...flags, arguments: { ...(queue !== '~dead' && limits), ...(hasDeadLetters && deadLetters) } },
    ]
  }

  #declareExchange(type: string): Command {
    const flags = this.#some(0.1, { durable: [true], autoDelete: [true], internal: [true] })
    return [
      'ExchangeDeclare',
      { exchange: `~${type}`, type, ...flags, arguments: this.#some(0.2, { 'alternate-exchange': [this.#exchange()] }) },
    ]
  }

  #matchedHeaders(): Fields {
    return this.#some(0.4, { colour: ['red', 'blue', null], size: [1, { '!': 'int64', value: 1 }, '1'], 'x-tag': [true] })
  }

  #bind(): Command {
    const random = this.#random
    const source = this.#exchange()
    const match = { ...this.#matchedHeaders(), ...this.#some(0.8, { 'x-match': ['all', 'any', 'all-with-x', 'any-with-x'] }) }
    const binding = {
      ...(random.chance(0.8) ? { exchange: source, queue: random.pick(BOUND_QUEUES) } : { source, destination: this.#exchange() }),
      routingKey: random.pick(source === '~topic' ? PATTERNS : KEYS),
      arguments: source === '~headers' || random.chance(0.1) ? match : {},
    }
    this.#bindings.push(binding)
    return ['queue' in binding ? 'QueueBind' : 'ExchangeBind', binding]
  }

  #unbind(): Command {
    const binding = this.#random.pick(this.#bindings)
    return ['queue' in binding ? 'QueueUnbind' : 'ExchangeUnbind', binding]
  }

  #publish(queue: string): Command {
    const random = this.#random
    const address = random.chance(0.4) ? { routingKey: queue } : { exchange: this.#exchange(), routingKey: random.pick(KEYS) }
    const properties = {
      ...this.#some(0.5, {
        headers: [{ ...this.#matchedHeaders(), ...this.#some(0.1, { CC: [['a', 'b']], BCC: [['a.b']], types: [EVERY_TYPE] }) }],
        deliveryMode: [1, 2],
        priority: [0, 1, 2, 9],
      }),
      ...this.#some(0.1, {
        contentType: ['text/plain', ''],
        contentEncoding: ['gzip'],
        correlationId: ['ü'],
        replyTo: ['replies'],
        expiration: ['600000'],
        messageId: ['id'],
        timestamp: [0, 1_700_000_000],
        type: ['order'],
        userId: ['guest'],
        appId: ['shop'],
      }),
    }
    const body = random.chance(0.1) ? random.bytes(random.pick([0, 8184, 8185, 20_000])) : Buffer.from(`m${++this.#published}`)
    return ['BasicPublish', { ...address, mandatory: random.chance(0.4) }, properties, body]
  }

  #consume(client: ClientIndex, queue: string): Command[] {
    const [noAck, exclusive] = [this.#random.chance(0.15), this.#random.chance(0.1)]
    this.#channels[client].isNoAck = noAck
    return [
      ['BasicQos', { prefetchCount: this.#random.pick([0, 1, 1, 2, 3]) }],
      ['BasicConsume', { queue, consumerTag: 'consumer', noAck, exclusive, arguments: { 'x-priority': client } }],
    ]
  }

  #settle(channel: ChannelState): Command {
    const random = this.#random
    const method = random.pick(['BasicAck', 'BasicNack', 'BasicReject'])
    const [deliveryTag, multiple] = [random.pick(channel.tags), method !== 'BasicReject' && random.chance(0.3)]
    channel.tags = channel.tags.filter((tag) => (multiple ? tag > deliveryTag : tag !== deliveryTag))
    return [method, { deliveryTag, multiple, requeue: random.chance(0.5) }]
  }

  #disruption(queue: string): Command {
    const conditions = this.#some(0.5, { ifUnused: [true], ifEmpty: [true] })
    return this.#random.pick<Command>([
      ['QueuePurge', { queue }],
      ['QueueDelete', { queue, ...conditions }],
      ['ExchangeDelete', { exchange: this.#exchange(), ...conditions }],
      ['ExchangeDeclare', { exchange: this.#exchange(), passive: true }],
      ['BasicRecover', { requeue: true }],
      ['BasicAck', { deliveryTag: 999 }],
      ['ChannelClose', CLOSE],
      ['ConnectionClose', CLOSE],
      this.#declareQueue(queue),
      this.#declareExchange(this.#random.pick(EXCHANGE_TYPES)),
    ])
  }
}
