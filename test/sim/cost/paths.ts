// SPDX-License-Identifier: Apache-2.0
// The main paths whose costs are counted.
import assert from 'node:assert/strict'
import { EMPTY_TABLE } from '../../../src/protocol/amqp/codec/field-table.ts'
import { FETCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { repeat } from '../../bench/table/arrivals.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { portOf } from '../cluster/broker/broker-program.ts'
import { KafkaConnection } from '../kafka/kafka-connection.ts'
import { AmqpClient } from '../queue/amqp-client.ts'
import type { ReplicaCluster } from '../replica/replica-cluster.ts'
import { Device } from './device.ts'
import { PORT_OFFSETS } from './quiet-cluster.ts'

/** Connects what the path needs. The returned function runs one pass, and resolves with its number of messages or connections. */
type Path = (cluster: ReplicaCluster) => Promise<() => Promise<number>>

const DEVICES = 200
const LOGIN_INTERVAL_MS = 1
/** Cursors and indexes are saved within this time. */
const AFTERMATH_MS = 300

const sleep = ({ world }: ReplicaCluster, ms: number): Promise<void> =>
  new Promise((resolve) => world.schedule('client', undefined, ms, resolve))

/** Clients are spread over the nodes by `index`. */
const connect = (cluster: ReplicaCluster, index: number, login: Parameters<typeof Device.connect>[2]): Promise<Device> =>
  Device.connect(cluster.nodes.network, portOf(1 + (index % cluster.serving().length)), login)

/** Each publisher sends `burst` messages five times a second, to a subscriber of its own on the next node. */
const pairs =
  (count: number, qos: 0 | 1, burst: number): Path =>
  async (cluster) => {
    const all = await Promise.all(
      Array.from({ length: count }, async (_, at) => {
        const subscriber = await connect(cluster, at + 1, { clientId: `subscriber-${at}`, clean: qos === 0 })
        await subscriber.subscribe(`plant/${at}`, qos)
        return { subscriber, publisher: await connect(cluster, at, { clientId: `publisher-${at}` }) }
      }),
    )
    return async () => {
      const rounds = 5
      for (const { subscriber } of all) subscriber.received = 0
      for (let round = 0; round < rounds; round++)
        for (const [at, { publisher }] of all.entries()) {
          void publisher.publish(`plant/${at}`, qos, { count: burst })
          await sleep(cluster, 1000 / rounds / count)
        }
      await sleep(cluster, AFTERMATH_MS)
      for (const { subscriber } of all) assert.equal(subscriber.received, rounds * burst)
      return rounds * burst * count
    }
  }

const logins =
  (visit: (cluster: ReplicaCluster, index: number) => Promise<unknown>): Path =>
  async (cluster) => {
    let next = 0
    return async () => {
      await Promise.all(
        Array.from({ length: DEVICES }, (_, at) => sleep(cluster, at * LOGIN_INTERVAL_MS).then(() => visit(cluster, next++))),
      )
      await sleep(cluster, AFTERMATH_MS)
      return DEVICES
    }
  }

async function comeOnline(cluster: ReplicaCluster, index: number): Promise<Device> {
  const will = { topic: `status/${index}`, payload: Buffer.from('off'), qos: 1, retain: true } as const
  const device = await connect(cluster, 0, { clientId: `device-${index}`, clean: false, will })
  await Promise.all([device.subscribe(`command/${index}`, 1), device.publish(will.topic, 1, { retain: true })])
  return device
}

const newDevices = logins(comeOnline)
const returningDevices = logins(async (cluster, index) => (await comeOnline(cluster, index % DEVICES)).disconnect())
const shortConnections = logins(async (cluster, index) => {
  const device = await connect(cluster, 0, { clientId: `device-${index}` })
  await device.publish(`plant/${index}`, 0)
  device.disconnect()
})

const kafkaRecords: Path = async (cluster) => {
  const client = new KafkaConnection(cluster.nodes, 'client', portOf(1) + PORT_OFFSETS.kafka)
  await client.send({ api: CREATE_TOPICS, version: 5, body: { topics: [{ name: 'orders', partitionCount: 1 }] } })
  const records = sentBatch([{ value: Buffer.alloc(1024) }])
  const only = <Partition>(partition: Partition) => [{ name: 'orders', partitions: [{ index: 0, ...partition }] }]
  let offset = 0
  return async () => {
    const count = 200
    await repeat(count, 1, async () => {
      await client.send({ api: PRODUCE, version: 11, body: { acks: -1, timeoutMs: 5_000, topics: only({ records }) } })
      const fetched = await client.send({
        api: FETCH,
        version: 12,
        body: { waitMsMax: 0, bytesMin: 0, bytesMax: 1 << 20, topics: only({ offset: offset++, bytesMax: 1 << 20 }) },
      })
      assert.equal(fetched?.topics[0]?.partitions[0]?.records?.length, records.length)
    })
    await sleep(cluster, AFTERMATH_MS)
    return count
  }
}

const queuedMessages: Path = async (cluster) => {
  const client = new AmqpClient(cluster.world, 'client')
  const queue = { queue: 'jobs', ticket: 0, nowait: false, exclusive: false, arguments: EMPTY_TABLE } as const
  await client.open(cluster.nodes.network, portOf(1) + PORT_OFFSETS.amqp)
  await client.call({ name: 'confirm.select', nowait: false })
  await client.call({ ...queue, name: 'queue.declare', passive: false, durable: true, autoDelete: false })
  await client.call({ ...queue, name: 'basic.consume', consumerTag: 'worker', noLocal: false, noAck: false })
  let unconsumed = 0
  client.onMessage = ({ deliveryTag }) => {
    unconsumed--
    client.send({ name: 'basic.ack', deliveryTag, multiple: false })
  }
  return async () => {
    const [bursts, burst] = [100, 10]
    await repeat(bursts, 1, () => {
      for (; unconsumed < burst; unconsumed++) client.publish('', 'jobs', { properties: Buffer.of(0x10, 0, 2), body: Buffer.alloc(1024) })
      return client.until(() => unconsumed === 0)
    })
    await sleep(cluster, AFTERMATH_MS)
    return bursts * burst
  }
}

export const PATHS: Readonly<Record<string, readonly [nodes: number, path: Path]>> = {
  'a fleet message at QoS 0': [1, pairs(DEVICES, 0, 1)],
  'a fleet message at QoS 1': [1, pairs(DEVICES, 1, 1)],
  'a fleet message at QoS 1 on three nodes': [3, pairs(DEVICES / 2, 1, 1)],
  'a batched message at QoS 1': [1, pairs(20, 1, 50)],
  'a short connection': [1, shortConnections],
  'a new device': [1, newDevices],
  'a new device on three nodes': [3, newDevices],
  'a returning device on three nodes': [3, returningDevices],
  'a Kafka record, produced and fetched': [1, kafkaRecords],
  'an AMQP message, queued and consumed': [1, queuedMessages],
}
