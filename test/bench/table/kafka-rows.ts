// SPDX-License-Identifier: Apache-2.0
// The Kafka rows. Eight producers send batches of 64 KiB to one partition, five at a time. A transactional producer flushes and
// commits every 100 ms.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { MEMORY_VARIABLES } from '#base/memory-variables'
import { INIT_PRODUCER_ID, PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { BATCH_AT, BATCH_ATTRIBUTE, seal, writeInt64 } from '../../../src/protocol/kafka/record/kafka-batch.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { ADD_PARTITIONS_TO_TXN, END_TXN } from '../../../src/protocol/kafka/transaction/transaction-api.ts'
import { type KafkaNode, startKafkaNode } from '../../cluster/kafka/kafka-nodes.ts'
import { readResponse, requestFrame, WireClient } from '../../cluster/kafka/wire-client.ts'
import { processorUs } from '../../cluster/process-figures.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { BulkClient } from '../kafka/bulk-client.ts'
import { BUILDS, type Build, type Contenders, ONE_CORE } from './contenders.ts'
import type { Figures, Readings, Row } from './row.ts'

/** 'classic' and 'KIP-890' are the two transaction protocols. */
type Mode = 'plain' | 'idempotent' | 'classic' | 'KIP-890'

const TOPIC = 'rate'
const PRODUCERS = 8
const BATCH_RECORDS = 64
const BATCH = sentBatch(Array.from({ length: BATCH_RECORDS }, () => ({ value: randomBytes(1024) })))
const IN_FLIGHT = 5
const COMMIT_MS = 100
const WARM_UP_SECONDS = 3
const DD = { blockBytes: 1280 * 1024, blocks: 200 } as const

/** Runs until `endMs`, and resolves with the bytes written. */
type Writer = (endMs: number) => Promise<number>

function measureDd(contenders: Contenders): Figures {
  const file = `${contenders.newDirectory()}/dd`
  const startMs = performance.now()
  execFileSync('dd', ['if=/dev/zero', `of=${file}`, `bs=${DD.blockBytes}`, `count=${DD.blocks}`, 'oflag=dsync', 'status=none'])
  const figures = { 'MB per second': (DD.blockBytes * DD.blocks) / 1000 / (performance.now() - startMs) }
  rmSync(file)
  return figures
}

async function producerWriter(scope: TestScope, node: KafkaNode, mode: Mode, id: string): Promise<Writer> {
  const [control, bulk] = [await WireClient.connect(scope, node.kafkaPort), await BulkClient.connect(scope, node.kafkaPort)]
  const transactionalId = mode === 'classic' || mode === 'KIP-890' ? id : null
  const version = mode === 'KIP-890' ? 12 : 11
  const request = { transactionalId, acks: -1, timeoutMs: 30_000, topics: [{ name: TOPIC, partitions: [{ index: 0, records: BATCH }] }] }
  const lanes = Array.from({ length: IN_FLIGHT }, () => {
    const frame = requestFrame(PRODUCE, request, { version, correlationId: 1 })
    return { frame, batch: frame.subarray(frame.indexOf(BATCH)).subarray(0, BATCH.length) }
  })
  let sender = await control.call(INIT_PRODUCER_ID, { transactionalId, transactionTimeoutMs: 60_000 })
  let [sequence, bytes] = [0, 0]
  const stamp = (batch: Buffer): void => {
    batch.writeUInt16BE(transactionalId === null ? 0 : BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes)
    writeInt64(batch, sender.producer, BATCH_AT.producer)
    batch.writeInt16BE(sender.producerEpoch, BATCH_AT.producerEpoch)
    batch.writeInt32BE(sequence, BATCH_AT.firstSequence)
    sequence += BATCH_RECORDS
    seal(batch)
  }
  const sendUntil = (endMs: number): Promise<unknown> =>
    Promise.all(
      lanes.map(async ({ frame, batch }) => {
        do {
          if (mode !== 'plain') stamp(batch)
          assert.equal(await bulk.call(frame, (response) => readResponse(PRODUCE, version, response).topics[0]?.partitions[0]?.error), 0)
          bytes += batch.length
        } while (performance.now() < endMs)
      }),
    )
  const transact = async (): Promise<void> => {
    const commitMs = performance.now() + COMMIT_MS
    if (mode === 'classic')
      await control.call(ADD_PARTITIONS_TO_TXN, { ...sender, transactionalId: id, topics: [{ name: TOPIC, partitions: [0] }] })
    await sendUntil(commitMs)
    const ended = await control.call(END_TXN, { ...sender, transactionalId: id, isCommit: true }, mode === 'classic' ? 4 : 5)
    assert.equal(ended.error, 0)
    if (mode === 'KIP-890') [sender, sequence] = [ended, 0]
  }
  return async (endMs) => {
    bytes = 0
    while (performance.now() < endMs) await (transactionalId === null ? sendUntil(endMs) : transact())
    return bytes
  }
}

/** Undefined when there is no such build. The modes of a row share one node per build. */
async function measureProducers(contenders: Contenders, build: Build, mode: Mode, seconds: number): Promise<Figures | undefined> {
  const executable = contenders.executableOf(build)
  if (executable === undefined) return undefined
  const node = await contenders.kept(build, async (scope) => {
    const node = await startKafkaNode(scope, { executable, prefix: ONE_CORE, environment: MEMORY_VARIABLES })
    await (await WireClient.connect(scope, node.kafkaPort)).call(CREATE_TOPICS, { topics: [{ name: TOPIC, partitionCount: 1 }] })
    return node
  })
  const run = await contenders.kept(`${build} ${mode}`, async (scope) => {
    const writers = await Promise.all(Array.from({ length: PRODUCERS }, (_, at) => producerWriter(scope, node, mode, `${mode}-${at}`)))
    const run = async (forSeconds: number): Promise<Figures> => {
      const [startMs, startUs] = [performance.now(), processorUs(node.process)]
      const bytes = (await Promise.all(writers.map((write) => write(startMs + 1000 * forSeconds)))).reduce((sum, one) => sum + one)
      return {
        'MB per second': bytes / 1000 / (performance.now() - startMs),
        'MB per CPU second': bytes / (processorUs(node.process) - startUs),
      }
    }
    await run(WARM_UP_SECONDS)
    return run
  })
  return await run(seconds)
}

const produceRow = (name: string, mode: Mode): Row => ({
  name: `Kafka produce, ${name}`,
  measure: async (contenders, seconds) => {
    const subjects: (readonly [string, Build, Mode])[] = BUILDS.map((build) => [build, build, mode])
    if (mode !== 'plain') subjects.push(['idempotent', 'RobustMQ', 'idempotent'])
    const readings: Readings = new Map()
    for (const [subject, build, ownMode] of subjects) {
      // In a virtual machine, the page cache that dd has just freed is much cheaper than untouched memory, so every subject follows it.
      const dd = measureDd(contenders)
      const figures = await measureProducers(contenders, build, ownMode, seconds)
      if (figures !== undefined) readings.set(subject, figures)
      if (mode === 'plain') readings.set('dd', dd)
    }
    return readings
  },
})

export const KAFKA_ROWS: readonly Row[] = [
  produceRow('plain', 'plain'),
  produceRow('transactional', 'classic'),
  produceRow('transactional with KIP-890', 'KIP-890'),
]
