// SPDX-License-Identifier: Apache-2.0
// The rows about a fleet: thousands of devices that each send a few small messages per second. Every row starts its own brokers.
import { readFileSync } from 'node:fs'
import { must } from '#base/assert'
import { messageOf } from '#base/error'
import { Authority } from '../../cluster/certificates.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import { type Arrivals, persistentDevices, shortConnections } from './arrivals.ts'
import { type BrokerName, BUILDS, type ClusterName, type Contender, type Contenders, unpin } from './contenders.ts'
import { fsyncTimesMs } from './fsync-times.ts'
import { type Figures, percentile, type Readings, type Row } from './row.ts'
import { inScope } from './scope.ts'
import { connectClients, spentUs, type Traffic, type TrafficCost, type TrafficRun } from './traffic.ts'

const DEVICES = 2000
/** Messages per second of each device. */
const RATE = 5
const WARM_UP_SECONDS = 5
/** Three nodes compile, and each sees only a part of the traffic. */
const CLUSTER_WARM_UP_SECONDS = 15
/** Longer, because a first step that fails for JIT compilation would cap the whole search. */
const SEARCH_WARM_UP_SECONDS = 12
const SUSTAINED_P99_MS = 20
/** The search for the highest rate ends when its bounds are within this factor, or below one message per device in two seconds. */
const SEARCH = { precision: 1.1, rateMin: 0.5 } as const
const ARRIVALS = { warmUp: 3000, round: 1000 } as const
/** Go needs no warm-up, and a replicated NATS session takes several times as long to open. */
const NATS_ARRIVALS = { warmUp: 20, round: 200 } as const

const LOW_LATENCY = 'broker.coalesce = false\ntopic = [{ filter = "#", storage = "memory" }]\n'
/** Earlier builds have no such key. */
const MEMORY_SESSIONS = 'mqtt.session_storage = "memory"\n'

const BROKERS: readonly BrokerName[] = ['RobustMQ', 'other build', 'Mosquitto', 'NATS', 'RabbitMQ']
/** These stay for all rounds and share one warm-up. The others start anew, because their backlogs would take CPU time from the rest. */
const KEPT: readonly BrokerName[] = [...BUILDS, 'Mosquitto', 'bare Node.js']
const CLUSTERS: readonly ClusterName[] = [...BUILDS, 'NATS', 'bare Node.js']
const SHAPES = ['fan-in', 'pairs'] as const
const VARIANTS = ['plain', 'TLS', 'persistent', 'bursts'] as const
const QOS = [0, 1] as const

type Shape = (typeof SHAPES)[number]
type Variant = (typeof VARIANTS)[number]

/** RabbitMQ uses quorum queues, and so fsyncs, only for persistent sessions. */
const fleetOf = (broker: BrokerName, shape: Shape, qos: 0 | 1, variant: Variant = 'plain'): Traffic => ({
  ...(shape === 'pairs' ? { shape, subscribers: DEVICES } : { shape: 'fan', subscribers: 1 }),
  publishers: DEVICES,
  qos,
  rate: RATE,
  isEvenlySpaced: variant !== 'bursts',
  isPersistent: variant === 'persistent' || (broker === 'RabbitMQ' && qos > 0),
})

/** Connects and warms up. The returned function measures one round. */
type Prepare = (scope: TestScope, contender: Contender, broker: BrokerName) => Promise<() => Promise<Figures>>

async function measureEach(
  contenders: Contenders,
  prepare: Prepare,
  start = (broker: BrokerName): Promise<Contender | undefined> => contenders.start(broker),
  brokers = BROKERS,
): Promise<Readings> {
  const readings: Readings = new Map()
  const failed = await contenders.kept('failed', async () => new Set<BrokerName>())
  for (const broker of brokers.filter((name) => !failed.has(name))) {
    const setUp = async (scope: TestScope): Promise<(() => Promise<Figures>) | undefined> => {
      const contender = await start(broker)
      if (contender === undefined) return undefined
      scope.after(contender.stop)
      return await prepare(scope, contender, broker)
    }
    const figures = KEPT.includes(broker)
      ? await (await contenders.kept(broker, setUp))?.()
      : await inScope(async (scope) => await (await setUp(scope))?.()).catch((error: unknown) => {
          failed.add(broker)
          console.log(`| ${broker} is left out of the next row | ${messageOf(error).split('\n')[0]} | | | |`)
        })
    if (figures !== undefined) readings.set(broker, figures)
  }
  return readings
}

/** Keeps a fleet connected, and measures it for `seconds` in each round. */
const steadily =
  (trafficOf: (broker: BrokerName) => Traffic, seconds: number, warmUpSeconds = WARM_UP_SECONDS): Prepare =>
  async (scope, contender, broker) => {
    const run = await connectClients(scope, contender, trafficOf(broker))
    await run(warmUpSeconds)
    return async () => steadyFigures(await run(seconds))
  }

const steadyFigures = ({ processorUs, sent, received, timesMs, missing }: TrafficCost): Figures => ({
  'messages in and out per CPU second': ((sent + received) / processorUs) * 1e6,
  'p50 ms': percentile(timesMs, 0.5),
  'p99 ms': percentile(timesMs, 0.99),
  'p99.9 ms': percentile(timesMs, 0.999),
  missing,
})

const steadyRow = (variant: Variant, shape: Shape, qos: 0 | 1): Row => ({
  name: `fleet, ${variant}, ${shape}, QoS ${qos}`,
  seconds: 30,
  measure: async (contenders, seconds) => {
    const diskMs = qos === 0 ? undefined : percentile(fsyncTimesMs(contenders), 0.99)
    const start = async (broker: BrokerName): Promise<Contender | undefined> => {
      if (variant !== 'TLS') return await contenders.start(broker)
      const authority = new Authority(contenders.newDirectory())
      const contender = await contenders.start(broker, { tls: authority.issue('broker') })
      return contender && { ...contender, ca: readFileSync(authority.cert) }
    }
    const readings = await measureEach(
      contenders,
      steadily((broker) => fleetOf(broker, shape, qos, variant), seconds),
      start,
    )
    return diskMs === undefined ? readings : readings.set('fsync + 5 ms', { 'p99 ms': diskMs + 5 })
  },
})

/** The full rate nearly saturates a core, so its latency is mostly queueing. */
const halfRateRow = (qos: 0 | 1): Row => ({
  name: `fleet at half the rate, pairs, QoS ${qos}`,
  seconds: 30,
  measure: (contenders, seconds) => {
    const prepare = steadily((broker) => ({ ...fleetOf(broker, 'pairs', qos), rate: RATE / 2 }), seconds, SEARCH_WARM_UP_SECONDS)
    return measureEach(contenders, prepare, undefined, [...BUILDS, 'Mosquitto', 'bare Node.js'])
  },
})

/** Each device's subscriber is on another node. The nodes use all cores, because three would saturate one. */
const clusterRow = (shape: Shape, qos: 0 | 1, rate: number, devices = DEVICES): Row => ({
  name: `fleet on three nodes, ${shape}, QoS ${qos}, ${(rate * devices).toLocaleString('en')} a second`,
  seconds: 30,
  measure: async (contenders, seconds) => {
    const trafficOf = (broker: BrokerName): Traffic => ({
      ...fleetOf(broker, shape, qos, qos === 0 ? 'plain' : 'bursts'),
      publishers: devices,
      subscribers: shape === 'pairs' ? devices : 1,
      rate,
      isSpread: true,
    })
    // The relay syncs every message, and has no wildcards.
    const brokers = CLUSTERS.filter((name) => name !== 'bare Node.js' || (shape === 'pairs' && qos > 0))
    const prepare: Prepare = (scope, contender, broker) => {
      unpin(contender)
      return steadily(trafficOf, seconds, broker === 'NATS' ? WARM_UP_SECONDS : CLUSTER_WARM_UP_SECONDS)(scope, contender, broker)
    }
    const readings = await measureEach(contenders, prepare, (broker) => contenders.startCluster(broker as ClusterName), brokers)
    const measureOneNode = await contenders.kept('one node', async (scope) => {
      const node = must(await contenders.start('RobustMQ'), 'RobustMQ is there')
      scope.after(node.stop)
      return await prepare(scope, node, 'RobustMQ')
    })
    const oneNode = await measureOneNode()
    return readings.set('one node', oneNode).set('3 × one node + 5 ms', { 'p99 ms': 3 * (oneNode['p99 ms'] ?? Number.NaN) + 5 })
  },
})

/** Nothing waits for the disk or for a batch. */
const memoryRow = (qos: 0 | 1): Row => ({
  name: `memory topics and sessions, QoS ${qos}`,
  seconds: 30,
  measure: (contenders, seconds) => {
    const traffic: Traffic = { ...fleetOf('RobustMQ', 'pairs', qos, 'persistent'), publishers: 20, subscribers: 20, rate: 500 }
    const start = (broker: BrokerName): Promise<Contender | undefined> =>
      contenders.start(broker, { config: LOW_LATENCY + (broker === 'RobustMQ' ? MEMORY_SESSIONS : '') })
    return measureEach(
      contenders,
      steadily(() => traffic, seconds),
      start,
      [...BUILDS, 'Mosquitto', 'NATS', 'RabbitMQ'],
    )
  },
})

/** Doubles the rate until the broker falls behind, then bisects. */
async function highestRate(run: TrafficRun, seconds: number): Promise<Figures> {
  let best = { rate: 0, generatorLoad: 0 }
  let failedRate = Number.POSITIVE_INFINITY
  for (let rate = RATE; failedRate > best.rate * SEARCH.precision && rate >= SEARCH.rateMin; ) {
    const { timesMs, missing, generatorLoad } = await run(seconds, rate)
    if (missing === 0 && percentile(timesMs, 0.99) < SUSTAINED_P99_MS) best = { rate, generatorLoad }
    else failedRate = rate
    rate = Math.min(2 * rate, (best.rate + failedRate) / 2)
  }
  return { 'messages per second': best.rate * DEVICES, 'load generator busy %': 100 * best.generatorLoad }
}

const highestRateRow = (shape: Shape, qos: 0 | 1): Row => ({
  name: `highest rate, ${shape}, QoS ${qos}`,
  seconds: 5,
  measure: (contenders, seconds) =>
    measureEach(contenders, async (scope, contender, broker) => {
      const run = await connectClients(scope, contender, fleetOf(broker, shape, qos, 'bursts'))
      await run(SEARCH_WARM_UP_SECONDS, RATE / 2)
      return () => highestRate(run, seconds)
    }),
})

/** Batching that pays for a fleet must not slow down a client that waits for each message. */
const closedLoopRow = (qos: 0 | 1): Row => ({
  name: `closed loop, QoS ${qos}`,
  measure: (contenders, seconds) =>
    measureEach(contenders, async (scope, contender, broker) => {
      const runPair = await connectClients(scope, contender, { shape: 'pairs', publishers: 1, subscribers: 1, qos, isClosedLoop: true })
      const runFleet = await connectClients(scope, contender, fleetOf(broker, 'fan-in', qos))
      const roundTrips = async (): Promise<number> => (await runPair(seconds)).received / seconds
      await Promise.all([runPair(WARM_UP_SECONDS), runFleet(WARM_UP_SECONDS)])
      return async () => {
        const alone = await roundTrips()
        const [shared] = await Promise.all([roundTrips(), runFleet(seconds)])
        return { 'round trips per second': alone, 'round trips per second beside a fleet': shared }
      }
    }),
})

const connectionRow = (name: string, arrivals: Arrivals, nodes: 1 | 3, brokers: readonly BrokerName[]): Row => ({
  name,
  measure: (contenders) => {
    const prepare: Prepare = async (scope, contender, broker) => {
      const { warmUp, round } = broker === 'NATS' && nodes === 3 ? NATS_ARRIVALS : ARRIVALS
      const arrive = arrivals(scope, contender)
      await arrive(warmUp)
      return async () => {
        const beforeUs = spentUs(contender)
        await arrive(round)
        return { 'CPU us per connection': (spentUs(contender) - beforeUs) / round }
      }
    }
    const start = (broker: BrokerName): Promise<Contender | undefined> =>
      nodes === 1 ? contenders.start(broker) : contenders.startCluster(broker as ClusterName)
    return measureEach(contenders, prepare, start, brokers)
  },
})

const eachLoad = (rowOf: (shape: Shape, qos: 0 | 1) => Row): Row[] => QOS.flatMap((qos) => SHAPES.map((shape) => rowOf(shape, qos)))

export const FLEET_ROWS: readonly Row[] = [
  ...VARIANTS.flatMap((variant) => eachLoad((shape, qos) => steadyRow(variant, shape, qos))),
  clusterRow('pairs', 0, RATE),
  ...SHAPES.map((shape) => clusterRow(shape, 1, 1.5)),
  clusterRow('pairs', 1, 1, 200),
  ...QOS.map(halfRateRow),
  ...QOS.map(memoryRow),
  ...eachLoad(highestRateRow),
  ...QOS.map(closedLoopRow),
  connectionRow('connect, publish, disconnect', shortConnections, 1, [...BROKERS, 'bare Node.js']),
  connectionRow('a device comes online, one node', persistentDevices, 1, [...BUILDS, 'Mosquitto']),
  connectionRow('a device comes online, cluster', persistentDevices, 3, CLUSTERS),
]
