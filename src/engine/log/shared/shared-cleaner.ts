// SPDX-License-Identifier: Apache-2.0
// Removes what the shared partitions of one replica no longer have: trimmed records, deleted topics and expired producers. A run is
// rewritten without its deleted records, so a partition that keeps its records holds no space of its neighbours. Index rows are deleted
// after their records, so a crash only repeats work (D-2144).

import { must } from '#base/assert'
import { keyAfter } from '#base/binary/bytes'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { decodeProducer, PRODUCER_AGE_MS_MAX } from '../state/producer-table.ts'
import { type Chunk, encodeChunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import type { SharedPartitionTable, SharedTopic } from './shared-partition-table.ts'
import { decodeBatchRow, lastPositionOf, numberOfKey, ROW } from './shared-rows.ts'
import { withoutDeleted } from './without-deleted.ts'

/** The rows that one step reads. */
const STEP_ROWS = 2048
const STEP_PARTITIONS = 128
/** The rows of a deleted topic, in the order in which they are removed. */
const DELETED_KINDS = [ROW.batch, ROW.producer, ROW.state] as const

/** How far the rows of a deleted topic are removed. */
interface DeletionProgress {
  readonly topic: SharedTopic
  /** The topic's `changedAt` at the start. A late batch changes it. */
  readonly changedAt: Position
  kind: number
  from: Buffer | undefined
}

/** A pass over the producer rows. */
interface ProducerSweep {
  readonly replacements: number
  /** The last key that was read. */
  from: Buffer | undefined
  isFinished: boolean
  /** A lower bound on the append times of the rows that the sweep has kept, and of those written since it began. */
  oldestMs: number
}

/** A corrupt run must not block the removal of all others. The scrubber replaces it, or reports it for an operator to remove. */
function skipCorrupt(error: unknown): readonly never[] {
  if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
  return []
}

export class SharedCleaner {
  /** The bytes of deleted topics that were removed since the owner last reset this. */
  deletedBytes = 0
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #table: SharedPartitionTable
  readonly #metrics: StripeMetrics
  #deletion: DeletionProgress | undefined
  #sweep: ProducerSweep | undefined

  constructor(machine: StripeMachine, metrics: StripeMetrics) {
    this.#machine = machine
    this.#store = must(machine.stored, 'shared partitions are stored')
    this.#table = machine.tables.sharedPartitions
    this.#metrics = metrics
  }

  /** Removes all deleted records. A partial replica keeps their rows, by which it finds the records that its backfill copies. */
  async clean(stopped: () => boolean): Promise<void> {
    const table = this.#table
    const hasWork = (): boolean => table.deleted.size + table.trimmed.size > 0 && !this.#machine.isPartial && !stopped()
    while (hasWork())
      await this.#step(async () => {
        const [deleted] = table.deleted
        if (deleted !== undefined && hasWork()) await this.#removeTopicRows(deleted)
        if (hasWork()) await this.#removeTrimmed()
      })
    await this.#step(() => this.#raiseStart())
  }

  /**
   * Continues the sweep for expired producers, for as long as it finds many. The next sweep begins when the oldest producer that is left
   * has expired. Ages are measured as in the producer table.
   */
  async expireProducers(stopped: () => boolean): Promise<void> {
    for (let expired = STEP_ROWS; expired >= STEP_ROWS / 8 && !stopped(); )
      expired = await this.#machine.replacement.runExclusive(() => this.#expireSomeProducers())
  }

  #step(work: () => Promise<void>): Promise<void> {
    return this.#machine.replacement.runExclusive(async () => {
      if (!this.#machine.isAbandoned) await work()
      await this.#store.writer.flush()
    })
  }

  async #removeTrimmed(): Promise<void> {
    const { log, writer } = this.#store
    const { keys, trimmed } = this.#table
    const [topic, indexes] = trimmed.entries().next().value ?? []
    if (topic === undefined || indexes === undefined) return
    const partitions = []
    for (const index of indexes) {
      const { cleanedTo, first, end } = must(topic.partitions.get(index), 'a trimmed partition exists')
      if (partitions.push({ topicId: topic.id, index, cleanedTo, first, end }) === STEP_PARTITIONS) break
    }
    await writer.flush()
    const positions: Position[] = []
    const removals: KvOperation[] = []
    const share = Math.ceil(STEP_ROWS / partitions.length)
    const scans = partitions.map(async (partition) => {
      const { index, cleanedTo, first, end } = partition
      const limit = Math.min(share, first - cleanedTo)
      const pairs = await log.scan({ ...keys.batches(partition, cleanedTo, end), limit })
      let reached = first
      for (const pair of pairs) {
        const row = decodeBatchRow(pair)
        if (row.end - row.count < first) positions.push(lastPositionOf(row))
        if (row.end <= first) removals.push({ key: pair.key, value: undefined })
        reached = Math.min(first, row.end)
      }
      return { index, reached }
    })
    const progress = await Promise.all(scans)
    await this.#rewriteRuns(topic.name, positions)
    writer.add([...removals, ...progress.flatMap(({ index, reached }) => this.#table.markCleaned(topic, index, reached))], 0)
  }

  async #removeTopicRows(topic: SharedTopic): Promise<void> {
    const { log, writer } = this.#store
    const { keys } = this.#table
    if (this.#deletion?.topic !== topic || this.#deletion.changedAt !== topic.changedAt)
      this.#deletion = { topic, changedAt: topic.changedAt, kind: 0, from: undefined }
    const progress = this.#deletion
    await writer.flush()
    for (let kind = DELETED_KINDS[progress.kind]; kind !== undefined; kind = DELETED_KINDS[++progress.kind]) {
      const { gte, lt } = keys.ofTopic(kind, topic.id)
      // The topic's own row has the key `gte`, and is removed last.
      const pairs = await log.scan({ gte: keyAfter(progress.from ?? gte), lt, limit: STEP_ROWS })
      if (kind === ROW.batch) this.deletedBytes += await this.#rewriteRuns(topic.name, pairs.map(decodeBatchRow).map(lastPositionOf))
      const removals = pairs.map(({ key }) => ({ key, value: undefined }))
      writer.add(removals, 0)
      progress.from = pairs[STEP_ROWS - 1]?.key
      if (progress.from !== undefined) return
    }
    if (progress.changedAt !== topic.changedAt) return
    writer.add([this.#table.forget(topic)], 0)
    if (!this.#table.hasName(topic.name)) await writer.removeTopics([topic.name], this.#machine.end)
  }

  /** Rewrites the topic's runs that hold these positions. Resolves with the bytes freed. */
  async #rewriteRuns(name: string, positions: readonly Position[]): Promise<number> {
    const { log, dictionary, writer } = this.#store
    const topic = positions.length === 0 ? undefined : await dictionary.find(name)
    if (topic === undefined) return 0
    let freed = 0
    let doneTo: Position = 0
    for (const position of positions.toSorted((a, b) => a - b)) {
      const chunk = position < doneTo ? undefined : await log.chunkAt(position)
      if (chunk === undefined) continue
      doneTo = chunk.end
      const [run] = chunk.topicIds.includes(topic.id) ? await log.runsAt([{ topicId: topic.id, base: chunk.base }]).catch(skipCorrupt) : []
      if (run !== undefined) freed += this.#rewriteRun(chunk, topic.id, run)
      await writer.backpressure()
    }
    // The next call may read the same chunks.
    await writer.flush()
    return freed
  }

  #rewriteRun(chunk: Chunk, topicId: number, run: RecordBatch): number {
    const { log, writer, removed } = this.#store
    const rest = withoutDeleted(run, this.#table)
    const records = run.recordCount - (rest?.recordCount ?? 0)
    if (records === 0) return 0
    const freed = Math.min(chunk.bytes, run.bytes.length - (rest?.bytes.length ?? 0))
    const topicIds = rest === undefined ? chunk.topicIds.filter((id) => id !== topicId) : chunk.topicIds
    const listing = topicIds.length === 0 ? undefined : encodeChunk(chunk.end, chunk.appendTimeMs, chunk.bytes - freed, topicIds)
    const operations = [
      { key: log.keys.run(topicId, chunk.base), value: rest?.bytes },
      { key: log.keys.chunk(chunk.base), value: listing },
    ]
    writer.add(operations, freed)
    this.#machine.tail.evictStored(chunk.end)
    removed.record(chunk.base, chunk.end, run.topics[0] as string, records)
    this.#metrics.retentionRecords.add(records)
    this.#metrics.retentionBytes.add(freed)
    return freed
  }

  async #raiseStart(): Promise<void> {
    const machine = this.#machine
    const bound = Math.min(machine.tail.storedEnd, machine.retainedUpTo)
    const next = (await this.#store.log.chunks(machine.start, bound, 1))[0]?.base ?? bound
    if (next <= machine.start || machine.isPartial || (await this.#store.log.chunkBaseAt(next)) < next) return
    machine.raiseStart(next)
    await this.#store.writer.persist()
  }

  /** Resolves with the number of rows deleted. */
  async #expireSomeProducers(): Promise<number> {
    const { log, writer } = this.#store
    const { gte, lt } = this.#table.keys.ofKind(ROW.producer)
    const { lastAppendTimeMs, replacement } = this.#machine
    const beforeMs = lastAppendTimeMs - PRODUCER_AGE_MS_MAX
    if (this.#sweep?.replacements !== replacement.count || (this.#sweep.isFinished && this.#sweep.oldestMs < beforeMs))
      this.#sweep = { replacements: replacement.count, from: undefined, isFinished: false, oldestMs: lastAppendTimeMs }
    const sweep = this.#sweep
    // The times of a log that was emptied can go back with the next leader.
    sweep.oldestMs = Math.min(sweep.oldestMs, lastAppendTimeMs)
    if (sweep.isFinished) return 0
    const active = new Set<number>()
    this.#table.activeProducers = active
    try {
      await writer.flush()
      const pairs = await log.scan({ gte: keyAfter(sweep.from ?? gte), lt, limit: STEP_ROWS })
      const removals = pairs.flatMap(({ key, value }) => {
        const { id, appendTimeMs } = decodeProducer(numberOfKey(key), value)
        if (appendTimeMs < beforeMs && !active.has(id)) return { key, value: undefined }
        sweep.oldestMs = Math.min(sweep.oldestMs, appendTimeMs)
        return []
      })
      sweep.from = pairs[STEP_ROWS - 1]?.key
      sweep.isFinished = sweep.from === undefined
      if (removals.length === 0) return 0
      writer.add(removals, 0)
      await writer.flush()
      return removals.length
    } finally {
      this.#table.activeProducers = undefined
    }
  }
}
