// SPDX-License-Identifier: Apache-2.0
// Shared subscriptions when nodes fail at critical moments: no QoS 2 message may be duplicated.
import { must } from '#base/assert'
import { GROUP } from '../../../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'

const TOPICS = ['t/0', 't/1', 't/2'] as const

export const SHARE_SCENARIOS: readonly BrokerScenario[] = [
  {
    name: 'the only member of a shared group leaves a node that is out of reach, and that node comes back',
    play: async (stage) => {
      const { random } = stage
      const nodes = stage.cluster.nodes()
      const group = stage.group('t/#', 'worker')
      // The first node's broker remains the group's dispatcher.
      let home = random.pick(nodes)
      const worker = stage.client(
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
      stage.client('source', { topics: TOPICS, everyMs: 50 }, { at: () => next.id })
      await stage.ready()
      await stage.runFor(500)
      const downMs = 500 + random.fraction() * 5_000
      await stage.act(random.pick([() => left.pause(downMs), () => stage.isolate(left), () => stage.cutBoth(left, next)]))
      await moveTo(next)
      await stage.runFor(downMs)
      stage.cluster.peers.heal()
      await stage.runFor(3_000)
    },
  },
  {
    name: 'a broker loses a shared group while its member is being saved, answers the next one, and dies',
    settings: ['engine.default_model=shared', 'engine.stripes=1', 'engine.default_storage=segment'],
    play: async (stage) => {
      const { random, cluster } = stage
      const [meta, owner, third] = cluster.nodes() as [BrokerNode, BrokerNode, BrokerNode]
      const log = must(meta.program?.engine.defaultTenant.logOf('segment', TOPICS[0]), 'stripes are there from the start')
      for (const id of [GROUP.metadata, GROUP.offset, GROUP.data, GROUP.log + log]) await stage.world.runUntil(cluster.transfer(id, meta))
      const group = stage.group('t/#', 'keeper')
      const subscriptions = [{ filter: group.name, qos: 2 }] as const
      const quick = { group, acknowledgeDelayMs: 0, receiveMaximum: 1000 }
      // The first member's broker becomes the group's dispatcher.
      stage.client('first', { subscriptions }, { ...quick, at: () => owner.id })
      await stage.ready()
      stage.client('keeper', { subscriptions }, { ...quick, at: () => meta.id })
      stage.client('source', { topics: TOPICS, qos: [2], everyMs: 20 }, { at: () => meta.id, window: 100 })
      await stage.ready()
      await stage.act(() => cluster.peers.slow(meta.id, owner.id, 200))
      await stage.runFor(1_000 + random.fraction() * 500)
      // The owner's write is stored, but the response is lost. The takeover is slow, so that the owner may be back in time to answer.
      await stage.act(() => {
        for (const node of [meta, third]) stage.cut(node, owner)
        cluster.peers.slow(third.id, meta.id, 400)
      })
      await stage.runFor(6_700 + random.fraction() * 600)
      stage.rejoin(owner)
      await stage.runFor(800 + random.fraction() * 400)
      await stage.act(() => owner.kill())
      cluster.peers.heal()
      await stage.runFor(3_000)
    },
  },
]
