// SPDX-License-Identifier: Apache-2.0
// A split of the groups that hold sessions and cursors, with enough sessions and connections that some move at each step.
import { must } from '#base/assert'
import { GroupSplits } from '#meta'
import type { BrokerScenario } from './scenario.ts'
import { ScenarioFailure } from './stage.ts'

const SPLIT_MS_MAX = 60_000
const SESSIONS = 8
const GROUPS = 4
const ALL = [{ filter: 't/#', qos: 2 }] as const
/** In a cluster, a log refuses the QoS 2 messages of a publisher whose epoch has gone back. */
const PUBLISHING = { topics: ['t/0', 't/1'], qos: [2], everyMs: 500 } as const

export const META_SPLIT_SCENARIOS: readonly BrokerScenario[] = Object.entries({ 'one node': 1, 'three nodes': 3 }).map(
  ([layout, nodes]) => ({
    name: `the data group of ${layout} is split while clients reconnect, and a node restarts`,
    settings: ['engine.default_model=shared'],
    nodes,
    play: async (stage) => {
      const { cluster, random, world } = stage
      const node = must(cluster.nodes()[0], 'the scenario has a node')
      const clients = Array.from({ length: SESSIONS }, (_, at) => stage.client(`client ${at}`, { subscriptions: ALL, ...PUBLISHING }))
      const reconnectOne = async (): Promise<void> => {
        const client = random.pick(clients)
        if (client.isReady) client.move()
        await stage.runFor(random.fraction() * 40)
      }
      await stage.ready()
      // The parent's epochs rise above any that a child would reach by itself.
      for (let round = 0; round < 5 * SESSIONS; round++) await reconnectOne()

      cluster.probe.force('split.meta-small-page')
      const splits = must(
        node.program?.components.find((component) => component instanceof GroupSplits),
        'a node that serves can split',
      )
      await world.runUntil(splits.request({ kind: 'data', to: GROUPS, force: true }))
      for (let round = 0; round < 5 * SESSIONS; round++) await reconnectOne()
      const isDone = async (): Promise<boolean> =>
        (await world.runUntil(splits.status())).some(
          ({ kind, groups, split }) => kind === 'data' && groups === GROUPS && split?.state === 'done',
        )
      for (const endMs = world.nowMs + SPLIT_MS_MAX; !(await isDone()); await reconnectOne())
        if (world.nowMs > endMs) throw new ScenarioFailure('the split has not finished')

      // A node that starts collects the cursors of ended sessions.
      await stage.ready()
      await stage.runFor(1_000)
      await stage.act(() => node.kill())
      await stage.until('the node serves again', () => cluster.isServing)
      await stage.ready()
      await stage.runFor(1_000)
    },
  }),
)
