// SPDX-License-Identifier: Apache-2.0
// A node still has input of clients that have moved to other nodes. Such a stale connection must change nothing (Q9).
import { must } from '#base/assert'
import { GROUP } from '../../../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import { leadApart, oneLog } from './one-log.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScriptedClient } from './scripted-client.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

/** Shorter than it takes to fence a broker. */
const SHORT_PAUSE_MS = 4_500
const LONG_PAUSE_MS = 12_000
const LATE_MS = 2_000
const SETTLE_MS = 4_000
const WILL_DELAY_SECONDS = 2

const MEMORY_TOPICS = 'topic=[{"filter": "memory/#", "storage": "memory"}]'
const QOS = [0, 1, 2] as const

/** One kind of packet that a client sends to the paused node. */
interface StaleInput {
  readonly name: string
  readonly will?: (topic: string) => Parameters<ScriptedClient['connect']>[1]
  readonly before?: (scene: Scene) => Promise<void>
  readonly send: (scene: Scene) => void
  /** Runs when the node has continued, and checks what else the input could have changed. */
  readonly check?: (scene: Scene) => Promise<void>
  /** What a subscriber of the topic gets in all. */
  readonly published: readonly string[]
}

interface Scene {
  readonly stage: Stage
  readonly topic: string
  readonly device: ScriptedClient
  /** A client of the node to which the device moves. */
  readonly peer: ScriptedClient
  readonly next: BrokerNode
}

const STALE_INPUTS: readonly StaleInput[] = [
  ...QOS.flatMap((qos): StaleInput[] => [
    { name: `publish/${qos}`, send: ({ device, topic }) => device.publish(topic, 'stale', qos), published: [] },
    { name: `memory/${qos}`, send: ({ device, topic }) => device.publish(topic, 'stale', qos), published: [] },
    {
      name: `retain/${qos}`,
      before: ({ peer, topic }) => acknowledged(peer, () => peer.retain(topic, 'current', 1)),
      send: ({ device, topic }) => device.retain(topic, 'stale', qos),
      check: ({ stage, next, topic }) => checkRetained(stage, next, topic, 'current'),
      published: ['current'],
    },
  ]),
  { name: 'delayed', send: ({ device, topic }) => device.publish(`$delayed/1/${topic}`, 'stale', 1), published: [] },
  {
    name: 'subscribe',
    send: ({ device, topic }) => device.send({ cmd: 'subscribe', messageId: 2, subscriptions: [{ topic, qos: 1 }] }),
    check: (scene) => checkResumed(scene),
    published: ['later'],
  },
  {
    name: 'unsubscribe',
    before: ({ device, topic }) => device.subscribe(topic, 1),
    send: ({ device, topic }) => device.send({ cmd: 'unsubscribe', messageId: 2, unsubscriptions: [topic] }),
    check: (scene) => checkResumed(scene, 'later'),
    published: ['later'],
  },
  {
    name: 'acknowledge',
    before: async ({ stage, device, peer, topic }) => {
      await device.subscribe(topic, 1)
      peer.publish(topic, 'owed', 1)
      await peer.gets('puback')
      await stage.until('the device has the message', () => device.has('owed'))
    },
    send: ({ device }) => device.acknowledge(),
    check: (scene) => checkResumed(scene, 'owed', 'later'),
    published: ['owed', 'later'],
  },
  {
    // The reconnect cancels the delayed will message.
    name: 'will',
    will: (topic) => ({ topic, payload: 'stale', qos: 1, properties: { willDelayInterval: WILL_DELAY_SECONDS } }),
    send: ({ device }) => device.disconnectWithWill(),
    published: [],
  },
]

export const STALE_SCENARIOS: readonly BrokerScenario[] = [
  ...[SHORT_PAUSE_MS, LONG_PAUSE_MS].map(
    (pauseMs): BrokerScenario => ({
      name: `a node is paused for ${pauseMs} ms with unread input while its clients move`,
      settings: ['engine.default_model=shared', 'mqtt.inflight_max=20', MEMORY_TOPICS],
      brokers: 1,
      play: (stage) => pauseWithUnreadInput(stage, pauseMs),
    }),
  ),
  {
    name: 'a stale message is on a slow link to its log, and its client has moved',
    settings: oneLog('segment'),
    play: (stage) => moveWithMessageInFlight(stage, false),
  },
  {
    name: 'a stale message is on a slow link to its log, and its client has disconnected and moved',
    settings: oneLog('segment'),
    play: (stage) => moveWithMessageInFlight(stage, true),
  },
  {
    name: 'a delayed will message on a memory topic is on a slow link when its client reconnects',
    settings: [MEMORY_TOPICS],
    play: async (stage) => {
      const timer = must(stage.cluster.leaderOf(GROUP.data), 'the sessions have a leader')
      const [home, watching] = stage.others(timer) as [BrokerNode, BrokerNode]
      const topic = 'memory/status'
      const [listener, witness] = [await listen(stage, 'listener', watching, topic), await listen(stage, 'witness', timer, topic)]
      const device = new ScriptedClient(stage, 'device')
      await device.connect(home, { topic, payload: 'offline', qos: 0, properties: { willDelayInterval: WILL_DELAY_SECONDS } })
      device.disconnectWithWill()
      await stage.runFor(WILL_DELAY_SECONDS * 1_000 - 200)
      await stage.act(() => stage.cluster.peers.slow(timer.id, watching.id, 300))
      await stage.until('the will message is published', () => witness.has('offline'))
      await device.connect(home)
      device.publish(topic, 'online', 0)
      await stage.runFor(SETTLE_MS)
      listener.checkGot('offline', 'online')
    },
  },
]

async function pauseWithUnreadInput(stage: Stage, pauseMs: number): Promise<void> {
  const paused = stage.random.pick(stage.cluster.nodes())
  const scenes: (Scene & { readonly input: StaleInput; readonly listener: ScriptedClient })[] = []
  for (const input of STALE_INPUTS) {
    const { name: topic } = input
    const next = stage.random.pick(stage.others(paused))
    const [device, peer] = [new ScriptedClient(stage, topic), new ScriptedClient(stage, `peer of ${topic}`)]
    const listener = await listen(stage, `listener of ${topic}`, stage.random.pick(stage.others(paused)), topic)
    await device.connect(paused, input.will?.(topic))
    await peer.connect(next)
    const scene = { stage, topic, device, peer, next, input, listener }
    await input.before?.(scene)
    scenes.push(scene)
  }
  const bystander = new ScriptedClient(stage, 'bystander')
  await bystander.connect(paused)
  await stage.runFor(1_000)

  await stage.act(() => paused.pause(pauseMs))
  const endsMs = stage.world.nowMs + pauseMs
  for (const scene of scenes) scene.input.send(scene)
  bystander.publish('bystander', 'patient', 1)
  await stage.runFor(50)
  // The devices' first connections stay open.
  const moved = scenes.map(({ topic, next }) => {
    const device = new ScriptedClient(stage, topic)
    device.startConnecting(next)
    return device
  })
  for (const device of moved) await device.gets('connack')
  if (stage.world.nowMs >= endsMs) throw new ScenarioFailure('the clients could not move during the pause')
  await stage.runFor(endsMs - stage.world.nowMs + SETTLE_MS)

  for (const scene of scenes) {
    if (!scene.device.isLost || scene.device.acknowledged > 0)
      throw new ScenarioFailure(`the stale connection of ${scene.topic} was served`)
    await scene.input.check?.(scene)
    scene.listener.checkGot(...scene.input.published)
  }
  if (pauseMs === SHORT_PAUSE_MS && (bystander.isLost || bystander.acknowledged !== 1))
    throw new ScenarioFailure('a client that has stayed was not served')
}

/** The node is responsive, but its batches reach the log after those of the client's next connection. */
async function moveWithMessageInFlight(stage: Stage, disconnects: boolean): Promise<void> {
  const { meta, leader, follower: slow } = await leadApart(stage, 'segment')
  const topic = 'valve'
  const listener = await listen(stage, 'listener', meta, topic)
  const [device, moved] = [new ScriptedClient(stage, 'device'), new ScriptedClient(stage, 'device')]
  const isRetained = stage.random.chance(0.5)
  const publish = (client: ScriptedClient, payload: string, qos: 0 | 1 | 2): void =>
    isRetained ? client.retain(topic, payload, qos) : client.publish(topic, payload, qos)
  await device.connect(slow)
  await acknowledged(device, () => publish(device, 'first', 1))
  await stage.act(() => stage.cluster.peers.slow(slow.id, leader.id, LATE_MS))
  // A node has two batches in flight, so the third is still open when the client moves.
  for (let count = stage.random.pick([1, 3]); count > 0; count--) {
    publish(device, 'stale', isRetained ? stage.random.pick([0, 1] as const) : 1)
    await stage.runFor(20)
  }
  if (disconnects) device.send({ cmd: 'disconnect' })
  await stage.runFor(50)
  await moved.connect(meta)
  await acknowledged(moved, () => publish(moved, 'newest', 1))
  await stage.runFor(4 * LATE_MS)
  listener.checkGot('first', 'newest')
  if (isRetained) await checkRetained(stage, meta, topic, 'newest')
}

async function listen(stage: Stage, id: string, node: BrokerNode, topic: string): Promise<ScriptedClient> {
  const listener = new ScriptedClient(stage, id)
  await listener.connect(node)
  await listener.subscribe(topic)
  return listener
}

async function acknowledged(client: ScriptedClient, publish: () => void): Promise<void> {
  publish()
  await client.gets('puback')
}

async function checkRetained(stage: Stage, node: BrokerNode, topic: string, payload: string): Promise<void> {
  const latecomer = await listen(stage, `latecomer of ${topic}`, node, topic)
  await stage.runFor(500)
  latecomer.checkGot(payload)
}

/** Resumes the device's session from what is stored, publishes 'later', and checks what the device gets. */
async function checkResumed({ stage, topic, peer, next }: Scene, ...payloads: readonly string[]): Promise<void> {
  const resumed = new ScriptedClient(stage, topic)
  await resumed.connect(next)
  await acknowledged(peer, () => peer.publish(topic, 'later', 1))
  await stage.runFor(500)
  resumed.checkGot(...payloads)
}
