// SPDX-License-Identifier: Apache-2.0
// Kafka requests and admin routes give the same values on every node, although each log is on only three of four engines.
// The tests build on each other's data.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { must } from '#base/assert'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH, LIST_OFFSETS } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { INIT_PRODUCER_ID, PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_RECORDS } from '../../../src/protocol/kafka/topic/request/delete-records.ts'
import { DESCRIBE_LOG_DIRS } from '../../../src/protocol/kafka/topic/request/describe-cluster.ts'
import { DESCRIBE_PRODUCERS } from '../../../src/protocol/kafka/topic/request/describe-producers.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { Client } from '../../conformance/harness/client.ts'
import { messagesIn, SENT_MS, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { untilMetric } from '../process-figures.ts'
import { freePort, type ServerProcess, type TestScope } from '../server-process.ts'
import { WireClient } from './wire-client.ts'

interface Node {
  readonly process: ServerProcess
  readonly api: ConnectorApi
  readonly wire: WireClient
}

type Row = Readonly<Record<string, unknown>>

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
const CONFIG = `
topic = [{ filter = "camera/#", model = "independent" }]
kafka.topic = [{ name = "telemetry", filter = "plant/+" }]
`
const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=2', 'engine.retention.check_interval=1s']
const PARTITIONS = [0, 1]
const PLANTS = Array.from({ length: 8 }, (_, at) => `plant/${at}`)
const [LATEST, EARLIEST, NEWEST] = [-1, -2, -3]

let cluster: MetaCluster
/** Nodes 1 to 4, which are engines and brokers, then the broker-only node. */
let nodes: readonly Node[]
let first: Node
let broker: Node
let apis: readonly ConnectorApi[]
let producer: number

before(async () => {
  const ports = await Promise.all(Array.from({ length: 5 }, () => freePort()))
  const settingsOf = (node: number): readonly string[] => [`kafka.port=${ports[node - 1]}`]
  const layout = { founders: ['meta,engine,broker'], joiners: ['engine,broker', 'engine,broker', 'engine,broker'] }
  cluster = await MetaCluster.startLayout(scope, layout, { settings: SETTINGS, config: CONFIG, settingsOf })
  const brokerOnly = await cluster.spawnBroker('broker', { settings: [...SETTINGS, ...settingsOf(5)], config: CONFIG })
  await brokerOnly.untilReady()
  const open = async (process: ServerProcess, at: number): Promise<Node> => ({
    process,
    api: await ConnectorApi.login(process.httpPort),
    wire: await WireClient.connect(scope, must(ports[at], 'each node has a port')),
  })
  nodes = await Promise.all([...cluster.nodes.map((node) => cluster.process(node)), brokerOnly].map(open))
  first = must(nodes[0], 'there are nodes')
  broker = must(nodes.at(-1), 'there are nodes')
  apis = nodes.map(({ api }) => api)
})

after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

const rows = async (api: ConnectorApi, path: string): Promise<readonly Row[]> => ((await api.ask('GET', path)) as { data: Row[] }).data

const column = async (api: ConnectorApi, path: string, field: string): Promise<unknown[]> =>
  (await rows(api, path)).map((row) => row[field])

/** Produces message number `sequence`, whose timestamp rises with it. Resolves with the error and the offset. */
async function produce({ wire }: Node, index: number, sequence: number): Promise<unknown> {
  const records = sentBatch([{ value: `${index}.${sequence}`, timeMs: SENT_MS + 10 * sequence }], { producer, sequence })
  const { topics } = await wire.call(PRODUCE, {
    acks: -1,
    timeoutMs: 60_000,
    topics: [{ name: 'orders', partitions: [{ index, records }] }],
  })
  return topics[0]?.partitions.flatMap(({ error, baseOffset }) => [error, baseOffset])
}

async function fetchFrom({ wire }: Node, name: string, offsets: readonly number[]) {
  const partitions = offsets.map((offset, index) => ({ index, offset, bytesMax: 1 << 20 }))
  const { topics } = await wire.call(FETCH, { waitMsMax: 60_000, bytesMin: 1, bytesMax: 1 << 24, topics: [{ name, partitions }] }, 12)
  return must(topics[0], 'the topic is answered').partitions.map(({ error, highWatermark, records }) => ({
    error,
    end: highWatermark,
    values: messagesIn(records).map(({ value }) => value),
  }))
}

async function offsetsAt({ wire }: Node, name: string, timeMs: number): Promise<readonly number[]> {
  const { topics } = await wire.call(LIST_OFFSETS, { topics: [{ name, partitions: PARTITIONS.map((index) => ({ index, timeMs })) }] })
  return must(topics[0], 'the topic is answered').partitions.map(({ offset }) => offset)
}

const publish = ({ api }: Node, topic: string, payload = topic) => api.ask('POST', '/publish', { topic, payload, qos: 1 })

/** The nodes that store each partition of 'orders', in ascending order. */
async function hosts(): Promise<readonly (readonly number[])[]> {
  const logs = (await rows(broker.api, '/logs')).filter(({ topic }) => topic === 'orders')
  return PARTITIONS.map((index) => logs.flatMap(({ partition, node }) => (partition === index ? Number(node) : [])).sort())
}

const placesAt = async ({ wire }: Node) =>
  must((await wire.call(METADATA, { topics: [{ name: 'orders' }] })).topics[0], 'the topic is answered').partitions

/** The broker-only node asks the leaders, so it must pass at once. Followers may lag. */
async function onEveryNode(check: (node: Node) => Promise<unknown>): Promise<void> {
  await check(broker)
  for (const node of nodes) await eventually(() => check(node))
}

test('an idempotent producer continues on any node, where its retries are deduplicated', async () => {
  await broker.wire.call(CREATE_TOPICS, { topics: [{ name: 'orders', partitionCount: 2 }] })
  ;({ producer } = await broker.wire.call(INIT_PRODUCER_ID, { transactionalId: null, transactionTimeoutMs: 0 }))
  for (const index of PARTITIONS) await eventually(async () => assert.deepEqual(await produce(broker, index, 0), [0, 0]))
  await cluster.mustCtl('wait')
  for (const [at, node] of nodes.entries())
    for (const index of PARTITIONS) {
      assert.deepEqual(await produce(node, index, at), [0, at])
      assert.deepEqual(await produce(node, index, at + 1), [0, at + 1])
      assert.deepEqual(await produce(node, index, at + 9), [KAFKA_ERROR.outOfOrderSequenceNumber, -1])
    }
  await onEveryNode(async ({ wire }) => {
    const { topics } = await wire.call(DESCRIBE_PRODUCERS, { topics: [{ name: 'orders', partitions: PARTITIONS }] })
    const described = topics[0]?.partitions.flatMap(({ producers }) => producers.flatMap(({ id, lastSequence }) => [id, lastSequence]))
    assert.deepEqual(described, [producer, 5, producer, 5])
  })
})

test('every node names the leaders and the three hosts of the partitions', async () => {
  await eventually(async () => {
    const expected = await hosts()
    assert.equal(expected.flat().length, 3 * PARTITIONS.length)
    const leaders = await column(first.api, '/kafka/topics/orders/partitions', 'leader')
    for (const [at, node] of nodes.entries()) {
      const places = (await placesAt(node)).map(({ leader, replicas, inSync }) => [leader, replicas.toSorted(), inSync.toSorted()])
      assert.deepEqual(
        places,
        expected.map((replicas, index) => [leaders[index], replicas, replicas]),
      )
      const { directories } = await node.wire.call(DESCRIBE_LOG_DIRS, { topics: [{ name: 'orders', partitions: PARTITIONS }] })
      const local = directories[0]?.topics.flatMap(({ partitions }) => partitions.map(({ index }) => index))
      assert.deepEqual(
        local,
        PARTITIONS.filter((index) => expected[index]?.includes(at + 1)),
      )
      const partitions = await rows(node.api, '/kafka/topics/orders/partitions')
      const shown = partitions.map(({ leader, replicas, endOffset, bytes }) => [
        leader,
        (replicas as number[]).sort(),
        endOffset,
        Number(bytes) > 0,
      ])
      assert.deepEqual(
        shown,
        expected.map((replicas, index) => [leaders[index], replicas, 6, true]),
      )
    }
  })
})

test('every node lists offsets and serves fetches', async () => {
  for (const node of nodes) {
    for (const [timeMs, offset] of [
      [LATEST, 6],
      [EARLIEST, 0],
      [NEWEST, 5],
      [SENT_MS + 11, 2],
      [SENT_MS + 51, -1],
    ] as const)
      assert.deepEqual(await offsetsAt(node, 'orders', timeMs), [offset, offset])
    assert.deepEqual(await fetchFrom(node, 'orders', [3, 5]), [
      { error: 0, end: 6, values: ['0.3', '0.4', '0.5'] },
      { error: 0, end: 6, values: ['1.5'] },
    ])
    assert.equal((await fetchFrom(node, 'orders', [7]))[0]?.error, KAFKA_ERROR.offsetOutOfRange)
  }
})

test('a long poll ends with a message that is produced on another node', async () => {
  const polling = nodes.slice(1)
  const polls = polling.map((node) => fetchFrom(node, 'orders', [6]))
  for (const { process } of polling) await untilMetric(process, 'robustmq_kafka_fetches_waiting', (count) => count === 1)
  await produce(first, 0, 6)
  for (const poll of polls) assert.deepEqual(await poll, [{ error: 0, end: 7, values: ['0.6'] }])
})

test('records deleted through one node are out of range on all, and no longer count as lag', async () => {
  await broker.api.ask('POST', '/kafka/groups/billing/reset', { topic: 'orders', to: 'earliest' })
  for (const [at, { wire }] of nodes.entries()) {
    const offset = at + 1
    const { topics } = await wire.call(DELETE_RECORDS, {
      topics: [{ name: 'orders', partitions: PARTITIONS.map((index) => ({ index, offset })) }],
    })
    assert.deepEqual(
      topics[0]?.partitions,
      PARTITIONS.map((index) => ({ index, firstOffset: offset, error: 0 })),
    )
    await onEveryNode(async (node) => {
      for (const { error } of await fetchFrom(node, 'orders', [at, at])) assert.equal(error, KAFKA_ERROR.offsetOutOfRange)
      assert.deepEqual(await offsetsAt(node, 'orders', EARLIEST), [offset, offset])
    })
    for (const api of apis) assert.deepEqual(await column(api, '/kafka/groups', 'lag'), [13 - 2 * offset])
  }
})

test('browsing, searches, backlogs and the diagnosis include a message that was published on another node', async () => {
  const offline = await Client.open(broker.process.port)
  await offline.connect({ clientId: 'offline', cleanStart: false, properties: [['sessionExpiry', 3600]] })
  await offline.subscribe('plant/#', 1)
  await offline.disconnect()
  for (const api of apis) await eventually(async () => assert.match(JSON.stringify(await api.ask('GET', '/stats')), /"sessions":1,/))
  for (const [at, topic] of PLANTS.entries()) {
    const checks: readonly ((node: Node) => Promise<void>)[] = [
      async ({ api }) => assert.deepEqual(await column(api, `/messages?topic=${topic}`, 'payload'), [topic]),
      async ({ api }) => assert.deepEqual(await column(api, `/messages?topic=${topic}&order=oldest`, 'payload'), [topic]),
      async ({ api }) =>
        assert.equal(((await api.ask('GET', '/sessions/offline')) as { waiting: { messages: number } }).waiting.messages, at + 1),
      async ({ api }) =>
        assert.match(JSON.stringify(await api.ask('GET', `/diagnosis?clientId=offline&topic=${topic}&seconds=0`)), /"code":"published"/),
    ]
    await publish(first, topic)
    // One check per message, because each would bring the node up to date for the next.
    await onEveryNode(must(checks[at % checks.length], 'below the length'))
  }
})

test('a view ends after its last message on every node', async () => {
  for (const topic of PLANTS) await publish(first, `${topic}/ignored`)
  for (const node of nodes) {
    const ends = await offsetsAt(node, 'telemetry', LATEST)
    const fetched = await fetchFrom(node, 'telemetry', [0, 0])
    assert.deepEqual(fetched.flatMap(({ values }) => values).sort(), PLANTS)
    assert.deepEqual(
      fetched.map(({ end, values }) => [end, values.length]),
      ends.map((end) => [end, end]),
    )
    assert.deepEqual(await column(node.api, '/kafka/topics/telemetry/partitions', 'endOffset'), ends)
    assert.deepEqual(await offsetsAt(node, 'telemetry', 0), [0, 0])
  }
})

test('a sink gets the messages of all logs, and every node lists its dead letters', async () => {
  const delivered: string[] = []
  const sink = createServer(
    (request, response) =>
      void text(request).then((body) => {
        const isRefused = body.includes('plant/0')
        if (!isRefused) delivered.push(body)
        response.writeHead(isRefused ? 400 : 204).end()
      }),
  )
  scope.after(() => void sink.close())
  await once(sink.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(sink.address() as AddressInfo).port}/`
  await broker.api.set('hook', { type: 'http', filter: 'plant/+', start: 'earliest', url })
  await broker.api.until('hook', ({ written, deadLetters }) => written === PLANTS.length - 1 && deadLetters === 1, 60_000)
  assert.deepEqual(new Set(delivered.join().match(/plant\/\d/g)), new Set(PLANTS.slice(1)))
  for (const api of apis)
    assert.deepEqual(
      (await api.deadLetters('hook')).map(({ topic }) => topic),
      ['plant/0'],
    )
  await broker.api.remove('hook')
})

test('the topic list is complete although each page comes from another node', async () => {
  await publish(broker, 'camera/1')
  await onEveryNode(async ({ api }) => assert.deepEqual(await column(api, '/topics?filter=camera/1', 'model'), ['independent']))
  const listed: unknown[] = []
  for (let page = 0, query = ''; ; page++) {
    const api = must(apis[page % apis.length], 'below the length')
    const { data, meta } = (await api.ask('GET', `/topics?limit=3${query}`)) as { data: { topic: string }[]; meta: { next?: string } }
    listed.push(...data.map(({ topic }) => topic))
    if (meta.next === undefined) break
    query = `&after=${meta.next}`
  }
  assert.deepEqual(listed.sort(), ['camera/1', 'orders', 'orders', ...PLANTS.flatMap((topic) => [topic, `${topic}/ignored`])])
  for (const api of apis) {
    assert.deepEqual(await column(api, '/topics?filter=orders', 'lastOffset'), [6, 5])
    assert.deepEqual((await column(api, '/topics?filter=plant/%2B', 'topic')).sort(), PLANTS)
  }
})

test('every node measures and deletes topics', async () => {
  for (const [at, topic] of [...PLANTS, 'camera/1'].entries()) {
    const path = `/topics/${encodeURIComponent(topic)}`
    for (const api of apis)
      assert.deepEqual(
        (await column(api, path, 'stored')).map((size) => (size as { messages: number }).messages),
        [1],
      )
    const deleting = must(apis[at % apis.length], 'below the length')
    await deleting.ask('DELETE', path)
    await assert.rejects(deleting.ask('DELETE', path), /404/)
    for (const api of apis) await eventually(() => assert.rejects(api.ask('GET', path), /404/))
    // Followers keep the records until the next retained mark, which takes up to a minute.
    await eventually(async () => assert.deepEqual(await rows(broker.api, `/messages?topic=${topic}`), []))
  }
  for (const api of apis) await assert.rejects(api.ask('DELETE', '/topics/orders'), /409/)
})

test('a long poll on the broker-only node survives the loss of a host', async () => {
  // The first replica is the leader. Node 1 has the only copy of the metadata.
  const lost = must(
    (await placesAt(broker))[0]?.replicas.find((node) => node !== 1),
    'a partition has three hosts',
  )
  const poll = fetchFrom(broker, 'orders', [7])
  await untilMetric(broker.process, 'robustmq_kafka_fetches_waiting', (count) => count === 1)
  await cluster.process(lost).kill()
  await eventually(async () => assert.deepEqual(await produce(first, 0, 7), [0, 7]))
  assert.deepEqual(await poll, [{ error: 0, end: 8, values: ['0.7'] }])
  await eventually(async () => assert.deepEqual((await placesAt(broker))[0]?.offline, [lost]))
  assert.deepEqual(await column(broker.api, '/topics?filter=%2B', 'lastOffset'), [7, 5])
})
