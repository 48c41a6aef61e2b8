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

export const META_SPLIT_SCENARIOS: readonly BrokerScenario[] = [
  {
    name: 'the data group of one node is split while clients reconnect, and the node restarts',
    settings: ['engine.default_model=shared'],
    nodes: 1,
    play: async (stage) => {
      const { cluster, random, world } = stage
      const node = must(cluster.nodes()[0], 'the scenario has a node')
      const clients = Array.from({ length: SESSIONS }, (_, at) => stage.client(`client ${at}`, { subscriptions: ALL }))
      stage.client('source', { topics: ['t/0', 't/1'], qos: [2], everyMs: 300 })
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
  },
]
