// SPDX-License-Identifier: Apache-2.0
// The effect of a slow node on its peers, and the logs' survival when one node leaves while another dies.

import type { BrokerScenario } from './scenario.ts'
import { ScenarioFailure } from './stage.ts'

const ALL = [{ filter: '#', qos: 2 }] as const
const TOPICS = Array.from({ length: 8 }, (_, at) => `t/${at}`)
/** Short enough that the slow node's streams stay open. Closing them would discard their backlog. */
const SLOW_MS = 2_500
const POLL_MS = 50
/** The frames that are exempt from backpressure: responses and filters. */
const ANSWERS_MAX = 40
/** A link delay that is longer than a client's, but within the timeouts. */
const SLOW_LINK_MS = 200
const ARRIVAL_MS_MAX = 2_000

export const NODE_SCENARIOS: readonly BrokerScenario[] = [
  {
    // A broker reads stored messages from its local replica with a cursor, so only the streams from other nodes can build a backlog.
    name: 'a node reads slowly, and its peers build no backlog for it',
    settings: ['engine.default_replicas=3'],
    play: async (stage) => {
      const slow = stage.random.pick(stage.cluster.nodes())
      const busy = stage.random.pick(stage.others(slow))
      const group = stage.group('t/#', 'worker')
      const listener = stage.client('listener', { subscriptions: ALL }, { at: () => slow.id })
      stage.client('worker', { subscriptions: [{ filter: group.name, qos: 1 }] }, { group, at: () => slow.id })
      const sources = Array.from({ length: 6 }, (_, at) =>
        stage.client(`source-${at}`, { topics: [`t/${at}`], qos: at % 3 === 0 ? [1] : [0], everyMs: 20 }, { at: () => busy.id }),
      )
      await stage.ready()
      await stage.runFor(1_000)
      const framesMax = stage.cluster.rpc.conditions.windowMessages + ANSWERS_MAX
      for (let time = 0; time < 3; time++) {
        await stage.act(() => slow.pause(SLOW_MS))
        for (let waitedMs = 0; waitedMs < SLOW_MS; waitedMs += POLL_MS) {
          await stage.runFor(POLL_MS)
          const frames = stage.cluster.rpc.framesFor(slow.id)
          if (frames > framesMax) throw new ScenarioFailure(`${frames} frames wait in one stream for node ${slow.id}, which reads slowly`)
        }
        await stage.runFor(500)
      }
      const next = sources[1]?.published ?? 0
      const later = (): boolean => [0, 1, 2, 3].some((more) => stage.oracle.hasArrived('listener', `source-1:${next + more};`))
      await stage.until('messages of QoS 0 come again', later)
      if (listener.client.state !== 'online') throw new ScenarioFailure('a client has lost its connection because its node was slow')
    },
  },
  {
    name: 'a node leaves the cluster, and another one dies with its disk while the logs move: two have everything',
    nodes: 4,
    identified: true,
    play: async (stage) => {
      const leaving = stage.random.pick(stage.cluster.nodes())
      const dying = stage.random.pick(stage.others(leaving))
      const staying = stage.others(leaving).filter((node) => node !== dying)
      const at = (): number => stage.random.pick(staying).id
      stage.client('source', { topics: TOPICS, everyMs: 30 }, { at })
      const listener = stage.client('listener', { subscriptions: ALL }, { at })
      await stage.ready()
      await stage.act(() => listener.leave('farewell'))
      await stage.runFor(1_000)
      const removal = stage.cluster.order({ action: 'remove', node: leaving.id })
      await stage.runFor(stage.random.fraction() * 4_000)
      await stage.act(() => dying.loseData())
      // The leaving node keeps its vote in a log whose only replacement died before catching up, until the dead node is removed.
      const toRemove = (await stage.world.runUntil(removal)) ? [] : [dying, leaving]
      for (const { id } of toRemove) {
        const isRemoved = await stage.world.runUntil(stage.cluster.order({ action: 'remove', node: id }))
        if (!isRemoved) throw new ScenarioFailure(`node ${id} could not be removed`)
      }
      await stage.act(() => leaving.loseData())
      await stage.runFor(2_000)
    },
  },
  {
    name: 'a QoS 0 message is published on one node as soon as SUBACK has come from another, over a slow link',
    play: async (stage) => {
      for (const home of stage.cluster.nodes()) {
        const far = stage.random.pick(stage.others(home))
        const [receiver, publisher, topic] = [`listener-${home.id}`, `source-${home.id}`, `t/${home.id}`]
        const listener = stage.client(receiver, {}, { at: () => home.id, sessionExpirySeconds: 0 })
        const source = stage.client(publisher, {}, { at: () => far.id })
        await stage.ready()
        stage.cluster.peers.slow(home.id, far.id, SLOW_LINK_MS)
        const filter = stage.random.pick([topic, `${topic}/#`])
        listener.client.subscribe([{ filter, qos: 0 }])
        await stage.until('SUBACK has come', () => listener.client.isSubscribed(filter))
        const payload = `${publisher}:0;`
        source.client.publish({ publisher, sequence: 0, topic, qos: 0, retain: false, payload })
        await stage.until('the message has come', () => stage.oracle.hasArrived(receiver, payload), ARRIVAL_MS_MAX)
        stage.cluster.peers.slow(home.id, far.id, 0)
      }
    },
  },
  {
    name: 'a SUBSCRIBE with many filters waits for a slow link once, not once per filter',
    play: async (stage) => {
      const home = stage.random.pick(stage.cluster.nodes())
      const { client } = stage.client('listener', {}, { at: () => home.id })
      await stage.ready()
      stage.cluster.peers.slow(home.id, stage.random.pick(stage.others(home)).id, SLOW_LINK_MS)
      client.subscribe(Array.from({ length: 100 }, (_, at) => ({ filter: `t/${at}`, qos: 1 })))
      await stage.until('SUBACK has come', () => client.ready && client.isSubscribed('t/0'), ARRIVAL_MS_MAX)
    },
  },
]
