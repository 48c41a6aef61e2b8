// SPDX-License-Identifier: Apache-2.0
// Flink SQL with an exactly-once sink. A job that restarts commits the transactions of its checkpoint again, and aborts the later ones.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compileJava, JavaProcess, withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { byKey, committedRecords, createTopics, produce, programPath, SteadyInput, untilApplication, withRunningSums } from './workload.ts'

function statements(bootstrap: string): string[] {
  const kafka = `'connector' = 'kafka', 'properties.bootstrap.servers' = '${bootstrap}',
    'key.format' = 'raw', 'key.fields' = 'k', 'value.format' = 'csv', 'value.fields-include' = 'EXCEPT_KEY'`
  return [
    `CREATE TABLE numbers (k STRING, n BIGINT, arrival AS PROCTIME())
      WITH (${kafka}, 'topic' = 'numbers', 'properties.group.id' = 'summing', 'scan.startup.mode' = 'earliest-offset')`,
    `CREATE TABLE sums (k STRING, n BIGINT, total BIGINT)
      WITH (${kafka}, 'topic' = 'sums', 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'summing')`,
    'INSERT INTO sums SELECT k, MAY_FAIL(n), SUM(n) OVER (PARTITION BY k ORDER BY arrival) FROM numbers',
  ]
}

test('Flink SQL writes each result once and in order while each node is killed and the job restarts', {
  skip: withoutJava,
}, async (context) => {
  const classPath = await compileJava('flink', [programPath('FlinkSql.java')])
  const { cluster, bootstrap } = await startKafkaCluster(context)
  await createTopics(bootstrap, 'numbers', 'sums')
  const application = JavaProcess.start(context, { classPath, main: 'FlinkSql', args: statements(bootstrap) })
  const input = new SteadyInput(context, {
    application,
    write: (records) => produce(bootstrap, 'numbers', records),
    processed: async () => (await committedRecords(bootstrap, 'sums')).length,
  })

  await input.killEachNode(cluster)
  application.stdin.write('\n')
  await untilApplication(application, 'the job fails', () => application.stdout.includes('failing'))
  await input.untilProgress()
  const written = await input.finish()

  assert.deepEqual(byKey(await committedRecords(bootstrap, 'sums')), byKey(withRunningSums(written)))
  assert.doesNotMatch(application.stderr, /Unable to commit transaction/)
})
