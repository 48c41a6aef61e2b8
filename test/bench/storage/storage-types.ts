// SPDX-License-Identifier: Apache-2.0
// Compares the storage types, and prints the table of docs/data/storage.md. It starts the four external stores, a standalone node and
// then a cluster of three, all on this machine, and takes under four minutes. It needs `ss`, `weed` on the PATH, and Debian's databases.
//
//   node dist/test/bench/storage/storage-types.js [NAME...]
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpus } from 'node:os'
import { type TestContext, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { type RealStore, startStores, tomlTable } from '../../cluster/archives/real-stores.ts'
import { ConnectorApi, PASSWORD } from '../../cluster/connector-api.ts'
import { startKafkaCluster, startKafkaNode } from '../../cluster/kafka/kafka-nodes.ts'
import { fetchText } from '../../cluster/process-figures.ts'
import type { ServerProcess } from '../../cluster/server-process.ts'
import { PARTITIONS, PAYLOAD_BYTES, produceKafka, publishMqtt } from './storage-load.ts'

const PHASE_MS = { warmUp: 400, latency: 2_500, throughput: 2_500 }
const MQTT = { clients: 8, window: 4_000 }
const QUIET_BYTES = 50_000
const SETTINGS = [`admin.password=${PASSWORD}`]
const PUTS = ['robustmq_external_puts_total']
const REQUESTS = [...PUTS, 'robustmq_external_reads_total', 'robustmq_archive_written_packs_total']

interface Storage {
  readonly name: string
  readonly table: Readonly<Record<string, unknown>>
  /** Kafka partitions ignore the types memory and rocksdb. */
  readonly hasKafka: boolean
}

interface Target {
  readonly nodes: readonly [ServerProcess, ...ServerProcess[]]
  readonly kafkaPort: number
  /** The ports on which the nodes listen for each other. */
  readonly peerPorts: readonly string[]
}

interface Throughput {
  readonly megabytesPerSecond: number
  readonly peerBytesPerByte: number
  readonly putsPerGib: number
  readonly requestsPerGib: number
}

function storagesOf(stores: readonly RealStore[]): readonly Storage[] {
  const wanted = process.argv.slice(2)
  return [
    ...['memory', 'segment', 'rocksdb'].map((storage) => ({ name: storage, table: { storage }, hasKafka: storage === 'segment' })),
    { name: 'one-copy', table: { replicas: 1, copies: 1 }, hasKafka: true },
    ...stores.map(({ name }) => ({ name, table: { storage: 'external', archive: name }, hasKafka: true })),
  ].filter(({ name }) => wanted.length === 0 || wanted.includes(name))
}

/** TCP payload in both directions, as the kernel counts it. */
function peerBytes({ peerPorts }: Target): number {
  if (peerPorts.length === 0) return 0
  const sockets = execFileSync('ss', ['-Htin', peerPorts.map((port) => `sport = :${port}`).join(' or ')], { encoding: 'utf8' })
  return [...sockets.matchAll(/bytes_(?:acked|received):(\d+)/g)].reduce((sum, [, bytes]) => sum + Number(bytes), 0)
}

/** Waits up to five seconds for replicas that still catch up with an earlier phase, whose traffic would count for the next. */
async function untilQuiet(target: Target): Promise<void> {
  for (let left = target.peerPorts.length === 0 ? 0 : 25; left > 0; left--) {
    const before = peerBytes(target)
    await pause(200)
    if (peerBytes(target) - before < QUIET_BYTES) return
  }
}

/** The sum of all series with these names, on all nodes. */
async function total({ nodes }: Target, names: readonly string[]): Promise<number> {
  const lines = (await Promise.all(nodes.map((node) => fetchText(node, '/metrics')))).flatMap(({ text }) => text.split('\n'))
  return lines.filter((line) => names.includes(line.split(/[ {]/)[0] ?? '')).reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

async function throughput(target: Target, load: (endMs: number) => Promise<number>): Promise<Throughput> {
  await load(performance.now() + PHASE_MS.warmUp)
  const counters = async () => ({ peer: peerBytes(target), puts: await total(target, PUTS), requests: await total(target, REQUESTS) })
  await untilQuiet(target)
  const before = await counters()
  const startMs = performance.now()
  const bytes = PAYLOAD_BYTES * (await load(startMs + PHASE_MS.throughput))
  const megabytesPerSecond = bytes / 1000 / (performance.now() - startMs)
  const after = await counters()
  const perByte = (key: keyof typeof after): number => (after[key] - before[key]) / bytes
  return {
    megabytesPerSecond,
    peerBytesPerByte: perByte('peer'),
    putsPerGib: perByte('puts') * 2 ** 30,
    requestsPerGib: perByte('requests') * 2 ** 30,
  }
}

const inParallel = (run: (client: number) => Promise<number>): Promise<number> =>
  Promise.all(Array.from({ length: MQTT.clients }, (_, client) => run(client))).then((counts) => counts.reduce((a, b) => a + b))

const mqttThroughput = (target: Target, { name }: Storage): Promise<Throughput> =>
  throughput(target, (endMs) => inParallel((client) => publishMqtt(target.nodes[0].port, `${name}/${client}`, MQTT.window, endMs)))

async function kafkaThroughput(context: TestContext, target: Target, { name, hasKafka }: Storage): Promise<Throughput | undefined> {
  if (!hasKafka) return undefined
  await (await ConnectorApi.login(target.nodes[0].httpPort)).ask('POST', '/kafka/topics', { name, partitions: PARTITIONS })
  return await throughput(target, (endMs) => produceKafka(context, target.kafkaPort, name, endMs))
}

/** Each client has one message in flight. Returns the median and the 99th percentile. */
async function latency({ nodes: [{ port }] }: Target, { name }: Storage): Promise<string> {
  await inParallel((client) => publishMqtt(port, `${name}/${client}`, 1, performance.now() + PHASE_MS.warmUp))
  const delays: number[] = []
  await inParallel((client) => {
    let sentMs: number | undefined
    return publishMqtt(port, `${name}/${client}`, 1, performance.now() + PHASE_MS.latency, () => {
      if (sentMs !== undefined) delays.push(performance.now() - sentMs)
      sentMs = performance.now()
    })
  })
  delays.sort((a, b) => a - b)
  return [0.5, 0.99].map((share) => figure(delays[Math.floor(share * delays.length)])).join(' / ')
}

const figure = (value: number | undefined): string =>
  value === undefined ? '–' : value >= 10 ? value.toFixed(0) : value.toFixed(value >= 1 ? 1 : value >= 0.1 ? 2 : 3)

const row = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`

const COLUMNS = [
  'Storage',
  'Ack latency in ms, p50 / p99',
  'MB/s on one node, MQTT / Kafka',
  'MB/s on three nodes, MQTT / Kafka',
  'Bytes between nodes per payload byte, MQTT / Kafka',
  'Intake PUTs / all requests per GiB',
]

test('storage types', { timeout: 900_000 }, async (context) => {
  const stores = (await startStores(context)) ?? assert.fail('a store is not installed')
  const storages = storagesOf(stores)
  const config = [
    ...stores.map(({ name, port, tableAt }) => tomlTable('archive', { name, ...tableAt(port) })),
    ...storages.map(({ name, table }) => tomlTable('topic', { filter: `${name}/#`, ...table })),
  ].join('')
  const both = async (target: Target, storage: Storage) => [
    await mqttThroughput(target, storage),
    await kafkaThroughput(context, target, storage),
  ]
  const pair = (results: readonly (Throughput | undefined)[], key: keyof Throughput): string =>
    results.map((one) => figure(one?.[key])).join(' / ')

  const node = await startKafkaNode(context, { config, settings: SETTINGS })
  const alone: string[] = []
  for (const storage of storages)
    alone.push(pair(await both({ nodes: [node.process], kafkaPort: node.kafkaPort, peerPorts: [] }, storage), 'megabytesPerSecond'))
  await node.process.kill()

  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { config, settings: SETTINGS })
  const peerPorts = cluster.nodes.map((id) => cluster.addressOf(id).split(':')[1] ?? '')
  const target: Target = { nodes: [cluster.process(1), cluster.process(2), cluster.process(3)], kafkaPort: kafkaPortOf(1), peerPorts }
  // Latency comes first, because packing continues after a throughput phase.
  const latencies: string[] = []
  for (const storage of storages) latencies.push(await latency(target, storage))
  console.log(
    `${cpus().length} × ${cpus()[0]?.model}, Node.js ${process.versions.node}\n\n${row(COLUMNS)}\n${row(COLUMNS.map(() => '---'))}`,
  )
  for (const [at, storage] of storages.entries()) {
    const results = await both(target, storage)
    const kafka = 'archive' in storage.table ? results[1] : undefined
    const requests = kafka === undefined ? '–' : `${figure(kafka.putsPerGib)} / ${figure(kafka.requestsPerGib)}`
    console.log(
      row([
        storage.name,
        latencies[at] ?? '',
        alone[at] ?? '',
        pair(results, 'megabytesPerSecond'),
        pair(results, 'peerBytesPerByte'),
        requests,
      ]),
    )
  }
})
