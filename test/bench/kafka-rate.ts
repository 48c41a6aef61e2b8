// SPDX-License-Identifier: Apache-2.0
// Measures one node's produce and fetch rates for Kafka batches of 64 records of 1 KiB, fsynced, in megabytes per second and per CPU
// second. The latter is meaningful even on a busy machine. The batches are made beforehand, so that the clients cost little.
// There are two passes: a cold one that includes JIT compilation, and a warm one.
// The node has the MALLOC_ variables with which `npm start` and the image run it.
//
//   node dist/test/bench/kafka-rate.js [--megabytes 1000] [--codec none|lz4] [--core NUMBER] [--profile DIRECTORY]
//   node dist/test/bench/kafka-rate.js --partitions 100 [--rate 2000] [--seconds 5] [--storage disk,memory]
//
// The second form sends single records of 1 KiB at a steady rate, to one partition after the other, and prints how long their
// acknowledgements take, counted from when each was due and from when it was sent. It measures each storage on a node of its own.
// With --core, all threads of the node run on that core. With --profile, the node writes a CPU profile there. --codec lz4 needs the program
// lz4.
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { MEMORY_VARIABLES } from '#base/memory-variables'
import { FETCH } from '../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../src/protocol/kafka/produce/produce-api.ts'
import { CODEC } from '../../src/protocol/kafka/record/compression/decompress.ts'
import { CREATE_TOPICS } from '../../src/protocol/kafka/topic/request/create-topics.ts'
import { type KafkaNode, startKafkaNode } from '../cluster/kafka/kafka-nodes.ts'
import { readResponse, requestFrame, WireClient } from '../cluster/kafka/wire-client.ts'
import { fetchText, processorUs } from '../cluster/process-figures.ts'
import type { TestScope } from '../cluster/server-process.ts'
import { batchesIn, compressed, sentBatch } from '../unit/protocol/kafka/record/sent-batch.ts'
import { BulkClient } from './kafka/bulk-client.ts'

const TOPIC = 'rate'
const RECORD_BYTES = 1024
const BATCH_RECORDS = 64
/** The number of producers. Like Java's, each has five requests in flight. */
const PRODUCERS = 8
const IN_FLIGHT = 5
/** The defaults of Java's consumer. */
const FETCH_LIMITS = { waitMsMax: 500, bytesMin: 1, bytesMax: 50 << 20 } as const
const PARTITION_BYTES_MAX = 1 << 20
const PRODUCE_HEADER = { version: 11, correlationId: 1 }
const FETCH_HEADER = { version: 12, correlationId: 1 }

/** Half of the record is random, so that lz4 halves it. */
const record = (): { value: Buffer } => ({ value: Buffer.concat([randomBytes(RECORD_BYTES / 2)], RECORD_BYTES) })
const print = (figures: object): void => void process.stdout.write(`${JSON.stringify(figures)}\n`)

const produceRequest = (index: number, records: Buffer): Buffer =>
  requestFrame(PRODUCE, { acks: -1, timeoutMs: 30_000, topics: [{ name: TOPIC, partitions: [{ index, records }] }] }, PRODUCE_HEADER)

function checkStored(response: Buffer): void {
  const result = readResponse(PRODUCE, PRODUCE_HEADER.version, response).topics[0]?.partitions[0]
  if (result?.error !== 0) throw new Error(`a batch was refused: ${result?.message}`)
}

function recordsIn(response: Buffer): number {
  const result = readResponse(FETCH, FETCH_HEADER.version, response).topics[0]?.partitions[0]
  if (result?.error !== 0) throw new Error(`a fetch was refused with ${result?.error}`)
  const count = BATCH_RECORDS * [...batchesIn(result.records)].length
  if (count === 0) throw new Error('a fetch has brought nothing')
  return count
}

async function consume(client: BulkClient, first: number, end: number): Promise<void> {
  for (let offset = first; offset < end; ) {
    const topics = [{ name: TOPIC, partitions: [{ index: 0, offset, bytesMax: PARTITION_BYTES_MAX }] }]
    offset += await client.call(requestFrame(FETCH, { ...FETCH_LIMITS, topics }, FETCH_HEADER), recordsIn)
  }
}

async function rateOf(node: KafkaNode, bytes: number, work: () => Promise<unknown>): Promise<object> {
  const [beganMs, usedUs] = [performance.now(), processorUs(node.process)]
  await work()
  const perSecond = Math.round(bytes / 1000 / (performance.now() - beganMs))
  return { perSecond, perProcessorSecond: Math.round(bytes / (processorUs(node.process) - usedUs)) }
}

async function measureThroughput(context: TestScope, node: KafkaNode, megabytes: number, codec: string): Promise<void> {
  const plain = sentBatch(Array.from({ length: BATCH_RECORDS }, record))
  const batch = codec === 'lz4' ? compressed(plain, CODEC.lz4, (input) => execFileSync('lz4', ['-cq', '-B4'], { input })) : plain
  const count = Math.ceil((megabytes * 1e6) / (BATCH_RECORDS * RECORD_BYTES))
  const bytes = count * BATCH_RECORDS * RECORD_BYTES
  const producers = await Promise.all(Array.from({ length: PRODUCERS }, () => BulkClient.connect(context, node.kafkaPort)))
  const request = produceRequest(0, batch)
  const consumer = await BulkClient.connect(context, node.kafkaPort)
  let left = 0
  const keepSending = async (client: BulkClient): Promise<void> => {
    while (left-- > 0) await client.call(request, checkStored)
  }
  for (const [number, round] of ['from the start', 'again'].entries()) {
    const first = number * count * BATCH_RECORDS
    left = count
    const megabytesIn = await rateOf(node, bytes, () =>
      Promise.all(producers.flatMap((client) => Array.from({ length: IN_FLIGHT }, () => keepSending(client)))),
    )
    const megabytesOut = await rateOf(node, bytes, () => consume(consumer, first, first + count * BATCH_RECORDS))
    print({ round, codec, batchBytes: batch.length, megabytesIn, megabytesOut })
  }
}

/** The fsync count of all the node's logs, at one fsync per write. */
async function fsyncsOf(node: KafkaNode): Promise<number> {
  const { text } = await fetchText(node.process, '/metrics')
  return [...text.matchAll(/^robustmq_raft_write_duration_seconds_count\S* (\d+)$/gm)].reduce((sum, [, count]) => sum + Number(count), 0)
}

/** Measures latency from each record's scheduled time, to avoid coordinated omission. */
async function measureDelays(
  client: BulkClient,
  node: KafkaNode,
  load: { storage: string; partitions: number; rate: number; seconds: number },
): Promise<void> {
  const { storage, partitions, rate, seconds } = load
  const batch = sentBatch([record()])
  const produce = (index: number): Promise<void> => client.call(produceRequest(index, batch), checkStored)
  await Promise.all(Array.from({ length: partitions }, (_, index) => produce(index)))
  const [fsyncs, usedUs, beganMs] = [await fsyncsOf(node), processorUs(node.process), performance.now()]
  const answers: Promise<{ readonly dueMs: number; readonly sentMs: number; readonly answeredMs: number }>[] = []
  for (let sent = 0; sent < rate * seconds; sent++) {
    const dueMs = beganMs + (1000 * sent) / rate
    while (performance.now() < dueMs) await sleep(1)
    const sentMs = performance.now()
    answers.push(produce(sent % partitions).then(() => ({ dueMs, sentMs, answeredMs: performance.now() })))
  }
  const times = await Promise.all(answers)
  const tookMs = performance.now() - beganMs
  const delayAt = (share: number, since: 'dueMs' | 'sentMs'): number => {
    const delays = times.map((one) => one.answeredMs - one[since]).sort((a, b) => a - b)
    return Number(delays[Math.floor(share * delays.length)]?.toFixed(2))
  }
  print({
    storage,
    partitions,
    recordsPerSecond: Math.round((1000 * times.length) / tookMs),
    p50Ms: delayAt(0.5, 'dueMs'),
    p99Ms: delayAt(0.99, 'dueMs'),
    p50SinceSentMs: delayAt(0.5, 'sentMs'),
    p99SinceSentMs: delayAt(0.99, 'sentMs'),
    fsyncsPerSecond: Math.round((1000 * ((await fsyncsOf(node)) - fsyncs)) / tookMs),
    processorUsPerRecord: Math.round((processorUs(node.process) - usedUs) / times.length),
  })
}

async function main(): Promise<void> {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: { megabytes: text, codec: text, core: text, profile: text, partitions: text, rate: text, seconds: text, storage: text },
  })
  const { megabytes = 1000, codec = 'none', core, profile, partitions, rate = 2000, seconds = 5, storage: storages = 'disk' } = values
  const endings: (() => Promise<void> | void)[] = []
  const context: TestScope = { after: (end) => void endings.push(end) }
  // Node.js does not accept these options in NODE_OPTIONS.
  const profiled = `node=$1; shift; exec "$node" --cpu-prof --cpu-prof-dir='${profile}' "$@"`
  try {
    const prefix = [
      ...(core === undefined ? [] : ['taskset', '-c', core]),
      ...(profile === undefined ? [] : ['bash', '-c', profiled, 'bash']),
    ]
    for (const storage of storages.split(',')) {
      const node = await startKafkaNode(context, { prefix, environment: MEMORY_VARIABLES })
      const client = await WireClient.connect(context, node.kafkaPort)
      await client.call(CREATE_TOPICS, {
        topics: [{ name: TOPIC, partitionCount: Number(partitions ?? 1), settings: [{ name: 'robustmq.storage', value: storage }] }],
      })
      if (partitions === undefined) await measureThroughput(context, node, Number(megabytes), codec)
      else
        await measureDelays(await BulkClient.connect(context, node.kafkaPort), node, {
          storage,
          partitions: Number(partitions),
          rate: Number(rate),
          seconds: Number(seconds),
        })
      await node.process.stop()
    }
  } finally {
    for (const end of endings.reverse()) await end()
  }
}

await main()
