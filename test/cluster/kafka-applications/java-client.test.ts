// SPDX-License-Identifier: Apache-2.0
// Kafka's Java producer, consumer and admin client with their defaults.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { compileJava, JavaProcess, withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { assertOneRecordPerOffset, type Sighting } from '../kafka/memory/memory-topic.ts'
import { byKey, committedRecords, fromLine, type KeyValue, PARTITIONS, programPath, SteadyInput, toLines, withAdmin } from './workload.ts'

const GROUPS = ['classic', 'consumer']
const CLIENTS = ['producer', ...GROUPS]

const recordsSeen = ({ stdout }: JavaProcess, client: string): KeyValue[] =>
  stdout
    .split('\n')
    .slice(0, -1)
    .filter((line) => line.startsWith(`${client}\t`))
    .map((line) => fromLine(line.slice(client.length + 1)))

test('the Java client stores each record once, and both group protocols consume it once, while each node is killed', {
  skip: withoutJava,
}, async (context) => {
  const classPath = await compileJava('kafka', [programPath('DefaultClients.java')])
  const { cluster, bootstrap } = await startKafkaCluster(context)
  const application = JavaProcess.start(context, { classPath, main: 'DefaultClients', args: [bootstrap, String(PARTITIONS)] })
  const seenBy = (client: string): KeyValue[] => recordsSeen(application, client)
  const input = new SteadyInput(context, {
    application,
    write: (records) => application.stdin.write(toLines(records)),
    processed: () => Math.min(...CLIENTS.map((client) => seenBy(client).length)),
  })

  await input.killEachNode(cluster)
  const written = await input.finish()

  assert.deepEqual(byKey(await committedRecords(bootstrap, 'numbers')), byKey(written))
  const stored = (await runKcat(bootstrap, '-C -e -q -t numbers -f %k\t%s@%p:%o\n')).map(fromLine)
  for (const client of CLIENTS) assert.deepEqual(byKey(seenBy(client)), byKey(stored), `the records and offsets that ${client} saw`)
  await withAdmin(bootstrap, async (admin) => {
    for (const groupId of GROUPS)
      await eventually(async () => {
        const offsets = (await admin.fetchOffsets({ groupId })).flatMap(({ partitions }) => partitions)
        const committed = offsets.reduce((sum, { offset }) => sum + Number(offset), 0)
        assert.equal(committed, written.length, `the automatic commits of ${groupId}`)
      })
  })
})

test('the idempotent Java producer and both group protocols continue on a memory topic while each node is killed', {
  skip: withoutJava,
}, async (context) => {
  const classPath = await compileJava('kafka', [programPath('DefaultClients.java')])
  const { cluster, bootstrap } = await startKafkaCluster(context)
  const application = JavaProcess.start(context, { classPath, main: 'DefaultClients', args: [bootstrap, String(PARTITIONS), 'memory'] })
  const seenBy = (client: string): Sighting[] =>
    recordsSeen(application, client).map(({ value }) => {
      const [number = 0, partition = 0, offset = 0] = value.split(/[@:]/).map(Number)
      return { number, partition, offset }
    })
  const newestIn = (client: string, partition: number): number => seenBy(client).findLast((one) => one.partition === partition)?.number ?? 0
  const input = new SteadyInput(context, {
    application,
    write: (records) => application.stdin.write(toLines(records)),
    processed: () => seenBy('producer').length,
  })

  await input.killEachNode(cluster)
  // A consumer restarts at the end of a partition that has a new home.
  const resumed = seenBy('producer').length
  for (const group of GROUPS)
    for (const partition of new Set(seenBy('producer').map((one) => one.partition)))
      await eventually(() => assert.ok(newestIn(group, partition) > resumed, `${group} reads partition ${partition}`))
  const written = await input.finish()

  const acknowledged = recordsSeen(application, 'producer').map(({ key, value }) => ({ key, value: value.split('@')[0] ?? '' }))
  assert.deepEqual(byKey(acknowledged), byKey(written))
  assertOneRecordPerOffset(CLIENTS.flatMap(seenBy))
})
