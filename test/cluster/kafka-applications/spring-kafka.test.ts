// SPDX-License-Identifier: Apache-2.0
// Spring Kafka under Spring Boot: KafkaAdmin, and a listener whose container commits its output and offsets in one transaction.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compileJava, JavaProcess, withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { byKey, committedRecords, createTopics, produce, programPath, SteadyInput } from './workload.ts'

test('a transactional Spring Kafka listener handles each record once and in order while each node is killed', {
  skip: withoutJava,
}, async (context) => {
  const classPath = await compileJava('spring-kafka', [programPath('SpringDoubler.java')])
  const { cluster, bootstrap } = await startKafkaCluster(context)
  await createTopics(bootstrap, 'numbers')
  const args = [
    `--spring.kafka.bootstrap-servers=${bootstrap}`,
    '--spring.kafka.producer.transaction-id-prefix=doubling-',
    '--spring.kafka.consumer.auto-offset-reset=earliest',
    '--spring.kafka.consumer.isolation-level=read_committed',
  ]
  const application = JavaProcess.start(context, { classPath, main: 'SpringDoubler', args })
  const input = new SteadyInput(context, {
    application,
    write: (records) => produce(bootstrap, 'numbers', records),
    processed: async () => (await committedRecords(bootstrap, 'doubles')).length,
  })

  await input.killEachNode(cluster)
  const written = await input.finish()

  const doubles = written.map(({ key, value }) => ({ key, value: String(2 * Number(value)) }))
  assert.deepEqual(byKey(await committedRecords(bootstrap, 'doubles')), byKey(doubles))
})
