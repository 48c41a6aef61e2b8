// SPDX-License-Identifier: Apache-2.0
// A node without clients must read and write no more at ten times the stored data. The scrubber is off, since it has a budget of its own.
//
//   node dist/test/sim/cost/idle.js
import assert from 'node:assert/strict'
import type { Ports } from '#base/port/ports'
import { ReceiveMessageRequest, ReceiveMessageResponse, SendMessageRequest, SendMessageResponse } from '#contract/proto/generated/rocketmq'
import { EMPTY_TABLE } from '../../../src/protocol/amqp/codec/field-table.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { MESSAGE_TYPE, timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { portOf } from '../cluster/broker/broker-program.ts'
import { KafkaConnection } from '../kafka/kafka-connection.ts'
import type { Endpoint } from '../port/connection.ts'
import type { SimDisk } from '../port/disk.ts'
import { frameOf, frameReader, GRPC_REQUEST, GRPC_RESPONSE } from '../port/grpc.ts'
import { AmqpClient } from '../queue/amqp-client.ts'
import type { ReplicaCluster } from '../replica/replica-cluster.ts'
import { Device } from './device.ts'
import { PORT_OFFSETS, startQuietCluster } from './quiet-cluster.ts'

const SIZES = [30, 300] as const
/** Both include a garbage collection of the metadata, which runs every ten minutes. */
const SETTLED_AT_MS = 660_000
const IDLE_MS = 600_000
const ROCKETMQ_PORT = 8081
const SETTINGS = [
  'engine.scrub_rate=0',
  `rocketmq.port=${ROCKETMQ_PORT}`,
  'mqtt.session=[{"client_ids": ["memory-*"], "storage": "memory"}]',
]
/** A periodic job may or may not fall into the measured time. */
const TOLERANCE = { ratio: 0.1, calls: 10 } as const

const zero = () => ({ storeReads: 0, rowsRead: 0, keysWritten: 0, fileReads: 0, fileWrites: 0, fsyncs: 0 })
let counts = zero()

function counted(ports: Ports): Ports {
  const { kv } = ports
  const disk = ports.disk as SimDisk
  const [get, getMany, scan, write, enter] = [
    kv.get.bind(kv),
    kv.getMany.bind(kv),
    kv.scan.bind(kv),
    kv.write.bind(kv),
    disk.enter.bind(disk),
  ] as const
  const onRead = <Rows>(rows: Rows): Rows => {
    counts.storeReads++
    counts.rowsRead += Array.isArray(rows) ? rows.length : 1
    return rows
  }
  kv.get = (key) => get(key).then(onRead)
  kv.getMany = (keys) => getMany(keys).then(onRead)
  kv.scan = (range) => scan(range).then(onRead)
  const iterate = kv.iterate.bind(kv)
  kv.iterate = (range) => {
    const pairs = iterate(range)
    return { next: (count) => pairs.next(count).then(onRead), close: () => pairs.close() }
  }
  kv.write = (batch, options) => {
    counts.keysWritten += batch.length
    return write(batch, options)
  }
  disk.enter = (operation, ...rest) => {
    counts.fileReads += Number(operation === 'read')
    counts.fileWrites += Number(operation === 'write')
    counts.fsyncs += Number(operation === 'sync')
    return enter(operation, ...rest)
  }
  return ports
}

/** Stores one unit of a protocol's data. */
type Store = (unit: number) => Promise<void>

/**
 * Offline sessions on disk and in memory, a backlog, a parked member of a shared subscription, an exclusive subscription, a retained
 * message, and a delayed one with its receipt.
 */
async function mqttStore({ nodes }: ReplicaCluster): Promise<Store> {
  const connect = (clientId: string): Promise<Device> => Device.connect(nodes.network, portOf(1), { clientId, clean: false })
  return async (unit) => {
    const [device, inMemory] = [await connect(`device-${unit}`), await connect(`memory-${unit}`)]
    for (const filter of [`command/${unit}`, `$share/workers/job/${unit}`, `$exclusive/lock/${unit}`]) await device.subscribe(filter, 1)
    await device.publish(`$delayed/86400/reminder/${unit}`, 2)
    device.disconnect()
    await inMemory.subscribe(`status/${unit}`, 1)
    await inMemory.publish(`command/${unit}`, 1, { retain: true })
    inMemory.disconnect()
  }
}

/** A record, and a group with a committed offset. */
async function kafkaStore({ nodes }: ReplicaCluster): Promise<Store> {
  const kafka = new KafkaConnection(nodes, 'client', portOf(1) + PORT_OFFSETS.kafka)
  await kafka.send({ api: CREATE_TOPICS, version: 5, body: { topics: [{ name: 'orders', partitionCount: 1 }] } })
  const only = <Partition>(partition: Partition) => [{ name: 'orders', partitions: [{ index: 0, ...partition }] }]
  return async (unit) => {
    await kafka.send({ api: PRODUCE, version: 11, body: { acks: -1, timeoutMs: 5_000, topics: only({ records: sentBatch(['order']) }) } })
    const commit = { groupId: `group-${unit}`, generation: -1, memberId: '', topics: only({ offset: unit, metadata: null }) }
    const committed = await kafka.send({ api: OFFSET_COMMIT, version: 8, body: commit })
    assert.equal(committed?.topics[0]?.partitions[0]?.error, 0)
  }
}

/** A queue with a message. */
async function amqpStore({ nodes, world }: ReplicaCluster): Promise<Store> {
  const amqp = new AmqpClient(world, 'client')
  await amqp.open(nodes.network, portOf(1) + PORT_OFFSETS.amqp)
  const flags = { nowait: false, exclusive: false, passive: false, durable: true, autoDelete: false }
  return async (unit) => {
    await amqp.call({ ...flags, name: 'queue.declare', ticket: 0, queue: `jobs-${unit}`, arguments: EMPTY_TABLE })
    amqp.publish('', `jobs-${unit}`, { properties: Buffer.of(0x10, 0, 2), body: Buffer.alloc(64) })
  }
}

/** A topic with a group that lags behind, and an open transaction. */
async function rocketmqStore({ nodes }: ReplicaCluster): Promise<Store> {
  let onResponse = (_response: Buffer): void => {}
  const onData = frameReader(GRPC_RESPONSE, (frame) => frame.kind === 'message' && onResponse(frame.response))
  const endpoint = await new Promise<Endpoint>((resolve) =>
    nodes.network.connect(ROCKETMQ_PORT, {
      refused: () => assert.fail('the node listens'),
      opened: (opened) => {
        resolve(opened)
        return { onData, onDrain() {}, onEnd() {}, onClose() {} }
      },
    }),
  )
  let id = 0
  const call = (method: string, request: Buffer): Promise<Buffer> =>
    new Promise((resolve) => {
      onResponse = resolve
      endpoint.write(frameOf(GRPC_REQUEST, { kind: 'call', id: ++id, method, clientId: 'client', request }))
    })
  return async (unit) => {
    const topic = { name: `tasks-${unit}` }
    const times = { invisibleDuration: timeOf(30_000), longPollingTimeout: timeOf(0) }
    const receive = ReceiveMessageRequest.encode({ group: { name: `workers-${unit}` }, messageQueue: { topic }, batchSize: 1, ...times })
    assert.equal(ReceiveMessageResponse.decode(await call('ReceiveMessage', receive)).status?.code, CODE.MESSAGE_NOT_FOUND)
    for (const messageType of [MESSAGE_TYPE.normal, MESSAGE_TYPE.transaction]) {
      const messages = [{ topic, body: Buffer.alloc(64), systemProperties: { messageId: String(unit), messageType } }]
      assert.equal(SendMessageResponse.decode(await call('SendMessage', SendMessageRequest.encode({ messages }))).status?.code, CODE.OK)
    }
  }
}

async function store(cluster: ReplicaCluster, units: number): Promise<void> {
  const stores = await Promise.all([mqttStore, kafkaStore, amqpStore, rocketmqStore].map((open) => open(cluster)))
  for (let unit = 0; unit < units; unit++) {
    for (const storeUnit of stores) await storeUnit(unit)
    // Each unit gets chunks of its own.
    await new Promise<void>((resolve) => cluster.world.schedule('client', undefined, 110, resolve))
  }
}

const results: (typeof counts)[] = []
for (const units of SIZES) {
  const cluster = await startQuietCluster(1, counted, SETTINGS)
  await cluster.world.runUntil(store(cluster, units))
  await cluster.world.runFor(SETTLED_AT_MS - cluster.world.nowMs)
  counts = zero()
  await cluster.world.runFor(IDLE_MS)
  console.log(`${units} of each kind: ${JSON.stringify(counts)}`)
  results.push({ ...counts })
}
const [small, large] = results as [typeof counts, typeof counts]
for (const name of Object.keys(small) as (keyof typeof counts)[])
  assert.ok(large[name] <= small[name] * (1 + TOLERANCE.ratio) + TOLERANCE.calls, `${name} grow with the stored data`)
