// SPDX-License-Identifier: Apache-2.0
// Subscribers on a broker-only node, whose feed loses its source or falls behind.
import { must } from '#base/assert'
import { isBrokerNode } from '#base/node-kind'
import { GROUP } from '../../../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScriptedClient } from './scripted-client.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

const TOPICS = ['t/0', 't/1', 't/2', 't/3']
/** A client that never causes backpressure gets all messages from the feed, and none from catch-up reads. */
const FAST = { receiveMaximum: 1000, acknowledgeDelayMs: 0, window: 100 }
const RECOVERY_MS_MAX = 8_000

const common = {
  brokers: 1,
  settings: [
    'engine.default_storage=rocksdb',
    'engine.default_model=shared',
    'engine.stripes=1',
    'engine.tail_bytes=1MiB',
    'mqtt.inflight_max=1000',
  ],
}

export const FEED_SCENARIOS: readonly BrokerScenario[] = [
  {
    ...common,
    name: 'the source of a feed fails while messages flow',
    play: async (stage) => {
      const { broker, source, other } = rolesIn(stage)
      const remote = stage.client('remote', { topics: TOPICS, everyMs: 20 }, { ...FAST, at: () => other.id })
      stage.client('local', { topics: TOPICS, everyMs: 20 }, { ...FAST, at: () => broker.id })
      stage.client('reader', { subscriptions: [{ filter: 't/#', qos: 2 }] }, { ...FAST, at: () => broker.id })
      await stage.ready()
      await stage.runFor(500)
      await failSource(stage, broker, source)
      const next = `remote:${remote.published};`
      await stage.until('the feed continues at another replica', () => stage.oracle.hasArrived('reader', next), RECOVERY_MS_MAX)
      await stage.runFor(1_000)
    },
  },
  {
    ...common,
    name: 'clients subscribe and resume while a feed fails over',
    play: async (stage) => {
      const { broker, source, other } = rolesIn(stage)
      const subscriber = (filter: string) =>
        stage.client(`reader of ${filter}`, { subscriptions: [{ filter, qos: 2 }] }, { ...FAST, at: () => broker.id })
      for (const id of ['one', 'two']) stage.client(id, { topics: TOPICS, everyMs: 20 }, { ...FAST, at: () => other.id })
      // Each client has its own filter, which the broker registers only while that client is connected.
      const resuming = TOPICS.slice(0, 2).map(subscriber)
      const reconnect = async (): Promise<void> => {
        for (const scenarioClient of resuming) scenarioClient.leave('farewell')
        await stage.runFor(300)
        for (const scenarioClient of resuming) scenarioClient.comeBack()
      }
      for (let round = 0; round < 4; round++) {
        await stage.ready()
        await reconnect()
      }
      await stage.ready()
      await failSource(stage, broker, source)
      subscriber('t/2')
      await reconnect()
      await stage.runFor(stage.random.range(0, 1_000))
      subscriber('t/3')
      await stage.ready()
      await stage.runFor(3_000)
    },
  },
  {
    ...common,
    name: 'a feed falls behind the tail of its source',
    play: async (stage) => {
      const { broker, source } = rolesIn(stage)
      stage.client('writer', { topics: TOPICS, everyMs: 20 }, { ...FAST, at: () => source.id })
      stage.client('reader', { subscriptions: [{ filter: 't/#', qos: 2 }] }, { ...FAST, at: () => broker.id })
      const bulk = new ScriptedClient(stage, 'bulk')
      await bulk.connect(source)
      await stage.ready()
      await stage.act(() => stage.isolate(broker))
      await stage.runFor(300)
      for (let count = 0; count < 12; count++) {
        bulk.publish('bulk', 'x'.repeat(100_000), 1)
        await bulk.gets('puback')
      }
      await stage.runFor(1_000)
      await stage.act(() => stage.rejoin(broker))
      await stage.runFor(3_000)
    },
  },
]

/** `source` leads the only rocksdb stripe. */
function rolesIn(stage: Stage): { readonly broker: BrokerNode; readonly source: BrokerNode; readonly other: BrokerNode } {
  const broker = must(
    stage.cluster.servers().find(({ id }) => isBrokerNode(id)),
    'the scenario has a broker-only node',
  )
  if (broker.program?.engine.machines().some(({ storage }) => storage !== 'memory'))
    throw new ScenarioFailure('a broker-only node has a replica of a stored log')
  const source = must(stage.cluster.leaderOf(GROUP.log), 'the stripe has a leader')
  return { broker, source, other: stage.random.pick(stage.others(source)) }
}

/** The broker first misses some commits, so that the next source is ahead of it. */
async function failSource(stage: Stage, broker: BrokerNode, source: BrokerNode): Promise<void> {
  await stage.act(() => stage.cut(source, broker))
  await stage.runFor(200)
  const isolate = (): void => {
    stage.isolate(source)
    stage.cluster.peers.restore(source.id, broker.id)
  }
  await stage.act(stage.random.pick([() => source.kill(), () => stage.cluster.freeze([source]), () => source.pause(10_000), isolate]))
}
