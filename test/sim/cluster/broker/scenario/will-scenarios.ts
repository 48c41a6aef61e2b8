// SPDX-License-Identifier: Apache-2.0
// A device retains "online", and its will retains "offline". Whatever happens to its node, the will must be the connection's last message.
import { must } from '#base/assert'
import { GROUP } from '../../../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScriptedClient } from './scripted-client.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

const STATUS = 'status'
const OFFLINE = { topic: STATUS, payload: 'offline', qos: 1, retain: true } as const
/** Longer than it takes to fence a broker, and shorter than its batches wait for a leader. */
const CUT_MS = 9_000
/** Longer than a log deduplicates a will, so only fencing prevents a duplicate. */
const PAUSE_MS = 70_000

const FATES = [
  { fate: 'is cut off until it is fenced', downMs: CUT_MS, moves: false },
  { fate: 'is paused until it is fenced', downMs: PAUSE_MS, moves: false },
  { fate: 'is paused, is fenced when the device has left it', downMs: PAUSE_MS, moves: true },
] as const

const FENCE_SCENARIOS: readonly BrokerScenario[] = FATES.map(
  ({ fate, downMs, moves }): BrokerScenario => ({
    name: `the node of a device ${fate}, and comes back with a message from before the will`,
    settings: ['engine.default_storage=segment'],
    play: async (stage) => {
      const meta = must(stage.cluster.leaderOf(GROUP.metadata), 'the metadata has a leader')
      const node = stage.random.pick(stage.others(meta))
      const listener = await listen(stage, 'listener', meta)
      const device = new ScriptedClient(stage, 'device')
      await device.connect(node, OFFLINE)
      device.retain(STATUS, 'starting', 1)
      await device.gets('puback')
      await stage.runFor(1_000)
      await stage.act(() => (downMs === CUT_MS ? stage.isolate(node) : node.pause(downMs)))
      device.retain(STATUS, 'online', stage.random.pick([0, 1, 2] as const))
      if (moves) await new ScriptedClient(stage, 'device').connect(meta)
      await stage.runFor(downMs - 1)
      listener.checkGot('starting', 'offline')
      stage.cluster.peers.heal()
      await stage.until('the node has closed the connection', () => device.isLost)
      await stage.runFor(3_000)
      listener.checkGot('starting', 'offline')
      if (device.acknowledged > 1) throw new ScenarioFailure('a message that is not stored was acknowledged')
      await checkRetained(stage, meta, 'offline')

      await device.connect(node, OFFLINE)
      device.retain(STATUS, 'back', 1)
      await device.gets('puback')
      await checkRetained(stage, meta, 'back')
    },
  }),
)

const DELAY_SECONDS = 30
const HOUR_MS = 3_600_000

export const WILL_SCENARIOS: readonly BrokerScenario[] = [
  ...FENCE_SCENARIOS,
  {
    name: 'all wall clocks are set and the leader is cut off while a will message waits for its delay',
    play: async (stage) => {
      const leader = must(stage.cluster.leaderOf(GROUP.data), 'the sessions have a leader')
      const node = stage.random.pick(stage.others(leader))
      const listener = await listen(stage, 'listener', node)
      const device = new ScriptedClient(stage, 'device')
      await device.connect(node, { ...OFFLINE, properties: { willDelayInterval: DELAY_SECONDS } })
      device.disconnectWithWill()
      await stage.runFor(2_000)
      const stepMs = stage.random.pick([-HOUR_MS, HOUR_MS])
      for (const { time } of stage.cluster.nodes()) time.step(stepMs)
      await stage.runFor(8_000)
      await stage.act(() => stage.isolate(leader))
      await stage.runFor(DELAY_SECONDS * 1_000 - 12_000)
      listener.checkGot()
      await stage.runFor(4_000)
      listener.checkGot('offline')
      stage.cluster.peers.heal()
      await stage.runFor(5_000)
      listener.checkGot('offline')
    },
  },
  {
    name: 'a node takes a session over and cannot reach the previous owner',
    play: async (stage) => {
      const leader = must(stage.cluster.leaderOf(GROUP.data), 'the sessions have a leader')
      const [previous, next] = stage.others(leader) as [BrokerNode, BrokerNode]
      const device = new ScriptedClient(stage, 'device')
      await device.connect(previous)
      await stage.act(() => stage.cutBoth(previous, next))
      new ScriptedClient(stage, 'device').startConnecting(next)
      await stage.until('the displaced connection is closed', () => device.isLost, 3_000)
      stage.cluster.peers.heal()
    },
  },
]

async function listen(stage: Stage, id: string, node: BrokerNode): Promise<ScriptedClient> {
  const listener = new ScriptedClient(stage, id)
  await listener.connect(node)
  await listener.subscribe(STATUS)
  return listener
}

async function checkRetained(stage: Stage, node: BrokerNode, payload: string): Promise<void> {
  const latecomer = await listen(stage, `expects-${payload}`, node)
  await stage.runFor(1_000)
  latecomer.checkGot(payload)
}
