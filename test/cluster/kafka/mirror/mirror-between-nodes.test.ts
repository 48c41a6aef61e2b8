// SPDX-License-Identifier: Apache-2.0
// `kafka-mirror` with another RobustMQ as its source. test/cluster/apache-kafka has the same against Apache Kafka.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { DELETE_RECORDS } from '../../../../src/protocol/kafka/topic/request/delete-records.ts'
import { PASSWORD } from '../../connector-api.ts'
import { eventually, until } from '../../eventually.ts'
import { ctlOf } from '../../node-ctl.ts'
import { type TestScope, temporaryDirectory } from '../../server-process.ts'
import { startKafkaCluster, startKafkaNode } from '../kafka-nodes.ts'
import { runKcat } from '../kcat.ts'
import { prepare, startAndLag } from '../share-setup.ts'
import { EARLIEST, TopicClient } from '../shared/shared-topic.ts'
import { WireClient } from '../wire-client.ts'
import { WireProducer } from '../wire-producer.ts'
import { ACK, WireShareConsumer } from '../wire-share-consumer.ts'
import { dump, mirrorAdminAt } from './mirror-admin.ts'

const USER_PASSWORD = 'Tr0ub4dor-and-3'
const settings = [`admin.password=${PASSWORD}`, 'kafka.plain_without_tls=true']

const lines = (prefix: string, count: number): string => Array.from({ length: count }, (_, at) => `k${at}:${prefix}${at}\n`).join('')

async function startSource(context: TestScope) {
  let node = await startKafkaNode(context, { settings })
  const { bootstrap, kafkaPort, directory } = node
  return {
    bootstrap,
    directory,
    ctl: async (line: string): Promise<string> => await (await ctlOf(node.process.httpPort)).done(line),
    connect: (): Promise<WireClient> => WireClient.connect(context, kafkaPort),
    produce: (words: string, input: string) => runKcat(bootstrap, `-P -K: -t ${words}`, input),
    stop: () => node.process.stop(),
    async start(): Promise<void> {
      node = await node.again()
    },
  }
}

async function startPair(context: TestScope) {
  const [source, target] = await Promise.all([startSource(context), startKafkaNode(context, { settings })])
  const admin = await mirrorAdminAt(target.process.httpPort)
  return {
    source,
    target,
    admin,
    put: (keys: string): string => `connectors put old type=kafka-mirror brokers=${source.bootstrap} ${keys}`,
    assertCopied: async (topic: string): Promise<void> =>
      assert.deepEqual(await dump(target.bootstrap, topic), await dump(source.bootstrap, topic)),
  }
}

/** The offsets that a member of the group `billing` reads, and commits. */
const consume = async (bootstrap: string, limit: string): Promise<readonly number[]> =>
  (await runKcat(bootstrap, `-G billing ${limit} -q -X auto.offset.reset=earliest -f %o\n orders`)).map(Number)

const range = (from: number, to: number): readonly number[] => Array.from({ length: to - from }, (_, at) => from + at)

test('a move from its dry run to its promotion', async (context) => {
  const { source, target, admin, put, assertCopied } = await startPair(context)
  await source.ctl('kafka-topics create orders --partitions 1 retention.ms=1000000 segment.jitter.ms=5')
  await source.ctl('kafka-topics create other --partitions 1')
  for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd']) await source.produce(`orders -z ${codec} -H h=${codec}`, lines(codec, 20))
  assert.equal(await new TopicClient(await source.connect(), 'orders').deleteBefore(0, 7), 7)
  assert.deepEqual(await consume(source.bootstrap, '-c 10'), range(7, 17))
  const local = async (topic: string) => new TopicClient(await WireClient.connect(context, target.kafkaPort), topic)

  await context.test('a dry run reports configs, size and groups, and creates nothing', async () => {
    const report = await admin.output(`${put('filter=orders*')} --dry-run`)
    for (const part of [/'orders' is not copied: segment.jitter.ms/, /would copy 1 partitions of 'orders'/, /groups 'billing'/])
      assert.match(report, part)
    assert.match(await admin.output(`${put('filter=missing')} --dry-run`), /blocked: the topic 'missing' does not exist in the source/)
    assert.doesNotMatch(await admin.done('kafka-topics list'), /orders/)
    await admin.refused(put('filter=orders* where=true'), /where/)
  })

  await context.test('records, the log start, configs and group offsets are copied', async () => {
    await admin.done(put('filter=orders*'))
    await admin.untilEnds('orders', [100])
    await assertCopied('orders')
    assert.equal(await (await local('orders')).offsetAt(0, EARLIEST), 7)
    assert.match(await admin.done('kafka-topics show orders'), /retention.ms.*1000000/)
    assert.doesNotMatch(await admin.done('kafka-topics list'), /other/)
    await eventually(async () => assert.deepEqual(await admin.groups(), [{ name: 'billing', state: 'copying', lag: 0, consumerLag: 83 }]))
    const { lag, lost } = await admin.until('running')
    assert.deepEqual([lag?.records, lost], [0, 0])
  })

  await context.test('only the mirror changes its topics', async () => {
    await assert.rejects(runKcat(target.bootstrap, '-P -t orders', 'early\n'), /Policy violation/)
    await admin.refused('kafka-topics update orders retention.ms=1', /follows the source of its mirror/)
    await admin.refused('kafka-topics grow orders 9', /follows the source of its mirror/)
    const wire = await WireClient.connect(context, target.kafkaPort)
    const { topics } = await wire.call(DELETE_RECORDS, { topics: [{ name: 'orders', partitions: [{ index: 0, offset: 50 }] }] })
    assert.equal(topics[0]?.partitions[0]?.error, KAFKA_ERROR.policyViolation)
  })

  await context.test('new topics, partitions and configs follow, and aborted records do not', async () => {
    await source.ctl('kafka-topics create orders-tx --partitions 1')
    const producer = new WireProducer(await source.connect(), 'orders-tx')
    await producer.init()
    for (const decision of ['commit', 'abort'] as const)
      assert.deepEqual([await producer.send(decision), await producer.end(decision)], [0, 0])
    await admin.done('connectors resume old')
    await admin.untilEnds('orders-tx', [4])
    await source.ctl('kafka-topics update orders-tx max.message.bytes=5000')
    await source.ctl('kafka-topics grow orders-tx 2')
    await admin.done('connectors resume old')
    await admin.untilEnds('orders-tx', [4, 0])
    assert.match(await admin.done('kafka-topics show orders-tx'), /max.message.bytes.*5000/)
    assert.equal((await dump(target.bootstrap, 'orders-tx')).length, 1)
    await assertCopied('orders-tx')
  })

  await context.test("a share group's start offset is copied", async () => {
    const [remote, wire] = [await source.connect(), await WireClient.connect(context, target.kafkaPort)]
    await prepare(remote, 'orders-jobs', ['abc'])
    const worker = await new WireShareConsumer(remote, 'orders-jobs', 'first').join()
    assert.deepEqual([await worker.fetch(), await worker.acknowledge(0, ACK.accept)], ['a1 b1 c1', 0])
    await admin.done('connectors resume old')
    await eventually(async () => assert.deepEqual(await startAndLag(wire, 'orders-jobs'), [1, 2]))
    await admin.refused('connectors promote old --topic orders-jobs --dry-run', /members in the source: 'orders-jobs'/)
  })

  await context.test('consumers that have moved are not rewound', async () => {
    assert.deepEqual(await consume(target.bootstrap, '-c 13'), range(17, 30))
    await admin.done('connectors pause old')
    await admin.refused('connectors promote old', /is paused/)
    await eventually(async () => assert.equal((await admin.show()).state, 'paused'))
    await admin.done('connectors resume old')
    await eventually(async () => assert.equal((await admin.groups())[0]?.state, 'copying'))
    assert.deepEqual(await consume(target.bootstrap, '-c 10'), range(30, 40))
  })

  await context.test('a promotion is refused while the source has producers or consumers', async (inner) => {
    const member = spawn('kcat', ['-b', source.bootstrap, '-G', 'billing', '-u', 'orders'])
    inner.after(() => void member.kill('SIGKILL'))
    let consumed = ''
    member.stdout.on('data', (chunk) => {
      consumed += chunk
    })
    await until(() => consumed !== '')
    await source.produce('orders', lines('late', 1))
    await until(() => consumed.includes('late0'))
    await admin.refused('connectors promote old --dry-run', /members in the source: 'billing'.*'orders' was written in the last 10 s/)
    await admin.refused('connectors promote old --topic other', /does not copy a topic 'other'/)
    await admin.untilEnds('orders', [101])
    member.kill()
    await once(member, 'exit')
  })

  await context.test('after the promotion, producers and groups continue where the source ended', async () => {
    await source.produce('orders', lines('last', 9))
    assert.match(await admin.done('connectors promote old --topic orders'), /orders +0/)
    await runKcat(target.bootstrap, '-P -t orders -X enable.idempotence=true', 'moved\n')
    assert.deepEqual(await consume(target.bootstrap, '-e'), range(101, 111))
    await source.produce('orders', lines('stray', 5))
    await admin.until('running')
    assert.deepEqual((await admin.partitions())[0], { topic: 'orders', state: 'promoted' })
    await assert.rejects(runKcat(target.bootstrap, '-P -t orders-tx -p 0', 'early\n'), /Policy violation/)
    assert.equal((await dump(target.bootstrap, 'orders')).length, 104)
  })
})

test('what stops a mirror', async (context) => {
  const { source, target, admin, put, assertCopied } = await startPair(context)
  const stateOf = async (name: string) => (await admin.partitions()).find(({ topic }) => topic === name)
  const whilePaused = async (change: () => Promise<unknown>): Promise<void> => {
    await admin.done('connectors pause old')
    await eventually(async () => assert.equal((await admin.show()).state, 'paused'))
    await change()
    await admin.done('connectors resume old')
  }
  const TOPICS = ['expiring', 'recreated', 'regrown', 'truncated']
  for (const topic of TOPICS) {
    await source.ctl(`kafka-topics create ${topic} --partitions 1`)
    await source.produce(topic, lines('first', 5))
  }

  await context.test('a wrong password and an existing topic block it', async () => {
    await source.ctl('users create ann --allow-anonymous')
    await admin.done(put('filter=* username=ann password=wrong'))
    await admin.until('blocked', /SASL_AUTHENTICATION_FAILED/)
    await admin.done('kafka-topics create expiring')
    await admin.done(put('filter=*'))
    await admin.until('blocked', /'expiring' already exists here/)
    await admin.untilEnds('regrown', [5])
    await admin.refused('connectors promote old', /'expiring' already exists here/)
    await admin.done('kafka-topics delete expiring --yes')
    await admin.until('running')
  })

  await context.test('records that the source deletes before they are copied count as lost', async () => {
    await admin.untilEnds('expiring', [5])
    await whilePaused(async () => {
      await source.produce('expiring', lines('second', 5))
      await new TopicClient(await source.connect(), 'expiring').deleteBefore(0, 8)
    })
    await admin.untilEnds('expiring', [10])
    await assertCopied('expiring')
    assert.equal((await admin.show()).lost, 3)
  })

  const earlier = temporaryDirectory(context)
  await context.test('an outage is retried', async () => {
    await source.stop()
    cpSync(source.directory, earlier, { recursive: true })
    await admin.until('retrying')
    await source.start()
    for (const topic of ['regrown', 'truncated']) {
      await source.produce(topic, lines('second', 5))
      await admin.untilEnds(topic, [10])
    }
  })

  await context.test('a source that has lost records diverges, even if it has grown again, and nothing is overwritten', async () => {
    const diverging = ['recreated', 'regrown', 'truncated']
    const dumps = () => Promise.all(diverging.map((topic) => dump(target.bootstrap, topic)))
    const before = await dumps()
    await whilePaused(async () => {
      await source.stop()
      rmSync(source.directory, { recursive: true })
      cpSync(earlier, source.directory, { recursive: true })
      await source.start()
      await source.ctl('kafka-topics delete recreated --yes')
      await source.ctl('kafka-topics create recreated --partitions 1')
      for (const topic of ['recreated', 'regrown']) for (const part of ['a', 'b', 'c']) await source.produce(topic, lines(part, 5))
    })
    const causes = [/has recreated it/, /other records at offset \d/, /ends at offset 5, and the copy at 10/]
    for (const [at, topic] of diverging.entries())
      await eventually(async () => assert.match((await stateOf(topic))?.problem ?? '', causes[at] as RegExp))
    await admin.until('blocked', /has diverged/)
    // The source deletes the evidence.
    await whilePaused(async () => await new TopicClient(await source.connect(), 'regrown').deleteBefore(0, 15))
    await admin.untilEnds('expiring', [10])
    for (const topic of diverging) assert.equal((await stateOf(topic))?.state, 'diverged')
    assert.deepEqual(await dumps(), before)
    await admin.refused('connectors promote old --topic regrown', /has diverged/)
  })

  await context.test('a diverged topic is copied again once it is deleted', async () => {
    await admin.done('kafka-topics delete recreated --yes')
    await admin.done('connectors resume old')
    await admin.untilEnds('recreated', [15])
    await assertCopied('recreated')
  })

  await context.test("a deleted mirror's topics stay read-only, and a new one promotes them by force without the source", async () => {
    await source.stop()
    assert.match(await admin.output('connectors delete old --yes'), /stay read-only/)
    await assert.rejects(runKcat(target.bootstrap, '-P -t truncated', 'early\n'), /Policy violation/)
    await admin.done(put('filter=*'))
    await admin.until('blocked', /has diverged/)
    await admin.refused('connectors promote old', /nothing was promoted/)
    assert.match(await admin.output('connectors promote old --force --yes'), /last known lag is unknown/)
    assert.deepEqual(
      await admin.partitions(),
      TOPICS.map((topic) => ({ topic, state: 'promoted' })),
    )
    await runKcat(target.bootstrap, '-P -t truncated', 'moved\n')
    assert.match((await dump(target.bootstrap, 'truncated')).at(-1) ?? '', /^0\|10\|.*moved$/)
  })
})

test("a tenant's mirror on three nodes continues after its node is killed", async (context) => {
  const [source, { cluster, bootstrap }] = await Promise.all([startSource(context), startKafkaCluster(context, { settings })])
  const adminAt = (node: number) => mirrorAdminAt(cluster.process(node).httpPort, '--tenant acme')
  const ctl = await ctlOf(cluster.process(1).httpPort, { promptSecret: async () => USER_PASSWORD })
  await ctl.done('tenants create acme')
  await ctl.done('users create ann --superuser --tenant acme')
  const login = ` -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=acme+ann -X sasl.password=${USER_PASSWORD}`
  await source.ctl('kafka-topics create orders --partitions 3')
  const produce = (prefix: string) =>
    Promise.all([0, 1, 2].map((index) => source.produce(`orders -p ${index} -X batch.num.messages=50`, lines(prefix, 5000))))
  await produce('before')

  const first = await adminAt(1)
  const put = `connectors put old type=kafka-mirror brokers=${source.bootstrap} filter=orders`
  await first.refused(put, /connector_hosts/)
  await ctl.done(`tenants update acme connector_hosts=${source.bootstrap}`)
  await eventually(() => first.done(put))
  const { node: owner = assert.fail() } = await first.until('running')
  const admin = await adminAt(owner === 1 ? 2 : 1)
  await Promise.all([produce('during'), cluster.process(owner).kill()])
  await admin.untilEnds('orders', [10_000, 10_000, 10_000])
  assert.notEqual((await admin.show()).node, owner)
  assert.deepEqual(await dump(bootstrap, 'orders', login), await dump(source.bootstrap, 'orders'))
  assert.doesNotMatch(await (await ctlOf(cluster.process(owner === 1 ? 2 : 1).httpPort)).done('kafka-topics list'), /orders/)
  assert.match(await admin.done('connectors promote old'), /orders +0/)
  await runKcat(bootstrap, `-P -t orders -p 0${login}`, 'moved\n')
})
