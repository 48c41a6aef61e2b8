// SPDX-License-Identifier: Apache-2.0
// Kafka's tools that inspect the cluster, move partitions and clean up.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { jsonFile, runTool, type Tool } from './kafka-tools.ts'
import { numbered, produce, withAdmin } from './workload.ts'

test('the tools for the cluster work without a killed node, and after its restart', { skip: withoutJava }, async (context) => {
  const { cluster, bootstrap } = await startKafkaCluster(context, { settings: ['kafka.cluster_admins=ANONYMOUS'] })
  const run = (tool: Tool, words = ''): Promise<string> => runTool(context, bootstrap, tool, words)
  await withAdmin(bootstrap, async (admin) => {
    await admin.createTopics({ topics: ['orders', 'billing-totals-changelog'].map((topic) => ({ topic, numPartitions: 1 })) })
    await produce(bootstrap, 'orders', numbered(20))
    await admin.setOffsets({ groupId: 'billing', topic: 'orders', partitions: [{ partition: 0, offset: '20' }] })
  })

  await cluster.process(1).kill()

  await context.test('acls, cluster, broker-api-versions, features and metadata-quorum', async () => {
    await run('acls', '--add --allow-principal User:alice --operation Read --topic payments')
    const [endpoints, versions, features, quorum] = await Promise.all([
      run('cluster', 'list-endpoints'),
      run('broker-api-versions'),
      run('features', 'describe'),
      run('metadata-quorum', 'describe --status'),
    ])
    assert.deepEqual(endpoints.match(/^\d(?= 127\.0\.0\.1 )/gm)?.sort(), ['2', '3'])
    assert.equal(versions.match(/^ Produce\(0\): .*usable/gm)?.length, 2)
    assert.match(features, /transaction\.version .* FinalizedVersionLevel: 2 /)
    assert.match(quorum, /^LeaderId: [23]$/m)
  })

  await (await cluster.spawn(1)).untilReady()

  await context.test('reassign-partitions, leader-election and log-dirs', async () => {
    const file = jsonFile(context, { version: 1, partitions: [{ topic: 'orders', partition: 0, replicas: [1, 3, 2] }] })
    await run('reassign-partitions', `--execute --reassignment-json-file ${file}`)
    await eventually(async () => {
      assert.match(await run('reassign-partitions', `--verify --reassignment-json-file ${file}`), /orders-0 is completed/)
    })
    await run('leader-election', '--election-type preferred --topic orders --partition 0')
    await eventually(async () => assert.match(await run('topics', '--describe --topic orders'), /Partition: 0 Leader: 1 Replicas: 1,3,2 /))
    assert.equal((await run('log-dirs', '--describe --topic-list orders')).match(/"partition":"orders-0"/g)?.length, 3)
  })

  await context.test('streams-application-reset, and deletions', async () => {
    assert.match(await run('streams-application-reset', '--application-id billing --input-topics orders'), /Partition: 0 Offset: 0$/m)
    await Promise.all([run('consumer-groups', '--delete --group billing'), run('acls', '--remove --force --topic payments')])
    await run('topics', '--delete --topic orders')
    const lists = await Promise.all([run('consumer-groups', '--list'), run('acls', '--list'), run('topics', '--list --exclude-internal')])
    assert.equal(lists.join('').trim(), '')
  })
})
