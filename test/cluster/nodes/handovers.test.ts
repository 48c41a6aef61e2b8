// SPDX-License-Identifier: Apache-2.0
// Storage changes under QoS 2 load, seen by every kind of reader, and the procedures of docs/data/storage-changes.md.
import assert from 'node:assert/strict'
import { readFileSync, rmSync, symlinkSync } from 'node:fs'
import { test } from 'node:test'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { verifyReaders } from './moved-topic-readers.ts'
import { configOf, ctl, openReader, type Reader, SETTINGS, type StripeTraffic } from './stripe-traffic.ts'

const OPTIONS = { timeout: 900_000 }
const MANUAL = readFileSync(new URL('../../../../docs/data/storage-changes.md', import.meta.url), 'utf8')
const [UPDATE, LIST, FORCED_UPDATE, FORCE] = MANUAL.match(/(?<=^robustmq ctl ).*/gm) ?? []
const EXTERNAL = { storage: 'external', archive: 'lake' }
const kinds = ['rocksdb', 'segment'] as const

/** Moves all topics through some settings, and then back to their first logs. */
async function moveThrough({ httpPort }: ServerProcess, traffic: StripeTraffic, steps: readonly object[]): Promise<void> {
  const api = await ConnectorApi.login(httpPort)
  for (const settings of [...steps, undefined]) {
    await api.ask(settings ? 'PUT' : 'DELETE', '/topic-settings/moved', settings && { settings: { filter: 'load/#', ...settings } })
    await eventually(async () => assert.doesNotMatch(JSON.stringify(await api.ask('GET', '/handovers')), /waiting/))
    await traffic.progress()
  }
}

const receives = ({ messages }: Reader, ...payloads: readonly string[]) =>
  eventually(() =>
    assert.deepEqual(
      messages().map(({ payload }) => payload),
      payloads,
    ),
  )

test('busy topics of a standalone node change their storage and model, and return', OPTIONS, async (context) => {
  const [directory, amqpPort] = [temporaryDirectory(context), await freePort()]
  const settings = [...SETTINGS, 'engine.stripes=2', `amqp.port=${amqpPort}`]
  const node = await ServerProcess.start({ context, directory, settings, config: configOf(temporaryDirectory(context), kinds) })
  const move = (traffic: StripeTraffic) => moveThrough(node, traffic, [{ storage: 'rocksdb' }, EXTERNAL, { model: 'independent' }])
  await verifyReaders(context, { kinds, brokers: [node], amqpPort, directories: [directory], move })
})

test('busy topics of a cluster change their storage and replicas, also while a node is killed', OPTIONS, async (context) => {
  const config = configOf(temporaryDirectory(context), kinds)
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine', 'engine.stripes=2', ...SETTINGS], config })
  const amqpPort = await freePort()
  const broker = await cluster.spawnBroker('broker', { settings: [...SETTINGS, 'engine.stripes=2', `amqp.port=${amqpPort}`], config })
  await broker.untilReady()
  const move = async (traffic: StripeTraffic): Promise<void> => {
    await moveThrough(broker, traffic, [EXTERNAL])
    context.diagnostic(`the longest pause without a kill: ${Math.round(traffic.longestPauseMs)} ms`)
    await Promise.all([moveThrough(broker, traffic, [{ storage: 'rocksdb' }]), cluster.process(1).kill()])
    await (await cluster.spawn(1)).untilReady()
    await moveThrough(broker, traffic, [{ replicas: 1 }])
  }
  const directories = [...cluster.nodes, 'broker'].map((node) => cluster.directoryOf(node))
  await verifyReaders(context, { kinds, brokers: [broker, cluster.process(2)], amqpPort, directories, move })
})

test('a backlog keeps its order across a kill, an edit of the file, and memory storage', OPTIONS, async (context) => {
  const options = { context, directory: temporaryDirectory(context), settings: SETTINGS }
  let node = await ServerProcess.start(options)
  const publish = async (payload: string) =>
    (await ConnectorApi.login(node.httpPort)).ask('POST', '/publish', { topic: 'a', payload, qos: 1 })
  await (await openReader(context, node.port, 'device', 'a')).client.disconnect()
  await publish('segment')
  await node.kill()
  node = await ServerProcess.start({ ...options, settings: [...SETTINGS, 'engine.default_storage=rocksdb'] })
  await publish('rocksdb')
  await node.reload('[[topic]]\nfilter = "a"\nstorage = "memory"')
  await publish('memory')
  await node.reload('')
  await publish('back')

  await receives(await openReader(context, node.port, 'device'), 'segment', 'rocksdb', 'memory', 'back')
})

for (const isForcedAtOnce of [false, true])
  test(
    `topics leave a store that is down, and their order is given up ${isForcedAtOnce ? 'at once' : 'later'}`,
    OPTIONS,
    async (context) => {
      const [store, link] = [temporaryDirectory(context), `${temporaryDirectory(context)}/lake`]
      symlinkSync(store, link)
      const options = { context, directory: temporaryDirectory(context), settings: SETTINGS, config: configOf(link, []) }
      let node = await ServerProcess.start(options)
      let api = await ConnectorApi.login(node.httpPort)
      const publish = (topic: string, payload: string) => api.ask('POST', '/publish', { topic, payload, qos: 1 })
      const run = async (line = '') => {
        const { code, stdout, stderr } = await ctl(node, ...line.replaceAll("'", '').split(' '))
        assert.equal(code, 0, stderr)
        return stdout + stderr
      }
      const early = 'early'.repeat(40)
      await run(UPDATE)
      await api.ask('PATCH', '/topic-settings/plant', { settings: EXTERNAL })
      await (await openReader(context, node.port, 'device', 'plant/#')).client.disconnect()
      await publish('plant/1', early)
      await node.kill()
      node = await ServerProcess.start(options)
      rmSync(link)
      api = await ConnectorApi.login(node.httpPort)

      const printed = await run(isForcedAtOnce ? FORCED_UPDATE : FORCED_UPDATE?.replace(' --force', ''))
      const device = await openReader(context, node.port, 'device')
      const newcomer = await openReader(context, node.port, 'newcomer', '+/1')
      await publish('plant/1', 'late')
      await publish('office/1', 'other')
      await receives(newcomer, 'late', 'other')
      assert.match(await run(LIST), isForcedAtOnce ? /plant\/#.*forced/ : /plant\/#.*ordered/)
      if (!isForcedAtOnce) assert.deepEqual(device.messages(), [])
      assert.match(isForcedAtOnce ? printed : await run(FORCE), /may overtake/)
      await receives(device, 'late')
      symlinkSync(store, link)
      await receives(device, 'late', early)
    },
  )
