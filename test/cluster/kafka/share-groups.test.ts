// SPDX-License-Identifier: Apache-2.0
// Share groups, request by request: on one node, on three while leaders are killed, and on fully split roles.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { DELETE_GROUPS, LIST_GROUPS } from '../../../src/protocol/kafka/group/message/admin-messages.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { ALTER_CLIENT_QUOTAS } from '../../../src/protocol/kafka/quota/quota-services.ts'
import {
  ALTER_SHARE_GROUP_OFFSETS,
  DELETE_SHARE_GROUP_OFFSETS,
  SHARE_GROUP_DESCRIBE,
  SHARE_GROUP_HEARTBEAT,
} from '../../../src/protocol/kafka/share/share-api.ts'
import { CREATE_PARTITIONS, CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_RECORDS } from '../../../src/protocol/kafka/topic/request/delete-records.ts'
import { DELETE_TOPICS } from '../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { messagesIn, SENT_MS } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { startSplitCluster } from '../nodes/split-cluster.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { startKafkaCluster, startKafkaNode } from './kafka-nodes.ts'
import { configure, prepare, produce, produceTo, startAndLag } from './share-setup.ts'
import { WireClient } from './wire-client.ts'
import { WireProducer } from './wire-producer.ts'
import { ACK, WireShareConsumer } from './wire-share-consumer.ts'

const { gap, accept, release, reject, renew } = ACK
const NOW = { waitMsMax: 0 }
const exactly = (recordsMax: number) => ({ recordsMax, acquireMode: 1 })
const configWithView = (filter: string): string =>
  `[kafka]\ncluster_admins = ["ANONYMOUS"]\ntopic = [{ name = "view", filter = "${filter}" }]`

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

test('share groups on one node', async (context) => {
  const node = await startKafkaNode(context, {
    config: configWithView('shown'),
    settings: ['engine.stripes=1', 'engine.retention.check_interval=1s', 'kafka.share_sessions_max=8', `admin.password=${PASSWORD}`],
  })
  const wire = await WireClient.connect(context, node.kafkaPort)
  const join = async (scope: TestScope, name: string, memberId = 'one'): Promise<WireShareConsumer> =>
    new WireShareConsumer(await WireClient.connect(scope, node.kafkaPort), name, memberId).join()

  await context.test('members share a partition, and only released records come again', async (scope) => {
    await prepare(wire, 'jobs', ['abc', 'def'], { 'delivery.count.limit': 2 })
    const [one, two] = [await join(scope, 'jobs'), await join(scope, 'jobs', 'two')]
    assert.equal(await one.fetch({ recordsMax: 2 }), 'a1 b1 c1')
    assert.equal(await two.fetch(exactly(2)), 'd1 e1')
    assert.equal(await one.acknowledge(2, accept, accept), KAFKA_ERROR.invalidRecordState)
    assert.equal(await one.acknowledge(0, 9), KAFKA_ERROR.invalidRequest)
    assert.equal(await one.acknowledge(0, accept, release, reject), 0)
    assert.deepEqual(await startAndLag(wire, 'jobs'), [1, 4])
    assert.deepEqual([await two.fetch({ topics: two.acks(3, accept) }), await two.fetch()], ['b2', 'f1'])
    assert.equal(await two.acknowledge(4, renew), 0)
    const waiting = one.fetch()
    two.wire.socket.destroy()
    assert.deepEqual([await waiting, await one.fetch()], ['e2', 'f2'])
  })

  await context.test('a group that disables renewal refuses it, and the record can still be accepted', async (scope) => {
    await prepare(wire, 'brief', ['ab'], { 'renew.acknowledge.enable': 'false' })
    const one = await join(scope, 'brief')
    assert.equal(await one.fetch(), 'a1 b1')
    assert.deepEqual([await one.acknowledge(0, accept, renew), await one.acknowledge(0, accept)], [KAFKA_ERROR.invalidRecordState, 0])
    await configure(wire, 'brief', { 'renew.acknowledge.enable': 'true' })
    assert.equal(await one.acknowledge(1, renew), 0)
  })

  await context.test('a record that crashes its consumer takes no record of any partition with it', async (scope) => {
    const name = 'poisoned'
    await wire.call(CREATE_TOPICS, { topics: [{ name, partitionCount: 3 }] })
    await prepare(wire, name, ['!ab'], { 'delivery.count.limit': 2 })
    await Promise.all([produceTo(wire, name, 1, 'cd'), produceTo(wire, name, 2, 'e!')])
    const done: string[] = []
    let member = await join(scope, name, 'first')
    for (let crashes = 0; crashes < 3; ) {
      const values = await member.poll()
      if (values.includes('!')) {
        member.wire.socket.destroy()
        member = await join(scope, name, `after-${++crashes}`)
      } else done.push(...values)
    }
    await until(async () => done.push(...(await member.poll(NOW))) >= 5)
    assert.deepEqual(done.sort(), [...'abcde'])
    await node.process.untilWritten('a share group has discarded records')
  })

  await context.test('a partition that is added later is read from its beginning', async (scope) => {
    const name = 'growing'
    await prepare(wire, name, ['a'], { 'auto.offset.reset': 'latest' })
    const before = await join(scope, name)
    assert.deepEqual(await before.poll(NOW), [])
    await before.leave()
    await wire.call(CREATE_PARTITIONS, { topics: [{ name, partitionCount: 2 }] })
    await produceTo(wire, name, 1, 'bc')
    assert.deepEqual(await (await join(scope, name)).poll({ waitMsMax: 10_000 }), ['b', 'c'])
  })

  await context.test('locks and silent members time out', async (scope) => {
    await prepare(wire, 'slow', ['a'], { 'record.lock.duration.ms': 1000, 'session.timeout.ms': 1000 })
    const [one, two] = [await join(scope, 'slow'), await join(scope, 'slow', 'two')]
    assert.deepEqual([await one.fetch(), await two.fetch()], ['a1', 'a2'])
    assert.equal(await one.acknowledge(0, accept), KAFKA_ERROR.invalidRecordState)
    await until(async () => (await wire.call(SHARE_GROUP_DESCRIBE, { groupIds: ['slow'] })).groups[0]?.state === 'Empty')
  })

  await context.test('limits on locks and bytes hold records back without counting a delivery', async (scope) => {
    await prepare(wire, 'tight', ['a', 'b', 'cd'], { 'partition.max.record.locks': 3 })
    const one = await join(scope, 'tight')
    assert.deepEqual([await one.fetch({ bytesMax: 1 }), await one.fetch(), await one.fetch(NOW)], ['a1', 'b1 c1', ''])
    assert.equal(await one.fetch({ bytesMax: 1, topics: one.acks(0, release, release, accept) }), 'a2')
    assert.equal(await one.fetch(), 'b2 d1')
  })

  await context.test('a group starts where its config says', async (scope) => {
    const days = Math.ceil((Date.now() - SENT_MS) / 86_400_000)
    const cases = { latest: '', 'by_duration:PT1H': '', [`by_duration:P${days}DT1H`]: 'a1' }
    for (const [at, [start, expected]] of Object.entries(cases).entries()) {
      await prepare(wire, `start${at}`, ['a'], { 'auto.offset.reset': start })
      const one = await join(scope, `start${at}`)
      assert.equal(await one.fetch(NOW), expected)
      assert.equal((await Promise.all([one.fetch(), produce(wire, `start${at}`, 'b')]))[0], 'b1')
    }
    for (const values of [{ 'auto.offset.reset': 'by_duration:1h' }, { 'record.lock.duration.ms': '30s' }, { unknown: 1 }])
      assert.equal(await configure(wire, 'start', values), KAFKA_ERROR.invalidConfig)
  })

  await context.test('deleted records are skipped, and a deleted topic ends a waiting fetch', async (scope) => {
    await prepare(wire, 'short', ['ab', 'cde'])
    const one = await join(scope, 'short')
    assert.equal(await one.fetch(exactly(2)), 'a1 b1')
    await wire.call(DELETE_RECORDS, { topics: [{ name: 'short', partitions: [{ index: 0, offset: 3 }] }] })
    assert.deepEqual(await startAndLag(wire, 'short'), [3, 2])
    assert.equal(await one.fetch({ topics: one.acks(0, accept, release) }), 'd1 e1')
    const [{ topics }] = await Promise.all([one.request(), wire.call(DELETE_TOPICS, { topics: [{ name: 'short' }] })])
    assert.equal(topics[0]?.partitions[0]?.error, KAFKA_ERROR.unknownTopicId)
  })

  await context.test('read_committed waits for open transactions and skips aborted ones; nobody gets markers', async (scope) => {
    for (const [name, expected] of Object.entries({ read_committed: ['', 'b1 c1'], read_uncommitted: ['a1 b1 c1', ''] })) {
      await prepare(wire, name, [], { 'isolation.level': name })
      const producer = new WireProducer(wire, name)
      assert.deepEqual(
        [await producer.init(), await producer.send('a'), await producer.end('abort'), await producer.send('b')],
        [0, 0, 0, 0],
      )
      await produce(wire, name, 'c')
      const one = await join(scope, name)
      assert.equal(await one.fetch(NOW), expected[0])
      await producer.end('commit')
      assert.equal(await one.fetch(expected[1] === '' ? NOW : {}), expected[1])
      assert.deepEqual([await one.acknowledge(0, accept), await one.acknowledge(2, accept, accept)], [0, 0])
      await eventually(async () => assert.deepEqual(await startAndLag(wire, name), [5, 0]))
    }
  })

  await context.test('after a switch to read_committed, released records wait for their transaction', async (scope) => {
    const name = 'switched'
    await prepare(wire, name, ['a'])
    const producer = new WireProducer(wire, name)
    assert.deepEqual([await producer.init(), await producer.send('b'), await producer.end('abort'), await producer.send('c')], [0, 0, 0, 0])
    await produce(wire, name, 'd')
    const before = await join(scope, name)
    assert.equal(await before.fetch(), 'a1 b1 c1 d1')
    await before.leave()
    await configure(wire, name, { 'isolation.level': 'read_committed' })
    const one = await join(scope, name)
    assert.deepEqual([await one.fetch(), await one.fetch(NOW)], ['a2', ''])
    assert.deepEqual(await Promise.all([one.fetch(), producer.end('abort')]), ['d2', 0])
  })

  await context.test('a view delivers and counts only its own MQTT messages', async (scope) => {
    const one = await join(scope, 'view')
    assert.equal(await one.fetch(NOW), '')
    const client = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { reconnectPeriod: 0 })
    scope.after(() => void client.end(true))
    await Promise.all([...'-a--b-c-'].map((value) => client.publishAsync(value === '-' ? 'other' : 'shown', value, { qos: 1 })))
    assert.equal(await one.fetch(exactly(2)), 'a1 b1')
    assert.deepEqual(await startAndLag(wire, 'view'), [1, 3])
    await one.leave()
  })

  await context.test('the state in a removed view lasts until its group is deleted', async (scope) => {
    const consumeWith = async (filter: string): Promise<string> => {
      await node.process.reload(configWithView(filter))
      const member = await join(scope, 'view')
      return await member.fetch(NOW).finally(() => member.leave())
    }
    assert.deepEqual([await consumeWith('none'), await consumeWith('shown'), await consumeWith('none')], ['', 'a2 b2 c1', ''])
    await wire.call(DELETE_GROUPS, { groupIds: ['view'] })
    await configure(wire, 'view', { 'auto.offset.reset': 'earliest' })
    assert.equal(await consumeWith('shown'), 'a1 b1 c1')
  })

  await context.test('compaction removes locked and undelivered records without stalling the group', async (scope) => {
    const name = 'compacted'
    const settings = [
      { name: 'cleanup.policy', value: 'compact' },
      { name: 'segment.ms', value: '1' },
      { name: 'min.cleanable.dirty.ratio', value: '0' },
    ]
    await wire.call(CREATE_TOPICS, { topics: [{ name, settings }] })
    await prepare(wire, name, ['a', 'bcd', 'e'])
    const one = await join(scope, name)
    assert.equal(await one.fetch(exactly(2)), 'a1 b1')
    await produce(wire, name, 'ACE')
    await eventually(async () => {
      const topics = [{ id: one.topicId, partitions: [{ index: 0, offset: 0, bytesMax: 1000 }] }]
      const fetched = await wire.call(FETCH, { ...NOW, bytesMin: 1, bytesMax: 1000, topics })
      assert.deepEqual(
        messagesIn(fetched.topics[0]?.partitions[0]?.records ?? null).map(({ value }) => value),
        [...'bdACE'],
      )
    })
    assert.equal(await one.fetch({ topics: one.acks(0, release, release) }), 'b2 _1 d1 A1 C1 E1')
    assert.deepEqual([await one.acknowledge(1, accept, gap, accept), await one.acknowledge(5, accept, accept, accept)], [0, 0])
    assert.deepEqual(await startAndLag(wire, name), [8, 0])
  })

  await context.test('the consumer quota shortens and throttles a share fetch', async (scope) => {
    const setQuota = (isRemoval: boolean) =>
      wire.call(ALTER_CLIENT_QUOTAS, {
        entries: [{ entity: [{ type: 'user', name: null }], changes: [{ key: 'consumer_byte_rate', value: 100, isRemoval }] }],
      })
    await prepare(wire, 'metered', ['a', 'b'])
    const one = await join(scope, 'metered')
    await setQuota(false)
    const { throttleMs, topics } = await one.request()
    await setQuota(true)
    assert.deepEqual(topics[0]?.partitions[0]?.acquired, [{ first: 0, last: 0, deliveryCount: 1 }])
    assert.ok(throttleMs > 0)
    assert.equal(await one.fetch(), 'b1')
    await one.leave()
  })

  await context.test('sessions and members check their epochs, and sessions are limited', async (scope) => {
    const one = await join(scope, 'jobs')
    assert.equal((await one.request({ memberId: 'new', epoch: 1 })).error, KAFKA_ERROR.shareSessionNotFound)
    await one.fetch(NOW)
    assert.equal((await one.request({ epoch: 7 })).error, KAFKA_ERROR.invalidShareSessionEpoch)
    assert.equal((await wire.call(SHARE_GROUP_HEARTBEAT, { ...one.ids, epoch: 99 })).error, KAFKA_ERROR.fencedMemberEpoch)
    const stranger = await one.request({ groupId: 'nobody', epoch: 0 })
    assert.equal(stranger.topics[0]?.partitions[0]?.error, KAFKA_ERROR.unknownTopicOrPartition)
    const opened = await Promise.all([...'1234567'].map((memberId) => one.request({ ...NOW, memberId, epoch: 0 })))
    assert.deepEqual(
      opened.slice(-2).map(({ error }) => error),
      [0, KAFKA_ERROR.shareSessionLimitReached],
    )
    assert.equal(await one.fetch(NOW), '')
  })

  await context.test('a group is either a share group or a consumer group', async () => {
    const topics = [{ name: 'jobs', partitions: [{ index: 0, offset: 0, metadata: '' }] }]
    const commit = async (groupId: string) =>
      (await wire.call(OFFSET_COMMIT, { groupId, generation: -1, memberId: '', topics })).topics[0]?.partitions[0]?.error
    assert.deepEqual([await commit('plain'), await commit('slow')], [0, KAFKA_ERROR.groupIdNotFound])
    const { error } = await wire.call(SHARE_GROUP_HEARTBEAT, { groupId: 'plain', memberId: 'one', epoch: 0, topicNames: ['jobs'] })
    assert.equal(error, KAFKA_ERROR.groupIdNotFound)
    const { groups } = await wire.call(LIST_GROUPS, { types: ['Share'], states: ['Empty'] })
    assert.deepEqual(groups[0], { groupId: 'slow', protocolType: 'share', state: 'Empty', type: 'share' })
  })

  await context.test('tools and operators see the lag, and reset or delete a group without members', async (scope) => {
    const [name, groupId] = ['admin', 'admin']
    const api = await ConnectorApi.login(node.process.httpPort)
    const alter = () => wire.call(ALTER_SHARE_GROUP_OFFSETS, { groupId, topics: [{ name, partitions: [{ index: 0, offset: 2 }] }] })
    const consume = async (): Promise<string> => {
      const member = await join(scope, name)
      assert.equal((await alter()).error, KAFKA_ERROR.nonEmptyGroup)
      return await member.fetch().finally(() => member.leave())
    }
    await prepare(wire, name, ['abc'])
    await alter()
    assert.deepEqual([await consume(), await consume()], ['c1', 'c2'])
    const { data } = (await api.ask('GET', '/kafka/groups?topic=admin')) as { data: unknown }
    assert.deepEqual(data, [
      { name, state: 'Empty', protocol: 'share', protocolType: 'share', coordinator: 1, memberCount: 0, topics: [name], lag: 1 },
    ])
    await api.ask('POST', '/kafka/groups/admin/reset', { to: 1 })
    assert.equal(await consume(), 'b1 c1')
    await wire.call(DELETE_SHARE_GROUP_OFFSETS, { groupId, topics: [{ name }] })
    assert.deepEqual([await startAndLag(wire, name), await consume()], [[], 'a1 b1 c1'])
    await wire.call(DELETE_GROUPS, { groupIds: [groupId] })
    assert.equal(await consume(), 'a1 b1 c1')
  })

  await context.test('acknowledgements and delivery counts survive a crash', async (scope) => {
    await prepare(wire, 'durable', ['abc'])
    const one = await join(scope, 'durable')
    await one.fetch()
    assert.equal(await one.acknowledge(1, accept), 0)
    await node.process.kill()
    await node.again()
    assert.equal(await (await join(scope, 'durable', 'two')).fetch(), 'a2 c2')
  })
})

test('locks, acknowledgements and members survive the loss of the partition leader and of the coordinator', async (context) => {
  const { cluster, kafkaPortOf } = await startKafkaCluster(context)
  const connect = (node: number): Promise<WireClient> => WireClient.connect(context, kafkaPortOf(node))
  const others = (node: number): number[] => cluster.nodes.filter((other) => other !== node)
  const wire = await connect(1)
  await prepare(wire, 'jobs', ['ab', 'cd'])
  const leader = (await wire.call(METADATA, { topics: [{ name: 'jobs' }] })).topics[0]?.partitions[0]?.leader ?? assert.fail()
  const [second = 0, third = 0] = others(leader)
  const brokers = await Promise.all(cluster.nodes.map(connect))
  const join = async (node: number) => new WireShareConsumer(await connect(node), 'jobs', `at-${node}`).join(brokers)
  const [lost, holding, waiting] = [await join(leader), await join(second), await join(third)]
  assert.deepEqual([await lost.fetch(exactly(2)), await holding.fetch(), await waiting.fetch(NOW)], ['a1 b1', 'c1 d1', ''])
  assert.equal(await lost.acknowledge(1, accept), 0)

  await cluster.process(leader).kill()
  assert.equal(await eventually(() => waiting.fetch()), 'a2')
  assert.deepEqual([await holding.acknowledge(2, accept, release), await waiting.acknowledge(0, accept)], [0, 0])
  assert.equal(await waiting.fetch(), 'd2')

  await (await cluster.spawn(leader)).untilReady()
  const coordinatorAmong = async (nodes: readonly number[]): Promise<number> => {
    const wires = await Promise.all(nodes.map(connect))
    const heartbeats = () =>
      Promise.all(wires.map((each) => each.call(SHARE_GROUP_HEARTBEAT, { ...waiting.ids, epoch: waiting.memberEpoch })))
    return await until(async () => nodes[(await heartbeats()).findIndex(({ error }) => error === 0)])
  }
  const coordinator = await coordinatorAmong(cluster.nodes)
  await cluster.process(coordinator).kill()
  const successor = await connect(await coordinatorAmong(others(coordinator)))
  await eventually(async () => assert.deepEqual(await startAndLag(successor, 'jobs'), [3, 1]))
})

test('share groups on fully split roles', async (context) => {
  const { cluster, brokers } = await startSplitCluster(context)
  const connect = (at: 0 | 1): Promise<WireClient> => WireClient.connect(context, Number(brokers[at].bootstrap.split(':')[1]))
  const wire = await connect(0)
  const wires = [wire, await connect(1)]
  const join = async (at: 0 | 1, name: string) => new WireShareConsumer(await connect(at), name, `at-${at}`).join(wires)

  await context.test('members at different brokers share a partition', async () => {
    await prepare(wire, 'jobs', ['abc'])
    const [one, two] = [await join(0, 'jobs'), await join(1, 'jobs')]
    assert.deepEqual([await one.fetch(exactly(2)), await two.fetch()], ['a1 b1', 'c1'])
    assert.deepEqual(await Promise.all([two.fetch(), one.acknowledge(0, release, accept)]), ['a2', 0])
    assert.equal((await Promise.all([two.fetch(), produce(wire, 'jobs', 'd')]))[0], 'd1')
    await produce(wire, 'jobs', 'e')
    await eventually(async () => assert.deepEqual((await Promise.all(wires.map((each) => startAndLag(each, 'jobs')))).flat(), [0, 4]))
  })

  await context.test('a member gets one last attempt at a time from all its brokers', async () => {
    const name = 'spread'
    await wire.call(CREATE_TOPICS, { topics: [{ name, partitionCount: 2 }] })
    await prepare(wire, name, ['a'], { 'delivery.count.limit': 1 })
    await produceTo(wire, name, 1, 'b')
    const sessionAt = async (at: 0 | 1): Promise<WireShareConsumer> =>
      Object.assign(await new WireShareConsumer(await connect(at), name, 'one').join(wires), { partitions: [at] })
    const [first, second] = [await sessionAt(0), await sessionAt(1)]
    assert.deepEqual([await first.fetch(), await second.fetch({ waitMsMax: 1000 })], ['a1', ''])
    assert.deepEqual(await Promise.all([second.fetch(), first.acknowledge(0, accept)]), ['b1', 0])
  })

  await context.test('a restored backup has the acknowledgements, delivery counts and configs, but no locks', async (scope) => {
    const [file, directory] = [`${temporaryDirectory(scope)}/backup`, temporaryDirectory(scope)]
    await run('ctl', 'backup', file, '--set', `data_path=${cluster.directoryOf(1)}`, '--set', `http_port=${cluster.process(1).httpPort}`)
    await run('restore', file, '--set', `data_path=${directory}`)
    const restored = await WireClient.connect(scope, (await startKafkaNode(scope, { directory })).kafkaPort)
    await eventually(async () => assert.deepEqual(await startAndLag(restored, 'jobs'), [0, 4]))
    const member = await new WireShareConsumer(restored, 'jobs', 'new').join()
    assert.equal(await member.fetch(), 'a3 c2 d2 e1')
    await produce(restored, 'jobs', 'f')
    assert.equal(await member.fetch(), 'f1')
    assert.equal((await member.request(NOW)).lockMs, 600_000)
  })

  await context.test('an unavailable partition does not hold up the records of another', async () => {
    await wire.call(CREATE_TOPICS, { topics: [{ name: 'fragile', replicationFactor: 1 }] })
    await produce(wire, 'fragile', 'xy')
    await prepare(wire, 'robust', [])
    const one = await new WireShareConsumer(await connect(0), 'robust', 'one').join(wires, ['robust', 'fragile'])
    const fragile = (await wire.call(METADATA, { topics: [{ name: 'fragile' }] })).topics[0] ?? assert.fail()
    const engine = fragile.partitions[0]?.replicas[0] ?? assert.fail()
    assert.equal(await one.fetch(exactly(1)), 'x1')

    await cluster.process(engine).kill()
    const outcomes = async () =>
      (await one.request()).topics.map(({ id, partitions }) => [id === fragile.id ? 'fragile' : 'robust', partitions[0]?.error])
    await eventually(async () => assert.deepEqual(await outcomes(), [['fragile', KAFKA_ERROR.notLeaderOrFollower]]))
    await eventually(() => produce(wire, 'robust', 'a'))
    assert.deepEqual(await outcomes(), [['robust', KAFKA_ERROR.none]])

    await (await cluster.spawnJoiner(engine, 1)).untilReady()
    assert.equal(await eventually(() => one.fetch()), 'y1')
  })
})
