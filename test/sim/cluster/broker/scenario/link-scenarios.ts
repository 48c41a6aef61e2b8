// SPDX-License-Identifier: Apache-2.0
// Partitions that last: a cut link is routed around, and a node without a quorum disconnects its clients.
import { startRelayRouter } from '../../network/simulated-relays.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScriptedClient } from './scripted-client.ts'
import { checkService } from './service-checker.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

const DISCONNECTS = ['cluster.disconnect_without_quorum=true']
const REROUTE_MS = 15_000
const FAILOVER_MS = 8_000
/** Longer than any write to the metadata waits. */
const OUTAGE_MS = 40_000
const WILL = { topic: 'status', payload: 'offline', qos: 1, retain: false } as const

export const LINK_SCENARIOS: readonly BrokerScenario[] = [
  {
    name: 'permanent partition: one link is cut, and every node serves every topic',
    settings: DISCONNECTS,
    play: async (stage) => {
      await cutLink(stage)
      await checkService(stage, 'cut')
      stage.cluster.peers.heal()
      await stage.until('all routes are direct again', () => stage.cluster.peers.relays.length === 0, REROUTE_MS)
      await checkService(stage, 'repaired')
    },
  },
  {
    name: 'permanent partition: one link is cut, and its relay dies',
    nodes: 5,
    settings: DISCONNECTS,
    play: async (stage) => {
      const { cluster } = stage
      await cutLink(stage)
      await stage.act(() => cluster.freeze(cluster.nodes().filter(({ id }) => id === cluster.peers.relays[0])))
      await stage.runFor(REROUTE_MS)
      await checkService(stage, 'cut')
      if (cluster.peers.relays.length !== 2) throw new ScenarioFailure('only the two ends of the cut link may use a relay')
    },
  },
  {
    name: 'permanent partition: the client of an isolated node fails over, and its will is published once',
    settings: DISCONNECTS,
    play: async (stage) => {
      const { home, other, device, listener } = await connectDevice(stage, 0)
      await stage.act(() => stage.isolate(home))
      const cutAtMs = stage.world.nowMs
      await stage.until('the device is disconnected', () => device.isLost, FAILOVER_MS)
      await device.connect(other)
      device.publish(WILL.topic, 'back', 1)
      await stage.until('the device is served elsewhere', () => device.acknowledged === 1, cutAtMs + FAILOVER_MS - stage.world.nowMs)
      await stage.runFor(stage.random.fraction() * OUTAGE_MS)
      stage.rejoin(home)
      await stage.runFor(REROUTE_MS)
      listener.checkGot('offline', 'back')
    },
  },
  {
    name: 'permanent partition: no node has a quorum, and the will of a disconnected client is published afterwards',
    settings: DISCONNECTS,
    play: async (stage) => {
      const { home, other, device, listener } = await connectDevice(stage, 1)
      // Leaves the session with a cursor that cannot be saved any more.
      await device.subscribe('command', 1)
      listener.publish('command', 'shut', 1)
      await stage.until('the command arrives', () => device.has('shut'))
      await stage.act(() => {
        for (const node of [home, other]) stage.isolate(node)
      })
      await stage.until('all clients are disconnected', () => device.isLost && listener.isLost, FAILOVER_MS)
      await stage.runFor(OUTAGE_MS)
      stage.cluster.peers.heal()
      await stage.runFor(REROUTE_MS)
      await listener.connect(other)
      await stage.runFor(REROUTE_MS)
      listener.checkGot('offline')
    },
  },
]

/** Cuts a random link, one way or both, and gives the routers time. */
async function cutLink(stage: Stage): Promise<void> {
  const { cluster, random, world } = stage
  for (const node of cluster.nodes()) {
    const peers = stage.others(node).map(({ id }) => id)
    startRelayRouter(cluster.peers, node.time.clock(world, node.incarnation, random.stream('relay router')), node.id, peers)
  }
  const from = random.pick(cluster.nodes())
  const to = random.pick(stage.others(from))
  await stage.act(() => (random.chance(0.5) ? stage.cut(from, to) : stage.cutBoth(from, to)))
  await stage.runFor(REROUTE_MS)
}

/** A device with a will at one node, and a subscriber to that will at another. */
async function connectDevice(
  stage: Stage,
  qos: 0 | 1,
): Promise<{ home: BrokerNode; other: BrokerNode; device: ScriptedClient; listener: ScriptedClient }> {
  const home = stage.random.pick(stage.cluster.nodes())
  const other = stage.random.pick(stage.others(home))
  const [device, listener] = [new ScriptedClient(stage, 'device'), new ScriptedClient(stage, 'listener')]
  await listener.connect(other)
  await listener.subscribe(WILL.topic, qos)
  await device.connect(home, WILL)
  await stage.runFor(stage.random.fraction() * 1_000)
  return { home, other, device, listener }
}
