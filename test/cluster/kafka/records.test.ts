// SPDX-License-Identifier: Apache-2.0
// Messages between real Kafka clients and MQTT clients, in both directions and over a crash.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { connect, connectAsync, type IClientOptions, type IPublishPacket, type MqttClient } from 'mqtt'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH, LIST_OFFSETS, OFFSET_FOR_LEADER_EPOCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { INIT_PRODUCER_ID, PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { codecOf } from '../../../src/protocol/kafka/record/kafka-batch.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { batchesIn, messagesIn, SENT_MS, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { untilMetric } from '../process-figures.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { linesOf, runKcat } from './kcat.ts'
import { WireClient } from './wire-client.ts'

const CODECS = ['gzip', 'snappy', 'lz4', 'zstd'] as const
const EACH = 100
const PADDING = 'and so on '.repeat(20)
const CONFIG = `
[kafka]
topic = [{ name = "telemetry", filter = "sensors/+/temp" }, { name = "silent", filter = "nobody/#" }]
`

const valuesOf = (client: string, codec: string): string[] => Array.from({ length: EACH }, (_, n) => `${client} ${codec} ${n} ${PADDING}`)

const PYTHON_PRODUCER = `
import sys, kafka
for codec in ${JSON.stringify(CODECS)}:
    producer = kafka.KafkaProducer(bootstrap_servers=sys.argv[1], compression_type=codec, acks="all", linger_ms=60000, batch_size=1 << 19, api_version=(2, 5))
    sent = [producer.send("mixed", key=b"k", value=f"python {codec} {n} ${PADDING}".encode(), headers=[("h", b"v")]) for n in range(${EACH})]
    producer.flush()
    for one in sent: one.get()
    producer.close()
`

/** Prints the values of a partition, as each of the two libraries reads them. */
const PYTHON_CONSUMER = `
import sys, itertools, confluent_kafka, kafka
servers, topic, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
consumer = kafka.KafkaConsumer(bootstrap_servers=servers, auto_offset_reset="earliest", api_version=(2, 5))
consumer.assign([kafka.TopicPartition(topic, 0)])
for message in itertools.islice(consumer, count): print(message.value.decode())
consumer = confluent_kafka.Consumer({"bootstrap.servers": servers, "group.id": "unused", "enable.auto.commit": False, "check.crcs": True})
consumer.assign([confluent_kafka.TopicPartition(topic, 0, confluent_kafka.OFFSET_BEGINNING)])
for _ in range(count): print(consumer.poll().value().decode())
`

/** Resolves with the given number of further messages. */
const received = (client: MqttClient, count: number): Promise<IPublishPacket[]> =>
  new Promise((resolve) => {
    const packets: IPublishPacket[] = []
    client.on('message', (_topic, _payload, packet) => packets.push(packet) === count && resolve(packets))
  })

test('Kafka records', async (context) => {
  let node = await startKafkaNode(context, { config: CONFIG })
  let wire = await WireClient.connect(context, node.kafkaPort)
  const kcat = (words: string, input?: string): Promise<string[]> => runKcat(node.bootstrap, words, input)
  const python = (script: string, ...words: string[]): Promise<string[]> =>
    linesOf('/usr/bin/python3', ['-c', script, node.bootstrap, ...words])
  const mqtt = async (options: IClientOptions = {}): Promise<MqttClient> => {
    const client = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { protocolVersion: 5, reconnectPeriod: 0, ...options })
    context.after(() => void client.end(true))
    return client
  }
  const create = (name: string, partitionCount = 1) => wire.call(CREATE_TOPICS, { topics: [{ name, partitionCount }] })
  const produce = async (name: string, records: Buffer, version?: number) =>
    (await wire.call(PRODUCE, { acks: -1, timeoutMs: 120_000, topics: [{ name, partitions: [{ index: 0, records }] }] }, version)).topics[0]
      ?.partitions[0]
  const fetchFrom = async (topic: { name: string; id?: string }, offset: number, version = 12, client = wire) => {
    const request = {
      waitMsMax: 60_000,
      bytesMin: 1,
      bytesMax: 1 << 24,
      topics: [{ ...topic, partitions: [{ index: 0, offset, bytesMax: 1 << 24 }] }],
    }
    return (await client.call(FETCH, request, version)).topics[0]?.partitions[0]
  }
  const offsetAt = async (name: string, timeMs: number, index = 0, version?: number) => {
    const found = (await wire.call(LIST_OFFSETS, { topics: [{ name, partitions: [{ index, timeMs }] }] }, version)).topics[0]?.partitions[0]
    return [found?.error, found?.offset, found?.timeMs]
  }
  const OFFLINE = { clientId: 'away', clean: false, properties: { sessionExpiryInterval: 3600 } }
  const mixed = ['kcat', 'python'].flatMap((client) => CODECS.flatMap((codec) => valuesOf(client, codec)))
  const assertMixed = (packets: readonly IPublishPacket[]): void =>
    assert.deepEqual(
      packets.map(({ payload, qos, retain, properties }) => [payload.toString(), qos, retain, { ...properties?.userProperties }]),
      mixed.map((value, offset) => [value, 1, false, { h: 'v', 'kafka.key': 'k', 'kafka.partition': '0', 'kafka.offset': String(offset) }]),
    )

  await context.test(
    'batches from kcat and Python stay compressed with every codec, and reach both clients and an MQTT subscriber',
    async () => {
      await create('mixed')
      const offline = await mqtt(OFFLINE)
      await offline.subscribeAsync('mixed', { qos: 1 })
      await offline.endAsync()
      const live = await mqtt()
      await live.subscribeAsync('+', { qos: 1 })
      const packets = received(live, mixed.length)
      for (const codec of CODECS) {
        const lines = valuesOf('kcat', codec).map((value) => `k:${value}\n`)
        await kcat(`-P -t mixed -z ${codec} -K : -H h=v -X enable.idempotence=true -X linger.ms=100`, lines.join(''))
      }
      await python(PYTHON_PRODUCER)
      assertMixed(await packets)
      await live.endAsync()
      const codecs = [...batchesIn((await fetchFrom({ name: 'mixed' }, 0))?.records ?? null)].map(codecOf)
      assert.deepEqual(
        codecs.filter((codec, at) => codec !== codecs[at - 1]),
        [1, 2, 3, 4, 1, 2, 3, 4],
      )
      assert.deepEqual(await kcat('-C -t mixed -e'), mixed)
      assert.deepEqual(await python(PYTHON_CONSUMER, 'mixed', String(mixed.length)), [...mixed, ...mixed])
    },
  )

  await context.test('kafkajs and @platformatic/kafka produce idempotently, and a long poll gets the records', async (inner) => {
    await create('scripts')
    const waiting = fetchFrom({ name: 'scripts' }, 0, 12, await WireClient.connect(inner, node.kafkaPort))
    await untilMetric(node.process, 'robustmq_kafka_fetches_waiting', (count) => count === 1)
    const old = new kafkajs.Kafka({ brokers: [node.bootstrap], logLevel: kafkajs.logLevel.NOTHING, connectionTimeout: 60_000 }).producer({
      idempotent: true,
      createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
    })
    await old.connect()
    await old.send({ topic: 'scripts', messages: [{ value: 'a' }, { value: 'b' }], compression: kafkajs.CompressionTypes.GZIP })
    await old.disconnect()
    const options = { clientId: 'test', bootstrapBrokers: [node.bootstrap], connectTimeout: 60_000, requestTimeout: 60_000 }
    const producer = new Producer({ ...options, idempotent: true, serializers: stringSerializers })
    for (const compression of ['snappy', 'lz4'] as const)
      await producer.send({ messages: [{ topic: 'scripts', value: compression }], compression })
    await producer.close()
    assert.equal(messagesIn((await waiting)?.records ?? null)[0]?.value, 'a')
    const consumer = new Consumer({ ...options, groupId: 'scripts', maxWaitTime: 50, deserializers: stringDeserializers })
    const values: string[] = []
    for await (const { value } of await consumer.consume({ topics: ['scripts'], mode: 'earliest' })) if (values.push(value) === 4) break
    await consumer.close(true)
    assert.deepEqual(values, ['a', 'b', 'snappy', 'lz4'])
  })

  await context.test('every version of Produce, Fetch and ListOffsets is served', async () => {
    const id = (await create('versions')).topics[0]?.id ?? ''
    for (let version = 3; version <= 11; version++)
      assert.equal((await produce('versions', sentBatch([`v${version}`]), version))?.baseOffset, version - 3)
    for (let version = 4; version <= 17; version++) {
      const found = await fetchFrom({ name: 'versions', id }, 8, version)
      assert.deepEqual([found?.highWatermark, messagesIn(found?.records ?? null).map(({ value }) => value)], [9, ['v11']])
    }
    for (let version = 1; version <= 9; version++) assert.deepEqual(await offsetAt('versions', -1, 0, version), [0, 9, -1])
    const { topics } = await wire.call(OFFSET_FOR_LEADER_EPOCH, {
      topics: [{ name: 'versions', partitions: [{ index: 0, leaderEpoch: 4 }] }],
    })
    assert.deepEqual(topics[0]?.partitions, [{ error: 0, index: 0, leaderEpoch: 4, endOffset: 9 }])
    assert.equal((await fetchFrom({ name: 'versions' }, 10))?.error, KAFKA_ERROR.offsetOutOfRange)
    assert.equal((await fetchFrom({ name: 'nothing' }, 0))?.error, KAFKA_ERROR.unknownTopicOrPartition)
    assert.equal((await fetchFrom({ name: '', id: 'f'.repeat(32) }, 0, 17))?.error, KAFKA_ERROR.unknownTopicId)
  })

  await context.test('a seek by timestamp finds the first message at or after it, even with unordered timestamps', async () => {
    await create('timed', 2)
    for (const times of [[10, 30, 20], [25, 5], [40, 90, 90], [50]])
      await produce('timed', sentBatch(times.map((time) => ({ value: String(time), timeMs: SENT_MS + time }))))
    for (const [time = 0, offset, found = 0] of [
      [0, 0, 10],
      [20, 1, 30],
      [30, 1, 30],
      [31, 5, 40],
      [50, 6, 90],
    ])
      assert.deepEqual(await offsetAt('timed', SENT_MS + time), [0, offset, SENT_MS + found])
    const special = [
      [SENT_MS + 91, -1, -1],
      [-1, 9, -1],
      [-2, 0, -1],
      [-3, 6, SENT_MS + 90],
      [-4, 0, -1],
      [-5, -1, -1],
    ]
    for (const [asked = 0, ...expected] of special) assert.deepEqual(await offsetAt('timed', asked), [0, ...expected])
    assert.deepEqual(
      [await offsetAt('timed', -1, 1), await offsetAt('timed', 0, 1)],
      [
        [0, 0, -1],
        [0, -1, -1],
      ],
    )
    assert.deepEqual(await kcat(`-C -t timed -p 0 -o s@${SENT_MS + 41} -e`), ['90', '90', '50'])
  })

  const readView = async (): Promise<string[]> => (await kcat('-C -t telemetry -e -Z -f %k|%s|%h\\n')).sort()
  const VIEWED = [
    'sensors/1/temp|21.5|unit=C,mqtt.qos=1,mqtt.content_type=text/plain',
    'sensors/1/temp|NULL|mqtt.qos=1,mqtt.retain=1',
    'sensors/2/temp|19|mqtt.qos=0',
  ]

  await context.test('a view returns its MQTT messages up to the end offset, and skips those of other topics', async () => {
    const device = await mqtt()
    const others = (): Promise<unknown> =>
      Promise.all(Array.from({ length: 40 }, (_, n) => device.publishAsync(`sensors/${n}/other`, 'x', { qos: 1 })))
    await others()
    await device.publishAsync('sensors/1/temp', '21.5', {
      qos: 1,
      properties: { userProperties: { unit: 'C' }, contentType: 'text/plain' },
    })
    await device.publishAsync('sensors/2/temp', '19')
    await others()
    await device.publishAsync('sensors/1/temp', '', { qos: 1, retain: true })
    await others()
    assert.deepEqual(await readView(), VIEWED)
    assert.deepEqual([await kcat('-C -t silent -e'), await kcat('-C -t telemetry -o end -e')], [[], []])
    const places = (await kcat('-C -t telemetry -e -f %p,%o,%T\\n')).map((line) => line.split(',').map(Number))
    const [partition = 0, lastOffset = 0] = places.at(-1) ?? []
    const [, firstOffset, firstMs] = places.find(([one]) => one === partition) ?? []
    assert.deepEqual(await offsetAt('telemetry', -1, partition), [0, lastOffset + 1, -1])
    assert.deepEqual(await offsetAt('telemetry', 1, partition), [0, firstOffset, firstMs])
    assert.equal((await offsetAt('telemetry', -3, partition))[2], places.at(-1)?.[2])
    assert.deepEqual(await offsetAt('telemetry', (places.at(-1)?.[2] ?? 0) + 1, partition), [0, -1, -1])
    assert.equal((await produce('telemetry', sentBatch(['a'])))?.error, KAFKA_ERROR.policyViolation)
  })

  await context.test(
    'after kill -9, Kafka consumers and an offline session get every record, and a retried batch is stored once',
    async () => {
      const newProducer = async (): Promise<number> =>
        (await wire.call(INIT_PRODUCER_ID, { transactionalId: null, transactionTimeoutMs: 0 })).producer
      const producer = await newProducer()
      await create('once')
      const batches = [0, 2, 4].map((sequence) => sentBatch(['a', 'b'], { producer, sequence }))
      const sendAll = async (): Promise<unknown[]> =>
        (await Promise.all(batches.map((batch) => produce('once', batch)))).map((one) => one?.baseOffset)
      assert.deepEqual(await sendAll(), [0, 2, 4])
      await node.process.kill()
      node = await node.again()
      wire = await WireClient.connect(context, node.kafkaPort)
      assert.deepEqual(
        [await sendAll(), await offsetAt('once', -1)],
        [
          [0, 2, 4],
          [0, 6, -1],
        ],
      )
      assert.equal((await produce('once', sentBatch(['c'], { producer, sequence: 7 })))?.error, KAFKA_ERROR.outOfOrderSequenceNumber)
      assert.ok((await newProducer()) > producer)
      assert.deepEqual(await kcat('-C -t mixed -e'), mixed)
      assert.deepEqual(await readView(), VIEWED)
      const back = connect(`mqtt://127.0.0.1:${node.process.port}`, { protocolVersion: 5, reconnectPeriod: 0, ...OFFLINE })
      context.after(() => void back.end(true))
      assertMixed(await received(back, mixed.length))
    },
  )
})
