// SPDX-License-Identifier: Apache-2.0
// Splits of stripes under dense QoS 2 traffic, so that batches, releases and backlogs span every split.
import { driverOf, requestSplit, stripeCounts } from '../../../stripe-split/split-requests.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

const SETTINGS = ['engine.default_model=shared', 'engine.stripes=1', 'mqtt.inflight_max=20', 'mqtt.receive_maximum=20']
const TOPICS = Array.from({ length: 8 }, (_, at) => `t/${at}`)
const ALL = [{ filter: 't/#', qos: 2 }] as const
const STEPS = ['created', 'sealed', 'inherited', 'activated', 'routed'] as const
const STRIPES = 4
const PAUSE_MS_MAX = 2_000
const SOURCES = 6

/** Starts the clients, and takes one of them offline. */
async function startTraffic(stage: Stage): Promise<void> {
  const { random } = stage
  const quick = { acknowledgeDelayMs: 0, receiveMaximum: 1000 }
  for (let at = 0; at < SOURCES; at++) {
    // A single topic has consecutive messages in flight, and many topics reuse a packet id in another log.
    const topics = at % 2 === 0 ? TOPICS : [random.pick(TOPICS)]
    const options = { reuseIds: true, window: 10, acknowledgeDelayMs: random.pick([0, 100]) }
    stage.client(`source ${at}`, { topics, qos: at < 4 ? [2] : [1, 0, 2], everyMs: 0 }, options)
  }
  stage.client('quick', { subscriptions: ALL }, quick)
  stage.client('unacknowledging', { subscriptions: [{ filter: 't/#', qos: 0 }] }, quick)
  stage.client('slow', { subscriptions: ALL }, { receiveMaximum: 3, acknowledgeDelayMs: 20 })
  const group = stage.group('t/#', 'worker')
  stage.client('worker', { subscriptions: [{ filter: group.name, qos: 2 }] }, { group, receiveMaximum: 3, acknowledgeDelayMs: 20 })
  const exact = TOPICS.map((filter) => ({ filter, qos: 2 }) as const)
  const offline = stage.client('offline', { subscriptions: random.pick([ALL, exact]) }, quick)
  await stage.ready()
  offline.leave('farewell')
  await stage.runFor(500)
}

async function split(stage: Stage, { repeatsRefused = false } = {}): Promise<void> {
  const { cluster, random, world } = stage
  await stage.until('a node serves', () => cluster.running().some(({ serving }) => serving))
  const repeat = (): void => void world.schedule('fault', undefined, 1_000, request)
  const request = (): void =>
    requestSplit(cluster, random.pick(cluster.running().filter(({ serving }) => serving)), STRIPES, repeatsRefused ? repeat : undefined)
  request()
  await stage.until('all nodes have the new stripes', () => cluster.isServing && stripeCounts(cluster).every((count) => count === STRIPES))
  await stage.runFor(1_000)
}

/** Calls `fault` once, at a split of a stripe that has the traffic. Those of the other storage type alternate with them. */
async function splitWithFault(stage: Stage, step: string, fault: (driver: BrokerNode) => void): Promise<void> {
  const { cluster, world, random } = stage
  const isSegment = cluster.configuration.settings.includes('engine.default_storage=segment')
  let left = 2 * random.range(0, STRIPES - 2) + (isSegment ? 1 : 0)
  cluster.probe.watch((name) => {
    if (name !== `stripe-split.${step}` || left-- !== 0) return
    const driver = driverOf(cluster) ?? random.pick(cluster.nodes())
    cluster.beginFaultPhase()
    world.schedule('fault', undefined, 0, () => fault(driver))
  })
  await split(stage)
  if (left >= 0) throw new ScenarioFailure(`no fault was injected at the step '${step}'`)
}

const calm = (layout: string, nodes: number, brokers: number): BrokerScenario => ({
  name: `stripes are split on ${layout}, and no client is disconnected or waits long`,
  settings: SETTINGS,
  nodes,
  brokers,
  play: async (stage) => {
    const probes = stage.cluster.servers().flatMap((node) => ['a', 'b', 'c'].map((name) => stage.latencyProbe(node, `${name}/${node.id}`)))
    await startTraffic(stage)
    await stage.until('the probes are answered', () => probes.every(({ isBeating }) => isBeating))
    for (const probe of probes) probe.begin()
    await split(stage)
    const longestMs = Math.max(...probes.map(({ longestMs }) => longestMs))
    if (longestMs >= PAUSE_MS_MAX) throw new ScenarioFailure(`a publisher waited ${longestMs} ms`)
  },
})

const crashing = (step: string): BrokerScenario => ({
  name: `stripes are split, and a node crashes when a child is ${step}`,
  settings: SETTINGS,
  brokers: 1,
  play: async (stage) => {
    await startTraffic(stage)
    const { cluster, random } = stage
    await splitWithFault(stage, step, (driver) => (random.chance(0.7) ? driver : random.pick(cluster.nodes())).crash())
  },
})

export const STRIPE_SCENARIOS: readonly BrokerScenario[] = [
  calm('one node', 1, 0),
  calm('three nodes and a broker', 3, 1),
  ...STEPS.map(crashing),
  {
    name: 'stripes are split on one node, which crashes at any step',
    settings: SETTINGS,
    nodes: 1,
    play: async (stage) => {
      await startTraffic(stage)
      await splitWithFault(stage, stage.random.pick(STEPS), (driver) => driver.crash())
    },
  },
  {
    name: 'stripes are split while a node hears late from another',
    settings: SETTINGS,
    brokers: 1,
    play: async (stage) => {
      const { cluster, random } = stage
      await startTraffic(stage)
      const from = random.pick(cluster.nodes())
      const to = random.pick(cluster.servers().filter((node) => node !== from))
      await stage.act(() => cluster.peers.slow(from.id, to.id, random.pick([200, 600])))
      // The lagging node may time out or refuse, and an operator would then ask again.
      await split(stage, { repeatsRefused: true })
    },
  },
]
