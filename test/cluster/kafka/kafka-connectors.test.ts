// SPDX-License-Identifier: Apache-2.0
// A node that is bridged to a Kafka cluster in both directions. The cluster is another node with its listener for Kafka clients.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { connectAsync, type IPublishPacket, type MqttClient } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { startKafkaNode } from './kafka-nodes.ts'

const withoutKcat = spawnSync('kcat', ['-V']).error !== undefined && 'there is no kcat command here'
const DEVICES = 8
const ROUND = 200

test('connectors to and from Kafka', { skip: withoutKcat, timeout: 300_000 }, async (context) => {
  const options = { directory: temporaryDirectory(context), settings: [`admin.password=${PASSWORD}`], context }
  let [remote, node] = await Promise.all([startKafkaNode(context), ServerProcess.start(options)])
  const { bootstrap: brokers } = remote
  const { port, httpPort } = node
  const api = await ConnectorApi.login(httpPort)
  const admin = new kafkajs.Kafka({ brokers: [brokers], logLevel: kafkajs.logLevel.NOTHING }).admin()
  await admin.createTopics({ topics: ['readings', 'commands', 'late', 'both'].map((topic) => ({ topic, numPartitions: 3 })) })
  await admin.disconnect()
  const kcat = (words: string, input?: string): string => {
    const { status, stdout, stderr } = spawnSync('kcat', ['-b', brokers, '-q', ...words.split(' ')], { input, encoding: 'utf8' })
    assert.equal(status, 0, stderr)
    return stdout
  }
  const recordsOf = (topic: string, format: string): string[] =>
    kcat(`-C -e -t ${topic} -X fetch.wait.max.ms=10 -f ${format}\\n`).split('\n').slice(0, -1)
  const received: IPublishPacket[] = []
  const at = (prefix: string): IPublishPacket[] => received.filter(({ topic }) => topic.startsWith(prefix))
  const connect = async (): Promise<MqttClient> => {
    const session = { clientId: 'watcher', clean: false, properties: { sessionExpiryInterval: 600 } }
    const connected = await connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 100, ...session })
    context.after(() => void connected.end(true))
    connected.on('error', () => undefined).on('message', (_topic, _payload, packet) => received.push(packet))
    await connected.subscribeAsync(['in/#', 'both/#'], { qos: 1 })
    return connected
  }
  const client = await connect()
  const start = async (name: string, settings: Readonly<Record<string, unknown>>): Promise<void> => {
    await api.set(name, { brokers, ...settings })
    await api.until(name, ({ state }) => state === 'running')
  }
  await start('out', { type: 'kafka', filter: 'plant/#', topic: 'readings', headers: { device: '${topic.1}' }, compression: 'gzip' })

  await context.test('a record has the properties of its message, and the partition that Java would choose', async () => {
    const properties = { contentType: 'text/plain', userProperties: { unit: ['K', 'C'], 'mqtt.topic': 'forged' } }
    await client.publishAsync('plant/big', randomBytes(1_200_000), { qos: 1 })
    for (let device = 0; device < DEVICES; device++) await client.publishAsync(`plant/${device}`, 'first', { qos: 1, properties })
    await api.until('out', ({ written, deadLetters }) => written >= DEVICES && deadLetters === 1)
    const headers = recordsOf('readings', '%k|%s|%h').find((line) => line.startsWith('plant/1|first|'))
    assert.match(
      headers ?? '',
      /\|unit=K,unit=C,.*device=1,robustmq-id=\w+-\d+-\d+,mqtt.topic=plant\/1,mqtt.qos=1,mqtt.content_type=text\/plain$/,
    )
    assert.doesNotMatch(headers ?? '', /forged/)
    kcat('-P -t late -K: -X partitioner=murmur2', Array.from({ length: DEVICES }, (_, device) => `plant/${device}:old\n`).join(''))
    assert.deepEqual(recordsOf('readings', '%k|%p').sort(), recordsOf('late', '%k|%p').sort())
  })

  await context.test('records of every codec are ingested, and a key stays within one topic level', async () => {
    const codecs = ['gzip', 'lz4', 'none', 'snappy', 'zstd']
    for (const codec of codecs) kcat(`-P -t commands -K: -z ${codec} -H kafka.key=forged -H by=kcat`, `${codec}:${'on '.repeat(100)}\n`)
    kcat('-P -t commands -K:', 'a/b:on\n')
    await start('in', { type: 'kafka-source', filter: 'commands', topic: 'in/codec/${properties.kafka.key}' })
    await api.until('in', ({ written, deadLetters }) => written === codecs.length && deadLetters === 1)
    await until(() => at('in/codec/').length === codecs.length)
    assert.deepEqual(
      at('in/codec/')
        .map(({ topic, payload, properties }) => `${topic} ${payload.length} ${properties?.userProperties?.['by']}`)
        .sort(),
      codecs.map((codec) => `in/codec/${codec} 300 kcat`),
    )
    await api.remove('in')
  })

  await context.test('a source that starts at the end misses no record produced while it is stopped', async () => {
    const settings = { type: 'kafka-source', filter: 'late', group: 'late', start: 'latest', topic: 'in/late' }
    await start('late', settings)
    await api.remove('late')
    kcat('-P -t late', 'new\n')
    await start('later', settings)
    await api.until('later', ({ written }) => written > 0)
    await until(() => at('in/late').length > 0)
    assert.deepEqual(
      at('in/late').map(({ payload }) => String(payload)),
      ['new'],
    )
    await api.remove('later')
  })

  await context.test('no message loops', async () => {
    await start('there', { type: 'kafka', filter: 'both/#', topic: 'both', key: 'one' })
    await start('back', { type: 'kafka-source', filter: 'both', original_topic: true })
    // Each message would arrive after any echo of the previous one.
    for (const round of [1, 2]) {
      await client.publishAsync('both/here', `here ${round}`, { qos: 1 })
      await api.until('there', () => recordsOf('both', '%s').includes(`here ${round}`))
      kcat('-P -t both -k one -X partitioner=murmur2 -H mqtt.topic=both/there', `there ${round}\n`)
      await until(() => at('both/there').length === round)
    }
    assert.deepEqual(
      at('both/').map(({ payload }) => String(payload)),
      ['here 1', 'there 1', 'here 2', 'there 2'],
    )
    assert.deepEqual(recordsOf('both', '%s'), ['here 1', 'there 1', 'here 2', 'there 2'])
    for (const name of ['there', 'back']) await api.remove(name)
  })

  await context.test('nothing is missing, and keys keep their order, when the cluster is down and the node is killed', async () => {
    await start('echo', { type: 'kafka-source', filter: 'readings', hops_max: 2, topic: 'in/${topic}', original_topic: true })
    await api.set('out', { type: 'kafka', brokers, filter: 'plant/#', topic: 'readings', headers: { 'robustmq-via': 'elsewhere' } })
    await api.until('out', ({ state }) => state === 'running')
    let sent = 0
    const publish = (): Promise<unknown> =>
      Promise.all(Array.from({ length: ROUND }, () => client.publishAsync(`plant/${sent % DEVICES}`, String(sent++), { qos: 1 })))
    await publish()
    await remote.process.kill()
    await publish()
    for (const name of ['out', 'echo']) await api.until(name, ({ state }) => state === 'retrying')
    await node.kill()
    remote = await remote.again()
    node = await ServerProcess.start({ ...options, ports: { port, httpPort } })
    await publish()
    const echoed = (): number[] => [...new Set(at('in/plant/').map(({ payload }) => Number(payload)))].filter(Number.isInteger)
    await until(() => echoed().length === sent)
    for (let device = 0; device < DEVICES; device++) {
      const own = echoed().filter((number) => number % DEVICES === device)
      assert.deepEqual(
        own,
        Array.from({ length: sent / DEVICES }, (_, turn) => turn * DEVICES + device),
      )
    }
  })
})
