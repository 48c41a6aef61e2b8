// SPDX-License-Identifier: Apache-2.0
// The broker list in Metadata responses, while nodes are paused, killed and restarted.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FIND_COORDINATOR } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DESCRIBE_CLUSTER } from '../../../src/protocol/kafka/topic/request/describe-cluster.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { until } from '../eventually.ts'
import { freePortsFrom } from '../server-process.ts'
import { startKafkaCluster, startKafkaNode } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'

/** Polls until the node lists these brokers. Resolves with the cluster id. */
async function untilNamed(client: WireClient, ports: readonly number[]): Promise<string | null> {
  return await until(async () => {
    const { brokers, clusterId } = await client.call(METADATA, { topics: [] })
    return brokers.map(({ host, port }) => `${host}:${port}`).join() === ports.map((port) => `127.0.0.1:${port}`).join() && clusterId
  })
}

test('a paused or killed node leaves the broker list until it returns', async (context) => {
  const { cluster, kafkaPortOf } = await startKafkaCluster(context)
  const [one, two, three] = [kafkaPortOf(1), kafkaPortOf(2), kafkaPortOf(3)]
  const client = await WireClient.connect(context, one)
  const clusterId = await untilNamed(client, [one, two, three])
  const measured = async (what: string, ports: readonly number[]): Promise<void> => {
    const beganMs = performance.now()
    await untilNamed(client, ports)
    context.diagnostic(`${what}: noticed after ${Math.round(performance.now() - beganMs)} ms`)
  }
  process.kill(cluster.process(2).pid, 'SIGSTOP')
  await measured('paused', [one, three])
  process.kill(cluster.process(2).pid, 'SIGCONT')
  await measured('going on', [one, two, three])
  await cluster.process(3).kill()
  await measured('killed', [one, two])
  await (await cluster.spawn(3)).untilReady()
  assert.equal(await untilNamed(await WireClient.connect(context, three), [one, two, three]), clusterId)
})

test('admin clients that ask right after a node has died are not sent to it', async (context) => {
  const { cluster, kafkaPortOf } = await startKafkaCluster(context)
  const connect = () => WireClient.connect(context, kafkaPortOf(1))
  const clients = [await connect(), await connect(), await connect(), await connect()] as const
  await untilNamed(clients[0], cluster.nodes.map(kafkaPortOf))
  await clients[0].call(CREATE_TOPICS, { topics: [{ name: 'orders', partitionCount: 3 }] })
  const keys = Array.from({ length: 30 }, (_, at) => `group-${at}`)
  const ids = (nodes: readonly { readonly nodeId: number }[]) => [...new Set(nodes.map(({ nodeId }) => nodeId))].sort().join('')
  const named = () =>
    Promise.all([
      clients[0].call(METADATA, { topics: [] }).then(({ brokers }) => ids(brokers)),
      clients[1].call(DESCRIBE_CLUSTER, {}).then(({ brokers }) => ids(brokers)),
      clients[2].call(FIND_COORDINATOR, { keys }).then(({ coordinators }) => ids(coordinators)),
      clients[3]
        .call(METADATA, { topics: [{ name: 'orders' }], allowsCreation: false })
        .then(({ topics }) => ids(topics.flatMap(({ partitions }) => partitions.map(({ leader }) => ({ nodeId: leader }))))),
    ])
  assert.deepEqual(await named(), ['123', '123', '123', '123'])
  await cluster.process(3).kill()
  assert.deepEqual(await named(), ['12', '12', '12', '12'])
})

test('without kafka.worker_port_step, a node with workers is one broker, at the address by which it was reached', async (context) => {
  const settings = ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`, 'mqtt.bind=0.0.0.0', 'security.allow_anonymous=true']
  const { process: server, kafkaPort } = await startKafkaNode(context, { settings })
  const { brokers, topics } = await (await WireClient.connect(context, kafkaPort)).call(METADATA, { topics: [{ name: 'orders' }] })
  assert.deepEqual(brokers, [{ nodeId: 1, host: '127.0.0.1', port: kafkaPort, rack: null }])
  assert.equal(topics[0]?.partitions[0]?.leader, 1)
  assert.equal(await server.stop(), 0)
})
