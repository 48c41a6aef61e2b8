// SPDX-License-Identifier: Apache-2.0
// MirrorMaker 2 in its dedicated, exactly-once mode, from Apache Kafka to three nodes.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { ApacheKafka } from '../apache-kafka/apache-kafka.ts'
import { eventually } from '../eventually.ts'
import { classPath, JavaProcess, withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { byKey, committedRecords, PARTITIONS, produce, propertiesText, SteadyInput, withAdmin } from './workload.ts'

const COPY = 'source.numbers'
const RETENTION = { name: 'retention.ms', value: '86400000' }

test('MirrorMaker 2 copies each record once and in order, with configs and group offsets, while each node is killed', {
  skip: withoutJava,
}, async (context) => {
  const [source, { cluster, bootstrap }] = await Promise.all([ApacheKafka.start(context), startKafkaCluster(context)])
  const topics = [{ topic: 'numbers', numPartitions: PARTITIONS, configEntries: [RETENTION] }]
  await withAdmin(source.bootstrap, (admin) => admin.createTopics({ topics, waitForLeaders: false }))
  const file = join(temporaryDirectory(context), 'mirror-maker.properties')
  const properties = {
    clusters: 'source,target',
    'source.bootstrap.servers': source.bootstrap,
    'target.bootstrap.servers': bootstrap,
    'source->target.enabled': true,
    'target->source.emit.heartbeats.enabled': false,
    'target.exactly.once.source.support': 'enabled',
    'dedicated.mode.enable.internal.rest': true,
    listeners: `http://127.0.0.1:${await freePort()}`,
    'offset-syncs.topic.location': 'target',
    'offset.lag.max': 0,
    'sync.group.offsets.enabled': true,
    'sync.group.offsets.interval.seconds': 1,
    'emit.checkpoints.interval.seconds': 1,
  }
  writeFileSync(file, propertiesText(properties))
  const commitAtSource = (offsetOf: (end: string) => string): Promise<void> =>
    withAdmin(source.bootstrap, async (admin) => {
      const partitions = (await admin.fetchTopicOffsets('numbers')).map(({ partition, high }) => ({ partition, offset: offsetOf(high) }))
      await admin.setOffsets({ groupId: 'billing', topic: 'numbers', partitions })
    })
  // The group must exist when MirrorMaker starts. Kafka refuses the commit until its new partitions have leaders.
  await eventually(() => commitAtSource(() => '0').catch((error) => assert.fail(String(error))))
  const main = 'org.apache.kafka.connect.mirror.MirrorMaker'
  const application = JavaProcess.start(context, { classPath: classPath('kafka-connect'), main, args: [file] })
  const input = new SteadyInput(context, {
    application,
    write: (records) => produce(source.bootstrap, 'numbers', records),
    processed: async () => (await committedRecords(bootstrap, COPY)).length,
  })

  await input.killEachNode(cluster)
  const written = await input.finish()
  await commitAtSource((end) => end)

  assert.deepEqual(byKey(await committedRecords(bootstrap, COPY)), byKey(written))
  const read = async (brokers: string, topic: string, format: string): Promise<string[][]> =>
    (await runKcat(brokers, `-C -e -q -t ${topic} -f ${format}\n`)).map((line) => line.split(','))
  const placed = async (brokers: string, topic: string): Promise<string[][]> => (await read(brokers, topic, '%s,%p,%T')).sort()
  assert.deepEqual(await placed(bootstrap, COPY), await placed(source.bootstrap, 'numbers'), 'partitions and timestamps are kept')
  const ends = new Map((await read(bootstrap, COPY, '%p,%o')).map(([partition, offset]) => [Number(partition), Number(offset) + 1]))
  await withAdmin(bootstrap, async (admin) => {
    const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: COPY, configNames: [RETENTION.name] }]
    const described = await admin.describeConfigs({ resources, includeSynonyms: false })
    assert.equal(described.resources[0]?.configEntries[0]?.configValue, RETENTION.value)
    await eventually(async () => {
      const offsets = (await admin.fetchOffsets({ groupId: 'billing' })).flatMap(({ partitions }) => partitions)
      assert.deepEqual(new Map(offsets.map(({ partition, offset }) => [partition, Number(offset)])), ends, 'the translated offsets')
    })
  })
})
