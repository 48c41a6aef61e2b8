// SPDX-License-Identifier: Apache-2.0
// A topic's replication factor changes while a producer writes to it, through a broker that stores no logs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Effect } from '#contract/change/effect'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { ALTER_PARTITION_REASSIGNMENTS, LIST_PARTITION_REASSIGNMENTS } from '../../../../src/protocol/kafka/topic/request/reassignments.ts'
import { ConnectorApi, PASSWORD } from '../../connector-api.ts'
import { eventually } from '../../eventually.ts'
import { MetaCluster } from '../../meta-cluster.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../../server-process.ts'
import { startKafkaCluster } from '../kafka-nodes.ts'
import { TopicClient } from '../shared/shared-topic.ts'
import { WireClient } from '../wire-client.ts'

const PATH = '/kafka/topics/orders'
const ENGINES = [2, 3, 4]

/** Produces to two partitions until the returned function is called, which resolves with what each must hold. */
function keepProducing(topic: TopicClient): () => Promise<readonly string[]> {
  const written: string[] = []
  let isRunning = true
  const run = async (): Promise<void> => {
    for (let sequence = 0; isRunning; sequence++) {
      for (const index of [0, 1])
        await eventually(async () => assert.equal(await topic.produce(index, [`v${sequence}`], { producer: 1, sequence }), sequence))
      written.push(`${sequence}:v${sequence}`)
    }
  }
  const running = run()
  return () => {
    isRunning = false
    return running.then(() => written)
  }
}

test('the replication factor goes from one copy to three and back, by the admin API and by reassignment', async (context) => {
  const port = await freePort()
  const cluster = await MetaCluster.startLayout(
    context,
    { founders: ['meta,broker', 'meta,engine', 'meta,engine', 'meta,engine'] },
    {
      settings: ['engine.stripes=1', 'kafka.cluster_admins=ANONYMOUS', `admin.password=${PASSWORD}`],
      settingsOf: (node) => (node === 1 ? [`kafka.port=${port}`] : []),
      config: 'topic = [{ filter = "orders", replicas = 1, copies = 1 }]',
    },
  )
  const [wire, api] = [await WireClient.connect(context, port), await ConnectorApi.login(cluster.process(1).httpPort)]
  const orders = new TopicClient(await WireClient.connect(context, port), 'orders')
  const factor = async () => ((await api.ask('GET', PATH)) as { replicas: number }).replicas
  const reassign = async (index: number, replicas: number[], allowsFactorChange = true) =>
    (
      await wire.call(ALTER_PARTITION_REASSIGNMENTS, {
        allowsFactorChange,
        topics: [{ name: 'orders', partitions: [{ index, replicas }] }],
      })
    ).topics[0]?.partitions[0]?.error
  const untilCopies = (...counts: number[]) =>
    eventually(async () => {
      const { topics } = await wire.call(METADATA, { topics: [{ name: 'orders' }] })
      assert.deepEqual(
        topics[0]?.partitions.map(({ inSync }) => inSync.length),
        counts,
      )
      assert.deepEqual((await wire.call(LIST_PARTITION_REASSIGNMENTS, { topics: null })).topics, [])
      const { data } = (await api.ask('GET', `${PATH}/partitions`)) as { data: { group: number }[] }
      const hosted = (await Promise.all(ENGINES.map((node) => cluster.status(node)))).flat()
      assert.deepEqual(
        data.map(({ group }) => hosted.filter((replica) => replica.group === group).length),
        counts,
      )
    })
  await api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 2, replicas: 1 })
  const finish = keepProducing(orders)
  await untilCopies(1, 1)

  await api.ask('PATCH', PATH, { replicas: 3 })
  await untilCopies(3, 3)
  const { effects } = (await api.ask('PATCH', `${PATH}?dryRun=true`, { replicas: 1 })) as { effects: Effect[] }
  assert.match(effects.map(({ message }) => message).join(), /fall from 3 to 1.*1 of its 3 copies/)
  await api.ask('PATCH', PATH, { settings: { 'min.insync.replicas': 2 } })
  await assert.rejects(api.ask('PATCH', PATH, { replicas: 1 }), /min.insync.replicas=2 is not met/)
  await eventually(async () => assert.equal(await reassign(0, [4], false), KAFKA_ERROR.invalidReplicaAssignment))
  await api.ask('PATCH', PATH, { settings: { 'min.insync.replicas': 1 } })

  await eventually(async () => assert.equal(await reassign(0, [4], false), KAFKA_ERROR.invalidReplicationFactor))
  assert.equal(await reassign(0, [4]), KAFKA_ERROR.none)
  await untilCopies(1, 3)
  assert.equal(await factor(), 3)
  await api.ask('PATCH', PATH, { replicas: 1 })
  await untilCopies(1, 1)

  for (const index of [0, 1]) assert.equal(await reassign(index, [4, 2, 3]), KAFKA_ERROR.none)
  assert.equal(await factor(), 3)
  await untilCopies(3, 3)
  await cluster.process(4).kill()
  const written = await finish()
  for (const index of [0, 1]) await eventually(async () => assert.deepEqual(await orders.readAll(index), written))
})

test('a factor that ctl has changed survives a restore', async (context) => {
  const run = async (directory: string, ...words: readonly string[]): Promise<void> => {
    const command = await ServerProcess.run([...words, '--set', `data_path=${directory}`])
    assert.equal(await command.exited, 0, command.stderr)
  }
  const options = { nodes: 1, settings: [`admin.password=${PASSWORD}`] }
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, options)
  const ctl = (...words: readonly string[]) =>
    run(cluster.directoryOf(1), 'ctl', ...words, '--set', `http_port=${cluster.process(1).httpPort}`)
  const orders = new TopicClient(await WireClient.connect(context, kafkaPortOf(1)), 'orders')
  await orders.tryCreate(1, {})
  assert.equal(await orders.produce(0, ['a']), 0)
  const file = `${temporaryDirectory(context)}/backup`
  await ctl('kafka-topics', 'update', 'orders', '--replicas', '5')
  await ctl('backup', file)
  const restored = await startKafkaCluster(context, { ...options, prepare: (directory) => run(directory, 'restore', file) })
  await eventually(async () => assert.equal((await restored.cluster.status(1)).filter(({ votesMax }) => votesMax === 5).length, 1))
})
