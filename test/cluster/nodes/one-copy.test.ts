// SPDX-License-Identifier: Apache-2.0
// Topics with `copies = 1` on three engines: what they store, and what a drain, an outage and a lost disk do to them.
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { test } from 'node:test'
import type { IPublishPacket } from 'mqtt-packet'
import type { GroupSummary } from '../../../src/cli/cluster/cluster-inspector.ts'
import { ALTER_SHARE_GROUP_OFFSETS, DESCRIBE_SHARE_GROUP_OFFSETS } from '../../../src/protocol/kafka/share/share-api.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { done, picture, refused } from '../operator-command.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'

const CONFIG = `admin.password = "${PASSWORD}"
engine.stripes = 1

[[topic]]
filter = "load/dedicated"
model = "independent"
replicas = 1
copies = 1

[[topic]]
filter = "load/#"
replicas = 1
copies = 1
`
const VIEWS = ['load', 'safe']
const PAYLOAD_BYTES = 20_000
const MESSAGES = 750
const SLOW = { timeoutMs: 120_000 }

test('a topic with one copy is stored once, survives a drain with a kill, and waits for its host without blocking others', {
  timeout: 600_000,
}, async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'], config: CONFIG })
  const portOf = (node: number): number => cluster.process(node).port
  const restart = async (node: number): Promise<void> => void (await (await cluster.spawn(node)).untilReady())
  await done(cluster.ctl('wait'))
  await subscribeAndLeave(portOf(1), 'reader', 1)

  // Shared Kafka partitions cannot return to three copies, and the nodes say so.
  const admin = await ConnectorApi.login(cluster.process(1).httpPort)
  await admin.ask('PUT', '/topic-settings/devices', { settings: { filter: 'devices', replicas: 1, copies: 1 } })
  await admin.ask('POST', '/kafka/topics', { name: 'devices', settings: { 'robustmq.model': 'shared' } })
  await admin.ask('DELETE', '/topic-settings/devices')
  await eventually(async () => assert.match(JSON.stringify(await admin.ask('GET', '/nodes')), /'devices' has fewer replicas or copies/))

  // The payload is stored once.
  const diskBytes = (): number => cluster.nodes.reduce((sum, node) => sum + sizeOf(cluster.directoryOf(node)), 0)
  const emptyBytes = diskBytes()
  const bulk = ['shared', 'dedicated'].map((name) => new Publisher(name, { qos: 1, window: 10, payloadBytes: PAYLOAD_BYTES }))
  for (const publisher of bulk) {
    await publisher.connect(portOf(1))
    await publisher.untilAcknowledged(MESSAGES)
    publisher.destroy()
    await publisher.finish(portOf(1))
  }
  const ratio = (diskBytes() - emptyBytes) / bulk.reduce((sum, { sent }) => sum + sent * PAYLOAD_BYTES, 0)
  context.diagnostic(`bytes on all disks per payload byte: ${ratio.toFixed(3)}`)
  assert.ok(ratio > 0.9 && ratio < 1.2, `${ratio} bytes are stored per payload byte`)

  // A drain under load is interrupted by a kill of the host.
  const [stripe] = await settledLogs(cluster)
  const drained = stripe?.voters[0] as number
  const steady = new Publisher('steady', { qos: 2, window: 2 })
  await steady.connect(portOf(otherThan(cluster, drained)))
  await steady.untilAcknowledged(10)
  const interrupted = cluster.ctl('drain', String(drained), '--timeout', '120s')
  const isMoving = async () =>
    (await cluster.status(drained)).some(({ group, voters, learners }) => group === stripe?.group && voters.length + learners.length > 1)
  await until(isMoving, { what: 'the stripe has a second member', ...SLOW })
  await cluster.process(drained).kill()
  await restart(drained)
  steady.destroy()
  await steady.connect(portOf(otherThan(cluster, drained)))
  await done(interrupted)
  await steady.untilAcknowledged(steady.acknowledged.size + 10)
  steady.destroy()
  await steady.finish(portOf(drained))
  const moved = await settledLogs(cluster)
  assert.ok(moved.every(({ voters }) => voters[0] !== drained))

  // The new host goes down while a subscriber has one of its messages in flight.
  const host = moved[0]?.voters[0] as number
  const survivor = otherThan(cluster, host)
  await subscribeAndLeave(portOf(survivor), 'mixed', 1, '+/mixed')
  await publish(portOf(survivor), 'load/mixed', 'in flight', true)
  const { client: before } = await RawClient.connectPatiently(portOf(survivor), 'mixed', { clean: false })
  await before.next('publish')
  await before.disconnect()
  await publish(portOf(survivor), 'load/mixed', 'backlog')
  await cluster.process(host).kill()
  const api = await ConnectorApi.login(cluster.process(survivor).httpPort)
  await eventually(async () => {
    const { data } = (await api.ask('GET', '/alarms')) as { data: { message: string }[] }
    assert.match(data.map(({ message }) => message).join(), new RegExp(`copies = 1\\) has its only copy on node ${host}\\b`))
  }, SLOW)
  await refused(cluster.ctl('remove', String(host)), /--lose-messages/)

  // Other topics are served, also to sessions that wait for the log.
  const { client: mixed } = await RawClient.connectPatiently(portOf(survivor), 'mixed', { clean: false })
  mixed.send({ cmd: 'pubrel', messageId: 77 })
  await publish(portOf(survivor), 'safe/mixed', 'meanwhile', true)
  assert.equal(await take(mixed), 'meanwhile')
  const { client: newcomer } = await RawClient.connectPatiently(portOf(survivor), 'newcomer', { clean: true })
  newcomer.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: '#', qos: 1 }] })
  await newcomer.next('suback')
  assert.deepEqual([await take(newcomer), await take(newcomer)].sort(), ['in flight', 'meanwhile'], 'retained messages')
  newcomer.destroy()
  const exact = new Publisher('exact', { qos: 2, window: 2, topicOf: () => 'safe/exact' })
  await exact.connect(portOf(survivor))
  await exact.untilAcknowledged(10)
  exact.destroy()

  // The messages return with the host.
  const releases: number[] = []
  mixed.onPacket = (packet) => packet.cmd === 'pubcomp' && releases.push(packet.messageId as number) > 0
  await restart(host)
  assert.deepEqual([await take(mixed), await take(mixed)], ['in flight', 'backlog'])
  await eventually(() => assert.deepEqual(releases, [77]))
  mixed.destroy()
  const publishers = [...bulk, steady]
  const received = await readAll(portOf(survivor), 'reader', distinctReached(publishers.reduce((sum, { sent }) => sum + sent, 2)))
  const isOfPublisher = ({ topic }: IPublishPacket): boolean => topic !== 'load/mixed'
  assertDelivery(publishers, received.filter(isOfPublisher), { qos: 1 })

  // A host that is gone for good takes its logs along, and their topics start anew.
  await done(cluster.ctl('wait'))
  await cluster.process(host).kill()
  assert.match(await done(cluster.ctl('remove', String(host), '--lose-messages', '--timeout', '120s')), /no longer a member/)
  // A broker learns of the removal when the log refuses a batch, which the client then resends.
  const publishAnew = (): Promise<void> => publish(portOf(survivor), 'load/mixed', 'anew')
  await publishAnew().catch(publishAnew)
  const { client: after } = await RawClient.connectPatiently(portOf(survivor), 'mixed', { clean: false })
  while ((await take(after)) !== 'anew');
  after.destroy()
})

test('a node that starts while the only copy is down does not take the log for empty', {
  timeout: 300_000,
}, async (context) => {
  const config = CONFIG + VIEWS.map((name) => `[[kafka.topic]]\nname = "${name}"\nfilter = "${name}/+"\n`).join('')
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { config })
  await done(cluster.ctl('wait'))
  await subscribeAndLeave(cluster.process(1).port, 'reader', 1)
  for (const topic of ['load/shared', 'load/dedicated']) await publish(cluster.process(1).port, topic, 'stored')
  await publish(cluster.process(1).port, 'load/state', 'retained', true)
  await publish(cluster.process(1).port, 'safe/one', 'replicated')
  const { data: before } = (await (await ConnectorApi.login(cluster.process(1).httpPort)).ask('GET', '/messages?topic=load/shared')) as {
    data: { id: string }[]
  }
  const [stripe] = await settledLogs(cluster)
  const host = stripe?.voters[0] as number
  const survivor = otherThan(cluster, host)
  await cluster.process(host).kill()
  await cluster.process(survivor).kill()
  await (await cluster.spawn(survivor)).untilReady()
  const api = await ConnectorApi.login(cluster.process(survivor).httpPort)
  const find = async (query: string): Promise<string[]> => {
    const { data } = (await api.ask('GET', `/messages?topic=load/shared${query}`)) as { data: { payload: string }[] }
    return data.map(({ payload }) => payload)
  }
  const queries = ['&order=newest', '']

  for (const query of queries) await assert.rejects(find(query), /503 .*log \d+ does not respond/, `query '${query}'`)
  for (const path of [`/message-status/${before[0]?.id}`, '/sessions/reader/messages'])
    await assert.rejects(api.ask('GET', path), /503 .*log \d+ does not respond/, path)
  assert.match(JSON.stringify(await api.ask('GET', '/sessions/reader')), /"waiting":\{"messages":\d,"isMore":true/)

  // Queries for other topics succeed. A topic that has three copies by now still has its old messages in the log.
  for (const path of ['/messages?topic=safe/one', '/messages?topic=safe/%23&order=newest', '/topics/safe%2Fone'])
    await eventually(async () => assert.match(JSON.stringify(await api.ask('GET', path)), /safe\/one/), SLOW)
  await api.ask('PUT', '/topic-settings/state', { settings: { filter: 'load/state', replicas: 3, copies: 3 } })
  await assert.rejects(api.ask('GET', '/messages?topic=load/state'), /503 .*log \d+ does not respond/)

  // The log fails only its own partition of a Kafka group.
  const wires = await Promise.all(
    cluster.nodes.filter((node) => node !== host).map((node) => WireClient.connect(context, kafkaPortOf(node))),
  )
  const groupId = 'workers'
  const described = await until(async () => {
    for (const wire of wires) {
      await wire.call(ALTER_SHARE_GROUP_OFFSETS, {
        groupId,
        topics: VIEWS.map((name) => ({ name, partitions: [{ index: 0, offset: 0 }] })),
      })
      const [group] = (await wire.call(DESCRIBE_SHARE_GROUP_OFFSETS, { groups: [{ groupId, topics: null }] })).groups
      if (group?.topics.length === VIEWS.length) return group.topics
    }
    return undefined
  })
  const outcomes = described.map(({ name, partitions }) => [name, partitions.some(({ error }) => error !== 0)])
  assert.deepEqual(outcomes.sort(), [
    ['load', true],
    ['safe', false],
  ])
  assert.match(JSON.stringify(await api.ask('GET', `/kafka/groups/${groupId}`)), /"lag":1,"isLagEstimated":true/)
  const reset = (topic: string) => api.ask('POST', `/kafka/groups/${groupId}/reset`, { topic, to: 'latest' })
  assert.match(JSON.stringify(await reset('safe')), /"offset":1,/)
  await assert.rejects(reset('load'), /503/)

  // New subscriptions get the retained message, and nothing else from before them.
  const subscribe = async (id: string, topic: string, qos: 0 | 1): Promise<RawClient> => {
    const { client } = await RawClient.connectPatiently(cluster.process(survivor).port, id, { clean: true })
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos }] })
    await client.next('suback')
    return client
  }
  const newcomer = await subscribe('newcomer', 'load/#', 1)
  const newcomers = [newcomer, await subscribe('qos0', 'load/shared', 0), await subscribe('member', '$share/group/load/#', 1)]
  assert.equal(await take(newcomer), 'retained')
  const { stdout, stderr } = cluster.process(survivor)
  assert.match(stdout + stderr, /subscriptions start in a log that does not respond/)

  await (await cluster.spawn(host)).untilReady()
  for (const query of queries) await eventually(async () => assert.deepEqual(await find(query), ['stored']), SLOW)
  await publish(cluster.process(survivor).port, 'load/shared', 'later')
  for (const client of newcomers) {
    assert.equal(String((await client.next('publish')).payload), 'later')
    client.destroy()
  }
})

const otherThan = (cluster: MetaCluster, node: number): number => cluster.nodes.find((other) => other !== node) as number

/** The stripe and the dedicated log, once each has exactly one member. */
function settledLogs(cluster: MetaCluster): Promise<readonly GroupSummary[]> {
  return eventually(async () => {
    const logs = (await picture(cluster)).groups.filter(({ votesMax }) => votesMax === 1)
    assert.equal(logs.length, 2)
    for (const { voters, learners, assigned } of logs) assert.deepEqual([voters.length, learners, assigned?.voters], [1, [], voters])
    return logs
  }, SLOW)
}

async function publish(port: number, topic: string, payload: string, retain = false): Promise<void> {
  const { client } = await RawClient.connectPatiently(port, 'single', { clean: true })
  client.send({ cmd: 'publish', topic, payload, qos: 1, dup: false, retain, messageId: 1 })
  await client.next('puback')
  await client.disconnect()
}

/** Acknowledges the next message and returns its payload. */
async function take(client: RawClient): Promise<string> {
  const { payload, messageId } = await client.next('publish')
  client.send({ cmd: 'puback', messageId: messageId as number })
  return String(payload)
}

function sizeOf(directory: string): number {
  let bytes = 0
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }))
    bytes += statSync(`${directory}/${name}`, { throwIfNoEntry: false })?.size ?? 0
  return bytes
}
