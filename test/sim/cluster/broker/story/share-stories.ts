// SPDX-License-Identifier: Apache-2.0
// What a shared group makes of a node that tells of a connection which has been taken over since.
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerStory } from './story.ts'

const TOPICS = ['t/0', 't/1', 't/2'] as const

export const SHARE_STORIES: readonly BrokerStory[] = [
  {
    name: 'the only member of a shared group leaves a node that is out of reach, and that node comes back',
    play: async (stage) => {
      const { random } = stage
      const nodes = stage.cluster.nodes()
      const group = stage.group('t/#', 'worker')
      // The broker of the first node goes on handing the group out.
      let home = random.pick(nodes)
      const worker = stage.player(
        'worker',
        { subscriptions: [{ filter: group.name, qos: 2 }], topics: ['results'], everyMs: 100 },
        { group, at: () => home.id, keepAliveSeconds: 60 },
      )
      const moveTo = async (node: BrokerNode): Promise<void> => {
        home = node
        await stage.act(() => worker.move())
      }
      await stage.ready()
      await moveTo(random.pick(nodes))
      const [left, next] = [home, random.pick(stage.others(home))]
      stage.player('source', { topics: TOPICS, everyMs: 50 }, { at: () => next.id })
      await stage.ready()
      await stage.runFor(500)
      const awayMs = 500 + random.fraction() * 5_000
      await stage.act(random.pick([() => left.pause(awayMs), () => stage.isolate(left), () => stage.cutBoth(left, next)]))
      await moveTo(next)
      await stage.runFor(awayMs)
      stage.cluster.peers.heal()
      await stage.runFor(3_000)
    },
  },
]
