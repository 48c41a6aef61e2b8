// SPDX-License-Identifier: Apache-2.0
// Splits of stripes under QoS 2 load in every layout, seen by every kind of reader.
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { assertReceived, configOf, KINDS, type Kind, type Message, openReader, SETTINGS, StripeTraffic, splitTo } from './stripe-traffic.ts'

const OPTIONS = { timeout: 900_000 }
const RETAINED_TOPICS = Array.from({ length: 16 }, (_, at) => `state/${at}`)

interface Site {
  readonly kinds: readonly Kind[]
  /** The nodes that clients use. The first serves AMQP. */
  readonly brokers: readonly [ServerProcess, ...ServerProcess[]]
  readonly amqpPort: number
  /** Where a file connector may write. */
  readonly directories: readonly string[]
  readonly split: () => Promise<unknown>
}

interface Page {
  readonly data: readonly Message[]
  readonly meta: { readonly next?: string }
}

async function readPages(api: ConnectorApi, query: string, count: number): Promise<readonly Message[]> {
  const found: Message[] = []
  for (let after = ''; found.length < count; ) {
    const { data, meta } = (await api.ask('GET', `/messages?limit=500&${query}${after}`)) as Page
    found.push(...data.map(({ topic, payload }) => ({ topic, payload })))
    if (meta.next === undefined || (data.length === 0 && after === `&after=${meta.next}`)) break
    after = `&after=${meta.next}`
  }
  return found
}

/** Returns a list that grows as messages arrive. */
async function consumeBoundQueue(context: TestContext, amqpPort: number): Promise<readonly Message[]> {
  const amqp = await connectAmqp(endpointAt(amqpPort))
  context.after(() => amqp.close().catch(() => {}))
  const channel = await openChannel(amqp)
  const queued: Message[] = []
  await channel.assertQueue('bound')
  await channel.bindQueue('bound', 'amq.topic', 'load.#')
  await channel.consume(
    'bound',
    (message) => message && queued.push({ topic: message.fields.routingKey.replaceAll('.', '/'), payload: String(message.content) }),
    { noAck: true },
  )
  return queued
}

async function verifySplit(context: TestContext, { kinds, brokers, amqpPort, directories, split }: Site): Promise<void> {
  const portOf = (at: number): number => (brokers[at % brokers.length] as ServerProcess).port
  const api = await ConnectorApi.login(brokers[0].httpPort)
  const retain = (payload: string): Promise<unknown> =>
    Promise.all(RETAINED_TOPICS.map((topic) => api.ask('POST', '/publish', { topic, payload, qos: 1, retain: true })))
  const live = await openReader(context, portOf(0), 'live', 'load/#')
  const shared = await openReader(context, portOf(1), 'member', '$share/workers/load/#')
  await (await openReader(context, portOf(0), 'offline', 'load/#')).client.disconnect()
  await (await openReader(context, portOf(0), 'offline member', '$share/later/load/#')).client.disconnect()
  const queued = await consumeBoundQueue(context, amqpPort)
  await retain('before')
  const traffic = new StripeTraffic(context, kinds)
  await traffic.start(portOf)

  const startedMs = performance.now()
  await split()
  context.diagnostic(`the split took ${Math.round(performance.now() - startedMs)} ms`)

  await traffic.progress()
  context.diagnostic(`the longest pause between two acknowledgements: ${Math.round(traffic.longestPauseMs)} ms`)
  const sent = await traffic.stop()
  await assertReceived('a connected subscriber', live.messages, sent)
  await assertReceived('a shared subscription', shared.messages, sent)
  await assertReceived('a bound queue', () => queued, sent)
  await assertReceived('an offline session', (await openReader(context, portOf(1), 'offline')).messages, sent)
  await assertReceived('an offline shared subscription', (await openReader(context, portOf(1), 'offline member')).messages, sent)
  const replay = await openReader(context, portOf(1), 'replay', 'load/#', 'earliest')
  await assertReceived('a replay', replay.messages, sent)
  for (const query of ['topic=load/%23&from=earliest', 'topic=load/%23&order=oldest&where=true']) {
    const found = await readPages(api, query, sent.length)
    await assertReceived(query, () => found, sent)
  }

  await api.set('copy', { type: 'file', file: 'copy', filter: 'load/#', start: 'earliest', batch_time: '10ms' })
  await api.until('copy', ({ written }) => written >= sent.length)
  const lines = directories.flatMap((directory) =>
    existsSync(`${directory}/export/copy`) ? readFileSync(`${directory}/export/copy`, 'utf8').trim().split('\n') : [],
  )
  await assertReceived('a connector', () => lines.map((line) => JSON.parse(line) as Message), sent)

  await retain('after')
  const retained = RETAINED_TOPICS.map((topic) => ({ topic, payload: 'after' }))
  await assertReceived('retained messages', (await openReader(context, portOf(1), 'state', 'state/#')).messages, retained)

  // Each set has a moved topic, whose offsets rise across the split and which is deleted from both of its logs.
  for (const kind of kinds) {
    const { data } = (await api.ask('GET', `/topics?limit=100&filter=load/${kind}/%23`)) as { data: readonly Message[] }
    const moved = data.find(({ topic }, at) => data.findIndex((other) => other.topic === topic) < at)?.topic
    assert.ok(moved !== undefined, `a topic of ${kind} has moved`)
    const ofTopic = replay.packets.filter(({ topic }) => topic === moved)
    const offsets = ofTopic.map(({ properties }) => Number(new Map(Object.entries(properties?.userProperties ?? {})).get('offset')))
    assert.deepEqual(
      offsets,
      [...new Set(offsets)].sort((a, b) => a - b),
    )
    for (const skipped of [1, ofTopic.length - 1]) {
      const resumed = await openReader(context, portOf(0), `resumed ${kind} ${skipped}`, moved, String(offsets[skipped]))
      await assertReceived('a resumed replay', resumed.messages, sent.filter(({ topic }) => topic === moved).slice(skipped))
    }
    await api.ask('DELETE', `/topics/${encodeURIComponent(moved)}`)
    await eventually(async () => assert.deepEqual(await readPages(api, `topic=${moved}&from=earliest`, 1), []), { timeoutMs: 180_000 })
  }
}

test('a standalone node with workers goes from 2 to 5 stripes', OPTIONS, async (context) => {
  const kinds = ['rocksdb', 'segment', 'external', 'archived'] as const
  const [directory, amqpPort] = [temporaryDirectory(context), await freePort()]
  const own = ['engine.stripes=2', 'broker.workers=2', `grpc_port=${await freePortsFrom(3)}`, `amqp.port=${amqpPort}`]
  const config = configOf(temporaryDirectory(context), kinds)
  const node = await ServerProcess.start({ context, directory, config, settings: [...SETTINGS, ...own] })
  await verifySplit(context, { kinds, brokers: [node], amqpPort, directories: [directory], split: () => splitTo(node, 5) })
})

test('a standalone node goes from 4 to 8 stripes, which new queues and a new stripe set then use', OPTIONS, async (context) => {
  const kinds = ['rocksdb', 'segment', 'archived'] as const
  const [directory, amqpPort] = [temporaryDirectory(context), await freePort()]
  const options = { context, directory, config: configOf(temporaryDirectory(context), [...kinds, 'external']) }
  const settings = [...SETTINGS, `amqp.port=${amqpPort}`]
  const node = await ServerProcess.start({ ...options, settings })
  await verifySplit(context, { kinds, brokers: [node], amqpPort, directories: [directory], split: () => splitTo(node, 8) })

  await node.kill()
  const restarted = await ServerProcess.start({ ...options, settings })
  const api = await ConnectorApi.login(restarted.httpPort)
  const amqp = await connectAmqp(endpointAt(amqpPort))
  const channel = await openChannel(amqp)
  const names = Array.from({ length: 64 }, (_, at) => `n${at}`)
  for (const name of names) await channel.assertQueue(name)
  await amqp.close()
  await Promise.all(names.map((name) => api.ask('POST', '/publish', { topic: `load/external/${name}`, payload: name, qos: 1 })))
  const logs = (await api.ask('GET', '/logs')) as { data: readonly { holdsQueues?: boolean }[] }
  assert.equal(logs.data.filter(({ holdsQueues }) => holdsQueues).length, 8)
  const topics = (await api.ask('GET', '/topics?limit=100&filter=load/external/%23')) as { data: readonly { log: number }[] }
  assert.deepEqual([topics.data.length, new Set(topics.data.map(({ log }) => log)).size], [names.length, 8])
})

test('three nodes go from 2 to 4 stripes, and the node that drives the split is killed halfway', OPTIONS, async (context) => {
  const kinds = ['rocksdb', 'segment', 'external', 'archived'] as const
  const amqpPorts = [await freePort(), await freePort(), await freePort()]
  const cluster = await MetaCluster.start(context, {
    settings: ['roles=meta,broker,engine', 'engine.stripes=2', ...SETTINGS],
    settingsOf: (node) => [`amqp.port=${amqpPorts[node - 1]}`],
    config: configOf(temporaryDirectory(context), kinds),
  })
  const driver = await until(async () => (await cluster.status(1)).find(({ group }) => group === GROUP.log)?.leader || undefined)
  const [first, second] = cluster.nodes.filter((node) => node !== driver) as [number, number]
  const brokers = [cluster.process(first), cluster.process(second)] as const
  const split = async (): Promise<void> => {
    const splitting = splitTo(brokers[0], 4)
    await Promise.any(cluster.nodes.map((node) => cluster.process(node).untilWritten('split a stripe')))
    await cluster.process(driver).kill()
    await (await cluster.spawn(driver)).untilReady()
    await splitting
  }
  const directories = cluster.nodes.map((node) => cluster.directoryOf(node))
  await verifySplit(context, { kinds, brokers, amqpPort: amqpPorts[first - 1] as number, directories, split })
})

test('split roles go from 4 to 8 stripes in every set, at the request of a meta node', OPTIONS, async (context) => {
  const config = configOf(temporaryDirectory(context), KINDS)
  const layout = { founders: ['meta'], joiners: ['engine', 'engine', 'engine'] }
  const cluster = await MetaCluster.startLayout(context, layout, { settings: SETTINGS, config })
  const amqpPort = await freePort()
  const brokers = [
    await cluster.spawnBroker('first', { settings: [...SETTINGS, `amqp.port=${amqpPort}`], config }),
    await cluster.spawnBroker('second', { settings: SETTINGS, config }),
  ] as const
  await Promise.all(brokers.map((broker) => broker.untilReady()))
  const directories = ['first', 'second'].map((name) => cluster.directoryOf(name))
  await verifySplit(context, { kinds: KINDS, brokers, amqpPort, directories, split: () => splitTo(cluster.process(1), 8) })
})
