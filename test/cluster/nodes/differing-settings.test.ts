// SPDX-License-Identifier: Apache-2.0
// One node of a cluster is configured with a shorter retention than the others, and nodes with assigned ids reload theirs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchText } from '../process-figures.ts'
import { freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'

const PARTITIONS = 6
const fileOf = (maxAge: string): string => `admin.password = "${PASSWORD}"
engine.stripes = 1
engine.retention = { max_age = "${maxAge}", check_interval = "1s" }
`

test('a short retention on one node raises an alarm and deletes nothing, and acts once all nodes have it', async (context) => {
  const firstPort = await freePortsFrom(3)
  const settingsOf = (node: number): readonly string[] => [`kafka.port=${firstPort + node - 1}`]
  const founders = Array.from({ length: 3 }, () => 'meta,broker,engine')
  const cluster = await MetaCluster.startLayout(context, { founders }, { config: fileOf('90d'), settingsOf })
  const kafka = new Kafka({ brokers: [`127.0.0.1:${firstPort}`], logLevel: logLevel.NOTHING })
  const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })]
  context.after(() => Promise.all([admin.disconnect(), producer.disconnect()]))
  await Promise.all([admin.connect(), producer.connect()])
  const topics = [
    { topic: 'orders', numPartitions: PARTITIONS },
    { topic: 'brief', numPartitions: PARTITIONS, configEntries: [{ name: 'retention.ms', value: '1000' }] },
  ]
  await admin.createTopics({ topics })
  const messages = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, value: 'x' }))
  const firstOffsets = async (topic: string) => (await admin.fetchTopicOffsets(topic)).map(({ low }) => Number(low))
  const untilEmpty = (topic: string) => eventually(async () => assert.ok((await firstOffsets(topic)).every((offset) => offset > 0)))
  await producer.send({ topic: 'orders', messages })

  await cluster.process(2).reload(fileOf('1s'))
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await eventually(async () => {
    const { data } = (await api.ask('GET', '/alarms')) as { data: { name: string; node: number; message: string }[] }
    const [alarm, ...more] = data.filter(({ name }) => name === 'settings')
    assert.deepEqual([alarm?.node, more], [2, []])
    assert.match(alarm?.message ?? '', /engine.retention.max_age is "1s" on this node and "90d" in the cluster/)
  })
  const local = ['--set', `data_path=${cluster.directoryOf(1)}`, '--set', `http_port=${cluster.process(1).httpPort}`]
  const command = await ServerProcess.run(['ctl', 'config', 'diff', ...local])
  assert.equal(await command.exited, 0, command.stderr)
  assert.match(command.stdout, /^KEY.*\nengine.retention.max_age +"90d" +1, 3 +"90d"\nengine.retention.max_age +"1s" +2 +"90d"\n$/)
  // Control: newer records with a short per-topic limit expire, which proves that retention has run.
  await producer.send({ topic: 'brief', messages })
  await untilEmpty('brief')
  assert.deepEqual(await firstOffsets('orders'), Array(PARTITIONS).fill(0))

  for (const node of [1, 3]) await cluster.process(node).reload(fileOf('1s'))
  await untilEmpty('orders')
  assert.deepEqual(await api.ask('GET', '/config/differences'), { data: [], meta: {} })
})

test("after a reload, workers do not keep overwriting their node's votes", async (context) => {
  const settings = ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`]
  const node = await ServerProcess.start({ directory: temporaryDirectory(context), context, settings, config: fileOf('90d') })
  const commands = async (): Promise<number> =>
    [...(await fetchText(node, '/metrics')).text.matchAll(/^robustmq_meta_commands_total.* (\d+)$/gm)].reduce(
      (sum, [, count]) => sum + Number(count),
      0,
    )
  await node.reload(fileOf('60d'))
  await Promise.all([1, 2].map((worker) => node.untilWritten(`worker${worker}.configuration: reloaded`)))
  await eventually(async () => {
    const before = await commands()
    // Votes are checked once a second.
    await pause(2000)
    assert.ok(before > 0)
    assert.equal((await commands()) - before, 0)
  })
})
