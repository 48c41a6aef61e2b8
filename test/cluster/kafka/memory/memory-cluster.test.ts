// SPDX-License-Identifier: Apache-2.0
// Kafka topics in memory on three nodes: only the home serves a partition, while operators and other protocols reach it from any node.
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { connectAsync } from 'mqtt'
import type { Effect } from '#contract/change/effect'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { connectAmqp, endpointAt, openChannel } from '../../amqp/amqp-nodes.ts'
import { eventually, until } from '../../eventually.ts'
import { KAFKA } from '../../rules/drivers.ts'
import { suiteFixture } from '../../tenants/suite-fixture.ts'
import { EARLIEST, TopicClient } from '../shared/shared-topic.ts'
import { WireClient } from '../wire-client.ts'
import { createInMemory, homeOf, placementOf } from './memory-topic.ts'

const NODES = [1, 2, 3]
const { notLeaderOrFollower, offsetOutOfRange } = KAFKA_ERROR

describe('memory topics on three nodes', () => {
  const started = suiteFixture(
    () => ({ nodes: NODES.length }),
    async (fixture) => void (await eventually(() => fixture.setTenant('acme'))),
  )
  const wireAt = (context: TestContext, node: number): Promise<WireClient> => WireClient.connect(context, started().at(node).ports.kafka)
  const topicAt = async (context: TestContext, node: number, name: string) => new TopicClient(await wireAt(context, node), name)
  const ask = (node: number, method: string, path: string, body?: unknown) => started().at(node).api.ask(method, path, body)

  /** Creates a topic, and makes `home` the home of its partition 0. */
  async function hostedAt(context: TestContext, home: number, name: string, partitions = 1): Promise<TopicClient> {
    const topic = await createInMemory(await wireAt(context, home), name, partitions)
    await topic.offsetAt(0, EARLIEST)
    for (const node of NODES) {
      const wire = await wireAt(context, node)
      await eventually(async () => assert.equal(await homeOf(wire, name, 0), home))
    }
    return topic
  }

  /** Collects 'partition@offset:payload'. */
  async function subscribe(context: TestContext, node: number, filter: string, login = {}): Promise<readonly string[]> {
    const client = await connectAsync(`mqtt://127.0.0.1:${started().at(node).process.port}`, { protocolVersion: 5, ...login })
    context.after(() => client.endAsync(true))
    const received: string[] = []
    client.on('message', (_topic, payload, { properties }) => {
      const { 'kafka.partition': partition, 'kafka.offset': offset } = properties?.userProperties ?? {}
      received.push(`${partition}@${offset}:${payload}`)
    })
    await client.subscribeAsync(filter, { qos: 1 })
    return received
  }

  test('Metadata spreads new partitions, and other brokers refuse a partition that has a home', async (context) => {
    const home = await hostedAt(context, 2, 'spread', 4)
    const leaders = await Promise.all([1, 2, 3].map((index) => homeOf(home.wire, 'spread', index)))
    assert.deepEqual(leaders.toSorted(), NODES)
    const { replicas, inSync } = await placementOf(home.wire, 'spread', 0)
    assert.deepEqual([replicas, inSync], [[2], [2]])

    const other = await topicAt(context, 1, 'spread')
    const partitions = [0, 1].map((index) => ({ index, records: sentBatch(['a']) }))
    const { topics } = await other.wire.call(PRODUCE, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 60_000,
      topics: [{ name: 'spread', partitions }],
    })
    assert.deepEqual(
      topics[0]?.partitions.map(({ error }) => error),
      [notLeaderOrFollower, 0],
    )
    assert.deepEqual([(await other.fetch(0, 0)).error, -(await other.deleteBefore(0, 0))], [notLeaderOrFollower, notLeaderOrFollower])
  })

  test('in a wide topic, a broker also claims the nearby partitions that Metadata gives it, and no others', async (context) => {
    const { wire } = await createInMemory(await wireAt(context, 1), 'wide', 300)
    const [first, second] = [await homeOf(wire, 'wide', 0), await homeOf(wire, 'wide', 1)]
    await (await topicAt(context, first, 'wide')).offsetAt(0, EARLIEST)
    const other = await topicAt(context, second, 'wide')
    assert.deepEqual([await other.produce(NODES.length, ['a']), await other.produce(1, ['a'])], [-notLeaderOrFollower, 0])
  })

  test('operators produce, count the lag and reset offsets through any node', async (context) => {
    const home = await hostedAt(context, 3, 'operated')
    await home.produce(0, [{ value: 'old', timeMs: 1000 }])
    for (const node of NODES)
      assert.deepEqual(await ask(node, 'POST', '/kafka/topics/operated/messages', { payload: `by ${node}` }), {
        partition: 0,
        offset: node,
      })
    assert.deepEqual(await home.readAll(0), ['0:old', '1:by 1', '2:by 2', '3:by 3'])
    const { data } = (await ask(1, 'GET', '/kafka/topics/operated/partitions')) as { data: Record<string, unknown>[] }
    assert.deepEqual(
      data.map(({ leader, endOffset }) => [leader, endOffset]),
      [[3, 4]],
    )
    // Twelve groups have coordinators on all nodes.
    for (let group = 0; group < 12; group++) {
      await ask(1, 'POST', `/kafka/groups/g${group}/reset`, { topic: 'operated', to: 'now-1h' })
      assert.equal(((await ask(2, 'GET', `/kafka/groups/g${group}`)) as { lag: number }).lag, 3)
    }
  })

  test('any node exports the records, in pages, and refuses to browse or search them', async (context) => {
    const home = await hostedAt(context, 2, 'exported')
    const values = Array.from({ length: 300 }, (_, at) => String(at).padEnd(10_000, '.'))
    for (let at = 0; at < values.length; at += 50) await home.produce(0, values.slice(at, at + 50))
    for (const node of [1, 2]) {
      const exported: string[] = []
      for (let after: string | undefined = ''; after !== undefined; ) {
        const page = await ask(node, 'GET', `/kafka/export?topic=exported${after && `&after=${after}`}`)
        const { data, meta } = page as { data: { payload: string }[]; meta: { next?: string } }
        assert.ok(data.length < values.length)
        exported.push(...data.map(({ payload }) => payload))
        after = meta.next
      }
      assert.deepEqual(exported, values)
    }
    for (const path of ['/messages?', '/messages?order=newest&', '/series?'])
      await assert.rejects(ask(1, 'GET', `${path}topic=exported`), /'exported' is in memory, so it cannot be browsed or searched/)
  })

  test('MQTT subscribers of all nodes get the records in order, and nothing is stored for them', async (context) => {
    const home = await hostedAt(context, 1, 'live', 2)
    await home.produce(1, ['before'])
    const subscribers = [
      await subscribe(context, 1, 'live'),
      await subscribe(context, 2, '+'),
      await subscribe(context, 3, '$share/g/live'),
    ]
    const values = Array.from({ length: 3000 }, (_, at) => `v${at}`)
    for (let at = 0; at < values.length; at += 100) await home.produce(1, values.slice(at, at + 100))
    for (const received of subscribers)
      await eventually(() =>
        assert.deepEqual(
          received,
          values.map((value, at) => `1@${at + 1}:${value}`),
        ),
      )
    assert.doesNotMatch(JSON.stringify(await ask(2, 'GET', '/topics')), /"live"/)
  })

  test('an AMQP queue and a connector get the records, which are then stored as for any memory topic', async (context) => {
    const home = await hostedAt(context, 1, 'bound')
    const channel = await openChannel(await connectAmqp(endpointAt(started().at(2).ports.amqp)))
    await channel.assertQueue('bound')
    await channel.bindQueue('bound', 'amq.topic', 'bound')
    const queued: string[] = []
    await channel.consume('bound', (message) => void queued.push(`${message?.properties.headers?.['kafka.offset']}:${message?.content}`))
    await home.produce(0, ['a', 'b'])
    await eventually(() => assert.deepEqual(queued, ['0:a', '1:b']))

    const source = await hostedAt(context, 2, 'source')
    const copies = await subscribe(context, 3, 'copies/source')
    await ask(3, 'PUT', '/connectors/copy', { settings: { type: 'republish', filter: 'source', topic: 'copies/source' } })
    await eventually(async () => assert.equal(((await ask(2, 'GET', '/connectors/copy')) as { state: string }).state, 'running'))
    for (const value of ['c', 'd']) await source.produce(0, [value])
    await eventually(() =>
      assert.deepEqual(
        copies.map((text) => text.split(':')[1]),
        ['c', 'd'],
      ),
    )
    assert.doesNotMatch(started().at(2).process.stderr, /do not reach the consumers/)
  })

  test("a tenant's topic is separate from that of the same name in default", async (context) => {
    const login = await started().createUser('acme', 'ann')
    const { wire } = await eventually(() => started().connect(KAFKA, login, 2))
    const [own, other] = [await createInMemory(wire, 'twin', 1), await hostedAt(context, 2, 'twin')]
    const [ofTenant, ofDefault] = [await subscribe(context, 3, 'twin', login), await subscribe(context, 3, 'twin')]
    assert.deepEqual([await own.produce(0, ['acme']), await other.produce(0, ['default'])], [0, 0])
    assert.deepEqual([await own.readAll(0), await other.readAll(0)], [['0:acme'], ['0:default']])
    await eventually(() => assert.deepEqual([ofTenant, ofDefault], [['0@0:acme'], ['0@0:default']]))
  })

  test("the previews of a suspension and of a node's removal count the messages in memory, and a drain says that they stay", async () => {
    await started().setTenant('volatile')
    const { wire } = await eventually(async () => await started().connect(KAFKA, await started().createUser('volatile', 'ann'), 2))
    const suspension = async () => ((await ask(1, 'PUT', '/tenants/volatile/suspend?dryRun=true')) as { effects: Effect[] }).effects
    const removalLosses = async () => {
      const { effects } = (await ask(1, 'DELETE', '/nodes/3?dryRun=true')) as { effects: Effect[] }
      return effects.filter(({ message }) => message.includes('memory queues'))
    }
    assert.deepEqual([await suspension(), await removalLosses()], [[], []])

    await (await createInMemory(wire, 'ticks', 1)).produce(0, ['a', 'b'])
    const queue = { name: 'cache', arguments: { 'x-queue-type': 'classic', 'x-queue-storage': 'memory' } }
    await ask(3, 'POST', '/amqp/queues?tenant=volatile', queue)
    await ask(3, 'POST', '/amqp/queues/cache/messages?tenant=volatile', { payload: 'c' })

    const loss = (what: string, messages: number) => ({ kind: 'data-loss', message: `the ${what} are emptied`, estimate: { messages } })
    assert.deepEqual(await suspension(), [
      loss("memory queues of tenant 'volatile'", 1),
      loss("Kafka memory partitions of tenant 'volatile'", 2),
    ])
    assert.deepEqual(await removalLosses(), [loss('memory queues of node 3', 1)])
    assert.match(JSON.stringify(await ask(1, 'PUT', '/nodes/3/drain')), /memory partitions do not move/)
    await ask(1, 'DELETE', '/nodes/3/drain')
  })

  test('a paused home has no leader until it is fenced, and stops serving when it resumes', async (context) => {
    const [former, next] = [await hostedAt(context, 3, 'paused'), await topicAt(context, 1, 'paused')]
    await former.produce(0, ['lost'])
    const { pid } = started().at(3).process
    process.kill(pid, 'SIGSTOP')
    context.after(() => void process.kill(pid, 'SIGCONT'))
    await eventually(async () => assert.equal((await placementOf(next.wire, 'paused', 0)).error, KAFKA_ERROR.leaderNotAvailable))
    const start = await until(async () => {
      const offset = await next.produce(0, ['new'])
      return offset >= 0 && offset
    })
    assert.deepEqual([(await next.fetch(0, 1)).error, await next.readAll(0)], [offsetOutOfRange, [`${start}:new`]])

    process.kill(pid, 'SIGCONT')
    await eventually(async () => {
      const resumed = await topicAt(context, 3, 'paused')
      const { error } = await resumed.fetch(0, start).catch(() => assert.fail('the fenced broker has closed the connection'))
      assert.equal(error, notLeaderOrFollower)
      assert.equal(await homeOf(resumed.wire, 'paused', 0), 1)
    })
  })

  test('a home that stops hands its partitions over without a gap in their offsets', async (context) => {
    const [former, next] = [await hostedAt(context, 2, 'stopped'), await topicAt(context, 1, 'stopped')]
    await former.produce(0, ['a', 'b'])
    assert.equal(await started().at(2).process.stop(), 0)
    await eventually(async () => assert.equal(await next.produce(0, ['c']), 2))
    assert.deepEqual((await next.fetch(0, 2)).values, ['2:c'])
  })
})
