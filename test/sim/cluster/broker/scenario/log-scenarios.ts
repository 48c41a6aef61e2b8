// SPDX-License-Identifier: Apache-2.0
// Delivery while logs change leaders, are created or expire records, and while clocks are wrong.
import { must } from '#base/assert'
import { GROUP } from '../../../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import { CompetingClients } from './competing-clients.ts'
import type { BrokerScenario } from './scenario.ts'
import type { ScenarioClient } from './scenario-client.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

const DAY_MS = 86_400_000
const TOPICS = Array.from({ length: 8 }, (_, at) => `t/${at % 2}/${at}`)
const ALL = [{ filter: '#', qos: 2 }] as const
const SUBACK_MS_MAX = 4_000
/** The longest allowed gap between QoS 0 messages that pass through healthy nodes. */
const PASSING_MS_MAX = 2_000

export const LOG_SCENARIOS: readonly BrokerScenario[] = [
  {
    name: 'a client subscribes to # while logs have no leader',
    play: async (stage) => {
      const victim = stage.cluster.leader() ?? stage.random.pick(stage.cluster.nodes())
      const at = (): number => stage.random.pick(stage.others(victim)).id
      stage.client('source', { topics: TOPICS, everyMs: 30 }, { at })
      await stage.ready()
      await stage.act(() => (stage.random.chance(0.5) ? victim.kill() : victim.crash()))
      await stage.runFor(stage.random.fraction() * 300)
      const listeners = Array.from({ length: 4 }, (_, index) => stage.client(`listener-${index}`, { subscriptions: ALL }, { at }))
      await stage.until('all are subscribed', () => listeners.every(({ isReady }) => isReady), SUBACK_MS_MAX)
      await stage.runFor(3_000)
    },
  },
  {
    name: 'a node cannot reach the leader of one log, which blocks only that log',
    // With a small window, the subscriber would lag even without a fault.
    settings: ['engine.default_storage=rocksdb', 'engine.default_model=shared', 'engine.stripes=3', 'mqtt.inflight_max=100'],
    play: async (stage) => {
      const [leader, node] = await besideMetadata(stage)
      const isFree = (topic: string): boolean => {
        const log = node.program?.engine.defaultTenant.logOf('rocksdb', topic) ?? 0
        return stage.cluster.leaderOf(GROUP.log + log) !== leader
      }
      const free = TOPICS.filter(isFree)
      stage.client('source', { topics: TOPICS, everyMs: 40 }, { at: () => leader.id })
      const other = stage.client('other', { topics: free, qos: [1], everyMs: 40 }, { at: () => node.id })
      const quick = { receiveMaximum: 1000, acknowledgeDelayMs: 0 }
      const guest = stage.client('guest', { subscriptions: ALL }, { ...quick, at: () => node.id })
      await stage.ready()
      await stage.act(() => stage.cutBoth(node, leader))
      for (let second = 0; second < 10 && free.length > 0; second++) {
        await stage.runFor(1_000)
        const next = `other:${other.published};`
        await stage.until('messages of other logs come', () => stage.oracle.hasArrived('guest', next), SUBACK_MS_MAX)
      }
      if (guest.client.state !== 'online') throw new ScenarioFailure('a node with access to the metadata disconnected a client')
    },
  },
  ...(['shared', 'independent'] as const).map(
    (model): BrokerScenario => ({
      name: `a client resumes on a node that does not know yet of the messages it received, with ${model} logs`,
      settings: [`engine.default_model=${model}`],
      play: async (stage) => {
        const [leader, node] = await besideMetadata(stage)
        let home = leader.id
        const play = (id: string): ScenarioClient => stage.client(id, { topics: TOPICS, everyMs: 20 }, { at: () => leader.id })
        const sources = stage.random.chance(0.5) ? [play('early')] : []
        // The lagging node does not have the in-flight messages either.
        const acknowledgeDelayMs = stage.random.pick([0, 3_000])
        const mover = stage.client('mover', { subscriptions: ALL }, { at: () => home, receiveMaximum: 1000, acknowledgeDelayMs })
        await stage.ready()
        await stage.runFor(2_000)
        await stage.act(() => stage.cutBoth(node, leader))
        sources.push(play('late'))
        await stage.runFor(1_500)
        for (const source of sources) source.silence()
        await stage.runFor(500)
        home = node.id
        await stage.act(() => mover.move())
        await stage.runFor(4_000)
        stage.cluster.peers.heal()
        await stage.runFor(3_000)
      },
    }),
  ),
  {
    name: 'per-topic logs are created while a client is offline',
    settings: ['engine.default_model=independent'],
    play: async (stage) => {
      const listener = stage.client('listener', { subscriptions: ALL })
      await stage.ready()
      await stage.act(() => listener.leave('farewell'))
      await stage.runFor(stage.random.fraction() * 200)
      for (const { id } of stage.cluster.nodes())
        stage.client(`source-${id}`, { topics: [`new/${id}`, 'new/all', `new/${id}/more`], everyMs: 50 }, { at: () => id })
      await stage.runFor(stage.random.fraction() * 2_000)
      await stage.act(() => stage.random.chance(0.5) && stage.random.pick(stage.cluster.nodes()).kill())
      await stage.runFor(stage.random.fraction() * 2_000)
      listener.comeBack()
      await stage.runFor(2_000)
    },
  },
  {
    name: 'retention removes what a client has not read, and the client comes back at another node',
    settings: [
      'engine.default_storage=rocksdb',
      'engine.retention.unread=delete',
      'engine.retention.max_age=5s',
      'engine.retention.check_interval=1s',
    ],
    play: async (stage) => {
      const [here, there] = stage.cluster.nodes() as [BrokerNode, BrokerNode]
      const before = new CompetingClients(stage, 't/#', [here])
      await stage.until('it has subscribed', () => before.isSubscribed)
      before.close()
      const source = stage.client('source', { topics: TOPICS, everyMs: 500 })
      // Followers are told once a minute what they may remove.
      await stage.runFor(75_000)
      await stage.act(() => stage.random.chance(0.5) && stage.random.pick(stage.cluster.nodes()).kill())
      const back = new CompetingClients(stage, 't/#', [there])
      await stage.runFor(3_000)
      const later = source.published
      await stage.until('messages of now come', () => back.got.has(`source:${later};`), 10_000)
      if (back.got.has('source:0;')) throw new ScenarioFailure('a message was kept for longer than it may be')
      back.close()
    },
  },
  {
    name: 'a node loses its disk, and comes back under its id',
    identified: true,
    play: async (stage) => {
      const victim = stage.cluster.leader() ?? stage.random.pick(stage.cluster.nodes())
      const [one, other] = stage.others(victim) as [BrokerNode, BrokerNode]
      const listener = stage.client('listener', { subscriptions: ALL }, { at: () => one.id })
      stage.client('source', { topics: TOPICS, everyMs: 30 }, { at: () => other.id })
      await stage.ready()
      listener.leave('farewell')
      await stage.runFor(2_000)
      // Acknowledged records are on two disks. One is wiped, and the other is unreachable while the wiped node restarts.
      await stage.act(() => {
        stage.isolate(one)
        victim.kill()
        victim.replaceData(undefined)
      })
      await stage.runFor(6_000)
      stage.cluster.peers.heal()
      await stage.until('the node has found out that it lacks what it had', () => victim.hasLostData)
    },
  },
  {
    name: 'messages of QoS 0 pass between two nodes while the third dies',
    play: async (stage) => {
      const victim = stage.cluster.leader() ?? stage.random.pick(stage.cluster.nodes())
      const [one, other] = stage.others(victim) as [BrokerNode, BrokerNode]
      stage.client('listener', { subscriptions: ALL }, { at: () => one.id })
      const source = stage.client('source', { topics: ['t/0/0'], qos: [0], everyMs: 50 }, { at: () => other.id })
      await stage.ready()
      await stage.runFor(1_000)
      await stage.act(() => (stage.random.chance(0.5) ? victim.kill() : victim.crash()))
      for (let round = 0; round < 4; round++) {
        const next = source.published
        const later = (): boolean => [0, 1, 2, 3].some((more) => stage.oracle.hasArrived('listener', `source:${next + more};`))
        await stage.until('messages of QoS 0 come', later, PASSING_MS_MAX)
      }
    },
  },
  {
    name: 'members of a shared group and its nodes die',
    play: async (stage) => {
      const group = stage.group('t/#', 'worker-1')
      const subscriptions = [{ filter: group.name, qos: 2 }] as const
      const workers = stage.cluster
        .nodes()
        .map((_, at) => stage.client(`worker-${at + 1}`, { subscriptions }, { group, acknowledgeDelayMs: 50 }))
      stage.client('source', { topics: TOPICS, everyMs: 25 })
      await stage.ready()
      for (let blow = 0; blow < 4; blow++) {
        await stage.runFor(500 + stage.random.fraction() * 2_500)
        const node = stage.random.pick(stage.cluster.nodes())
        const blows = [() => stage.random.pick(workers).move(), () => node.pause(stage.random.fraction() * 8_000), () => node.kill()]
        await stage.act(stage.random.pick(blows))
      }
    },
  },
  {
    name: 'the dispatcher of a shared group dies, and its successor does not know yet what was dispatched',
    play: async (stage) => {
      const [owner, next] = await besideMetadata(stage)
      const group = stage.group('t/#', 'worker-1')
      const subscriptions = [{ filter: group.name, qos: 2 }] as const
      const acknowledgeDelayMs = stage.random.pick([0, 50, 500])
      let isDead = false
      const options = { group, acknowledgeDelayMs, receiveMaximum: 20 }
      stage.client('worker-1', { subscriptions }, { ...options, at: () => (isDead ? next : owner).id })
      await stage.ready()
      stage.client('worker-2', { subscriptions }, { ...options, at: () => next.id })
      const source = stage.client(
        'source',
        { topics: TOPICS, everyMs: 20 },
        { at: () => stage.others(owner).find((node) => node !== next)?.id ?? 1 },
      )
      await stage.ready()
      await stage.runFor(1_000)
      await stage.act(() => stage.cutBoth(owner, next))
      await stage.runFor(stage.random.fraction() * 1_500)
      if (stage.random.chance(0.5)) source.silence()
      await stage.act(() => owner.kill())
      isDead = true
      await stage.runFor(6_000)
    },
  },
  {
    name: 'the dispatcher of a shared group is paused until it is replaced, and then resumes',
    play: async (stage) => {
      const [owner, ...others] = await besideMetadata(stage)
      const group = stage.group('t/#', 'worker-1')
      const subscriptions = [{ filter: group.name, qos: 2 }] as const
      const options = { group, acknowledgeDelayMs: stage.random.pick([0, 50, 500]), keepAliveSeconds: 60 }
      const nodes = [owner, ...stage.others(owner)]
      // The first member creates the group, so its broker becomes the dispatcher.
      for (const [at, { id }] of nodes.entries()) {
        stage.client(`worker-${at + 1}`, { subscriptions }, { ...options, at: () => id })
        await stage.ready()
      }
      stage.client('source', { topics: TOPICS, qos: [2], everyMs: 20 }, { at: () => (others[0] as BrokerNode).id })
      stage.client('other source', { topics: TOPICS, qos: [2], everyMs: 20 }, { at: () => owner.id, keepAliveSeconds: 60 })
      await stage.ready()
      await stage.runFor(1_000 + stage.random.fraction() * 1_000)
      await stage.act(() => owner.pause(10_000))
      await stage.runFor(14_000)
    },
  },
  {
    name: 'the dispatcher of a shared group cannot save its assignments to a non-persistent member, and dies',
    play: async (stage) => {
      const [owner, next] = await besideMetadata(stage)
      const meta = must(
        stage.others(owner).find((node) => node !== next),
        'there are three nodes',
      )
      const group = stage.group('t/#', 'keeper')
      const subscriptions = [{ filter: group.name, qos: 2 }] as const
      const quick = { group, acknowledgeDelayMs: 0, receiveMaximum: 1000 }
      stage.client('visitor', { subscriptions }, { ...quick, sessionExpirySeconds: 0, at: () => owner.id })
      await stage.ready()
      stage.client('keeper', { subscriptions }, { ...quick, at: () => next.id })
      stage.client('source', { topics: TOPICS, qos: [2], everyMs: 20 }, { at: () => next.id, window: 100 })
      await stage.ready()
      await stage.runFor(500)
      await stage.act(() => stage.cut(owner, meta))
      await stage.runFor(600)
      await stage.act(() => owner.kill())
      stage.cluster.peers.heal()
      await stage.runFor(3_000)
    },
  },
  ...([1, -1] as const).map(
    (direction): BrokerScenario => ({
      name: `the clock of a node is set ${direction > 0 ? 'forward' : 'back'} by a day, and the node starts again`,
      play: async (stage) => {
        const node = stage.random.pick(stage.cluster.nodes())
        const hour = { sessionExpirySeconds: 3600 }
        const offline = Array.from({ length: 4 }, (_, at) => stage.client(`away-${at}`, { subscriptions: ALL }, hour))
        const source = stage.client('source', { topics: TOPICS, everyMs: 50 }, { at: () => stage.random.pick(stage.others(node)).id })
        await stage.ready()
        for (const scenarioClient of offline.slice(2)) scenarioClient.leave('farewell')
        await stage.runFor(2_000)
        await stage.act(() => node.time.step(direction * DAY_MS))
        await stage.runFor(stage.random.fraction() * 4_000)
        for (const scenarioClient of offline) scenarioClient.leave('farewell')
        await stage.runFor(500)
        for (const one of [node, stage.random.pick(stage.others(node))]) {
          await stage.act(() => one.kill())
          await stage.until('it serves again', () => one.serving)
        }
        // The node leads some groups again after a while.
        await stage.runFor(75_000)
        source.silence()
        await stage.act(() => node.time.step(-direction * DAY_MS))
        // Every client must find its session, or its own checks fail.
        await comeBackOneByOne(stage, offline)
      },
    }),
  ),
]

/** The two nodes other than the metadata leader. */
async function besideMetadata(stage: Stage): Promise<readonly [BrokerNode, BrokerNode]> {
  const meta = stage.cluster.leaderOf(GROUP.metadata) ?? stage.random.pick(stage.cluster.nodes())
  for (const group of [GROUP.offset, GROUP.data]) await stage.world.runUntil(stage.cluster.transfer(group, meta))
  await stage.runFor(1_000)
  return stage.others(meta) as [BrokerNode, BrokerNode]
}

async function comeBackOneByOne(stage: Stage, players: readonly { comeBack(): void; readonly isReady: boolean }[]): Promise<void> {
  for (const scenarioClient of players) {
    scenarioClient.comeBack()
    await stage.until('it is back', () => scenarioClient.isReady)
  }
}
