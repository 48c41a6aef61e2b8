// SPDX-License-Identifier: Apache-2.0
// A node without clients must read and write no more at ten times the stored data. The scrubber is off, since it has a budget of its own.
//
//   node dist/test/sim/cost/idle.js
import assert from 'node:assert/strict'
import type { Ports } from '#base/port/ports'
import { EMPTY_TABLE } from '../../../src/protocol/amqp/codec/field-table.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { portOf } from '../cluster/broker/broker-program.ts'
import { KafkaConnection } from '../kafka/kafka-connection.ts'
import type { SimDisk } from '../port/disk.ts'
import { AmqpClient } from '../queue/amqp-client.ts'
import type { ReplicaCluster } from '../replica/replica-cluster.ts'
import { Device } from './device.ts'
import { PORT_OFFSETS, startQuietCluster } from './quiet-cluster.ts'

const SIZES = [30, 300] as const
/** Their claims are read again every minute, as docs/decisions/periodic-jobs.md says. */
const GROUPS = 30
const SETTLE_MS = 130_000
const IDLE_MS = 300_000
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

/** For each unit: an offline session with a backlog, a retained message, a queue with a message, and a Kafka record. */
async function store({ nodes, world }: ReplicaCluster, units: number): Promise<void> {
  const publisher = await Device.connect(nodes.network, portOf(1), { clientId: 'publisher' })
  const kafka = new KafkaConnection(nodes, 'client', portOf(1) + PORT_OFFSETS.kafka)
  await kafka.send({ api: CREATE_TOPICS, version: 5, body: { topics: [{ name: 'orders', partitionCount: 1 }] } })
  const only = <Partition>(partition: Partition) => [{ name: 'orders', partitions: [{ index: 0, ...partition }] }]
  const amqp = new AmqpClient(world, 'client')
  await amqp.open(nodes.network, portOf(1) + PORT_OFFSETS.amqp)
  const declaration = {
    ticket: 0,
    nowait: false,
    exclusive: false,
    passive: false,
    durable: true,
    autoDelete: false,
    arguments: EMPTY_TABLE,
  }
  for (let unit = 0; unit < units; unit++) {
    const device = await Device.connect(nodes.network, portOf(1), { clientId: `device-${unit}`, clean: false })
    await device.subscribe(`command/${unit}`, 1)
    device.disconnect()
    await kafka.send({ api: PRODUCE, version: 11, body: { acks: -1, timeoutMs: 5_000, topics: only({ records: sentBatch(['order']) }) } })
    const commit = { groupId: `group-${unit % GROUPS}`, generation: -1, memberId: '', topics: only({ offset: unit, metadata: null }) }
    const committed = await kafka.send({ api: OFFSET_COMMIT, version: 8, body: commit })
    assert.equal(committed?.topics[0]?.partitions[0]?.error, 0)
    await amqp.call({ ...declaration, name: 'queue.declare', queue: `jobs-${unit}` })
    amqp.publish('', `jobs-${unit}`, { properties: Buffer.of(0x10, 0, 2), body: Buffer.alloc(64) })
    await publisher.publish(`command/${unit}`, 1, { retain: true })
    // Each unit gets chunks of its own.
    await new Promise<void>((resolve) => world.schedule('client', undefined, 110, resolve))
  }
  publisher.disconnect()
}

const results: (typeof counts)[] = []
for (const units of SIZES) {
  const cluster = await startQuietCluster(1, counted, ['engine.scrub_rate=0'])
  await cluster.world.runUntil(store(cluster, units))
  await cluster.world.runFor(SETTLE_MS)
  counts = zero()
  await cluster.world.runFor(IDLE_MS)
  console.log(`${units} of each kind: ${JSON.stringify(counts)}`)
  results.push({ ...counts })
}
const [small, large] = results as [typeof counts, typeof counts]
for (const name of Object.keys(small) as (keyof typeof counts)[])
  assert.ok(large[name] <= small[name] * (1 + TOLERANCE.ratio) + TOLERANCE.calls, `${name} grow with the stored data`)
