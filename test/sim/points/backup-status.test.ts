// SPDX-License-Identifier: Apache-2.0
// What a node tells its operator while it writes no recovery points.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { SimBackend } from '../archive/backend.ts'
import { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { asStandalone, type BrokerConfiguration, drawBrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { callRoute } from '../operation/admin-client.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import { World } from '../world/world.ts'
import { vaultOn } from './vault.ts'

function startNode() {
  const world = new World({ seed: 1, recording: true })
  const store = { extraMs: 0 }
  const observer = { onCall: () => store.extraMs, onRemove: () => {}, reached: () => {} }
  const backend = new SimBackend(world, world.random.stream('vault'), { delayMs: 1, lossRatio: 0, lateRatio: 0, listLagMs: 0 }, observer)
  const configuration: BrokerConfiguration = {
    ...asStandalone(drawBrokerConfiguration(world.random.stream('node'))),
    vaultOf: (incarnation) => vaultOn(backend, incarnation),
    adjust: (config) => ({ ...config, backup: { archive: 'vault', interval: 1_000, keep: 60_000 } }),
  }
  const log = new LogCollector(world)
  const network = new SimNetwork(world, world.random.stream('network'), configuration.network)
  const probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
  const node = new BrokerCluster(world, configuration, network, log, probe).nodes()[0] ?? assert.fail('there is a node')
  const statusAfter = async (ms: number) => {
    await world.runFor(ms)
    const { state, problem } = await world.runUntil(callRoute<{ state: string; problem?: string }>(node, 'GET /backups', {}))
    return { state, problem }
  }
  return { store, statusAfter }
}

it('the status names a slow store until it has recovered', async () => {
  const { store, statusAfter } = startNode()
  assert.deepEqual(await statusAfter(10_000), { state: 'ok', problem: undefined })

  store.extraMs = 5_000
  const problem = "a point takes longer than backup.interval: archive 'vault' or the cluster is slow"
  assert.deepEqual(await statusAfter(6_000), { state: 'failing', problem })

  store.extraMs = 0
  assert.deepEqual(await statusAfter(15_000), { state: 'ok', problem: undefined })
})
