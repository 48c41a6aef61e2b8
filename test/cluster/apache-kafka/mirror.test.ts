// SPDX-License-Identifier: Apache-2.0
// A move from Apache Kafka with `kafka-mirror`. The mirror logs in with SCRAM, and has only the permissions that the manual names.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { compileJava, JavaProcess, withoutJava } from '../java.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { mirrorAdminAt } from '../kafka/mirror/mirror-admin.ts'
import { startAndLag } from '../kafka/share-setup.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { processorUs } from '../process-figures.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { ApacheKafka } from './apache-kafka.ts'

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const RECORDS_PER_CODEC = 200_000
const HIGH_START = 5_000_000_000
const GROUPS = 'groups=["classic","consumer","share"]'
const BULK = { records: 400_000, valueBytes: 1000, partitions: 4 }

/** Resolves with a function that runs one command of MirrorClients.java. Calls must not overlap. */
async function startClients(context: TestScope): Promise<(bootstrap: string, command: string) => Promise<string>> {
  const classPath = await compileJava('kafka', [resolve('test/cluster/apache-kafka/MirrorClients.java')])
  const java = JavaProcess.start(context, { classPath, main: 'MirrorClients' })
  return async (bootstrap, command) => {
    const from = java.stdout.length
    java.stdin.write(`${bootstrap} ${command}\n`)
    await until(() => java.stdout.includes('\n', from), { what: command })
    const answer = java.stdout.slice(from).trim()
    assert.ok(!answer.startsWith('failed'), `${command} ${answer}`)
    return answer
  }
}

/** The hash and size of what kcat prints of a partition: every offset, time, key, header and value. */
async function digestOf(bootstrap: string, topic: string, partition: number): Promise<{ readonly hash: string; readonly bytes: number }> {
  const words = `-b ${bootstrap} -C -e -q -Z -t ${topic} -p ${partition} -X check.crcs=true -X fetch.wait.max.ms=20 -f %o|%T|%k|%h|%S|%s`
  const kcat = spawn('kcat', words.split(' '), { stdio: ['ignore', 'pipe', 'inherit'] })
  const [hash, closed] = [createHash('sha256'), once(kcat, 'close')]
  let bytes = 0
  for await (const chunk of kcat.stdout) {
    hash.update(chunk)
    bytes += chunk.length
  }
  assert.deepEqual(await closed, [0, null])
  return { hash: hash.digest('hex'), bytes }
}

const offsetsFrom = (first: number, count: number): string => `[${Array.from({ length: count }, (_, at) => first + at).join(', ')}]`

test('a move from Apache Kafka', { skip: withoutJava }, async (context) => {
  const logs = join(temporaryDirectory(context), 'logs')
  mkdirSync(logs)
  const settings = {
    'log.dirs': logs,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
    'log.cleaner.backoff.ms': 200,
    // By default a killed broker forgets the DeleteRecords of its last minute, and writes no checkpoint in its first 30 s.
    'log.flush.start.offset.checkpoint.interval.ms': 200,
    'log.initial.task.delay.ms': 200,
    'group.initial.rebalance.delay.ms': 0,
    // A killed broker cannot register again until its session has ended.
    'broker.session.timeout.ms': 4000,
    'broker.heartbeat.interval.ms': 500,
  }
  const kafka = await ApacheKafka.start(context, { users: { mirror: 'secret' }, settings })
  const clients = await startClients(context)
  const source = (command: string): Promise<string> => clients(kafka.bootstrap, command)
  let target = await startKafkaNode(context, { settings: [`admin.password=${PASSWORD}`] })
  let admin = await mirrorAdminAt(target.process.httpPort)
  const login = `brokers=${kafka.secureBootstrap} mechanism=scram-sha-512 username=mirror password=secret`
  const put = (keys: string): string => `connectors put old type=kafka-mirror ${login} ${keys}`
  const offsetsIn = async (topic: string): Promise<readonly string[]> => await runKcat(kafka.bootstrap, `-C -e -q -t ${topic} -f %o\n`)
  const assertIdentical = async (topic: string, partitions = 1): Promise<void> => {
    for (let index = 0; index < partitions; index++) {
      const [copy, original] = await Promise.all([target, kafka].map(({ bootstrap }) => digestOf(bootstrap, topic, index)))
      assert.ok(original !== undefined && original.bytes > 0)
      assert.deepEqual(copy, original, `${topic}-${index}`)
    }
  }

  await source('create orders 4 retention.ms=-1')
  await source('create orders-high 1 message.timestamp.type=LogAppendTime')
  await source('create orders-aborts 1 compression.type=gzip')
  await source('create orders-compacted 1 cleanup.policy=compact segment.ms=100 min.cleanable.dirty.ratio=0.01')
  await source('create lossy 1')
  await until(async () => {
    await source('produce orders-compacted 1500 20 lz4')
    return (await offsetsIn('orders-compacted'))[0] !== '0'
  })
  // From now on neither side compacts, so that they can be compared.
  await source('configure orders-compacted min.compaction.lag.ms=86400000')
  await kafka.kill(0, 'SIGTERM')
  const high = join(logs, 'orders-high-0')
  for (const file of readdirSync(high).filter((name) => /^\d/.test(name))) rmSync(join(high, file))
  writeFileSync(join(high, `${String(HIGH_START).padStart(20, '0')}.log`), '')
  await kafka.start()
  assert.equal(await source('produce orders-high 100 20 zstd'), String(HIGH_START))
  await source(`delete-before orders-high ${HIGH_START + 7}`)
  await source('transact orders-aborts 20')
  await source('produce lossy 10 20 none')
  for (const group of ['classic', 'consumer']) {
    assert.equal(await source(`consume ${group} ${group} orders-high 30`), offsetsFrom(HIGH_START + 7, 30))
    await source(`leave ${group}`)
  }
  await source(`share-from share orders-high ${HIGH_START + 50}`)

  await context.test('a dry run names missing permissions, unsupported configs and the size', async () => {
    const dryRun = (): Promise<string> => admin.output(`${put(`filter=orders* ${GROUPS}`)} --dry-run`)
    const reports = (...parts: readonly RegExp[]): Promise<void> =>
      eventually(async () => {
        const report = await dryRun()
        for (const part of parts) assert.match(report, part)
      })
    await source('allow orders topic describe')
    await reports(/blocked: the source may hide topics that match 'orders\*'/)
    await source('allow * topic describe')
    await reports(
      /lacks the permission Read/,
      /configs of the topic 'orders': TOPIC_AUTHORIZATION_FAILED/,
      /group classic.*GROUP_AUTHORIZATION_FAILED/,
    )
    for (const operation of ['read', 'describe_configs']) await source(`allow * topic ${operation}`)
    for (const group of ['classic', 'consumer', 'share']) await source(`allow ${group} group describe`)
    await reports(/'orders-aborts' is not copied: compression.type/, /size on disk is unknown/, /groups 'classic', 'consumer', 'share'/)
    assert.doesNotMatch(await dryRun(), /blocked/)
    assert.match(await admin.output(`${put('filter=orders*')} --dry-run`), /blocked: the source may hide groups that match '\*'/)
  })

  await context.test('a million records in five codecs are identical, after five kills and a restart of the source', async () => {
    await admin.done(put(`filter=["orders*","lossy"] ${GROUPS}`))
    await admin.untilEnds('lossy', [10])
    const copied = async (): Promise<number> =>
      (await admin.partitions()).reduce((sum, { topic, end = 0 }) => sum + (topic === 'orders' ? end : 0), 0)
    for (const [round, codec] of CODECS.entries()) {
      const producing = source(`produce orders ${RECORDS_PER_CODEC} 100 ${codec}`)
      await eventually(async () => assert.ok((await copied()) > round * RECORDS_PER_CODEC), { intervalMs: 10 })
      await target.process.kill()
      target = await target.again()
      admin = await mirrorAdminAt(target.process.httpPort)
      await producing
      if (round !== 2) continue
      await kafka.kill()
      truncateSync(join(logs, 'lossy-0', `${'0'.repeat(20)}.log`))
      await kafka.start()
      await source('produce lossy 15 20 none')
    }
    await admin.untilEnds('orders', Array(4).fill((CODECS.length * RECORDS_PER_CODEC) / 4))
    await admin.untilEnds('orders-high', [HIGH_START + 100])
    await admin.untilEnds('orders-aborts', [20 * 22])
    await assertIdentical('orders', 4)
    for (const topic of ['orders-high', 'orders-aborts', 'orders-compacted']) await assertIdentical(topic)
    assert.equal((await offsetsIn('orders-aborts')).length, 200)
    assert.equal((await admin.show()).lost, 0)
  })

  await context.test('a partition that the source has lost in its crash has diverged', async () => {
    await admin.until('blocked', /partition 0 of 'lossy' has diverged/)
    assert.equal((await runKcat(target.bootstrap, '-C -e -q -t lossy -f %o\n')).length, 10)
    await admin.done(`connectors update old filter=orders* --yes`)
    await eventually(async () => assert.deepEqual((await admin.partitions())[0], { topic: 'lossy', state: 'stopped' }))
    await admin.until('running')
  })

  await context.test('a pattern that may hide groups blocks the mirror and its promotion', async () => {
    await admin.done('connectors update old groups=* --yes')
    await admin.until('blocked', /may hide groups that match '\*'/)
    await admin.refused('connectors promote old --dry-run', /may hide groups/)
    await source('allow * group describe')
    await admin.done('connectors resume old')
    await admin.until('running')
  })

  await context.test('members that have never committed delay the promotion', async () => {
    for (const protocol of ['classic', 'consumer']) await source(`join new-${protocol} ${protocol} orders-high`)
    await admin.refused('connectors promote old --dry-run', /members in the source: 'new-classic', 'new-consumer'/)
    for (const protocol of ['classic', 'consumer']) await source(`leave new-${protocol}`)
  })

  await context.test('after the promotion, groups resume without repeat or gap, and an idempotent producer continues', async () => {
    for (const group of ['classic', 'consumer'])
      assert.equal(await source(`consume ${group} ${group} orders-high 20`), offsetsFrom(HIGH_START + 37, 20))
    await admin.refused('connectors promote old --dry-run', /members in the source: 'classic', 'consumer'/)
    for (const group of ['classic', 'consumer']) await source(`leave ${group}`)
    await source('produce orders-high 10 20 none')
    assert.match(await admin.done('connectors promote old'), /orders-high +0/)
    assert.equal(await clients(target.bootstrap, 'produce orders-high 10 20 none'), String(HIGH_START + 110))
    for (const group of ['classic', 'consumer'])
      assert.equal(await clients(target.bootstrap, `consume ${group} ${group} orders-high 63`), offsetsFrom(HIGH_START + 57, 63))
    assert.deepEqual(await startAndLag(await WireClient.connect(context, target.kafkaPort), 'share'), [HIGH_START + 50, 70])
  })
})

test('a mirror follows three brokers over TLS, through the kill of each', { skip: withoutJava }, async (context) => {
  const settings = { 'min.insync.replicas': 2, 'broker.session.timeout.ms': 4000, 'broker.heartbeat.interval.ms': 500 }
  const kafka = await ApacheKafka.start(context, { nodes: 3, tls: true, settings })
  const clients = await startClients(context)
  await clients(kafka.bootstrap, 'create orders 6')
  const target = await startKafkaNode(context, { settings: [`admin.password=${PASSWORD}`] })
  const admin = await mirrorAdminAt(target.process.httpPort)
  const ca = readFileSync(kafka.authority?.cert ?? '', 'utf8')
  const api = await ConnectorApi.login(target.process.httpPort)
  await api.set('old', { type: 'kafka-mirror', brokers: kafka.secureBootstrap, ca, filter: 'orders' })

  for (const node of [0, 1, 2]) {
    await kafka.kill(node)
    await clients(kafka.bootstrap, 'produce orders 6000 100 lz4')
    await admin.untilEnds('orders', Array(6).fill((node + 1) * 1000))
    await kafka.start(node)
    await until(async () => (await runKcat(kafka.bootstrap, '-L -t orders')).filter((line) => /isrs: \d,\d,\d/.test(line)).length === 6)
  }

  for (let index = 0; index < 6; index++)
    assert.deepEqual(await digestOf(target.bootstrap, 'orders', index), await digestOf(kafka.bootstrap, 'orders', index))
  await admin.until('running')
})

test('the rate of a mirror', { skip: withoutJava }, async (context) => {
  const kafka = await ApacheKafka.start(context)
  const clients = await startClients(context)
  await clients(kafka.bootstrap, `create bulk ${BULK.partitions}`)
  await clients(kafka.bootstrap, `produce bulk ${BULK.records} ${BULK.valueBytes} none`)
  const target = await startKafkaNode(context, { settings: [`admin.password=${PASSWORD}`] })
  const admin = await mirrorAdminAt(target.process.httpPort)
  const put = `connectors put old type=kafka-mirror brokers=${kafka.bootstrap} filter=*`
  assert.match(await admin.output(`${put} --dry-run`), /4 partitions of 'bulk', which take this much disk space for each replica/)

  const [startMs, startUs] = [performance.now(), processorUs(target.process)]
  await admin.done(put)
  await admin.untilEnds('bulk', Array(BULK.partitions).fill(BULK.records / BULK.partitions), 120_000)
  const [seconds, megabytes] = [(performance.now() - startMs) / 1000, (BULK.records * BULK.valueBytes) / 1e6]
  context.diagnostic(`${megabytes} MB of values, ${seconds.toFixed(1)} s after the command: ${(megabytes / seconds).toFixed(0)} MB/s`)
  context.diagnostic(`${(megabytes / ((processorUs(target.process) - startUs) / 1e6)).toFixed(0)} MB per CPU second of the mirror's node`)

  assert.deepEqual(await digestOf(target.bootstrap, 'bulk', 0), await digestOf(kafka.bootstrap, 'bulk', 0))
  await admin.until('running')
})
