// SPDX-License-Identifier: Apache-2.0
// Reads and searches the shared partitions of one replica. The index leads from an offset to a position, and the record is in the tail or
// in a run of its topic.
import { must } from '#base/assert'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { PartitionName, Position } from '#contract/client/engine-client'
import type { LastProduced } from '#contract/client/partition-client'
import type { Offset, SharedBatch, SharedPage } from '#contract/client/shared-partition-client'
import { sequenceAfter } from '#contract/record/packed-record'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { RECENT_PART, recordAgeOf, type WriteSample } from '../maintenance/size-budget.ts'
import { decodeProducer, PRODUCERS_MAX } from '../state/producer-table.ts'
import { corruptLog } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { SharedPartitionTable, Trim } from './shared-partition-table.ts'
import { type BatchRow, decodeBatchRow, lastPositionOf, numberOfKey, type PartitionId, type PartitionState } from './shared-rows.ts'

const READ_ROWS_MAX = 256
/** A run has the batches of many partitions, which a consumer reads one after another. */
const CACHED_RUNS = { count: 16, bytesMax: 512 * 1024 } as const

interface CachedRun {
  readonly topic: string
  readonly run: RecordBatch
}

export class SharedReads {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #table: SharedPartitionTable
  readonly #onCorrupt: (position: Position) => void
  readonly #runs: CachedRun[] = []

  constructor(machine: StripeMachine, onCorrupt: (position: Position) => void) {
    this.#machine = machine
    this.#store = must(machine.stored, 'shared partitions are stored')
    this.#table = machine.tables.sharedPartitions
    this.#onCorrupt = onCorrupt
  }

  /** Rejects with notReady on a partial replica, and with dataDamaged. */
  read(partition: PartitionName, from: Offset, bytesMax: number): Promise<SharedPage> {
    return this.#withState(partition, { batches: [], next: from }, async ({ first, end }) => {
      const start = Math.max(from, first)
      const rows = await this.#rows(partition, start, end, READ_ROWS_MAX)
      const batches: SharedBatch[] = []
      let bytes = 0
      for (const row of rows) {
        const { count, position } = row
        const payload = await this.#payloadOf(partition, row)
        if (payload !== undefined) batches.push({ offset: row.end - count, count, position, payload })
        bytes += row.size
        if (bytes >= bytesMax) return { batches, next: row.end }
      }
      return { batches, next: rows.at(-1)?.end ?? Math.max(start, end) }
    })
  }

  /** See `PartitionClient.packedAt`. */
  packedAt(partition: PartitionId, timeMs: number, from: Offset): Promise<Offset | undefined> {
    return this.#withState(partition, undefined, async ({ first, end, newestMs }) => {
      if (Number.isFinite(timeMs) && timeMs > newestMs) return undefined
      const wantedMs = Math.min(timeMs, newestMs)
      const start = await this.#bisect(partition, Math.max(from, first), end, (row) => row.newestSoFarMs >= wantedMs)
      // The first row matches, unless a deleted batch had a higher timestamp.
      let newest: BatchRow | undefined
      for (let at = start, limit = 1; at < end; limit = READ_ROWS_MAX) {
        const rows = await this.#rows(partition, at, end, limit)
        for (const row of rows) {
          if (row.newestMs >= wantedMs) return row.end - row.count
          if (row.newestMs > (newest?.newestMs ?? -1)) newest = row
        }
        at = rows.at(-1)?.end ?? end
      }
      return Number.isFinite(timeMs) || newest === undefined ? undefined : newest.end - newest.count
    })
  }

  offsetAt(partition: PartitionId, position: Position): Promise<Offset> {
    return this.#withState(partition, 0, ({ first, end }) => this.#bisect(partition, first, end, (row) => row.position >= position))
  }

  producersOf(partition: PartitionId): Promise<readonly LastProduced[]> {
    return this.#withState(partition, [], async () => {
      const pairs = await this.#store.log.scan({ ...this.#table.keys.producers(partition), limit: PRODUCERS_MAX })
      return pairs.map(({ key, value }) => {
        const { id, epoch, appendTimeMs, batches } = decodeProducer(numberOfKey(key), value)
        const { firstSequence, count } = must(batches.at(-1), 'a producer that is remembered has a batch')
        return { producer: id, epoch, sequence: sequenceAfter(firstSequence, count - 1), appendTimeMs }
      })
    })
  }

  /** Undefined for an empty partition. */
  sampleOf(partition: PartitionId): Promise<WriteSample | undefined> {
    return this.#withState(partition, undefined, async ({ first, end, bytesBefore, bytesEnd }) => {
      const [oldest] = await this.#rows(partition, first, end, 1)
      const [recent] = await this.#rows(partition, end - Math.ceil((end - first) * RECENT_PART), end, 1)
      if (oldest === undefined || recent === undefined) return undefined
      return {
        bytes: bytesEnd - bytesBefore,
        hasLostRecords: first > 0,
        oldestAgeMs: recordAgeOf(this.#machine, oldest.appendTimeMs),
        recentBytes: bytesEnd - recent.bytesEnd + recent.size,
        recentAgeMs: recordAgeOf(this.#machine, recent.appendTimeMs),
      }
    })
  }

  /** The command that deletes the records before `offset`. Undefined if the partition ends before it, or begins at or after it. */
  trimAt(partition: PartitionId, offset: Offset): Promise<Trim | undefined> {
    return this.#withState(partition, undefined, async (state) =>
      offset <= state.first || offset > state.end ? undefined : await this.#trimOf(partition, state, offset),
    )
  }

  /** The command that deletes all batches before the first one that `isKept`, which must hold for all later ones too. */
  trimBefore(partition: PartitionId, isKept: (row: BatchRow, state: PartitionState) => boolean): Promise<Trim | undefined> {
    return this.#withState(partition, undefined, async (state) => {
      const offset = await this.#bisect(partition, state.first, state.end, (row) => isKept(row, state))
      const trim = await this.#trimOf(partition, state, offset)
      return trim.first > state.first || trim.oldestMs > state.oldestMs ? trim : undefined
    })
  }

  async #trimOf({ topicId, index }: PartitionId, state: PartitionState, first: Offset): Promise<Trim> {
    const [row] = await this.#rows({ topicId, index }, first, state.end, 1)
    if (row === undefined) return { topicId, index, first, bytesBefore: state.bytesEnd, oldestMs: state.oldestMs }
    return { topicId, index, first, bytesBefore: row.bytesEnd - row.size, oldestMs: row.appendTimeMs }
  }

  /** Runs a query on a copy of the partition's state, once the store has all of its rows. */
  #withState<Result>(partition: PartitionId, ifEmpty: Result, query: (state: PartitionState) => Promise<Result>): Promise<Result> {
    return this.#machine.replacement.read(async () => {
      const current = this.#table.get(partition)
      if (current === undefined) return ifEmpty
      const state = { ...current }
      if (state.changedAt > this.#machine.tail.storedEnd) await this.#store.writer.flush()
      return await query(state)
    })
  }

  /** The first offset in [from, to] whose batch passes `test`, which must hold for all later batches too. */
  async #bisect(partition: PartitionId, from: Offset, to: Offset, test: (row: BatchRow) => boolean): Promise<Offset> {
    let [low, high] = [from, to]
    // The answer is often near the start, so the first probes are there.
    for (let reach = 0; low < high; reach = 4 * reach + 1) {
      const probe = Math.min(low + reach, Math.floor((low + high) / 2))
      const [row] = await this.#rows(partition, probe, to, 1)
      if (row === undefined || test(row)) high = Math.max(low, Math.min(probe, row === undefined ? probe : row.end - row.count))
      else low = row.end
    }
    return low
  }

  /** The batches from the one that holds `from`, up to the one that ends at `end`. */
  async #rows(partition: PartitionId, from: Offset, end: Offset, limit: number): Promise<readonly BatchRow[]> {
    if (from >= end) return []
    return (await this.#store.log.scan({ ...this.#table.keys.batches(partition, from, end), limit })).map(decodeBatchRow)
  }

  /** Undefined if the record was trimmed meanwhile, or if an operator has removed it as corrupt. */
  async #payloadOf(partition: PartitionName, row: BatchRow): Promise<Buffer | undefined> {
    const { tail } = this.#machine
    const { topic } = partition
    const position = lastPositionOf(row)
    this.#machine.requireLocal(row.position)
    if (position >= tail.first) return payloadAt(must(tail.entry(tail.locate(position)), 'the tail has no gaps').batch, position)
    for (const cached of this.#runs) {
      const payload = cached.topic === topic ? payloadAt(cached.run, position) : undefined
      if (payload !== undefined) return payload
    }
    try {
      return await this.#loadPayload(partition, row)
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.dataDamaged)) this.#onCorrupt(position)
      throw error
    }
  }

  async #loadPayload(partition: PartitionName, row: BatchRow): Promise<Buffer | undefined> {
    const { log, dictionary } = this.#store
    const position = lastPositionOf(row)
    const topic = await dictionary.find(partition.topic)
    if (topic === undefined) return undefined
    const run = await log.runUpTo(topic.id, position)
    const payload = run && payloadAt(run, position)
    if (run !== undefined && payload !== undefined) {
      if (run.bytes.length <= CACHED_RUNS.bytesMax && this.#runs.unshift({ topic: topic.name, run }) > CACHED_RUNS.count) this.#runs.pop()
      return payload
    }
    const isListed = (await log.chunkAt(position))?.topicIds.includes(topic.id) === true
    if (!isListed || row.end <= (this.#table.get(partition)?.first ?? row.end)) return undefined
    throw corruptLog(`log ${log.log}: the record at position ${position} is missing`)
  }
}

function payloadAt(batch: RecordBatch, position: Position): Buffer | undefined {
  if (position < batch.basePosition) return undefined
  const cursor = new RecordCursor()
  for (cursor.reset(batch); cursor.next() && cursor.position <= position; )
    if (position < cursor.position + cursor.count) return batch.bytes.subarray(cursor.payloadStart, cursor.end)
  return undefined
}
