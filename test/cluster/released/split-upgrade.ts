// SPDX-License-Identifier: Apache-2.0
// A cluster whose roles are on separate nodes is upgraded, rolled back, upgraded again and finalized, node by node and
// while clients of every protocol keep working.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { must } from '#base/assert'
import { VERSION } from '#base/version'
import type { ClusterStatus } from '../../../src/cli/cluster/cluster-inspector.ts'
import { PROGRAM_VERSION } from '../../../src/meta/program-version.ts'
import { readProgramCommit } from '../../../src/runtime/program/program-files.ts'
import { ctl } from '../amqp/admin-calls.ts'
import { tomlTable } from '../archives/real-stores.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { edgeConfig, hubConfig, Installation, SITE } from '../link/link-fixture.ts'
import { MetaCluster, type RoleLayout } from '../meta-cluster.ts'
import { type Broker, chooseListeners, listenerSettings, ProtocolTraffic } from '../protocol-traffic.ts'
import { EXECUTABLE, freePort, temporaryDirectory } from '../server-process.ts'
import { byTopic, publishAll, readStored } from '../transform/transform-fixture.ts'
import { releaseAt } from './commits.ts'
import { buildReleased } from './program.ts'

/** A broker's name, or the id of a meta node or an engine. */
type NodeName = 'first' | 'second' | number

export interface SplitUpgrade {
  /** Describes the load in the test's title. */
  readonly load: string
  /** The meta nodes and engines. The brokers are those that `order` names. */
  readonly layout: Omit<RoleLayout, 'brokers'>
  /** Every node, in the order of the first upgrade and of the rollback. */
  readonly order: readonly ['first', ...NodeName[]]
  /** The nodes that the rollback kills: the previous release must also replay the logs that this one leaves after a crash. */
  readonly killed: readonly number[]
  /** The nodes that the second upgrade restarts together. */
  readonly waves: readonly (readonly NodeName[])[]
  readonly settings?: readonly string[]
  /** The longest pause between a client's messages during a restart. */
  readonly sendIntervalMs: number
}

const ANN = { username: 'acme+ann', password: 'secret of ann' }

/** Writes to a tenant, to an external topic, and in both directions of a link. */
async function featureTraffic(edge: Installation, broker: () => Broker) {
  const login = () => ConnectorApi.login(broker().process.httpPort)
  const admin = await login()
  await admin.ask('PUT', '/tenants/acme', { settings: {} })
  await eventually(() => admin.ask('POST', '/users?tenant=acme', { username: 'ann', password: ANN.password }))
  await edge.connected()
  const sent: string[] = []
  const send = async (): Promise<void> => {
    const { port } = broker().process
    const value = `{"step":${sent.length},"id":9007199254740993,"text":"Größe 温度"}`
    const ann = await connectAsync({ host: '127.0.0.1', port, reconnectPeriod: 0, ...ANN })
    await ann.publishAsync('invoices', value, { qos: 1 }).finally(() => ann.endAsync())
    await publishAll(
      port,
      ['lake/a', 'site7/cmd/a'].map((topic) => [topic, value]),
    )
    await edge.publish(['plant/a', value])
    sent.push(value)
  }
  const verify = async (): Promise<void> => {
    const hub = await login()
    const places = [
      [hub, 'invoices', '&tenant=acme'],
      [hub, 'lake/a'],
      [hub, 'site7/plant/a'],
      [edge.api, 'cmd/a'],
    ] as const
    for (const [api, topic, query] of places)
      await eventually(async () => assert.deepEqual(byTopic(await readStored(api, topic, query)), { [topic]: sent }), { intervalMs: 200 })
  }
  return { send, verify }
}

export function testSplitUpgrade(commit: string, scenario: SplitUpgrade): void {
  const { load, layout, order, killed, waves, sendIntervalMs } = scenario
  const firstEngine = layout.founders.length + 1
  test(`split roles on ${commit.slice(0, 8)} are upgraded and rolled back under ${load} without loss`, async (context) => {
    const released = buildReleased(commit).executable
    const settings = [`admin.password=${PASSWORD}`, ...(scenario.settings ?? [])]
    const config =
      tomlTable('archive', { name: 'lake', type: 'directory', path: temporaryDirectory(context) }) +
      tomlTable('topic', { filter: 'lake/#', storage: 'external', archive: 'lake' }) +
      hubConfig([
        { user_name: SITE.username, password: SITE.password, link: true },
        { user_name: 'guest', password: 'guest' },
      ])
    const cluster = await MetaCluster.startLayout(context, { ...layout, brokers: 0 }, { executable: released, settings, config })
    const linkPort = await freePort()
    const brokers = new Map<string, Broker>()
    const first = (): Broker => must(brokers.get('first'), 'the broker has started')
    const startBroker = async (name: string, executable: string): Promise<void> => {
      const listeners = await chooseListeners()
      const own = [...settings, ...listenerSettings(listeners), ...(name === 'first' ? [`mqtt.ws_port=${linkPort}`] : [])]
      const process = await cluster.spawnBroker(name, { executable, config, settings: own })
      await process.untilReady()
      brokers.set(name, { ...listeners, process })
    }
    const replace = async (node: NodeName, executable: string): Promise<void> => {
      if (executable === released && typeof node === 'number' && killed.includes(node)) await cluster.process(node).kill()
      else {
        const old = must(typeof node === 'string' ? brokers.get(node)?.process : cluster.process(node), 'the node has started')
        const code = await old.stop()
        assert.equal(
          code,
          0,
          `node ${node} of ${executable === released ? 'this' : 'the earlier'} release exited with ${code}:\n${old.stderr}`,
        )
      }
      if (typeof node === 'string') await startBroker(node, executable)
      else
        await (
          await (node < firstEngine ? cluster.spawn(node, undefined, executable) : cluster.spawnJoiner(node, 1, [], executable))
        ).untilReady()
    }
    const restart = async (nodes: readonly NodeName[], executable: string): Promise<void> => {
      await Promise.all(nodes.map((node) => replace(node, executable)))
      await cluster.mustCtl('wait')
    }
    const assertStatus = (upgraded: number, version: number): Promise<void> =>
      eventually(async () => {
        const { clusterVersion, nodes, upgrade } = JSON.parse(await cluster.mustCtl('status', '--json')) as ClusterStatus & {
          upgrade?: object
        }
        const programs = nodes.flatMap((one) => (one.programVersion === PROGRAM_VERSION ? `${one.release} ${one.commit}` : []))
        assert.deepEqual(programs, Array(upgraded).fill(`${VERSION} ${readProgramCommit()}`))
        assert.deepEqual([clusterVersion, upgrade !== undefined], [version, upgraded > 0 && version === releaseAt(commit).version])
      })
    const finalize = () => ctl(first().process.httpPort, 'cluster', 'finalize')
    await Promise.all(order.filter((node) => typeof node === 'string').map((name) => startBroker(name, released)))
    const features = await featureTraffic(await Installation.start(context, edgeConfig(linkPort)), first)
    const traffic = new ProtocolTraffic(context, 'before', () => [...brokers.values()])
    await Promise.all([traffic.progress(), features.send()])
    // These clients connect to the upgraded broker, and create their topics while the cluster is mixed.
    const later = new ProtocolTraffic(context, 'during', () => [first()])

    for (const executable of [EXECUTABLE, released]) {
      for (const [done, node] of order.entries()) {
        const restarted = restart([node], executable)
        await Promise.all((done === 0 ? [traffic] : [traffic, later]).map((clients) => clients.during(() => restarted, sendIntervalMs)))
        await Promise.all([
          features.send(),
          assertStatus(executable === released ? order.length - done - 1 : done + 1, releaseAt(commit).version),
        ])
        if (executable === EXECUTABLE && node === order.at(-2)) await assert.rejects(finalize(), /cannot be finalized yet/)
      }
      await Promise.all([traffic, later, features].map((clients) => clients.verify()))
    }

    for (const nodes of waves) await traffic.during(() => restart(nodes, EXECUTABLE), sendIntervalMs)
    await traffic.during(finalize)
    await assertStatus(order.length, PROGRAM_VERSION)
    await features.send()
    await Promise.all([traffic, later, features].map((clients) => clients.verify()))
    assert.equal(await cluster.process(firstEngine).stop(), 0)
    const refused = await cluster.spawnJoiner(firstEngine, 1, [], released)
    assert.equal(await refused.exited, 1)
    assert.match(refused.stderr, /was written by a newer version/)
  })
}
