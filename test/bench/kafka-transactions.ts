// SPDX-License-Identifier: Apache-2.0
// Compares the produce throughput of one node: plain against `dd oflag=dsync` on its disk, and transactional against idempotent.
// Producers send batches of 64 KiB to one partition, five at a time. A transactional producer flushes and commits every 100 ms.
// The modes take turns, and the medians are printed. A first round warms the node up.
//
//   node dist/test/bench/kafka-transactions.js [--producers 8] [--seconds 2] [--rounds 3]
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { INIT_PRODUCER_ID, PRODUCE } from '../../src/protocol/kafka/produce/produce-api.ts'
import { BATCH_AT, BATCH_ATTRIBUTE, seal, writeInt64 } from '../../src/protocol/kafka/record/kafka-batch.ts'
import { CREATE_TOPICS } from '../../src/protocol/kafka/topic/request/create-topics.ts'
import { ADD_PARTITIONS_TO_TXN, END_TXN } from '../../src/protocol/kafka/transaction/transaction-api.ts'
import { MEMORY_VARIABLES } from '../../src/runtime/program/memory-variables.ts'
import { type KafkaNode, startKafkaNode } from '../cluster/kafka/kafka-nodes.ts'
import { readResponse, requestFrame, WireClient } from '../cluster/kafka/wire-client.ts'
import { processorUs } from '../cluster/process-figures.ts'
import type { TestScope } from '../cluster/server-process.ts'
import { sentBatch } from '../unit/protocol/kafka/record/sent-batch.ts'
import { BulkClient } from './kafka/bulk-client.ts'

/** Each mode with the one that it is compared to. */
const BASELINES = { dd: 'dd', plain: 'dd', idempotent: 'plain', classic: 'idempotent', 'KIP-890': 'idempotent' } as const
type Mode = keyof typeof BASELINES

const TOPIC = 'rate'
const BATCH_RECORDS = 64
const BATCH = sentBatch(Array.from({ length: BATCH_RECORDS }, () => ({ value: randomBytes(1024) })))
const IN_FLIGHT = 5
const COMMIT_MS = 100
const DD = { blockBytes: 1280 * 1024, blocks: 200 } as const

/** Runs until `endMs`, and resolves with the bytes written. */
type Writer = (endMs: number) => Promise<number>

const ddWriter =
  ({ directory }: KafkaNode): Writer =>
  async () => {
    execFileSync('dd', ['if=/dev/zero', `of=${directory}/dd`, `bs=${DD.blockBytes}`, `count=${DD.blocks}`, 'oflag=dsync', 'status=none'])
    return DD.blockBytes * DD.blocks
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

async function compare(scope: TestScope, producers: number, seconds: number, rounds: number): Promise<void> {
  const node = await startKafkaNode(scope, { environment: MEMORY_VARIABLES })
  await (await WireClient.connect(scope, node.kafkaPort)).call(CREATE_TOPICS, { topics: [{ name: TOPIC, partitionCount: 1 }] })
  const modes = Object.keys(BASELINES) as Mode[]
  const samples: { mode: Mode; perSecond: number; perCpuSecond: number }[] = []
  for (let round = 0; round <= rounds; round++) {
    for (const mode of modes) {
      const writers =
        mode === 'dd'
          ? [ddWriter(node)]
          : await Promise.all(Array.from({ length: producers }, (_, at) => producerWriter(scope, node, mode, `producer-${at}`)))
      const [startMs, startUs] = [performance.now(), processorUs(node.process)]
      const bytes = (await Promise.all(writers.map((write) => write(startMs + 1000 * seconds)))).reduce((sum, one) => sum + one)
      const perCpuSecond = bytes / (processorUs(node.process) - startUs)
      if (round > 0) samples.push({ mode, perSecond: bytes / 1000 / (performance.now() - startMs), perCpuSecond })
    }
    rmSync(`${node.directory}/dd`)
  }
  const median = (mode: Mode, figure: 'perSecond' | 'perCpuSecond'): number =>
    samples.flatMap((sample) => (sample.mode === mode ? sample[figure] : [])).sort((a, b) => a - b)[rounds >> 1] ?? 0
  for (const mode of modes) {
    const percent = Math.round((100 * median(mode, 'perSecond')) / median(BASELINES[mode], 'perSecond'))
    const details =
      mode === 'dd' ? '' : `, ${percent} % of ${BASELINES[mode]}, ${Math.round(median(mode, 'perCpuSecond'))} MB per CPU second`
    process.stdout.write(`${mode}: ${Math.round(median(mode, 'perSecond'))} MB/s${details}\n`)
  }
}

const { values } = parseArgs({ options: { producers: { type: 'string' }, seconds: { type: 'string' }, rounds: { type: 'string' } } })
const cleanups: (() => Promise<void> | void)[] = []
try {
  await compare(
    { after: (cleanup) => void cleanups.push(cleanup) },
    Number(values.producers ?? 8),
    Number(values.seconds ?? 2),
    Number(values.rounds ?? 3),
  )
} finally {
  for (const cleanup of cleanups.reverse()) await cleanup()
}
