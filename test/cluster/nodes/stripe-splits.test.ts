// SPDX-License-Identifier: Apache-2.0
// Splits of stripes under QoS 2 load in every layout, seen by every kind of reader.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { ConnectorApi } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { verifyReaders } from './moved-topic-readers.ts'
import { configOf, KINDS, SETTINGS, splitTo } from './stripe-traffic.ts'

const OPTIONS = { timeout: 900_000 }

test('a standalone node with workers goes from 2 to 5 stripes', OPTIONS, async (context) => {
  const kinds = ['rocksdb', 'segment', 'external', 'archived'] as const
  const [directory, amqpPort] = [temporaryDirectory(context), await freePort()]
  const own = ['engine.stripes=2', 'broker.workers=2', `grpc_port=${await freePortsFrom(3)}`, `amqp.port=${amqpPort}`]
  const config = configOf(temporaryDirectory(context), kinds)
  const node = await ServerProcess.start({ context, directory, config, settings: [...SETTINGS, ...own] })
  await verifyReaders(context, { kinds, brokers: [node], amqpPort, directories: [directory], move: () => splitTo(node, 5) })
})

test('a standalone node goes from 4 to 8 stripes, which new queues and a new stripe set then use', OPTIONS, async (context) => {
  const kinds = ['rocksdb', 'segment', 'archived'] as const
  const [directory, amqpPort] = [temporaryDirectory(context), await freePort()]
  const options = { context, directory, config: configOf(temporaryDirectory(context), [...kinds, 'external']) }
  const settings = [...SETTINGS, `amqp.port=${amqpPort}`]
  const node = await ServerProcess.start({ ...options, settings })
  await verifyReaders(context, { kinds, brokers: [node], amqpPort, directories: [directory], move: () => splitTo(node, 8) })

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
  await verifyReaders(context, { kinds, brokers, amqpPort: amqpPorts[first - 1] as number, directories, move: split })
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
  await verifyReaders(context, { kinds: KINDS, brokers, amqpPort, directories, move: () => splitTo(cluster.process(1), 8) })
})
