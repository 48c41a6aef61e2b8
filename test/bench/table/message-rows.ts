// SPDX-License-Identifier: Apache-2.0
// The rows about messages: single, scattered and batched messages, three nodes, and large tables.
import { must } from '#base/assert'
import { type BrokerName, BUILDS, type Contender, type Contenders, MEMORY_ROOT } from './contenders.ts'
import { fsyncTimesMs } from './fsync-times.ts'
import { gather, idleTally, Peer } from './peer.ts'
import { type Figures, median, percentile, type Readings, type Row } from './row.ts'
import { connectClients, runTraffic, type Traffic, type TrafficCost } from './traffic.ts'

const pairs = (count: number, qos: Traffic['qos'], more: Partial<Traffic> = {}): Traffic => ({
  shape: 'pairs',
  publishers: count,
  subscribers: count,
  qos,
  ...more,
})
const fan = (publishers: number, subscribers: number, qos: Traffic['qos']): Traffic => ({ shape: 'fan', publishers, subscribers, qos })

/** JIT compilation begins near the 10,000th unbatched message and is over by the 30,000th. It must not count as message cost. */
async function warmUp(contender: Contender): Promise<void> {
  for (const qos of [0, 1] as const) await runTraffic(contender, pairs(1, qos, { rate: 1000 }), 0, 30)
}

const loneFigures = ({ processorUs, sent, missing }: TrafficCost): Figures => ({ 'CPU us per message': processorUs / sent, missing })

const scatteredFigures = (cost: TrafficCost): Figures => ({
  'p50 ms': percentile(cost.timesMs, 0.5),
  'p99 ms': percentile(cost.timesMs, 0.99),
  ...loneFigures(cost),
})

const batchFigures = ({ processorUs, sent, received, missing }: TrafficCost): Figures => ({
  'messages in and out per CPU second': ((sent + received) / processorUs) * 1e6,
  missing,
})

/** In light-traffic rows, the brokers take this many alternating turns, because machine speed varies from second to second. */
const TURNS = 7
/** More publishers would take too long to connect for each turn. */
const TURN_PUBLISHERS_MAX = 200

/** RobustMQ and Mosquitto are in every such row. */
function trafficRow(name: string, traffic: Traffic, figuresOf: (cost: TrafficCost) => Figures, others: readonly BrokerName[] = []): Row {
  const turns = traffic.rate !== undefined && traffic.publishers <= TURN_PUBLISHERS_MAX ? TURNS : 1
  const measure = async (contenders: Contenders, seconds: number): Promise<Readings> => {
    const samples = new Map<BrokerName, Figures[]>()
    for (let turn = 0; turn < turns; turn++)
      for (const broker of ['RobustMQ', 'other build', 'Mosquitto', ...others] as const) {
        const contender = await contenders.shared(broker, broker === 'Mosquitto' || broker === 'NATS' ? async () => {} : warmUp)
        if (contender === undefined) continue
        const cost = await runTraffic(contender, traffic, turns === 1 ? seconds : seconds / 2, turn === 0 ? 1 : 0.2)
        samples.set(broker, [...(samples.get(broker) ?? []), figuresOf(cost)])
      }
    const readings: Readings = new Map([...samples].map(([broker, figures]) => [broker, summaryOf(figures)]))
    if (figuresOf === scatteredFigures && traffic.qos > 0)
      readings.set('fsync + 1 ms', { 'p50 ms': percentile(fsyncTimesMs(contenders), 0.5) + 1 })
    return readings
  }
  return { name, measure }
}

/** Takes the median of each figure, but the total of missing messages. */
function summaryOf(samples: readonly Figures[]): Figures {
  const valuesOf = (figure: string): number[] => samples.map((sample) => sample[figure] ?? Number.NaN)
  const of = (figure: string): number =>
    figure === 'missing' ? valuesOf(figure).reduce((sum, count) => sum + count) : median(valuesOf(figure))
  return Object.fromEntries(Object.keys(samples[0] ?? {}).map((figure) => [figure, of(figure)]))
}

/** Publishers on one node of three and subscribers on another, compared with one node that has both. */
function clusterRow(name: string, traffic: Traffic, figuresOf: (cost: TrafficCost) => Figures): Row {
  const measure = async (contenders: Contenders, seconds: number): Promise<Readings> => {
    const readings: Readings = new Map()
    for (const subject of [...BUILDS, 'one node'] as const) {
      const run = await contenders.kept(subject, async (scope) => {
        const contender = subject === 'one node' ? await startNode(contenders, '') : await contenders.startCluster(subject)
        if (contender === undefined) return undefined
        scope.after(contender.stop)
        const run = await connectClients(scope, contender, traffic)
        await run(subject === 'one node' ? 6 : 15)
        return run
      })
      const cost = await run?.(seconds)
      if (cost === undefined) continue
      // Under light traffic, the heartbeats of the idle subjects would distort the byte count.
      const wire = traffic.rate === undefined && { 'wire bytes per message': cost.wireBytes / cost.sent }
      readings.set(subject, { ...figuresOf(cost), ...wire })
    }
    return readings
  }
  return { name, measure }
}

const startNode = async (contenders: Contenders, config: string): Promise<Contender> =>
  must(await contenders.start('RobustMQ', { config }), 'RobustMQ is there')

const TABLE_LENGTH = 100_000
const SUBSCRIPTIONS_EACH = 500
/** Filters that share a prefix with the workload's topics, but match none. */
const filterAt = (index: number): string => (index % 2 === 0 ? `bench/+/other${index}/#` : `bench/other${index}/+/+`)
const tables = (tableOf: (filter: string) => string): string =>
  Array.from({ length: TABLE_LENGTH }, (_, index) => tableOf(filterAt(index))).join('')

const subscribeMany = ({ port }: Contender): Promise<readonly Peer[]> =>
  gather(TABLE_LENGTH / SUBSCRIPTIONS_EACH, async (client) => {
    const peer = await Peer.connect({ port }, `many-${client}`, 4, idleTally())
    const filters = Array.from({ length: SUBSCRIPTIONS_EACH }, (_, at) => filterAt(client * SUBSCRIPTIONS_EACH + at))
    await peer.subscribe(filters, 0)
    return peer
  })

/** Compares a node with a large table to one with a small table. Each message has a new topic, which defeats topic caches. */
function tableRow(name: string, tableOf: ((filter: string) => string) | undefined): Row {
  const measure = async (contenders: Contenders, seconds: number): Promise<Readings> => {
    const readings: Readings = new Map()
    for (const isLong of [true, false]) {
      const config = tableOf === undefined ? '' : isLong ? tables(tableOf) : tableOf(filterAt(0)) + tableOf(filterAt(1))
      const node = await startNode(contenders, config)
      const holders = isLong && tableOf === undefined ? await subscribeMany(node) : []
      readings.set(isLong ? '100,000' : 'few', loneFigures(await runTraffic(node, pairs(10, 0, { isTopicNew: true }), seconds, 2)))
      await node.stop()
      for (const holder of holders) holder.close()
    }
    return readings
  }
  return { name, measure }
}

const QOS = [0, 1] as const

function scatteredRow(count: number, rate: number, qos: 0 | 1): Row {
  const name = `scattered, ${count.toLocaleString('en')} pairs at ${rate} a second, QoS ${qos}`
  return trafficRow(name, pairs(count, qos, { rate }), scatteredFigures, qos === 0 ? ['bare Node.js'] : [])
}

/** These run before the batch rows, which leave a node with gigabytes to verify in the background. */
export const SCATTERED_ROWS: readonly Row[] = [
  trafficRow('lone message, QoS 0', pairs(1, 0, { rate: 500 }), loneFigures, ['bare Node.js']),
  trafficRow('lone message, QoS 1 in memory', pairs(1, 1, { rate: 500, root: MEMORY_ROOT }), loneFigures, ['bare Node.js']),
  trafficRow('lone message, QoS 1 durable', pairs(1, 1, { rate: 500 }), loneFigures, ['bare Node.js']),
  ...QOS.flatMap((qos) => [scatteredRow(20, 500, qos), scatteredRow(200, 50, qos), scatteredRow(5000, 1, qos)]),
]

export const BATCH_ROWS: readonly Row[] = [
  ...QOS.flatMap((qos) => [
    trafficRow(`batch, fan-in 10 to 1, QoS ${qos}`, fan(10, 1, qos), batchFigures, ['NATS', 'Aedes']),
    trafficRow(`batch, fan-out 1 to 50, QoS ${qos}`, fan(1, 50, qos), batchFigures, ['NATS', 'Aedes']),
    trafficRow(`batch, 50 pairs, QoS ${qos}`, pairs(50, qos), batchFigures, ['NATS', 'Aedes']),
  ]),
  ...QOS.map((qos) => trafficRow(`1 KiB, MQTT 5, 50 pairs, QoS ${qos}`, pairs(50, qos, { payloadBytes: 1024, version: 5 }), batchFigures)),
  trafficRow('QoS 2, 50 pairs', pairs(50, 2), batchFigures),
]

/** Rows that start their own nodes. */
export const NODE_ROWS: readonly Row[] = [
  clusterRow('three nodes, QoS 1', pairs(50, 1), batchFigures),
  ...QOS.map((qos) => clusterRow(`three nodes, 200 messages a second, QoS ${qos}`, pairs(20, qos, { rate: 10 }), scatteredFigures)),
  tableRow('long table, wildcard subscriptions', undefined),
  tableRow('long table, topic settings', (filter) => `[[topic]]\nfilter = "${filter}"\nstorage = "memory"\n`),
  tableRow('long table, access rules', (filter) => `[[security.acl]]\npermission = "deny"\naction = "publish"\ntopics = ["${filter}"]\n`),
]
