// SPDX-License-Identifier: Apache-2.0
// The clients of a topic in memory. Records may be lost with their home, but no offset may name two of them, no consumer may skip one
// unnoticed, and no consumer's position may move back (K7). The clients keep running through a restore.
import type { Packet } from 'mqtt-packet'
import { must } from '#base/assert'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH, LIST_OFFSETS } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { INIT_PRODUCER_ID, PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { messagesIn, type Sender, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { ClientConnection } from '../client/client-connection.ts'
import { type ClientContext, KafkaClient, onlyPartition, pause } from './kafka-client.ts'
import { PARTITIONS } from './kafka-configuration.ts'
import { KafkaViolation, nameOf, type Partition } from './kafka-ledger.ts'

export const TOPIC = 'input'

const ALL: readonly Partition[] = PARTITIONS.map((index) => ({ topic: TOPIC, index }))
const STEP_MS = 100
const EARLIEST = -2
const CALM_BATCHES = 5

export class MemoryWorkload {
  readonly #context: ClientContext
  /** The value that each offset has had, by 'partition@offset'. */
  readonly #records = new Map<string, string>()
  /** The values that the MQTT subscriber has received. */
  readonly delivered = new Set<string>()
  isSubscribed = false
  #values = 0
  #isStopped = false

  constructor(context: ClientContext) {
    this.#context = context
  }

  async createTopic(): Promise<void> {
    await new KafkaClient(this.#context, 'admin').call({
      api: CREATE_TOPICS,
      version: 5,
      to: 'any',
      body: { topics: [{ name: TOPIC, partitionCount: ALL.length, settings: [{ name: 'robustmq.storage', value: 'memory' }] }] },
      result: ({ topics }) => must(topics[0], 'a response has the requested topic'),
      handles: [KAFKA_ERROR.topicAlreadyExists],
    })
  }

  async run(): Promise<void> {
    this.#subscribe()
    await Promise.all(ALL.flatMap((partition) => [this.#produce(partition, () => this.#isStopped), this.#consume(partition)]))
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Without faults, a home keeps each acknowledged record once and in order. Resolves with their values. */
  async verifyCalm(): Promise<readonly string[]> {
    const client = new KafkaClient(this.#context, 'auditor')
    const all: string[] = []
    for (const partition of ALL) {
      let batches = 0
      const sent = await this.#produce(partition, () => batches++ === CALM_BATCHES)
      const read: string[] = []
      for (let from = await this.#earliest(client, partition), isAtEnd = false; !isAtEnd; ) {
        const values = await this.#fetch(client, partition, from)
        if (values === undefined) throw new KafkaViolation('lost', `${nameOf(partition)} has lost offset ${from} without a fault`)
        read.push(...values)
        from += values.length
        isAtEnd = values.length === 0
      }
      if (read.slice(-sent.length).join() !== sent.join())
        throw new KafkaViolation('lost', `${nameOf(partition)} ends with ${read.slice(-sent.length)} instead of ${sent}`)
      all.push(...sent)
    }
    return all
  }

  #see(client: string, partition: Partition, offset: number, value: string): void {
    const place = `${nameOf(partition)}@${offset}`
    const known = this.#records.get(place) ?? value
    if (known !== value) throw new KafkaViolation('content', `${client} sees ${value} at ${place}, where ${known} was`)
    this.#records.set(place, value)
  }

  /** Resolves with the acknowledged values. */
  async #produce(partition: Partition, isDone: () => boolean): Promise<readonly string[]> {
    const { random, probe } = this.#context
    const client = new KafkaClient(this.#context, `producer#${partition.index}`)
    const acknowledged: string[] = []
    for (let sender = await this.#newSender(client); !isDone(); await pause(this.#context, STEP_MS)) {
      const values = Array.from({ length: random.range(1, 3) }, () => `v${++this.#values}`)
      // A late copy of an earlier batch may reach a new home first. Clients then start their sequences again.
      while (!(await this.#send(client, partition, values, sender))) {
        probe.reached('kafka.memory.out-of-order')
        sender = await this.#newSender(client)
      }
      sender = { ...sender, sequence: sender.sequence + values.length }
      acknowledged.push(...values)
    }
    return acknowledged
  }

  async #newSender(client: KafkaClient): Promise<Sender> {
    const body = { transactionalId: null, transactionTimeoutMs: 0 }
    const { producer } = await client.call({ api: INIT_PRODUCER_ID, version: 4, to: 'any', body, result: (all) => all })
    return { producer, sequence: 0 }
  }

  async #send(client: KafkaClient, to: Partition, values: readonly string[], sender: Sender): Promise<boolean> {
    const topics = [{ name: TOPIC, partitions: [{ index: to.index, records: sentBatch(values, sender) }] }]
    const { error, baseOffset } = await client.call({
      api: PRODUCE,
      version: 9,
      to,
      body: { transactionalId: null, acks: -1, timeoutMs: 4_000, topics },
      result: (response) => onlyPartition(response),
      handles: [KAFKA_ERROR.outOfOrderSequenceNumber],
      onStray: () => {},
    })
    if (error === KAFKA_ERROR.none) for (const [at, value] of values.entries()) this.#see(client.name, to, baseOffset + at, value)
    return error === KAFKA_ERROR.none
  }

  async #consume(partition: Partition): Promise<void> {
    const client = new KafkaClient(this.#context, `consumer#${partition.index}`)
    for (let position = 0; !this.#isStopped; await pause(this.#context, STEP_MS)) {
      const values = await this.#fetch(client, partition, position)
      const next = values === undefined ? await this.#earliest(client, partition) : position + values.length
      if (values === undefined && next <= position)
        throw new KafkaViolation('offsets', `${client.name} was reset from ${nameOf(partition)}@${position} to ${next}`)
      if (values === undefined) this.#context.probe.reached('kafka.memory.reset')
      position = next
    }
  }

  /** The values from an offset on, or undefined if it is out of range. */
  async #fetch(client: KafkaClient, to: Partition, from: number): Promise<readonly string[] | undefined> {
    const topics = [{ name: TOPIC, partitions: [{ index: to.index, offset: from, bytesMax: 1_000 }] }]
    const { error, records } = await client.call({
      api: FETCH,
      version: 12,
      to,
      body: { waitMsMax: 300, bytesMin: 1, bytesMax: 1_000, topics },
      result: (response) => onlyPartition(response),
      handles: [KAFKA_ERROR.offsetOutOfRange],
    })
    if (error !== KAFKA_ERROR.none) return undefined
    const messages = messagesIn(records).filter(({ offset }) => offset >= from)
    return messages.map(({ offset, value }, at) => {
      if (offset !== from + at) throw new KafkaViolation('read', `${client.name} got ${nameOf(to)}@${offset} instead of ${from + at}`)
      this.#see(client.name, to, offset, value ?? '')
      return value ?? ''
    })
  }

  async #earliest(client: KafkaClient, to: Partition): Promise<number> {
    const body = { topics: [{ name: TOPIC, partitions: [{ index: to.index, timeMs: EARLIEST }] }] }
    return (await client.call({ api: LIST_OFFSETS, version: 5, to, body, result: (all) => onlyPartition(all) })).offset
  }

  /** Subscribes in a new session after each loss of the connection. */
  #subscribe(): void {
    const { world, network, random, cluster } = this.#context
    const client = 'mqtt-subscriber'
    const options = { client, port: cluster.portFor(client), version: 5, keepAliveMs: 5_000 } as const
    const onPacket = (packet: Packet): void => {
      if (packet.cmd === 'connack') connection.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: TOPIC, qos: 0 }] })
      if (packet.cmd === 'suback') this.isSubscribed = true
      if (packet.cmd !== 'publish') return
      const { 'kafka.partition': index, 'kafka.offset': offset } = packet.properties?.userProperties ?? {}
      this.#see(client, { topic: TOPIC, index: Number(index) }, Number(offset), String(packet.payload))
      this.delivered.add(String(packet.payload))
    }
    const connection: ClientConnection = new ClientConnection(world, network, random, options, {
      opened: () => connection.send({ cmd: 'connect', protocolId: 'MQTT', protocolVersion: 5, clientId: client, keepalive: 5 }),
      packet: onPacket,
      lost: () => {
        this.isSubscribed = false
        void pause(this.#context, 5 * STEP_MS).then(() => this.#subscribe())
      },
    })
  }
}
