// SPDX-License-Identifier: Apache-2.0
// One partition that is archived, compacted and transactional at once keeps its values through a move, a backup and an archive restore.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { runKcat } from './kcat.ts'

const topic = 'customers'
const settings = ['engine.stripes=1', 'engine.retention.check_interval=1s', 'kafka.cluster_admins=ANONYMOUS']
const COMPACTED = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'min.cleanable.dirty.ratio': '0', 'delete.retention.ms': '0' }

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

/** What a read-committed consumer gets from the start, as 'key:value'. */
const read = (bootstrap: string): Promise<string[]> => runKcat(bootstrap, `-C -e -q -Z -K: -t ${topic}`)

async function tableOf(bootstrap: string): Promise<Record<string, string>> {
  const latest = new Map((await read(bootstrap)).map((line) => line.split(':') as [string, string]))
  return Object.fromEntries([...latest].filter(([, value]) => value !== 'NULL'))
}

test('an archived topic that becomes compacted and has transactions', { timeout: 900_000 }, async (context) => {
  const [port, files] = [await freePort(), temporaryDirectory(context)]
  const bootstrap = `127.0.0.1:${port}`
  const config = `
[[archive]]
name = "cold"
type = "directory"
path = "${temporaryDirectory(context)}"
pack_age = "1s"

[[topic]]
filter = "${topic}"
archive = "cold"
keep_local = "1s"
`
  writeFileSync(`${files}/node.toml`, config)
  const layout = { founders: ['meta,broker,engine'], joiners: ['engine'] }
  const settingsOf = (node: number): string[] => (node === 1 ? [`kafka.port=${port}`] : [])
  const cluster = await MetaCluster.startLayout(context, layout, { settings, config, settingsOf })
  const ctl = (...words: readonly string[]): Promise<void> =>
    run('ctl', ...words, '--set', `data_path=${cluster.directoryOf(1)}`, '--set', `http_port=${cluster.process(1).httpPort}`)
  const kafka = new kafkajs.Kafka({
    brokers: [bootstrap],
    logLevel: kafkajs.logLevel.NOTHING,
    connectionTimeout: 60_000,
    retry: { retries: 10 },
  })
  const [admin, producer] = [kafka.admin(), kafka.producer({ transactionalId: 'app', transactionTimeout: 900_000 })]
  for (const client of [admin, producer]) {
    context.after(() => client.disconnect())
    await client.connect()
  }
  const begin = async (values: Readonly<Record<string, string | null>>): Promise<kafkajs.Transaction> => {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: Object.entries(values).map(([key, value]) => ({ key, value })) })
    return transaction
  }
  const moveTo = async (node: number): Promise<void> => {
    await admin.alterPartitionReassignments({ topics: [{ topic, partitionAssignment: [{ partition: 0, replicas: [node] }] }] })
    await eventually(async () => {
      assert.deepEqual((await admin.listPartitionReassignments({})).topics, [])
      assert.deepEqual((await admin.fetchTopicMetadata({ topics: [topic] })).topics[0]?.partitions[0]?.replicas, [node])
    })
  }

  await admin.createTopics({ topics: [{ topic, numPartitions: 1, replicationFactor: 1 }] })
  await (await begin({ kept: 'archived', deleted: 'archived' })).commit()
  await moveTo(1)
  await ctl('archive', 'snapshot')
  const configEntries = Object.entries(COMPACTED).map(([name, value]) => ({ name, value }))
  await admin.alterConfigs({ validateOnly: false, resources: [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: topic, configEntries }] })
  await (await begin({ deleted: null, changed: 'old' })).commit()
  await (await begin({ kept: 'aborted', deleted: 'aborted' })).abort()
  await (await begin({ changed: 'new' })).commit()
  await eventually(async () => assert.equal((await read(bootstrap)).includes('changed:old'), false), { intervalMs: 500 })
  const expected = { kept: 'archived', changed: 'new' }

  await context.test('the partition moves to another node with an open transaction, which then aborts', async () => {
    const open = await begin({ changed: 'aborted after the move' })
    await moveTo(2)
    assert.deepEqual(await tableOf(bootstrap), expected)
    await open.abort()
    await (await begin({ moved: 'yes' })).commit()
    Object.assign(expected, { moved: 'yes' })
    assert.deepEqual(await tableOf(bootstrap), expected)
  })

  await context.test('a restore from the archive has its tombstones', async (scope) => {
    const directory = temporaryDirectory(scope)
    await ctl('archive', 'snapshot')
    await run('ctl', 'archive', 'restore', `${files}/node.toml`, '--take-over', '--set', `data_path=${directory}`)
    assert.deepEqual(await tableOf((await startKafkaNode(scope, { directory, config, settings })).bootstrap), expected)
  })

  await context.test('a restored backup reads the packs, and continues compacting', async (scope) => {
    const directory = temporaryDirectory(scope)
    await ctl('backup', `${files}/backup`)
    await run('restore', `${files}/backup`, '--take-over', `${files}/node.toml`, '--set', `data_path=${directory}`)
    const restored = (await startKafkaNode(scope, { directory, config, settings })).bootstrap
    assert.deepEqual(await tableOf(restored), expected)
    await runKcat(restored, `-P -Z -K: -t ${topic}`, 'kept:\nadded:old\nadded:new\n')
    await eventually(async () => assert.equal((await read(restored)).includes('added:old'), false), { intervalMs: 500 })
    assert.deepEqual(await tableOf(restored), { changed: 'new', moved: 'yes', added: 'new' })
  })
})
