// SPDX-License-Identifier: Apache-2.0
// Sessions and wills when nodes die or are partitioned.
import { GROUP } from '../../../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import { CompetingClients } from './competing-clients.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

const TOPICS = ['t/0/0', 't/1/1', 't/0/2'] as const
const ALL = [{ filter: 't/#', qos: 2 }] as const
const WILLS = [{ filter: 'will/#', qos: 2 }] as const
/** After five seconds without metadata a node refuses clients. It checks every second, and a check takes up to a second. */
const LOST_MS_MAX = 8_000

export const SESSION_SCENARIOS: readonly BrokerScenario[] = [
  {
    name: 'a client moves from node to node while its messages are in flight',
    play: async (stage) => {
      stage.client('source', { topics: TOPICS, everyMs: 60 })
      const mover = stage.client('mover', { subscriptions: ALL, topics: TOPICS, everyMs: 100 })
      await stage.ready()
      for (let moves = 0; moves < 15; moves++) {
        await stage.runFor(stage.random.fraction() * 600)
        mover.move()
      }
    },
  },
  {
    name: 'a client leaves a node that is paused or isolated, and the node comes back',
    play: async (stage) => {
      const node = stage.random.pick(stage.cluster.nodes())
      stage.client('source', { topics: TOPICS, everyMs: 60 }, { at: () => stage.others(node)[0]?.id ?? 1 })
      let home = node.id
      // The node sees neither a close nor a keep-alive timeout on the earlier connection.
      const options = { at: (): number => home, keepAliveSeconds: 0 }
      const mover = stage.client('mover', { subscriptions: ALL, topics: TOPICS, everyMs: 60 }, options)
      // This client never saves state, so no refused write reveals the takeover.
      const idler = stage.client('idler', {}, options)
      await stage.ready()
      await stage.runFor(1_000)
      const downMs = stage.random.pick([2_000, 4_000, 9_000])
      await stage.act(() => (stage.random.chance(0.5) ? node.pause(downMs) : stage.isolate(node)))
      home = stage.random.pick(stage.others(node)).id
      await stage.act(() => {
        mover.move()
        idler.move()
      })
      await stage.runFor(downMs)
      stage.cluster.peers.heal()
      await stage.runFor(20_000)
    },
  },
  {
    name: 'clients subscribe to a busy topic, and their node dies after the first messages',
    play: async (stage) => {
      const node = stage.random.pick(stage.cluster.nodes())
      const elsewhere = (): number => stage.random.pick(stage.others(node)).id
      for (let at = 0; at < 6; at++)
        stage.client(`source-${at}`, { topics: ['t/0/0'], qos: [1], everyMs: 0 }, { at: elsewhere, window: 100 })
      await stage.ready()
      await stage.runFor(1_000)
      let home = node.id
      // Messages published while a subscription is being committed must not arrive after later ones.
      const options = { at: (): number => home, receiveMaximum: 1000 }
      const latecomers = Array.from({ length: 6 }, (_, at) => stage.client(`latecomer-${at}`, { subscriptions: ALL }, options))
      await stage.until('one of them has subscribed', () => latecomers.some(({ isReady }) => isReady))
      await stage.runFor(60)
      home = elsewhere()
      await stage.act(() => node.kill())
    },
  },
  {
    name: 'three devices have one client id',
    play: async (stage) => {
      const source = stage.client('source', { topics: TOPICS, qos: [1], everyMs: 50 })
      const rivals = new CompetingClients(stage, 't/#')
      await stage.until('all is subscribed', () => rivals.isSubscribed)
      const before = source.published
      await stage.runFor(6_000)
      source.silence()
      await stage.until('all is published', () => source.isSettled)
      rivals.keepOnlyOne()
      await stage.until('one of them is served, and no other', () => rivals.servedCount === 1, 10_000)
      const owed = Array.from({ length: source.published - before }, (_, at) => `source:${before + at};`)
      await stage.until('each message has reached one of them', () => owed.every((payload) => rivals.got.has(payload)))
      rivals.close()
    },
  },
  ...(['the node of its client', 'the leader of the sessions', 'the leader of the metadata'] as const).map(
    (who): BrokerScenario => ({
      name: `a will is due while ${who} dies`,
      play: async (stage) => {
        const home = stage.random.pick(stage.cluster.nodes())
        const delaySeconds = stage.random.pick([0, 1, 3])
        const watcher = stage.client('watcher', { subscriptions: WILLS }, { at: () => stage.random.pick(stage.others(home)).id })
        const will = { qos: stage.random.pick([1, 2] as const), delaySeconds }
        const mortals = Array.from({ length: 5 }, (_, at) => stage.client(`mortal-${at}`, { will }, { at: () => home.id }))
        await stage.ready()
        await stage.runFor(500)
        const roles = {
          'the node of its client': home,
          'the leader of the sessions': GROUP.data,
          'the leader of the metadata': GROUP.metadata,
        }
        const role = roles[who]
        const victim = typeof role === 'number' ? (stage.cluster.leaderOf(role) ?? home) : role
        await stage.act(() => {
          for (const mortal of mortals) mortal.leave('reset')
        })
        await stage.runFor(stage.random.pick([0, 5, 50, Math.max(0, delaySeconds * 1000 - 20), delaySeconds * 1000 + 5]))
        await stage.act(() => (stage.random.chance(0.5) ? victim.kill() : victim.crash()))
        const came = (): boolean =>
          mortals.every(({ will: sent }) => sent !== undefined && stage.oracle.hasArrived(watcher.client.options.id, sent.payload))
        await stage.until('all wills have come', came, 30_000)
        await stage.runFor(12_000)
      },
    }),
  ),
  {
    name: 'an isolated node keeps its clients and refuses new ones',
    play: async (stage) => {
      const node = stage.random.pick(stage.cluster.nodes())
      // A publisher that waits for an acknowledgement is eventually disconnected.
      stage.client('publisher', { topics: TOPICS, everyMs: 200 }, { at: () => node.id })
      const guest = stage.client('guest', { subscriptions: ALL }, { at: () => node.id })
      stage.client('source', { topics: TOPICS, everyMs: 60 }, { at: () => stage.random.pick(stage.others(node)).id })
      await stage.ready()
      await stage.act(() => stage.isolate(node))
      await stage.runFor(LOST_MS_MAX)
      await refuses(stage, node)
      if (guest.client.state !== 'online') throw new ScenarioFailure('a node that is no worse off than any other disconnected a client')
    },
  },
  {
    name: 'a node reaches every peer except the metadata leader, and its clients fail over',
    play: async (stage) => {
      const leader = stage.cluster.leaderOf(GROUP.metadata) ?? stage.random.pick(stage.cluster.nodes())
      const node = stage.random.pick(stage.others(leader))
      let isLeft = false
      const guest = stage.client(
        'guest',
        { subscriptions: ALL, topics: TOPICS, everyMs: 200 },
        { at: () => (isLeft ? leader.id : node.id) },
      )
      stage.client('source', { topics: TOPICS, everyMs: 60 }, { at: () => leader.id })
      await stage.ready()
      await stage.act(() => stage.cutBoth(node, leader))
      isLeft = true
      await stage.until('the client is served by the leader', () => guest.client.connection?.servedBy === leader.id, LOST_MS_MAX + 3_000)
      await stage.runFor(4_000)
    },
  },
  {
    name: 'two of three nodes are down: clients of the third stay connected and exchange QoS 0 messages',
    play: async (stage) => {
      const node = stage.random.pick(stage.cluster.nodes())
      const at = (): number => node.id
      const listener = stage.client('listener', { subscriptions: ALL }, { at })
      const talker = stage.client('talker', { topics: TOPICS, qos: [0], everyMs: 100 }, { at })
      await stage.ready()
      await stage.act(() => stage.cluster.freeze(stage.others(node)))
      await stage.runFor(LOST_MS_MAX)
      await refuses(stage, node)
      const next = talker.published
      await stage.until('a message of QoS 0 comes', () => stage.oracle.hasArrived('listener', `talker:${next};`), 2_000)
      if (listener.client.state !== 'online') throw new ScenarioFailure('a client has lost its connection')
    },
  },
]

/** Checks that the node refuses a new client. */
async function refuses(stage: Stage, node: BrokerNode): Promise<void> {
  const late = stage.client('late', {}, { at: () => node.id })
  await stage.runFor(2_000)
  if (late.client.state === 'online') throw new ScenarioFailure(`node ${node.id} has opened a session without the metadata`)
}
