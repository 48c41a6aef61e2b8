// SPDX-License-Identifier: Apache-2.0
// The Kafka source and sink against three Apache Kafka brokers, with SASL and TLS. librdkafka says what the topics contain.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import kafkajs, { type Producer } from 'kafkajs'
import { connectAsync, type IPublishPacket } from 'mqtt'
import { groupBy } from '#base/collection/group-by'
import { CLUSTER_SETTINGS, remoteClusterOf } from '../../../src/connector/sink/kafka/cluster-settings.ts'
import { KafkaClient } from '../../../src/protocol/kafka/client/kafka-client.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { withoutJava } from '../java.ts'
import { clientPorts } from '../kafka/client-ports.ts'
import { runKcat } from '../kafka/kcat.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { ApacheKafka } from './apache-kafka.ts'

const MECHANISMS = ['plain', 'scram-sha-256', 'scram-sha-512']
/** Short, so that every connection of the test must re-authenticate. */
const SASL_SESSION_MS = 8_000
const KEYS = 8
const ROUND = 400

const numbersFrom = (first: number, count: number): number[] => Array.from({ length: count }, (_, at) => first + at)
const keyedLines = (numbers: readonly number[]): string => numbers.map((number) => `k${number % KEYS}:${number}\n`).join('')
/** Groups lines by their first word, and keeps their order. */
const byFirstWord = (lines: Iterable<string>): Record<string, string[]> =>
  Object.fromEntries(groupBy(lines, (line) => line.split(' ')[0] ?? ''))

test('connectors to and from Apache Kafka', { skip: withoutJava, timeout: 600_000 }, async (context) => {
  const [kafka, node] = await Promise.all([
    ApacheKafka.start(context, {
      nodes: 3,
      tls: true,
      users: { ann: 'secret', bob: 'secret' },
      settings: {
        'connections.max.reauth.ms': SASL_SESSION_MS,
        'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'super.users': 'User:ANONYMOUS;User:ann',
        'group.initial.rebalance.delay.ms': 0,
        'log.cleaner.backoff.ms': 200,
        'min.insync.replicas': 2,
      },
    }),
    ServerProcess.start({ context, directory: temporaryDirectory(context), settings: [`admin.password=${PASSWORD}`] }),
  ])
  const api = await ConnectorApi.login(node.httpPort)
  const ca = readFileSync(kafka.authority?.cert ?? '', 'utf8')
  const connection = { brokers: kafka.secureBootstrap, ca, username: 'ann', password: 'secret', mechanism: 'scram-sha-512' }
  const startSource = (name: string, topic: string, settings: object = {}): Promise<void> =>
    api.set(name, { type: 'kafka-source', filter: topic, group: name, topic: `in/${name}`, ...connection, ...settings })
  const startSink = (name: string, topic: string, settings: object = {}): Promise<void> =>
    api.set(name, { type: 'kafka', filter: `out/${name}/#`, topic, key: '${topic.2}', ...connection, ...settings })

  const library = new kafkajs.Kafka({ brokers: kafka.bootstrap.split(','), logLevel: kafkajs.logLevel.NOTHING, retry: { retries: 10 } })
  const admin = library.admin()
  context.after(() => admin.disconnect())
  const kcat = (words: string, input?: string): Promise<string[]> => runKcat(kafka.bootstrap, words, input)
  const read = async (topic: string, format: string): Promise<string[]> =>
    (await kcat(`-C -e -q -t ${topic} -X isolation.level=read_committed -f ${format}\\n`)).map((line) => line.replaceAll('|', ' '))
  const produce = (topic: string, lines: string, options = '-z none'): Promise<unknown> =>
    kcat(`-P -t ${topic} -K: -X partitioner=murmur2 -X enable.idempotence=true ${options}`, lines)
  const createTopic = async (topic: string, numPartitions: number, settings: Record<string, string> = {}): Promise<void> => {
    const configEntries = Object.entries(settings).map(([name, value]) => ({ name, value }))
    await admin.createTopics({ waitForLeaders: false, topics: [{ topic, numPartitions, configEntries }] })
    for (const broker of kafka.bootstrap.split(','))
      await until(async () => (await runKcat(broker, '-L')).some((line) => line.includes(`"${topic}" with ${numPartitions} partitions`)))
  }

  const mqtt = await connectAsync(`mqtt://127.0.0.1:${node.port}`, { protocolVersion: 5 })
  context.after(() => void mqtt.end(true))
  const packets: IPublishPacket[] = []
  await mqtt.on('message', (_topic, _payload, packet) => packets.push(packet)).subscribeAsync('in/#', { qos: 1 })
  /** What a source has published, as lines of partition, offset, timestamp, key and value. */
  const publishedBy = (name: string): string[] =>
    packets
      .filter(({ topic }) => topic === `in/${name}`)
      .map(({ payload, properties }) => {
        const origin = ['partition', 'offset', 'timestamp', 'key'].map((field) => properties?.userProperties?.[`kafka.${field}`])
        return [...origin, payload].join(' ')
      })
  const recordsOf = (topic: string): Promise<string[]> => read(topic, '%p|%o|%T|%k|%s')
  const assertCopied = async (name: string, records: readonly string[], published = (): Iterable<string> => publishedBy(name)) => {
    await eventually(() => assert.deepEqual(byFirstWord(published()), byFirstWord(records)))
    await api.until(name, ({ state, lag }) => state === 'running' && lag?.records === 0)
  }
  const publish = (name: string, numbers: readonly number[]): Promise<unknown> =>
    Promise.all(numbers.map((number) => mqtt.publishAsync(`out/${name}/k${number % KEYS}`, String(number), { qos: 1 })))

  await context.test('the source reads every codec, with each SASL mechanism', async () => {
    await createTopic('codecs', 3)
    for (const [turn, codec] of ['none', 'gzip', 'snappy', 'lz4', 'zstd'].entries())
      await produce('codecs', keyedLines(numbersFrom(turn * ROUND, ROUND)), `-z ${codec}`)
    const records = await recordsOf('codecs')
    assert.equal(records.length, 5 * ROUND)
    for (const mechanism of MECHANISMS) await startSource(mechanism, 'codecs', { mechanism })
    for (const mechanism of MECHANISMS) {
      await assertCopied(mechanism, records)
      await api.remove(mechanism)
    }
  })

  await context.test('the sink creates a topic, partitions like Java, and dead-letters a record that is too large', async () => {
    await createTopic('sunk', 3)
    await startSink('sunk', 'sunk', { compression: 'gzip' })
    await startSink('created', 'created', { filter: 'out/sunk/k0', mechanism: 'plain' })
    for (const name of ['sunk', 'created']) await api.until(name, ({ state }) => state === 'running')
    await mqtt.publishAsync('out/sunk/large', randomBytes(1_200_000), { qos: 1 })
    await publish('sunk', numbersFrom(0, 5 * ROUND))
    await api.until('sunk', ({ written, deadLetters }) => written === 5 * ROUND && deadLetters === 1)
    await api.until('created', ({ written }) => written === (5 * ROUND) / KEYS)
    const expected = byFirstWord(await read('codecs', '%k|%p|%s'))
    assert.deepEqual(byFirstWord(await read('sunk', '%k|%p|%s')), expected)
    assert.deepEqual(
      await read('created', '%s'),
      expected['k0']?.map((line) => line.split(' ')[2]),
    )
    for (const name of ['sunk', 'created']) await api.remove(name)
  })

  await context.test('wrong credentials, an untrusted certificate and a missing permission block, and name the cause', async () => {
    for (const [name, settings, cause] of [
      ['plain', { password: 'wrong', mechanism: 'plain' }, /SASL_AUTHENTICATION_FAILED/],
      ['scram', { password: 'wrong' }, /SASL_AUTHENTICATION_FAILED/],
      ['untrusted', { ca: undefined, tls: true }, /certificate was rejected/],
      ['misnamed', { server_name: 'other.test' }, /set server_name/],
      ['denied', { username: 'bob' }, /TOPIC_AUTHORIZATION_FAILED/],
    ] as const) {
      await startSource(`from-${name}`, 'codecs', settings)
      await startSink(`to-${name}`, 'codecs', settings)
      await api.until(`to-${name}`, ({ state }) => state !== 'starting')
      await publish(`to-${name}`, [0])
      for (const connector of [`from-${name}`, `to-${name}`]) {
        const { lastError } = await api.until(connector, ({ state }) => state === 'blocked', 60_000)
        assert.match(lastError?.message ?? '', cause, connector)
        await api.remove(connector)
      }
    }
  })

  await context.test('a connection outlives its SASL session', async (at) => {
    const ports = clientPorts()
    const connect = at.mock.method(ports.sources, 'socket')
    const client = new KafkaClient(ports, remoteClusterOf(CLUSTER_SETTINGS.parse(connection), 'test'))
    at.after(() => client.close())
    await client.metadata([])
    const expiredAtMs = ports.clock.monotonic() + 1.5 * SASL_SESSION_MS
    await until(async () => (await client.metadata([])) && ports.clock.monotonic() > expiredAtMs, { intervalMs: 200 })
    assert.equal(connect.mock.callCount(), 1)
  })

  await context.test('the source skips aborted transactions, and waits for an open one', async (at) => {
    await createTopic('transactions', 1)
    const producers = ['outer', 'inner', 'open'].map((transactionalId) =>
      library.producer({ transactionalId, createPartitioner: kafkajs.Partitioners.DefaultPartitioner }),
    )
    at.after(() => Promise.all(producers.map((producer) => producer.disconnect())))
    for (const producer of producers) await producer.connect()
    const [outer, inner, open] = producers as [Producer, Producer, Producer]
    const begin = async (producer: Producer, value: string) => {
      const transaction = await producer.transaction()
      // The first key is that of an abort marker.
      for (const key of value === 'aborted' ? [Buffer.alloc(4), 'k'] : ['k'])
        await transaction.send({ topic: 'transactions', messages: [{ key, value }] })
      return transaction
    }
    const enclosing = await begin(outer, 'aborted')
    await (await begin(inner, 'aborted')).abort()
    await (await begin(inner, 'first')).commit()
    await enclosing.abort()
    const pending = await begin(open, 'second')
    await (await begin(outer, 'third')).commit()
    await (await begin(inner, 'aborted')).abort()
    const values = (): unknown[] => publishedBy('transactions').map((line) => line.split(' ').at(-1))

    await startSource('transactions', 'transactions')
    await until(() => values().length > 0)
    await api.until('transactions', ({ lag }) => lag?.records === 6)
    assert.deepEqual(values(), ['first'])
    await pending.commit()
    await eventually(() => assert.deepEqual(values(), ['first', 'second', 'third']))
    await assertCopied('transactions', await recordsOf('transactions'))
    await api.remove('transactions')
  })

  await context.test('the source reads a compacted topic with its gaps and tombstones', async () => {
    await createTopic('compacted', 1, { 'cleanup.policy': 'compact', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' })
    for (const round of [0, 1, 2])
      await produce('compacted', `unique${round}:kept\n${keyedLines(numbersFrom(round * ROUND, ROUND))}`, '-z lz4')
    await produce('compacted', 'k0:\n', '-Z')
    // The cleaner leaves the active segment alone, and only a new record rolls it.
    let rolls = 0
    const records = await until(async () => {
      await produce('compacted', `roll${rolls++}:kept\n`)
      const remaining = await recordsOf('compacted')
      return remaining.length === 3 + KEYS + rolls && remaining
    })
    await startSource('compacted', 'compacted')
    await assertCopied('compacted', records)
    await api.remove('compacted')
  })

  await context.test('the source shares its group with a kafkajs member, whichever leads, as in a rolling upgrade', async (at) => {
    await createTopic('shared', 2)
    const consumer = library.consumer({ groupId: 'shared', heartbeatInterval: 500, maxWaitTimeInMs: 200 })
    at.after(() => consumer.disconnect())
    const taken: string[] = []
    let assignment: { readonly isLeader: boolean; readonly partitions: number } | undefined
    consumer.on(consumer.events.GROUP_JOIN, ({ payload: { isLeader, memberAssignment } }) => {
      assignment = { isLeader, partitions: memberAssignment['shared']?.length ?? 0 }
    })
    const join = async (): Promise<void> => {
      await consumer.subscribe({ topic: 'shared', fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => void taken.push(String(message.value)) })
    }
    const assertShared = async (round: number, isLeader: boolean): Promise<void> => {
      await eventually(() => assert.deepEqual(assignment, { isLeader, partitions: 1 }))
      for (const partition of [0, 1]) await produce('shared', `k:${round}-${partition}\n`, `-p ${partition}`)
      await eventually(() => assert.deepEqual([taken.length, publishedBy('shared').length], [round, round]))
    }
    await join()
    await startSource('shared', 'shared')
    await assertShared(1, true)
    await consumer.stop()
    await eventually(async () => {
      const [group] = (await admin.describeGroups(['shared'])).groups
      assert.deepEqual([group?.state, group?.members.length], ['Stable', 1])
    })
    await join()
    await assertShared(2, false)
    assert.deepEqual([...taken, ...publishedBy('shared').map((line) => line.split(' ').at(-1))].sort(), ['1-0', '1-1', '2-0', '2-1'])
    await api.remove('shared')
  })

  await context.test('nothing is missing or out of order when leaders and the coordinator fail', async (at) => {
    for (const topic of ['orders', 'readings']) await createTopic(topic, 6)
    await startSource('orders', 'orders')
    await startSink('readings', 'readings')
    for (const name of ['orders', 'readings']) await api.until(name, ({ state }) => state === 'running')
    const client = new KafkaClient(clientPorts(), remoteClusterOf(CLUSTER_SETTINGS.parse({ brokers: kafka.bootstrap }), 'test'))
    at.after(() => client.close())
    let sent = 0
    const sendRound = async (): Promise<void> => {
      const numbers = numbersFrom(sent, ROUND)
      sent += ROUND
      await Promise.all([produce('orders', keyedLines(numbers)), publish('readings', numbers)])
    }
    const isInSync = (line: string): boolean => !line.includes('isrs:') || /isrs: \d,\d,\d/.test(line)

    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      await until(async () => (await kcat('-L')).every(isInSync), { intervalMs: 500 })
      await sendRound()
      client.forgetCoordinator('orders')
      const { port } = await client.coordinator('orders')
      const victim = kafka.ports.findIndex(({ plain }) => plain === port)
      await Promise.all([sendRound(), kafka.kill(victim, signal)])
      await sendRound()
      await api.until('readings', ({ written }) => written >= sent)
      await until(() => new Set(publishedBy('orders')).size === sent)
      if (signal === 'SIGKILL') await kafka.start(victim)
    }

    // Delivery is at least once, so only the first copy of a record counts.
    await assertCopied('orders', await recordsOf('orders'), () => new Set(publishedBy('orders')))
    const expected = numbersFrom(0, sent).map((number) => `k${number % KEYS} ${number}`)
    assert.deepEqual(byFirstWord(new Set(await read('readings', '%k|%s'))), byFirstWord(expected))
  })
})
