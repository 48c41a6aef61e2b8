// SPDX-License-Identifier: Apache-2.0
// External topics on four real stores. A standalone node and a cluster with split roles go through the same events.
import assert from 'node:assert/strict'
import { dirname } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { openStore } from '../../unit/storage/open-archives.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchText, untilMetric } from '../process-figures.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { TcpGate } from '../tcp-gate.ts'
import { startStores, tomlTable } from './real-stores.ts'
import { type BrokerPorts, filesWith, PROTOCOLS, RecordedTraffic } from './recorded-traffic.ts'

const OUTAGE_MS = 60_000
const MARKERS = { external: 'q7Zk2vXw9LpR4tYb', local: 'm3Hc8nJd5FsG6aUe' }
const ALARM = 'robustmq_alarm{alarm="external_store"}'
/** Objects are packed and deleted within the test. */
const LIFECYCLE = { pack_age: '5s', delete_after: '3s' }
const SETTINGS = ['engine.stripes=1', 'engine.intake_epoch=5s', 'engine.retention.check_interval=1s', `admin.password=${PASSWORD}`]

interface Deployment {
  readonly ports: BrokerPorts
  /** Holds the data of all nodes. */
  readonly directory: string
  broker(): ServerProcess
  killAndRestart(): Promise<void>
  kill(): Promise<void>
}

const freePorts = async (): Promise<BrokerPorts> => ({ mqtt: await freePort(), kafka: await freePort(), rocketmq: await freePort() })

const listeners = ({ mqtt, kafka, rocketmq }: BrokerPorts): readonly string[] => [
  `mqtt.tcp_port=${mqtt}`,
  `kafka.port=${kafka}`,
  `rocketmq.port=${rocketmq}`,
]

async function standalone(context: TestContext, config: string): Promise<Deployment> {
  const [directory, ports] = [temporaryDirectory(context), await freePorts()]
  const start = (): Promise<ServerProcess> =>
    ServerProcess.start({ context, directory, config, settings: [...SETTINGS, ...listeners(ports)] })
  let node = await start()
  const killAndRestart = async (): Promise<void> => {
    await node.kill()
    node = await start()
  }
  return { ports, directory, broker: () => node, killAndRestart, kill: () => node.kill() }
}

async function splitRoles(context: TestContext, config: string): Promise<Deployment> {
  const cluster = await MetaCluster.start(context, { config, settings: [...SETTINGS, 'roles=meta,engine'] })
  const ports = await freePorts()
  const start = async (): Promise<ServerProcess> => {
    const started = await cluster.spawnBroker('broker', { config, settings: [...SETTINGS, ...listeners(ports)] })
    await started.untilReady()
    return started
  }
  let broker = await start()
  return {
    ports,
    directory: dirname(cluster.directoryOf(1)),
    broker: () => broker,
    async killAndRestart() {
      await Promise.all([broker.kill(), cluster.process(2).kill()])
      const engine = await cluster.spawn(2)
      broker = await start()
      await engine.untilReady()
    },
    kill: async () => void (await Promise.all([broker, ...cluster.nodes.map((node) => cluster.process(node))].map((node) => node.kill()))),
  }
}

async function startTraffic(context: TestContext, { ports, broker }: Deployment, names: readonly string[], marker: string) {
  const api = await ConnectorApi.login(broker().httpPort)
  for (const name of names) await api.ask('POST', '/kafka/topics', { name: `kafka-${name}` })
  const all = names.flatMap((name) =>
    PROTOCOLS.map((protocol) => new RecordedTraffic(context, ports, protocol, `${protocol}-${name}`, marker)),
  )
  await Promise.all(all.map((traffic) => traffic.start()))
  return all
}

const progress = (all: readonly RecordedTraffic[]): Promise<unknown> => Promise.all(all.map((traffic) => traffic.progress(4)))

async function exercise(context: TestContext, deploy: typeof standalone): Promise<void> {
  const stores = await startStores(context)
  if (stores === undefined) return
  const gated = await Promise.all(stores.map(async (store) => ({ ...store, gate: await TcpGate.open(context, store.port) })))
  const config = gated
    .flatMap(({ name, tableAt, gate }) => [
      tomlTable('archive', { name, ...tableAt(gate.port), ...LIFECYCLE }),
      ...PROTOCOLS.map((protocol) => tomlTable('topic', { filter: `${protocol}-${name}`, storage: 'external', archive: name })),
    ])
    .join('')
  const deployment = await deploy(context, config)
  const names = stores.map(({ name }) => name)
  const external = await startTraffic(context, deployment, names, MARKERS.external)
  const local = await startTraffic(context, deployment, ['local'], MARKERS.local)
  const all = [...external, ...local]
  await progress(all)

  await context.test('publishers resume after a kill', async () => {
    await deployment.killAndRestart()
    await progress(all)
  })

  await context.test('while the stores are down, their publishers get a retriable error and local topics continue', async () => {
    const refusedBefore = new Map(all.map((traffic) => [traffic, traffic.refusals.size]))
    const refusals = (traffic: RecordedTraffic): readonly number[] => [...traffic.refusals.values()].slice(refusedBefore.get(traffic))
    for (const { gate } of gated) gate.close()
    const outage = pause(OUTAGE_MS)
    await eventually(() => assert.ok(external.every((traffic) => refusals(traffic).length > 0)))
    const acknowledged = (): readonly number[] => external.map((traffic) => traffic.acknowledged.length)
    const before = acknowledged()
    await untilMetric(deployment.broker(), ALARM, (value) => value === 1)
    // The first store raises the alarm, and later checks add the others.
    await eventually(async () => {
      const { text } = await fetchText(deployment.broker(), '/health/ready')
      for (const name of names) assert.ok(text.includes(`external topics of archive '${name}' accept no messages`), text)
      assert.match(text, /archive 'redis' accept no messages: no answer/)
    })
    await outage
    await progress(local)
    assert.deepEqual(acknowledged(), before)
    assert.deepEqual(local.flatMap(refusals), [])
    for (const traffic of external) assert.deepEqual([...new Set(refusals(traffic))], [traffic.retriableCode], traffic.topic)
    for (const { gate } of gated) gate.reopen()
    await progress(all)
    await untilMetric(deployment.broker(), ALARM, (value) => value === 0)
  })

  await Promise.all(all.map((traffic) => traffic.stop()))
  const verify = (protocols: readonly string[]): Promise<unknown> =>
    Promise.all(all.filter(({ protocol }) => protocols.includes(protocol)).map((traffic) => traffic.verify()))
  await context.test('every acknowledged value is read, in order', async () => void (await verify(['kafka', 'rocketmq'])))

  await context.test('no intake object remains, and the packs have the same values', async () => {
    for (const { port, tableAt } of stores) {
      const store = openStore(context, tableAt(port))
      await eventually(async () => assert.deepEqual(await store.list('intake/'), []), { timeoutMs: 120_000, intervalMs: 1_000 })
    }
    await verify(['kafka', 'mqtt'])
  })

  await context.test('only the payloads of local topics are on the disks', async () => {
    await deployment.kill()
    const { directory } = deployment
    assert.notDeepEqual(filesWith(directory, MARKERS.local), [])
    assert.deepEqual(filesWith(directory, MARKERS.external), [])
  })
}

test('external topics on a standalone node', { timeout: 900_000 }, (context) => exercise(context, standalone))
test('external topics with a broker-only node and three storage nodes', { timeout: 900_000 }, (context) => exercise(context, splitRoles))
