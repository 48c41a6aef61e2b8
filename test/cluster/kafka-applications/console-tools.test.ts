// SPDX-License-Identifier: Apache-2.0
// kafka-console-producer and kafka-console-consumer with their default timeouts and retries.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JavaProcess, withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { commandOf, type Tool } from './kafka-tools.ts'
import { byKey, committedRecords, createTopics, fromLine, SteadyInput, toLines } from './workload.ts'

test('the console producer and consumer pass each line once and in order while each node is killed', {
  skip: withoutJava,
}, async (context) => {
  const { cluster, bootstrap } = await startKafkaCluster(context)
  await createTopics(bootstrap, 'numbers')
  const start = (tool: Tool, words: string): JavaProcess => JavaProcess.start(context, commandOf(bootstrap, tool, words))
  const producer = start('console-producer', '--topic numbers --reader-property parse.key=true')
  const consumer = start('console-consumer', '--topic numbers --from-beginning --formatter-property print.key=true')
  const printed = (): string[] => consumer.stdout.split('\n').slice(0, -1)
  const input = new SteadyInput(context, {
    application: producer,
    write: (records) => producer.stdin.write(toLines(records)),
    processed: () => printed().length,
  })

  await input.killEachNode(cluster)
  const written = await input.finish()

  assert.deepEqual(byKey(printed().map(fromLine)), byKey(written))
  assert.deepEqual(byKey(await committedRecords(bootstrap, 'numbers')), byKey(written))
})
