// SPDX-License-Identifier: Apache-2.0
// Kafka's tools for topics, configs, ACLs, groups and transactions.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { jsonFile, runTool, type Tool } from './kafka-tools.ts'
import { numbered, produce } from './workload.ts'

test('the tools for topics and groups work before a kill, without the node, and after its restart', {
  skip: withoutJava,
}, async (context) => {
  const { cluster, bootstrap } = await startKafkaCluster(context, { settings: ['kafka.cluster_admins=ANONYMOUS'] })
  const run = (tool: Tool, words = ''): Promise<string> => runTool(context, bootstrap, tool, words)
  const orders = numbered(20)

  await context.test('topics and configs are created', async () => {
    await run('topics', '--create --topic orders --partitions 1 --replication-factor 3 --config retention.ms=86400000')
    await run('configs', '--alter --topic orders --add-config max.message.bytes=4096')
    await run('configs', '--alter --client reports --add-config consumer_byte_rate=1048576')
    await run('acls', '--add --allow-principal User:alice --operation Read --topic payments')
    await produce(bootstrap, 'orders', orders)
    const firstTen = orders.slice(0, 10).map(({ value }) => `${value}\n`)
    assert.equal(await run('console-consumer', '--topic orders --group billing --from-beginning --max-messages 10'), firstTen.join(''))
  })

  await cluster.process(1).kill()

  await context.test('topics, configs and acls', async () => {
    await run('topics', '--alter --topic orders --partitions 2')
    const described = await run('topics', '--describe --topic orders')
    assert.match(described, /PartitionCount: 2 ReplicationFactor: 3 /)
    assert.match(described, /Partition: 0 Leader: [23] Replicas: \d,\d,\d Isr: [23],[23] /)
    assert.match(await run('configs', '--describe --topic orders'), /max\.message\.bytes=4096 .*\n retention\.ms=86400000 /)
    assert.match(await run('configs', '--describe --client reports'), /consumer_byte_rate=1048576/)
    assert.match(await run('acls', '--list --topic payments'), /principal=User:alice, host=\*, operation=READ, permissionType=ALLOW/)
  })

  await context.test('consumer-groups, delete-records and get-offsets', async () => {
    assert.match(await run('consumer-groups', '--describe --group billing'), /^billing orders 0 10 20 10 /m)
    await run('consumer-groups', '--reset-offsets --group billing --topic orders:0 --shift-by 7 --execute')
    assert.equal(await run('console-consumer', '--topic orders --group billing --max-messages 3'), '17\n18\n19\n')
    const file = jsonFile(context, { version: 1, partitions: [{ topic: 'orders', partition: 0, offset: 5 }] })
    assert.match(await run('delete-records', `--offset-json-file ${file}`), /orders-0 low_watermark: 5$/m)
    assert.equal(await run('get-offsets', '--topic orders --time earliest'), 'orders:0:5\norders:1:0\n')
  })

  await context.test('producer-perf-test and transactions', async () => {
    const load = '--topic load --num-records 100 --record-size 100 --throughput -1 --transactional-id loader'
    assert.match(await run('producer-perf-test', load), /^100 records sent/m)
    assert.match(await run('transactions', 'list'), /^loader [23] \d+ CompleteCommit$/m)
    assert.match(await run('transactions', 'describe --transactional-id loader'), /^[23] loader \d+ \d+ CompleteCommit 60000 /m)
    assert.match(await run('transactions', 'describe-producers --topic load --partition 0'), /^\d+ \d+ -?\d+ -?\d+ \d+ None$/m)
    assert.match(await run('transactions', 'find-hanging --broker-id 2'), /^Topic Partition ProducerId .*\n$/)
  })

  await (await cluster.spawn(1)).untilReady()

  await context.test('consumer-perf-test, share groups and groups', async () => {
    assert.match(await run('consumer-perf-test', '--topic load --group loading --num-records 100'), /, 0\.0095, [\d.]+, 100, /)
    await run('configs', '--alter --group workers --add-config share.auto.offset.reset=earliest')
    const remaining = orders.slice(5).map(({ value }) => `${value}\n`)
    assert.equal(await run('console-share-consumer', '--topic orders --group workers --max-messages 15'), remaining.join(''))
    assert.match(await run('share-groups', '--describe --group workers'), /^workers orders 0 20 0$/m)
    const groups = await run('groups', '--list')
    for (const row of ['billing Classic consumer', 'workers Share share']) assert.ok(groups.includes(row), groups)
  })
})
