// SPDX-License-Identifier: Apache-2.0
// Kafka Streams with exactly_once_v2: a repartition and an aggregation in RocksDB, on two threads.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compileJava, JavaProcess, withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { temporaryDirectory } from '../server-process.ts'
import { byKey, committedRecords, createTopics, produce, programPath, SteadyInput, withRunningSums } from './workload.ts'

test('Kafka Streams aggregates each record once and in order while each node is killed', { skip: withoutJava }, async (context) => {
  const classPath = await compileJava('kafka-streams', [programPath('RunningSums.java')])
  const { cluster, bootstrap } = await startKafkaCluster(context)
  await createTopics(bootstrap, 'numbers', 'sums')
  const application = JavaProcess.start(context, { classPath, main: 'RunningSums', args: [bootstrap, temporaryDirectory(context)] })
  const input = new SteadyInput(context, {
    application,
    write: (records) => produce(bootstrap, 'numbers', records),
    processed: async () => (await committedRecords(bootstrap, 'sums')).length,
  })

  await input.killEachNode(cluster)
  const written = await input.finish()

  const rekeyed = written.map(({ key, value }) => ({ key: `${key}-${Math.floor(Number(value) / 10) % 2}`, value }))
  const sums = byKey(withRunningSums(rekeyed))
  assert.deepEqual(byKey(await committedRecords(bootstrap, 'sums')), sums)
  assert.deepEqual(byKey(await committedRecords(bootstrap, 'summing-sums-changelog')), sums, 'the changelog restores the same state')
})
