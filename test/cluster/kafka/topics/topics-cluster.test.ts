// SPDX-License-Identifier: Apache-2.0
// Topics and consumer groups as each of three nodes reports them, with Kafka disabled on one.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { ConnectorApi, PASSWORD } from '../../connector-api.ts'
import { eventually, until } from '../../eventually.ts'
import { ServerProcess } from '../../server-process.ts'
import { startKafkaCluster } from '../kafka-nodes.ts'
import { WireClient } from '../wire-client.ts'

const { Kafka, logLevel, Partitioners } = kafkajs

test('a topic is created once, managed from a node without Kafka, and removed from all nodes', async (context) => {
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, {
    settings: [`admin.password=${PASSWORD}`],
    settingsOf: (node) => (node === 3 ? ['kafka.port=0'] : []),
  })
  for (const node of cluster.nodes) {
    const server = cluster.process(node)
    // Cleanup kills all nodes. A node that exits unexpectedly prints its reason.
    void server.exited.then((code) => code === 'SIGKILL' || console.error(`node ${node} ended with ${code}: ${server.stderr.slice(-3000)}`))
  }
  const wires = await Promise.all([1, 2].map((node) => WireClient.connect(context, kafkaPortOf(node))))
  const created = await Promise.all(wires.map((wire) => wire.call(CREATE_TOPICS, { topics: [{ name: 'orders', partitionCount: 3 }] })))
  assert.ok(created.filter(({ topics }) => topics[0]?.error === 0).length <= 1)

  const kafka = new Kafka({
    brokers: [`127.0.0.1:${kafkaPortOf(1)}`],
    logLevel: logLevel.NOTHING,
    retry: { retries: 20, maxRetryTime: 1000 },
  })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, idempotent: true })
  await producer.connect()
  context.after(() => producer.disconnect())
  await producer.send({ topic: 'orders', messages: [0, 0, 0, 1, 2].map((partition) => ({ partition, value: 'v' })) })
  for (const wire of wires) {
    const { topics, brokers } = await wire.call(METADATA, { topics: [{ name: 'orders' }] })
    assert.equal(topics[0]?.partitions.length, 3)
    for (const { leader } of topics[0]?.partitions ?? []) assert.ok(leader !== 3 && brokers.some(({ nodeId }) => nodeId === leader))
  }

  const { httpPort } = cluster.process(3)
  /** Retries, as an operator would while leaders or coordinators change. */
  const ctl = async (words: string, wanted: RegExp): Promise<void> => {
    const settings = [`http_port=${httpPort}`, `admin.password=${PASSWORD}`].flatMap((setting) => ['--set', setting])
    await eventually(async () => {
      const command = await ServerProcess.run(['ctl', ...words.split(' '), ...settings])
      await command.exited
      assert.match(command.stdout, wanted, `${words}: ${command.stdout}${command.stderr}`)
    })
  }
  await ctl('kafka-topics partitions orders', /^ *0 +[123] +[123], ?[123], ?[123] +0 +3 /m)
  await ctl('kafka-groups reset billing 1 --topic orders', /^orders +0 +1 +3 +2 /m)

  const api = await ConnectorApi.login(httpPort)
  await api.ask('DELETE', '/kafka/topics/orders')
  const isEverywhereGone = (logs: string): boolean => !logs.includes('orders') && !logs.includes('missingNodes')
  await until(async () => isEverywhereGone(JSON.stringify(await api.ask('GET', '/logs'))))
})
