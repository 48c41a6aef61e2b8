// SPDX-License-Identifier: Apache-2.0
// The rows about a node with four workers, compared with one process. The busiest process is the first to saturate its core, so its
// share of the CPU time bounds the gain on a machine with a core for each. Clients are spread evenly.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { MEMORY_VARIABLES } from '#base/memory-variables'
import { FETCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CODEC } from '../../../src/protocol/kafka/record/compression/decompress.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { connectAmqp, endpointAt, openChannel } from '../../cluster/amqp/amqp-nodes.ts'
import { readResponse, requestFrame, WireClient } from '../../cluster/kafka/wire-client.ts'
import { childrenOf, processorUs } from '../../cluster/process-figures.ts'
import { freePort, freePortsFrom, ServerProcess, type TestScope } from '../../cluster/server-process.ts'
import { batchesIn, compressed, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { BulkClient } from '../kafka/bulk-client.ts'
import { consume, publish } from './amqp-rows.ts'
import { ALL_CORES, type Contenders } from './contenders.ts'
import { gather } from './peer.ts'
import type { Figures, Readings, Row } from './row.ts'
import { connectClients } from './traffic.ts'

const WORKERS = 4
/** Each has a producer, a consumer, and a queue or partition. */
const FLOWS = 8
const IN_FLIGHT = 5
const TOPIC = 'bench'
const VERSIONS = { produce: 11, fetch: 12 } as const

interface Node {
  readonly server: ServerProcess
  readonly amqpPort: number
  readonly kafkaPort: number
}

/** Connects the clients. The returned function runs them for some seconds, and resolves with the number of messages delivered. */
type Workload = (scope: TestScope, node: Node) => Promise<(seconds: number) => Promise<number>>

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

async function startNode(scope: TestScope, contenders: Contenders, workers: number): Promise<Node> {
  const [amqpPort, kafkaPort, grpcPort] = [await freePort(), await freePortsFrom(workers + 1), await freePortsFrom(workers + 1)]
  const ports = [`amqp.port=${amqpPort}`, `kafka.port=${kafkaPort}`, 'kafka.worker_port_step=1', `grpc_port=${grpcPort}`]
  const options = { directory: contenders.newDirectory(), prefix: ALL_CORES, environment: MEMORY_VARIABLES, context: scope }
  return { server: await ServerProcess.start({ ...options, settings: [`broker.workers=${workers}`, ...ports] }), amqpPort, kafkaPort }
}

const mqtt: Workload = async (scope, { server: { port } }) => {
  const run = await connectClients(
    scope,
    { port, pids: [], stop: async () => {} },
    { shape: 'pairs', publishers: 48, subscribers: 48, qos: 1 },
  )
  return async (seconds) => (await run(seconds)).received
}

const amqp: Workload = async (_, { amqpPort }) => {
  const channels = async () => await gather(FLOWS, async () => openChannel(await connectAmqp(endpointAt(amqpPort))))
  const [publishers, consumers] = [await channels(), await channels()]
  const flows = await gather(FLOWS, async (at) => {
    const [queue, publisher, consumer] = [`${TOPIC}-${at}`, publishers[at], consumers[at]]
    assert.ok(publisher !== undefined && consumer !== undefined)
    await publisher.assertQueue(queue)
    const untilConsumed = await consume(consumer, queue, 100)
    let sent = 0
    return async (endMs: number): Promise<number> => {
      const first = sent
      for (; performance.now() < endMs; sent += 1000) await publish(publisher, queue, sent, sent + 1000, 100)
      await untilConsumed(sent)
      return sent - first
    }
  })
  return async (seconds) => sum(await Promise.all(flows.map((run) => run(performance.now() + seconds * 1000))))
}

/** Like a real client, each flow connects to the leader of its partition. */
const kafka =
  (batchRecords: number, records: Buffer): Workload =>
  async (scope, { kafkaPort }) => {
    const control = await WireClient.connect(scope, kafkaPort)
    await control.call(CREATE_TOPICS, { topics: [{ name: TOPIC, partitionCount: FLOWS }] })
    const { brokers, topics } = await control.call(METADATA, { topics: [{ name: TOPIC }] })
    const flows = await gather(FLOWS, (index) => {
      const leader = brokers.find(({ nodeId }) => nodeId === topics[0]?.partitions[index]?.leader)
      return partitionFlow(scope, leader?.port ?? 0, index, records)
    })
    return async (seconds) =>
      batchRecords * sum(await Promise.all(flows.map((run) => run(performance.now() + seconds * 1000, batchRecords))))
  }

/** The returned function produces until `endMs` and consumes meanwhile. It resolves with the number of batches. */
async function partitionFlow(scope: TestScope, port: number, index: number, records: Buffer) {
  const [producer, consumer] = [await BulkClient.connect(scope, port), await BulkClient.connect(scope, port)]
  const topics = [{ name: TOPIC, partitions: [{ index, records }] }]
  const request = requestFrame(PRODUCE, { acks: -1, timeoutMs: 30_000, topics }, { version: VERSIONS.produce, correlationId: 1 })
  const errorIn = (response: Buffer): number | undefined =>
    readResponse(PRODUCE, VERSIONS.produce, response).topics[0]?.partitions[0]?.error
  const countIn = (response: Buffer): number => {
    const partition = readResponse(FETCH, VERSIONS.fetch, response).topics[0]?.partitions[0]
    assert.equal(partition?.error, 0)
    return [...batchesIn(partition.records)].length
  }
  let [sent, received] = [0, 0]
  return async (endMs: number, batchRecords: number): Promise<number> => {
    const first = sent
    const produce = async (): Promise<void> => {
      while (performance.now() < endMs) {
        sent++
        assert.equal(await producer.call(request, errorIn), 0)
      }
    }
    const fetch = async (): Promise<void> => {
      while (performance.now() < endMs || received < sent) {
        const topics = [{ name: TOPIC, partitions: [{ index, offset: received * batchRecords, bytesMax: 1 << 20 }] }]
        const frame = requestFrame(
          FETCH,
          { waitMsMax: 100, bytesMin: 1, bytesMax: 1 << 20, topics },
          { version: VERSIONS.fetch, correlationId: 1 },
        )
        received += await consumer.call(frame, countIn)
      }
    }
    await Promise.all([fetch(), ...Array.from({ length: IN_FLIGHT }, produce)])
    return sent - first
  }
}

const workersRow = (name: string, workload: Workload): Row => ({
  name: `four workers, ${name}`,
  measure: async (contenders, seconds) => {
    const readings: Readings = new Map()
    for (const workers of [WORKERS, 1]) {
      const subject = workers === 1 ? 'one process' : 'RobustMQ'
      const measure = await contenders.kept(subject, async (scope) => {
        const node = await startNode(scope, contenders, workers)
        const run = await workload(scope, node)
        const pids = [node.server.pid, ...childrenOf(node.server)]
        await run(3 * pids.length)
        return async (): Promise<Figures> => {
          const before = pids.map((pid) => processorUs({ pid }))
          const messages = await run(seconds)
          const us = pids.map((pid, at) => (processorUs({ pid }) - (before[at] as number)) / messages)
          const busiest = Math.max(...us)
          return {
            'CPU us per message': sum(us),
            'CPU us per message, busiest process': busiest,
            'busiest process %': (100 * busiest) / sum(us),
          }
        }
      })
      readings.set(subject, await measure())
    }
    return readings
  },
})

const reading = (at: number): Buffer =>
  Buffer.from(JSON.stringify({ device: `sensor-${at}`, temperature: 20 + (at % 97) / 10, status: 'ok' }))

const batchOf = (count: number, payloadAt: (at: number) => Buffer): Buffer =>
  sentBatch(Array.from({ length: count }, (_, at) => ({ value: payloadAt(at) })))

export const WORKER_ROWS: readonly Row[] = [
  workersRow('MQTT at QoS 1', mqtt),
  workersRow('AMQP', amqp),
  workersRow('Kafka, 1,000 JSON readings per gzip batch', kafka(1000, compressed(batchOf(1000, reading), CODEC.gzip, gzipSync))),
  workersRow(
    'Kafka, 64 records of 1 KiB per batch',
    kafka(
      64,
      batchOf(64, () => randomBytes(1024)),
    ),
  ),
]
