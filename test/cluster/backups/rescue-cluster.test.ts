// SPDX-License-Identifier: Apache-2.0
// `ctl backups rescue` in clusters: under the traffic of all protocols, with a node killed midway, and with split roles.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { eventually, until } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { TopicClient } from '../kafka/shared/shared-topic.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { done, refused } from '../operator-command.ts'
import { ProtocolTraffic } from '../protocol-traffic.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { publishAll } from '../transform/transform-fixture.ts'
import { Deployment, type Layout, runCommand } from './deployment.ts'
import { channelAt, drain, enqueue, textsOf } from './rescued-queues.ts'
import { directoryArchive, numbered } from './site.ts'

const OPTIONS = { timeout: 600_000 }
const QUORUM = { arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 7 } }

const start = (context: TestScope, layout: Layout): Promise<Deployment> =>
  Deployment.start(
    context,
    layout,
    stringify({ archive: [directoryArchive('vault', temporaryDirectory(context))], backup: { archive: 'vault' } }),
  )

/** Kills node 1 while it copies, and repeats the command on node 3. Resolves with the output. */
async function rescueWithKill(cluster: Deployment, ...words: readonly string[]): Promise<string> {
  const command = runCommand(['ctl', 'backups', 'rescue', ...words, '--config', cluster.configFile(1)])
  const isCopying = async (): Promise<boolean> => {
    const { data } = await cluster.ask<{ data: { state: string; moved: number }[] }>('GET', '/moves', undefined, 1)
    return data.some(({ state, moved }) => state === 'running' && moved > 0)
  }
  await until(isCopying, { intervalMs: 5 })
  await cluster.process(1).kill()
  assert.ok(existsSync(`${cluster.dataPath(1)}/rescue-scratch`))
  await cluster.startNodes([1])
  assert.equal((await command).code, 1)
  assert.ok(!existsSync(`${cluster.dataPath(1)}/rescue-scratch`))
  await cluster.writePoint()
  return await done(cluster.ctl('backups', 'rescue', ...words))
}

test('three nodes under traffic get deleted objects back through a kill, and no other client notices', OPTIONS, async (context) => {
  const cluster = await start(context, 'combined')
  const traffic = new ProtocolTraffic(context, 'bystander', () => [cluster.broker])
  const channel = await channelAt(cluster.broker.amqp)
  const texts = numbered('refund', 30_000)
  await channel.assertExchange('events', 'topic')
  for (const queue of ['refunds', 'copies']) {
    await channel.assertQueue(queue, QUORUM)
    await channel.bindQueue(queue, 'events', 'refund.#')
  }
  channel.publish('events', 'refund.old', Buffer.from('routed'))
  await enqueue(channel, 'refunds', texts)
  await publishAll(
    cluster.process().port,
    texts.slice(0, 12_000).map((text, at) => [`plant/${at % 3}`, text]),
  )
  await channel.bindQueue('copies', 'amq.topic', 'plant.#')
  const kcat = (words: string, input?: string): Promise<string[]> => runKcat(`127.0.0.1:${cluster.broker.kafka}`, words, input)
  const dump = async (): Promise<readonly string[]> => (await kcat('-C -e -q -t orders -f %p|%o|%T|%k|%h|%s\n')).sort()
  const consume = (limit: string): Promise<string[]> => kcat(`-G billing ${limit} -q -X auto.offset.reset=earliest -f %p|%o\n orders`)
  const definition = async (): Promise<readonly unknown[]> => {
    const { partitions, replicas, settings } = await cluster.ask<Record<string, unknown>>('GET', '/kafka/topics/orders')
    return [partitions, replicas, settings]
  }
  await done(cluster.ctl('kafka-topics', 'create', 'orders', '--partitions', '2', 'retention.ms=86400000'))
  for (const partition of [0, 1])
    await kcat(`-P -t orders -p ${partition} -k key -H h=1 -X enable.idempotence=true -X batch.num.messages=10`, `${texts.join('\n')}\n`)
  await new TopicClient(await WireClient.connect(context, cluster.broker.kafka), 'orders').deleteBefore(0, 7)
  const before = { definition: await definition(), records: await dump(), consumed: await consume('-c 1000') }
  await channel.bindQueue('copies', 'amq.topic', 'orders')
  await traffic.progress()
  await cluster.writePoint()
  await channel.deleteQueue('refunds')
  await cluster.ask('DELETE', '/kafka/topics/orders')
  await done(cluster.ctl('topics', 'delete', 'plant/0'))
  await cluster.writePoint()

  await context.test('a bound quorum queue', async () => {
    await traffic.during(async () => assert.match(await rescueWithKill(cluster, '--queue', 'refunds'), /^rescued 30001 messages/))
    await channel.assertQueue('refunds', QUORUM)
    channel.publish('events', 'refund.new', Buffer.from('new'))
    await channel.waitForConfirms()
    assert.deepEqual(textsOf(await drain(channel, 'refunds')), ['routed', ...texts, 'new'])
  })

  await context.test('a Kafka topic with a group', async () => {
    await traffic.during(async () => assert.match(await rescueWithKill(cluster, '--kafka-topic', 'orders'), /^rescued 59993 messages/))
    assert.deepEqual([await definition(), await dump()], [before.definition, before.records])
    assert.deepEqual(
      [...before.consumed, ...(await consume('-e'))].sort(),
      before.records.map((line) => line.split('|', 2).join('|')).sort(),
    )
  })

  await context.test('MQTT topics', async () => {
    await traffic.during(async () => assert.match(await rescueWithKill(cluster, '--topic', 'plant/#'), /^rescued 12000 messages/))
    for (const topic of [0, 1, 2]) {
      const lines = (await done(cluster.ctl('messages', 'export', `$rescued/plant/${topic}`))).trim().split('\n')
      const expected = texts.slice(0, 12_000).filter((_, at) => at % 3 === topic)
      assert.deepEqual(
        lines.map((line) => JSON.parse(line).payload),
        expected,
      )
    }
  })

  assert.deepEqual(textsOf(await drain(channel, 'copies')), ['routed', 'new'])
  await traffic.verify()
})

test('with split roles, an engine rescues from a point and from an uploaded file', OPTIONS, async (context) => {
  const cluster = await start(context, 'split')
  const file = `${temporaryDirectory(context)}/split.backup`
  const channel = await channelAt(cluster.broker.amqp)
  const texts = numbered('x'.repeat(1_000), 2_000)
  await channel.assertQueue('jobs', QUORUM)
  await channel.bindQueue('jobs', 'amq.topic', 'job.#')
  await enqueue(channel, 'jobs', texts)
  const kcat = (words: string, input?: string): Promise<string[]> => runKcat(`127.0.0.1:${cluster.broker.kafka}`, words, input)
  const consume = (limit: string): Promise<string[]> => kcat(`-G billing ${limit} -q -X auto.offset.reset=earliest orders`)
  await kcat('-P -t orders', 'read\nunread\n')
  await consume('-c 1')
  await cluster.writePoint()
  await done(cluster.ctl('backup', file))
  await cluster.ask('DELETE', '/kafka/topics/orders')
  await channel.deleteQueue('jobs')

  await done(cluster.ctl('backups', 'rescue', '--queue', 'jobs'))
  await done(cluster.ctl('backups', 'rescue', '--kafka-topic', 'orders'))
  assert.deepEqual(await consume('-e'), ['unread'])
  await refused(cluster.ctl('backups', 'rescue', '--queue', 'jobs'), /exists already/)
  await done(runCommand(['ctl', 'backups', 'rescue', '--queue', 'jobs', '--as', 'copy', '--file', file, '--config', cluster.configFile(1)]))
  await publishAll(cluster.process().port, [['job/1', 'by MQTT']])
  await eventually(async () => assert.equal((await channel.checkQueue('jobs')).messageCount, texts.length + 1))
  assert.deepEqual(textsOf(await drain(channel, 'jobs')), [...texts, 'by MQTT'])
  assert.deepEqual(textsOf(await drain(channel, 'copy')), texts)
})
