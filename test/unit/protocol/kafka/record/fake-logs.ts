// SPDX-License-Identifier: Apache-2.0
// Fake topics, logs and client for the produce and fetch services. The test decides when asynchronous operations complete.
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import type { LogDescription, LogId, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { SharedPartitionClient } from '#contract/client/shared-partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { RecordBatch } from '#contract/record/record-batch'
import { BATCH_AT } from '../../../../../src/protocol/kafka/record/kafka-batch.ts'
import type { Call, Caller, KafkaPermissions } from '../../../../../src/protocol/kafka/service.ts'
import type { KafkaTopic, ProduceRules } from '../../../../../src/protocol/kafka/topic/topic.ts'
import type { HandClock } from '../../../hand-clock.ts'

export const RULES: ProduceRules = { batchBytesMax: 1 << 20, isCompacted: false, hasAppendTime: false }

export function storedBatch(topic: string, batch: Buffer, position: number): RecordBatch {
  const builder = new RecordBatchBuilder()
  const fields = { count: batch.readInt32BE(BATCH_AT.count), newestMs: 0, producer: 0, producerEpoch: 0, firstSequence: 0 }
  builder.appendPacked(builder.topic(topic), fields, batch)
  const stored = builder.build()
  stored.stamp(position, 1, 1)
  return stored
}

/** Resolves when only timers are pending. */
export async function settled(clock: HandClock): Promise<void> {
  do await setImmediate()
  while (clock.endTurn())
}

const unused = (): never => assert.fail('the topic has no shared partitions')

/** For tests whose partitions have logs of their own. */
export const NO_SHARED_PARTITIONS: SharedPartitionClient = {
  ...{ layoutOf: unused, find: unused, create: unused, append: unused, offsetsOf: unused, refresh: unused, catchUp: unused },
  ...{ expectGrowth: unused, read: unused, packedAt: unused, offsetAt: unused, producersOf: unused, trim: unused, removeTopic: unused },
  watch: () => {},
  localTopics: () => [],
}

const notInMemory = (): never => assert.fail('the topic is not in memory')

/** For tests whose partitions are on disk. */
export const NO_HOMES = {
  ...{ homeOf: notInMemory, claim: notInMemory },
  ...{ endsOf: notInMemory, endsIfUnavailable: notInMemory, firstSince: notInMemory, upToDate: notInMemory },
}

export class FakeCaller implements Caller {
  readonly address = '127.0.0.1'
  readonly localHost = '127.0.0.1'
  readonly userName = undefined
  readonly listener = 'kafka'
  readonly permissions: KafkaPermissions
  readonly onClosed = new Set<() => void>()
  scope: Caller['scope']
  isAllowed = true
  isClosed = false

  constructor() {
    const may = (): boolean => this.isAllowed
    this.permissions = { can: may, may, mayReadCopy: () => true }
  }

  call(version: number): Call {
    return { caller: this, version, clientId: 'test', releaseBytes: () => {} }
  }

  whenClosed(closed: () => void): () => void {
    this.onClosed.add(closed)
    return () => this.onClosed.delete(closed)
  }

  close(): void {
    this.isClosed = true
    for (const closed of this.onClosed) closed()
  }

  refused(): void {}

  throttle(durationMs: number): number {
    return durationMs
  }
}

/** The log of a partition has its index as its number, so a test has one topic. */
export class FakeLogs {
  topic: KafkaTopic | undefined
  readonly logs = new Map<LogId, { first: number; end: number; batches: RecordBatch[] }>()
  readonly reads: ReadRequest[] = []
  readonly homes = { ...NO_HOMES, admit: () => true }
  readonly confirm = async () => new Map()
  readonly expected: LogId[] = []
  /** Reported with every page. */
  aborted: ReadResult['aborted']
  onRead = (): void => {}
  #grown: (log: LogId) => void = () => {}

  constructor(filter?: string) {
    this.topic = { name: 'orders', id: '1'.repeat(32), partitionCount: 3, filter, rules: RULES }
  }

  readonly byName = (name: string): KafkaTopic | undefined => (name === this.topic?.name ? this.topic : undefined)
  readonly byId = (id: string): KafkaTopic | undefined => (id === this.topic?.id ? this.topic : undefined)
  readonly logOf = (_topic: KafkaTopic, index: number): LogId | undefined => (this.logs.has(index) ? index : undefined)
  readonly extent = (log: LogId): { first: number; end: number } => ({
    first: this.logs.get(log)?.first ?? 0,
    end: this.logs.get(log)?.end ?? 0,
  })

  readonly describe = (id: LogId): LogDescription => ({
    id,
    storage: 'segment',
    model: 'independent',
    partition: { topic: 'orders', topicId: '1'.repeat(32), index: id },
  })

  readonly watch = (grown: (log: LogId) => void): void => {
    this.#grown = grown
  }

  readonly expectGrowth = (log: LogId): void => void this.expected.push(log)

  /** Returns one batch per read, as an engine may. */
  readonly read = async (request: ReadRequest): Promise<ReadResult> => {
    this.reads.push(request)
    this.onRead()
    const { first, end } = this.extent(request.log)
    const from = Math.max(first, request.from)
    const batch = this.logs.get(request.log)?.batches.find(({ basePosition, recordCount }) => basePosition + recordCount > from)
    const next = batch === undefined ? end : batch.basePosition + batch.recordCount
    return { batches: batch === undefined ? [] : [batch], next, atEnd: next === end, from, ...(this.aborted && { aborted: this.aborted }) }
  }

  add(log: LogId, batch: RecordBatch, appendTimeMs = 1): void {
    const state = this.logs.get(log) ?? { first: 0, end: 0, batches: [] }
    this.logs.set(log, state)
    batch.stamp(state.end, appendTimeMs, 1)
    state.batches.push(batch)
    state.end += batch.recordCount
    this.#grown(log)
  }
}
