// SPDX-License-Identifier: Apache-2.0
// Mixed traffic through two brokers, in which clients, topics, subscriptions, groups and queues come and go. A round leaves nothing behind
// but messages, which expire.
import assert from 'node:assert/strict'
import { must } from '#base/assert'
import { EMPTY_TABLE } from '../../../src/protocol/amqp/codec/field-table.ts'
import { FETCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { DELETE_GROUPS } from '../../../src/protocol/kafka/group/message/admin-messages.ts'
import { FIND_COORDINATOR } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_TOPICS } from '../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { HistoryReader } from '../client/history-reader.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { portOf } from '../cluster/broker/broker-program.ts'
import { Device } from '../cost/device.ts'
import { PORT_OFFSETS } from '../cost/quiet-cluster.ts'
import { KafkaConnection } from '../kafka/kafka-connection.ts'
import { AmqpClient } from '../queue/amqp-client.ts'

export const TOPIC_TABLES = [
  { filter: 'rocksdb/#', storage: 'rocksdb' },
  { filter: 'memory/#', storage: 'memory' },
  { filter: 'archived/#', archive: 'cold', keep_local: '5s' },
  { filter: 'external/#', storage: 'external', archive: 'cold' },
]

const ROOTS = ['segment', 'rocksdb', 'memory', 'archived', 'external']
const WORKERS = '$share/workers/jobs'
const ROUND_MS = 1_000
/** Replays, and the creation and deletion of a Kafka topic. */
const RARE_EVERY = 10
const QUEUE = { ticket: 0, nowait: false, exclusive: false, arguments: EMPTY_TABLE } as const

export class Churn {
  readonly #cluster: BrokerCluster
  readonly #ports: readonly number[]
  #subscriber: Device | undefined
  #readers: readonly HistoryReader[] = []
  #round = 0

  constructor(cluster: BrokerCluster) {
    this.#cluster = cluster
    this.#ports = cluster.servers().map(({ id }) => portOf(id))
  }

  /** Connects the subscriber that stays, whose broker then owns the shared subscription. */
  async start(): Promise<void> {
    await this.#kafka(0).send({ api: CREATE_TOPICS, version: 5, body: { topics: [{ name: 'orders', partitionCount: 1 }] } })
    this.#subscriber = await this.#device(0, { clientId: 'subscriber', clean: false })
    for (const filter of [...ROOTS.map((root) => `${root}/#`), 'orders', WORKERS]) await this.#subscriber.subscribe(filter, 1)
  }

  async run(rounds: number): Promise<void> {
    const subscriber = must(this.#subscriber, 'the churn has started')
    subscriber.received = 0
    for (const end = this.#round + rounds; this.#round < end; this.#round++) {
      const pause = new Promise<void>((resolve) => this.#cluster.world.schedule('client', undefined, ROUND_MS, resolve))
      await Promise.all([this.#publish(), this.#visit(), this.#share(), this.#produce(), this.#queue(), pause])
      if (this.#round % RARE_EVERY === 0) await Promise.all([this.#replay(), this.#passingTopic()])
    }
    assert.ok(subscriber.received >= rounds * ROOTS.length, `the subscriber has received only ${subscriber.received} messages`)
  }

  /** A new client publishes to new topics of every storage type, and sets and clears a retained value. */
  async #publish(): Promise<void> {
    const name = `device-${this.#round}`
    const device = await this.#device(this.#round, { clientId: name, will: { topic: `status/${name}`, payload: Buffer.of(1), qos: 1 } })
    for (const root of ROOTS) await device.publish(`${root}/${name}`, 1, { count: 2 })
    await device.publish(`segment/${name}`, 0)
    await device.publish(`state/${name}`, 1, { retain: true })
    await device.publish(`state/${name}`, 1, { retain: true, payload: Buffer.alloc(0) })
    await device.publish('jobs', 1, { count: 4 })
    device.disconnect()
  }

  /** A persistent session with a new filter goes offline, and is ended from the other broker. */
  async #visit(): Promise<void> {
    const clientId = `visitor-${this.#round}`
    const first = await this.#device(this.#round, { clientId, clean: false })
    await first.subscribe(`segment/device-${this.#round}/#`, 1)
    first.disconnect()
    ;(await this.#device(this.#round + 1, { clientId })).disconnect()
  }

  /** Members come and go on the broker that does not own their group, and a new group is used once. */
  async #share(): Promise<void> {
    for (const [login, filter] of [
      [{ clientId: `worker-${this.#round}` }, WORKERS],
      [{ clientId: 'returning worker', clean: false }, WORKERS],
      [{ clientId: `guest-${this.#round}` }, `$share/group-${this.#round}/jobs`],
    ] as const) {
      const worker = await this.#device(1, login)
      await worker.subscribe(filter, 1)
      await new Promise<void>((resolve) => this.#cluster.world.schedule('client', undefined, ROUND_MS / 10, resolve))
      worker.disconnect()
      await new Promise<void>((resolve) => this.#cluster.world.schedule('client', undefined, ROUND_MS / 10, resolve))
    }
  }

  /** A record is produced and fetched, and a new group commits its offset and is deleted. */
  async #produce(): Promise<void> {
    const groupId = `group-${this.#round}`
    const client = this.#kafka(this.#round)
    const offset = await produce(client, 'orders')
    await client.send({
      api: FETCH,
      version: 12,
      body: { waitMsMax: 100, bytesMin: 1, bytesMax: 1 << 20, topics: only('orders', { offset, bytesMax: 1 << 20 }) },
    })
    const found = await client.send({ api: FIND_COORDINATOR, version: 3, body: { keyType: 0, key: groupId } })
    client.close()
    const member = new KafkaConnection(this.#cluster, groupId, must(found, 'the broker answers').port)
    const commit = { groupId, generation: -1, memberId: '', topics: only('orders', { offset, metadata: null }) }
    await member.send({ api: OFFSET_COMMIT, version: 8, body: commit })
    const deleted = await member.send({ api: DELETE_GROUPS, version: 2, body: { groupIds: [groupId] } })
    assert.equal(deleted?.results[0]?.error, 0)
    member.close()
  }

  async #passingTopic(): Promise<void> {
    const name = `topic-${this.#round}`
    const client = this.#kafka(0)
    await client.send({ api: CREATE_TOPICS, version: 5, body: { topics: [{ name, partitionCount: 1 }] } })
    await produce(client, name)
    await client.send({ api: DELETE_TOPICS, version: 5, body: { names: [name], timeoutMs: 5_000 } })
    client.close()
  }

  /** A new queue delivers one message and is deleted. */
  async #queue(): Promise<void> {
    const queue = { ...QUEUE, queue: `queue-${this.#round}` }
    const client = new AmqpClient(this.#cluster.world, queue.queue)
    let isDelivered = false
    client.onMessage = ({ deliveryTag }) => {
      isDelivered = true
      client.send({ name: 'basic.ack', deliveryTag, multiple: false })
    }
    await client.open(this.#cluster.network, this.#port(this.#round) + PORT_OFFSETS.amqp)
    await client.call({ ...queue, name: 'queue.declare', passive: false, durable: true, autoDelete: false })
    await client.call({ ...queue, name: 'basic.consume', consumerTag: 'worker', noLocal: false, noAck: false })
    client.publish('', queue.queue, { properties: Buffer.of(0x10, 0, 2), body: Buffer.alloc(256) })
    await client.until(() => isDelivered)
    await client.call({ ...queue, name: 'queue.delete', ifUnused: false, ifEmpty: false })
    client.drop('reset')
  }

  /** Reads the history of every storage type, until the next replay. */
  async #replay(): Promise<void> {
    const { world, network } = this.#cluster
    for (const reader of this.#readers) reader.close()
    const options = { port: this.#port(this.#round / RARE_EVERY), filter: '+/+', replayFrom: 'earliest' }
    this.#readers = [new HistoryReader(world, network, world.random.stream('replay'), options)]
  }

  #port(index: number): number {
    return this.#ports[index % this.#ports.length] as number
  }

  #device(index: number, login: Parameters<typeof Device.connect>[2]): Promise<Device> {
    return Device.connect(this.#cluster.network, this.#port(index), login)
  }

  #kafka(index: number): KafkaConnection {
    return new KafkaConnection(this.#cluster, 'client', this.#port(index) + PORT_OFFSETS.kafka)
  }
}

const only = <Partition>(name: string, partition: Partition) => [{ name, partitions: [{ index: 0, ...partition }] }]

/** Resolves with the offset. */
async function produce(client: KafkaConnection, topic: string): Promise<number> {
  const topics = only(topic, { records: sentBatch([{ value: Buffer.alloc(256) }]) })
  const response = await client.send({ api: PRODUCE, version: 11, body: { acks: -1, timeoutMs: 5_000, topics } })
  const partition = response?.topics[0]?.partitions[0]
  assert.equal(partition?.error, 0)
  return partition.baseOffset
}
