// SPDX-License-Identifier: Apache-2.0
// The rows about a fleet: thousands of devices that each send a few small messages per second. Every row starts its own brokers.
import { readFileSync } from 'node:fs'
import { Authority } from '../../cluster/certificates.ts'
import type { BrokerName, Contender, Contenders } from './contenders.ts'
import { fsyncTimesMs } from './fsync-times.ts'
import { gather, idleTally, Peer } from './peer.ts'
import { type Figures, percentile, type Readings, type Row } from './row.ts'
import { runTraffic, spentUs, type Traffic, type TrafficCost, type TrafficRun, withClients } from './traffic.ts'

const DEVICES = 2000
/** Messages per second of each device. */
const RATE = 5
const WARM_UP_SECONDS = 5
/** Longer, because a first step that fails for JIT compilation would cap the whole search. */
const SEARCH_WARM_UP_SECONDS = 12
const SUSTAINED_P99_MS = 20
/** The search for the highest rate ends when its bounds are within this factor, or below one message per device in two seconds. */
const SEARCH = { precision: 1.1, rateMin: 0.5 } as const
/** Devices that connect, publish and disconnect at the same time. */
const CONCURRENT_VISITS = 20

const BROKERS: readonly BrokerName[] = ['RobustMQ', 'other build', 'Mosquitto', 'NATS', 'RabbitMQ']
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

async function measureEach(
  contenders: Contenders,
  measure: (contender: Contender, broker: BrokerName) => Promise<Figures>,
  authority?: Authority,
): Promise<Readings> {
  const options = authority === undefined ? {} : { tls: authority.issue('broker') }
  const readings: Readings = new Map()
  for (const broker of BROKERS) {
    const contender = await contenders.start(broker, options)
    if (contender === undefined) continue
    try {
      readings.set(broker, await measure({ ...contender, ca: authority && readFileSync(authority.cert) }, broker))
    } finally {
      await contender.stop()
    }
  }
  return readings
}

const steadyFigures = ({ processorUs, sent, received, timesMs, missing }: TrafficCost): Figures => ({
  'in and out a processor second': ((sent + received) / processorUs) * 1e6,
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
    const readings = await measureEach(
      contenders,
      async (contender, broker) =>
        steadyFigures(await runTraffic(contender, fleetOf(broker, shape, qos, variant), seconds, WARM_UP_SECONDS)),
      variant === 'TLS' ? new Authority(contenders.newDirectory()) : undefined,
    )
    return diskMs === undefined ? readings : readings.set('fsync + 5 ms', { 'p99 ms': diskMs + 5 })
  },
})

/** Doubles the rate until the broker falls behind, then bisects. */
async function highestRate(run: TrafficRun, seconds: number): Promise<Figures> {
  await run(SEARCH_WARM_UP_SECONDS, RATE / 2)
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
    measureEach(contenders, (contender, broker) =>
      withClients(contender, fleetOf(broker, shape, qos, 'bursts'), (run) => highestRate(run, seconds)),
    ),
})

/** Batching that pays for a fleet must not slow down a client that waits for each message. */
const closedLoopRow = (qos: 0 | 1): Row => ({
  name: `closed loop, QoS ${qos}`,
  measure: (contenders, seconds) =>
    measureEach(contenders, async (contender, broker) => {
      const pair: Traffic = { shape: 'pairs', publishers: 1, subscribers: 1, qos, isClosedLoop: true }
      const roundTrips = async (): Promise<number> => (await runTraffic(contender, pair, seconds, 2)).received / seconds
      const alone = await roundTrips()
      const [shared] = await withClients(contender, fleetOf(broker, 'fan-in', qos), (run) => Promise.all([roundTrips(), run(seconds + 2)]))
      return { 'round trips per second': alone, 'round trips per second beside a fleet': shared }
    }),
})

/** Devices connect, publish one QoS 0 message and disconnect, for some seconds. Returns the number of connections. */
async function visit(contender: Contender, seconds: number): Promise<number> {
  const endMs = performance.now() + seconds * 1000
  let count = 0
  await gather(CONCURRENT_VISITS, async () => {
    while (performance.now() < endMs) {
      const device = count++ % DEVICES
      const peer = await Peer.connect(contender, `device-${device}`, 4, idleTally())
      peer.prepare({ topic: `bench/${device}`, qos: 0, payloadBytes: 64, isTopicNew: false })
      peer.publish(1)
      await peer.disconnect()
    }
  })
  return count
}

const visitRow: Row = {
  name: 'connect, publish, disconnect',
  measure: (contenders, seconds) =>
    measureEach(contenders, async (contender) => {
      await visit(contender, WARM_UP_SECONDS)
      const beforeUs = spentUs(contender)
      const count = await visit(contender, seconds)
      return { 'processor us a connection': (spentUs(contender) - beforeUs) / count }
    }),
}

const eachLoad = (rowOf: (shape: Shape, qos: 0 | 1) => Row): Row[] => QOS.flatMap((qos) => SHAPES.map((shape) => rowOf(shape, qos)))

export const FLEET_ROWS: readonly Row[] = [
  ...VARIANTS.flatMap((variant) => eachLoad((shape, qos) => steadyRow(variant, shape, qos))),
  ...eachLoad(highestRateRow),
  ...QOS.map(closedLoopRow),
  visitRow,
]
