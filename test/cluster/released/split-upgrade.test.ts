// SPDX-License-Identifier: Apache-2.0
// A rolling upgrade of a cluster whose roles are on separate nodes, while clients of every protocol keep working.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VERSION } from '#base/version'
import { VERSION_FLOOR } from '#contract/client/cluster/version-floor'
import { PROGRAM_VERSION } from '#meta'
import { readProgramCommit } from '#runtime'
import type { ClusterStatus } from '../../../src/cli/cluster/cluster-inspector.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster, SPLIT_LAYOUT } from '../meta-cluster.ts'
import { type Broker, chooseListeners, listenerSettings, ProtocolTraffic } from '../protocol-traffic.ts'
import { EXECUTABLE } from '../server-process.ts'
import { ROLLING_UPGRADE_FROM } from './commits.ts'
import { buildReleased } from './program.ts'

/** Brokers by name, meta nodes 1 to 3 and engines 4 to 6. In this order, each role meets both releases of every other. */
const ORDER = ['first', 1, 4, 2, 5, 6, 3, 'second']

for (const commit of ROLLING_UPGRADE_FROM)
  test(`split roles on ${commit.slice(0, 8)} are upgraded under load without loss, and the status shows the progress`, async (context) => {
    const released = buildReleased(commit).executable
    const cluster = await MetaCluster.startLayout(context, { ...SPLIT_LAYOUT, brokers: 0 }, { executable: released })
    const brokers = new Map<string, Broker>()
    const startBroker = async (name: string, executable: string): Promise<void> => {
      const listeners = await chooseListeners()
      const process = await cluster.spawnBroker(name, { executable, settings: listenerSettings(listeners) })
      await process.untilReady()
      brokers.set(name, { ...listeners, process })
    }
    const upgrade = async (node: number | string): Promise<void> => {
      assert.equal(await (typeof node === 'string' ? brokers.get(node)?.process : cluster.process(node))?.stop(), 0)
      if (typeof node === 'string') await startBroker(node, EXECUTABLE)
      else await (await (node <= 3 ? cluster.spawn(node) : cluster.spawnJoiner(node, 1))).untilReady()
      await cluster.mustCtl('wait')
    }
    await Promise.all(['first', 'second'].map((name) => startBroker(name, released)))
    const traffic = new ProtocolTraffic(context, 'before', () => [...brokers.values()])
    await traffic.progress()
    // These clients connect to the upgraded broker, and create their topics while the cluster is mixed.
    const later = new ProtocolTraffic(context, 'during', () => [...brokers.values()].filter((broker) => broker === brokers.get('first')))

    for (const [done, node] of ORDER.entries()) {
      await traffic.during(() => (done === 0 ? upgrade(node) : later.during(() => upgrade(node))))
      await eventually(async () => {
        const { clusterVersion, nodes } = JSON.parse(await cluster.mustCtl('status', '--json')) as ClusterStatus
        const programs = nodes.flatMap((one) => (one.release === undefined ? [] : `${one.release} ${one.commit}`))
        assert.deepEqual(programs, Array(done + 1).fill(`${VERSION} ${readProgramCommit()}`))
        assert.equal(clusterVersion, node === ORDER.at(-1) ? PROGRAM_VERSION : VERSION_FLOOR)
      })
    }

    for (const clients of [traffic, later]) {
      await clients.progress()
      await clients.verify()
    }
  })
