// SPDX-License-Identifier: Apache-2.0
// Share groups while their records are archived, expire, or move to another node. share-groups.test.ts covers compaction and backups.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../src/protocol/kafka/topic/request/reassignments.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { untilMetric } from '../process-figures.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { startKafkaCluster, startKafkaNode } from './kafka-nodes.ts'
import { configure, prepare, produce, startAndLag } from './share-setup.ts'
import { WireClient } from './wire-client.ts'
import { WireProducer } from './wire-producer.ts'
import { ACK, WireShareConsumer } from './wire-share-consumer.ts'

const { accept, release } = ACK
const exactly = (recordsMax: number) => ({ recordsMax, acquireMode: 1 })

const configOf = (bucket: string): string => `
[kafka]
topic = [{ name = "lazy", filter = "lazy" }]

[[archive]]
name = "cold"
type = "directory"
path = "${bucket}"
pack_age = "1s"

[[topic]]
filter = "lazy"
storage = "rocksdb"
`

test('share groups and the storage of one node', async (context) => {
  const settings = [`admin.password=${PASSWORD}`, 'engine.stripes=1', 'engine.retention.check_interval=1s']
  const node = await startKafkaNode(context, { config: configOf(temporaryDirectory(context)), settings })
  const api = await ConnectorApi.login(node.process.httpPort)
  const wire = await WireClient.connect(context, node.kafkaPort)
  const join = async (scope: TestScope, name: string): Promise<WireShareConsumer> =>
    new WireShareConsumer(await WireClient.connect(scope, node.kafkaPort), name, 'one').join()

  await context.test('released and undelivered records come from the archive, without aborted ones', async (scope) => {
    const name = 'archived'
    await prepare(wire, name, ['ab'])
    const producer = new WireProducer(wire, name)
    assert.deepEqual([await producer.init(), await producer.send('x'), await producer.send('y'), await producer.end('abort')], [0, 0, 0, 0])
    await produce(wire, name, 'cd')
    const one = await join(scope, name)
    assert.equal(await one.fetch(exactly(3)), 'a1 b1 x1')
    await configure(wire, name, { 'isolation.level': 'read_committed' })
    await api.ask('PUT', `/topic-settings/${name}`, { settings: { filter: name, archive: 'cold', keep_local: '1s' } })
    await untilMetric(node.process, 'robustmq_engine_stored_bytes{storage="segment"}', (bytes) => bytes === 0)
    assert.equal(await one.fetch({ topics: one.acks(0, accept, release, release) }), 'b2 c1 d1')
  })

  await context.test('expired records are skipped, whether locked, released or undelivered', async (scope) => {
    const name = 'expiring'
    const keep = (ms: number) =>
      wire.call(INCREMENTAL_ALTER_CONFIGS, {
        resources: [{ type: 2, name, settings: [{ name: 'retention.ms', operation: 0, value: `${ms}` }] }],
      })
    await prepare(wire, name, ['ab'])
    const one = await join(scope, name)
    assert.deepEqual([await one.fetch(), await one.acknowledge(1, release)], ['a1 b1', 0])
    await produce(wire, name, 'c')
    await keep(1)
    await eventually(async () => assert.deepEqual(await startAndLag(wire, name), [3, 0]))
    await keep(-1)
    await produce(wire, name, 'd')
    assert.equal(await one.fetch({ topics: one.acks(0, accept) }), 'd1')
    await node.process.untilWritten('retention has deleted records before a share group')
  })

  await context.test("a view's log that appears while the group is stopped is read from its beginning", async (scope) => {
    const before = await join(scope, 'lazy')
    assert.equal(await before.fetch({ waitMsMax: 0 }), '')
    await before.leave()
    const client = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { reconnectPeriod: 0 })
    scope.after(() => void client.end(true))
    await client.publishAsync('lazy', 'a', { qos: 1 })
    assert.equal(await (await join(scope, 'lazy')).fetch({ waitMsMax: 10_000 }), 'a1')
  })
})

test("locks, acknowledgements and delivery counts move with a partition's only replica", async (context) => {
  const name = 'moving'
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { settings: ['kafka.cluster_admins=ANONYMOUS'] })
  const wires = await Promise.all(cluster.nodes.map((node) => WireClient.connect(context, kafkaPortOf(node))))
  const wire = await WireClient.connect(context, kafkaPortOf(1))
  const replicasOf = async () => (await wire.call(METADATA, { topics: [{ name }] })).topics[0]?.partitions[0]?.replicas
  await eventually(async () =>
    assert.equal((await wire.call(CREATE_TOPICS, { topics: [{ name, replicationFactor: 1 }] })).topics[0]?.error, 0),
  )
  await prepare(wire, name, ['abcd'])
  const one = await new WireShareConsumer(await WireClient.connect(context, kafkaPortOf(1)), name, 'one').join(wires)
  assert.deepEqual([await one.fetch(exactly(3)), await one.acknowledge(0, accept, release)], ['a1 b1 c1', 0])

  const replicas = (await replicasOf())?.includes(2) ? [3] : [2]
  await wire.call(ALTER_PARTITION_REASSIGNMENTS, { topics: [{ name, partitions: [{ index: 0, replicas }] }] })
  await eventually(async () => assert.deepEqual(await replicasOf(), replicas))
  assert.deepEqual([await one.fetch(), await one.acknowledge(1, accept, accept, accept)], ['b2 d1', 0])
})
