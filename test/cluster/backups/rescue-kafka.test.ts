// SPDX-License-Identifier: Apache-2.0
// `ctl backups rescue --kafka-topic`: kcat prints the same before the deletion and after the rescue.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync, connect as connectMqtt } from 'mqtt'
import { stringify } from 'smol-toml'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { eventually, until } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { prepare, startAndLag } from '../kafka/share-setup.ts'
import { EARLIEST, LATEST, TopicClient } from '../kafka/shared/shared-topic.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { ACK, WireShareConsumer } from '../kafka/wire-share-consumer.ts'
import { done, refused } from '../operator-command.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { Deployment } from './deployment.ts'
import { channelAt, drain, textsOf } from './rescued-queues.ts'
import { directoryArchive, numbered, Site } from './site.ts'

const linesFrom = (texts: readonly string[]): string => `${texts.join('\n')}\n`

async function start(context: TestScope) {
  const archive = ['vault', 'cold'].map((name) => directoryArchive(name, temporaryDirectory(context)))
  const topic = [
    { filter: 'archived', archive: 'cold', keep_local: '1s' },
    { filter: 'external', archive: 'cold', storage: 'external' },
  ]
  const config = { archive, topic, backup: { archive: 'vault', interval: '1h' }, kafka: { plain_without_tls: true } }
  const site = await Site.start(context, stringify(config))
  const ctl = (words: string): Promise<string> => site.ctl(...words.split(' '))
  const kcat = (words: string, input?: string): Promise<string[]> => runKcat(`127.0.0.1:${site.ports.kafka}`, words, input)
  const connect = (): Promise<WireClient> => WireClient.connect(context, site.ports.kafka)
  /** Each partition's records in order, with offset, time, key, headers and value. */
  const dump = async (name: string, login = ''): Promise<readonly string[]> =>
    (await kcat(`-C -e -q -Z -t ${name} -f %p|%o|%T|%k|%h|%s\n${login}`)).toSorted(
      (a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10),
    )
  const stateOf = async (name: string) => {
    const { partitions, replicas, settings } = (await site.api.ask('GET', `/kafka/topics/${name}`)) as Record<string, unknown>
    const client = new TopicClient(await connect(), name)
    const ends = Array.from({ length: partitions as number }, (_, index) => [
      client.offsetAt(index, EARLIEST),
      client.offsetAt(index, LATEST),
    ])
    return { partitions, replicas, settings, ends: await Promise.all(ends.flat()), records: await dump(name) }
  }
  const remove = async (...names: readonly string[]): Promise<void> => {
    await site.writePoint()
    for (const name of names) await site.api.ask('DELETE', `/kafka/topics/${name}`)
  }
  return { site, ctl, kcat, connect, dump, stateOf, remove, rescue: (words: string) => ctl(`backups rescue --kafka-topic ${words}`) }
}

test('Kafka topics', async (context) => {
  const { site, ctl, kcat, connect, dump, stateOf, remove, rescue } = await start(context)
  const tryRescue = (words: string) => site.tryCtl('backups', 'rescue', '--kafka-topic', ...words.split(' '))

  await context.test(
    'records, settings and groups come back, producers continue, and no other protocol gets an old record',
    async (inner) => {
      await ctl('kafka-topics create orders --partitions 4 retention.ms=86400000')
      for (const [at, codec] of ['none', 'gzip', 'snappy', 'lz4', 'zstd'].entries())
        await kcat(`-P -t orders -p ${at % 2} -z ${codec} -K: -H h=${at} -X enable.idempotence=true`, linesFrom(numbered(`k:${codec}`, 40)))
      await kcat('-P -t orders -p 2', 'deleted\n')
      const orders = new TopicClient(await connect(), 'orders')
      assert.deepEqual([await orders.deleteBefore(0, 7), await orders.deleteBefore(2, 1)], [7, 1])
      const consume = (count: string) => kcat(`-G billing ${count} -q -X auto.offset.reset=earliest -f %p|%o\n orders`)
      const [before, consumed] = [await stateOf('orders'), await consume('-c 50')]
      await remove('orders')

      const received: string[] = []
      const session = { clientId: 'device', clean: false }
      const url = `mqtt://127.0.0.1:${site.ports.port}`
      const offline = await connectAsync(url, session)
      await offline.subscribeAsync('orders', { qos: 1 })
      await offline.endAsync()
      const live = (await connectAsync(url)).on('message', (_, payload) => received.push(String(payload)))
      inner.after(() => live.endAsync())
      await live.subscribeAsync(['#', '$share/g/orders'], { qos: 1 })
      await site.setConnector('copy', { type: 'republish', filter: 'orders', topic: 'copies' })
      const channel = await channelAt(site.ports.amqp)
      await channel.assertQueue('bound')
      await channel.bindQueue('bound', 'amq.topic', 'orders')

      assert.match(await rescue('orders --dry-run'), /193 messages/)
      assert.match(await rescue('orders'), /^rescued 193 messages/)
      assert.deepEqual(await stateOf('orders'), before)
      assert.deepEqual([...consumed, ...(await consume('-e'))].sort(), before.records.map((line) => line.split('|', 2).join('|')).sort())
      assert.equal((await site.stored('orders')).length, 193)
      await kcat('-P -t orders -p 0 -X enable.idempotence=true', 'new\n')
      assert.deepEqual((await orders.fetch(0, 120)).values, ['120:new'])
      const resumed = connectMqtt(url, session).on('message', (_, payload) => received.push(String(payload)))
      inner.after(() => resumed.endAsync())
      await until(async () => received.length >= 4 && (await channel.checkQueue('bound')).messageCount > 0)
      assert.deepEqual([received, textsOf(await drain(channel, 'bound'))], [['new', 'new', 'new', 'new'], ['new']])
    },
  )

  await context.test('a taken name, a merge and an unknown topic are refused, and --as makes a copy', async () => {
    await refused(tryRescue('orders'), /'orders' exists.*--as NAME/)
    await assert.rejects(rescue('orders --merge'), /cannot be merged/)
    await assert.rejects(rescue('orders --as a/b'), /not a valid name/)
    await refused(tryRescue('never'), /Kafka topic 'never'/)
    await rescue(`orders --as orders-old --point ${await site.writePoint()}`)
    assert.deepEqual(await stateOf('orders-old'), await stateOf('orders'))
  })

  await context.test('aborted and open transactions leave gaps, and the records behind an open one come back', async () => {
    await ctl('kafka-topics create payments message.timestamp.type=LogAppendTime')
    const producer = new WireProducer(await connect(), 'payments')
    await producer.init()
    for (const decision of ['commit', 'abort', 'commit'] as const)
      assert.deepEqual([await producer.send(decision), await producer.end(decision)], [0, 0])
    await producer.send('open')
    await kcat('-P -t payments', 'behind\n')
    await producer.send('open')
    const point = await site.writePoint()
    await producer.end('abort')
    const before = await stateOf('payments')
    await remove('payments')
    assert.match(await rescue(`payments --point ${point}`), /^rescued 3 messages/)
    assert.deepEqual(await stateOf('payments'), { ...before, ends: [0, 9] })
  })

  await context.test('compacted, shared, archived and external topics, and a share group', async () => {
    await ctl('kafka-topics create compacted cleanup.policy=compact segment.ms=1 min.cleanable.dirty.ratio=0')
    await ctl('kafka-topics create shared --partitions 5 robustmq.model=shared')
    for (const batch of ['a:1\nb:1\nc:1\n', 'c:2\n', 'b:2\nc:3\n']) await kcat('-P -t compacted -K:', batch)
    await eventually(async () => assert.equal((await dump('compacted')).length, 3))
    for (const index of [1, 4]) await kcat(`-P -t shared -p ${index}`, linesFrom(numbered('shared')))
    await new TopicClient(await connect(), 'shared').deleteBefore(4, 2)
    for (const name of ['archived', 'external']) await site.produce(name, numbered('packed'))
    await site.pack()
    for (const name of ['archived', 'external']) await site.produce(name, numbered('recent'))
    const wire = await connect()
    await prepare(wire, 'jobs', ['abc'])
    const worker = await new WireShareConsumer(wire, 'jobs', 'first').join()
    assert.deepEqual([await worker.fetch(), await worker.acknowledge(0, ACK.accept)], ['a1 b1 c1', 0])
    await worker.leave()

    const names = ['compacted', 'shared', 'archived', 'external', 'jobs']
    const before = await Promise.all(names.map(stateOf))
    await remove(...names)
    for (const name of names) await rescue(name)
    const expected = JSON.parse(JSON.stringify(before).replace('"robustmq.model":"shared"', '"robustmq.model":"independent"'))
    assert.deepEqual(await Promise.all(names.map(stateOf)), expected)
    assert.deepEqual(await startAndLag(wire, 'jobs'), [1, 2])
    assert.equal(await (await new WireShareConsumer(wire, 'jobs', 'second').join()).fetch(), 'b1 c1')
  })

  await context.test("a tenant's topic comes back from a backup file, in that tenant alone", async () => {
    await site.createTenant('acme')
    const login = ' -X security.protocol=sasl_plaintext -X sasl.mechanism=PLAIN -X sasl.username=acme+bob -X sasl.password=secret-of-bob'
    await site.api.ask('POST', '/users?tenant=acme', { username: 'bob', password: 'secret-of-bob' })
    await kcat(`-P -t stock${login}`, linesFrom(numbered('stock')))
    const [before, file] = [await dump('stock', login), `${temporaryDirectory(context)}/backup`]
    await ctl(`backup ${file}`)
    await site.api.ask('DELETE', '/kafka/topics/stock?tenant=acme')
    await refused(tryRescue(`stock --file ${file}`), /Kafka topic 'stock'/)
    await rescue(`stock --file ${file} --tenant acme`)
    assert.deepEqual([before.length, await dump('stock', login)], [5, before])
    await assert.rejects(site.api.ask('GET', '/kafka/topics/stock'))
  })

  await context.test('a topic in memory is refused, because no backup has its records', async () => {
    await ctl('kafka-topics create ticks robustmq.storage=memory')
    await kcat('-P -t ticks', 'tick\n')
    await remove('ticks')
    await assert.rejects(rescue('ticks'), /'ticks' was in memory/)
  })

  await context.test('an interrupted rescue stays hidden, keeps its name, and resumes after a kill', async () => {
    await ctl('kafka-topics create large --partitions 3')
    await kcat('-P -t large -X batch.num.messages=3 -X sticky.partitioning.linger.ms=0', linesFrom(numbered('x'.repeat(100), 100_000)))
    const before = await stateOf('large')
    await remove('large')
    const command = tryRescue('large')
    const isCopying = async () =>
      (await site.list<{ state: string; moved: number }>('/moves')).some((move) => move.state === 'running' && move.moved > 0)
    await until(isCopying, { intervalMs: 5 })
    await site.process.kill()
    await site.start()
    assert.equal((await command).code, 1)
    const large = new TopicClient(await connect(), 'large')
    assert.equal(await large.produce(0, ['early']), -KAFKA_ERROR.unknownTopicOrPartition)
    assert.match((await large.tryCreate(1, {})).message ?? '', /is being rescued/)
    await refused(tryRescue(`orders --as large --point ${await site.writePoint()}`), /another rescue .* is unfinished/)
    const startMs = performance.now()
    assert.match(await rescue('large'), /^rescued 100000 messages/)
    context.diagnostic(`resumed in ${Math.round(performance.now() - startMs)} ms`)
    assert.deepEqual(await stateOf('large'), before)
  })
})

test('a rescued partition that starts above 0 and has gaps is replicated, restored and copied to new nodes', async (context) => {
  const archive = [directoryArchive('vault', temporaryDirectory(context))]
  const cluster = await Deployment.start(context, 'combined', stringify({ archive, backup: { archive: 'vault' } }))
  const dump = () => runKcat(`127.0.0.1:${cluster.broker.kafka}`, '-C -e -q -t payments -f %o|%T|%s\n')
  await cluster.ask('POST', '/kafka/topics', { name: 'payments' })
  const wire = await WireClient.connect(context, cluster.broker.kafka)
  const producer = new WireProducer(wire, 'payments')
  await producer.init()
  for (const decision of ['commit', 'commit', 'abort', 'commit', 'abort'] as const)
    assert.deepEqual([await producer.send(decision), await producer.end(decision)], [0, 0])
  assert.equal(await new TopicClient(wire, 'payments').deleteBefore(0, 2), 2)
  await cluster.writePoint()
  const before = await dump()
  await cluster.ask('DELETE', '/kafka/topics/payments')
  await done(cluster.ctl('backups', 'rescue', '--kafka-topic', 'payments'))
  assert.deepEqual([before.length, await dump()], [2, before])

  await cluster.writePoint()
  await cluster.destroy()
  await cluster.restoreAndStart('--take-over')
  await cluster.process(1).kill()
  await eventually(async () => assert.deepEqual(await dump(), before))
  assert.equal(await new TopicClient(await WireClient.connect(context, cluster.broker.kafka), 'payments').produce(0, ['new']), 10)
})
