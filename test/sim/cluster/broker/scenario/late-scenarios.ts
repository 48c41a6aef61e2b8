// SPDX-License-Identifier: Apache-2.0
// Batches, packet id releases and wills that reach a log late or twice. Each must be stored once.
import { must } from '#base/assert'
import { GROUP } from '../../../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import { leadApart, oneLog, TOPIC } from './one-log.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScriptedClient } from './scripted-client.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

/** Longer than a client takes to fail over to another node. */
const LATE_MS = 2_000

const PASSES_QOS_0 = [...oneLog('segment'), 'mqtt_offline_message.store_qos0=false']

/** Requests time out after 12 s while the disks are slow. */
const HANG_MS = 20_000

export const LATE_SCENARIOS: readonly BrokerScenario[] = [
  {
    name: 'the release of a packet id is late, and the client has used the id again at another node',
    settings: oneLog('segment'),
    play: async (stage) => {
      const { meta, leader, follower: slow } = await leadApart(stage, 'segment')
      const listener = await listen(stage, meta)
      const source = new ScriptedClient(stage, 'source')
      await source.connect(slow)
      source.publish(TOPIC, 'first', 2)
      await source.gets('pubrec')
      await stage.act(() => stage.cluster.peers.slow(slow.id, leader.id, LATE_MS))
      source.release()
      await stage.runFor(50)
      await source.connect(meta)
      source.release()
      await source.gets('pubcomp')
      source.publish(TOPIC, 'second', 2)
      await stage.runFor(2 * LATE_MS)
      // The message's PUBREC was lost with the connection.
      await source.connect(meta)
      source.publish(TOPIC, 'second', 2, true)
      await source.gets('pubrec')
      await stage.runFor(1_000)
      listener.checkGot('first', 'second')
    },
  },
  {
    name: 'the disk of a leader is slow, and a client uses a packet id again whose release only the followers have',
    settings: oneLog('segment'),
    play: async (stage) => {
      const { meta, leader, follower } = await leadApart(stage, 'segment')
      const listener = await listen(stage, meta)
      const source = new ScriptedClient(stage, 'source')
      await source.connect(follower)
      await stage.act(() => leader.slowDisk(stage.random.pick([100, 300])))
      const payloads = ['first', 'second', 'third', 'fourth']
      for (const payload of payloads) {
        source.publish(TOPIC, payload, 2)
        await source.gets('pubrec')
        source.release()
        await source.gets('pubcomp')
      }
      await stage.act(() => leader.slowDisk(1))
      await stage.runFor(LATE_MS)
      listener.checkGot(...payloads)
    },
  },
  {
    name: "a will is late, and the client's new node has already published it",
    settings: oneLog('segment'),
    play: async (stage) => {
      const { meta, leader, follower: slow } = await leadApart(stage, 'segment')
      let home = slow.id
      stage.client('watcher', { subscriptions: [{ filter: 'will/#', qos: 2 }] }, { at: () => meta.id })
      const mortal = stage.client('mortal', { will: { qos: 2, delaySeconds: 0 } }, { at: () => home })
      await stage.ready()
      await stage.act(() => stage.cluster.peers.slow(slow.id, leader.id, LATE_MS))
      mortal.leave('reset')
      await stage.runFor(300)
      home = meta.id
      mortal.comeBack()
      await stage.runFor(2 * LATE_MS)
    },
  },
  {
    name: 'a message is late, and the will of its connection was published by a takeover',
    settings: oneLog('segment'),
    play: async (stage) => {
      const { meta, leader, follower: slow } = await leadApart(stage, 'segment')
      const listener = await listen(stage, meta)
      const device = new ScriptedClient(stage, 'device')
      await device.connect(slow, { topic: TOPIC, payload: 'offline', qos: 1, retain: true })
      await stage.act(() => (stage.random.chance(0.5) ? slow.pause(LATE_MS) : stage.cluster.peers.slow(slow.id, leader.id, LATE_MS)))
      device.retain(TOPIC, 'online', stage.random.pick([0, 1, 2] as const))
      await stage.runFor(50)
      await device.connect(meta)
      await stage.runFor(4 * LATE_MS)
      listener.checkGot('offline')
      if (device.acknowledged > 0) throw new ScenarioFailure('a message that is not stored was acknowledged')
    },
  },
  {
    name: 'a retained message is committed and late for the metadata, and a new subscriber waits for it',
    settings: oneLog('segment'),
    play: async (stage) => {
      const { meta, leader, follower } = await leadApart(stage, 'segment')
      const [device, subscriber] = [new ScriptedClient(stage, 'device'), new ScriptedClient(stage, 'subscriber')]
      await device.connect(leader)
      await subscriber.connect(follower)
      await stage.act(() => stage.cluster.peers.slow(leader.id, meta.id, 500))
      device.retain(TOPIC, 'online', 1)
      await stage.runFor(150)
      await subscriber.subscribe(TOPIC)
      await stage.runFor(4 * LATE_MS)
      subscriber.checkGot('online')
    },
  },
  {
    name: 'a message of QoS 0 is slow on its way to another node, and the first stored ones of its topic wait for it',
    settings: PASSES_QOS_0,
    play: async (stage) => {
      const listener = await passThenStore(stage, (from, to) => stage.cluster.peers.slow(from.id, to.id, 200))
      listener.checkGot('in time', 'passed', 'stored', 'behind', 'other topic')
    },
  },
  {
    name: 'a message of QoS 0 comes to another node after the first stored ones of its topic, and is dropped',
    settings: PASSES_QOS_0,
    play: async (stage) => {
      const listener = await passThenStore(stage, (from, to) => stage.cut(from, to))
      listener.checkGot('in time', 'stored', 'behind', 'other topic')
    },
  },
  ...(['rocksdb', 'segment'] as const).map(
    (storage): BrokerScenario => ({
      name: `a replica of type ${storage} is rebuilt, and leads when a batch is retried`,
      nodes: 4,
      // The Raft log is compacted past the replica: by size, or by retention if it holds the records.
      host: { segmentBytes: 16_384, walBytesMax: 32_768, trailingBytes: 4096 },
      settings: [
        ...oneLog(storage),
        'meta.replicas=0',
        'engine.segment_bytes=1MiB',
        'engine.retention.max_age=3s',
        'engine.retention.check_interval=1s',
      ],
      play: async (stage) => {
        const { log, meta, leader, follower: behind, learners } = await leadApart(stage, storage)
        const deaf = must(learners[0], 'three of four nodes vote')
        const endAt = ({ program }: BrokerNode): number => program?.engine.defaultTenant.extent(log).end ?? 0
        const listener = await listen(stage, meta)
        const source = new ScriptedClient(stage, 'source')
        await source.connect(deaf)
        const fillers = Array.from({ length: 3 }, (_, at) => stage.client(`filler-${at}`, { topics: ['t'] }, { at: () => leader.id }))
        await stage.act(() => stage.isolate(behind))
        // Retention deletes whole files.
        for (let count = 0; count < 3; count++) {
          source.publish('t', 'x'.repeat(600_000), 1)
          await source.gets('puback')
        }
        await stage.runFor(6_000)
        for (const filler of fillers) filler.silence()
        // Opens the stream to the leader.
        source.publish(TOPIC, 'answered', 1)
        await source.gets('puback')
        await stage.act(() => stage.cut(leader, deaf))
        source.publish(TOPIC, 'unanswered', 1)
        await stage.until('it is stored', () => listener.has('unanswered'))
        await stage.act(() => stage.rejoin(behind))
        await stage.until('the replica has caught up', () => endAt(behind) === endAt(leader))
        // Lets the leader learn of the replica's progress.
        await stage.runFor(500)
        await stage.world.runUntil(stage.cluster.transfer(GROUP.log + log, behind))
        await source.gets('puback')
        await stage.runFor(1_000)
        listener.checkGot('answered', 'unanswered')
      },
    }),
  ),
  {
    name: 'batches wait for capacity at a leader that is paused until it is replaced',
    host: { uncommittedBytesMax: 200 },
    settings: [...oneLog('segment'), 'mqtt.receive_maximum=20'],
    play: async (stage) => {
      const { meta, leader } = await leadApart(stage, 'segment')
      stage.client('listener', { subscriptions: [{ filter: 't', qos: 1 }] }, { at: () => meta.id, receiveMaximum: 1000 })
      const sources = stage.cluster
        .nodes()
        .map(({ id }) => stage.client(`source-${id}`, { topics: ['t'], qos: [1], everyMs: 0 }, { at: () => id, window: 20 }))
      await stage.ready()
      // Nothing is committed, so the leader gives positions to batches that it cannot propose yet.
      await stage.act(() => {
        for (const node of stage.others(leader)) stage.cut(leader, node)
      })
      await stage.runFor(600)
      await stage.act(() => leader.pause(3_000))
      await stage.runFor(2_500)
      stage.cluster.peers.heal()
      await stage.runFor(1_000)
      for (const source of sources) source.silence()
    },
  },
  {
    name: 'all disks hang for longer than the request timeout, and then commit the waiting batches',
    settings: oneLog('segment'),
    play: async (stage) => {
      const nodes = stage.cluster.nodes()
      stage.client('listener', { subscriptions: [{ filter: 't', qos: 2 }] })
      for (const { id } of nodes) stage.client(`source-${id}`, { topics: ['t'], everyMs: 500 }, { at: () => id, window: 20 })
      await stage.ready()
      // No node is faster than the leader, so it keeps its term.
      await stage.act(() => {
        for (const node of nodes) node.stallDisk({ scope: 'files', syncMs: undefined }, HANG_MS)
      })
      await stage.runFor(HANG_MS + 1_000)
    },
  },
]

/** Impairs the direct link from the publisher's node to the subscriber's, while the path through the log's leader works. */
async function passThenStore(stage: Stage, hinder: (from: BrokerNode, to: BrokerNode) => void): Promise<ScriptedClient> {
  const { meta, follower } = await leadApart(stage, 'segment')
  const listener = await listen(stage, meta)
  await listener.subscribe('other')
  const source = new ScriptedClient(stage, 'source')
  await source.connect(follower)
  source.publish(TOPIC, 'in time', 0)
  await stage.until('messages are passed on', () => listener.has('in time'))
  await stage.act(() => hinder(follower, meta))
  source.publish(TOPIC, 'passed', 0)
  source.publish(TOPIC, 'stored', 1)
  source.publish(TOPIC, 'behind', 0)
  await stage.until('the stored messages have come', () => listener.has('behind'), 1_000)
  source.publish('other', 'other topic', 0)
  await stage.act(() => stage.cluster.peers.heal())
  await stage.runFor(LATE_MS)
  return listener
}

async function listen(stage: Stage, node: BrokerNode): Promise<ScriptedClient> {
  const listener = new ScriptedClient(stage, 'listener')
  await listener.connect(node)
  await listener.subscribe(TOPIC)
  return listener
}
