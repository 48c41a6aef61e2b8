// SPDX-License-Identifier: Apache-2.0
// Reads a partition as Kafka batches: as produced or, for a view, converted from the matching MQTT messages.
import { BoundedMap } from '#base/collection/bounded-map'
import { type Clock, expiryTime } from '#base/port/clock'
import type { AbortedTransaction, EngineClient, LogId, Position } from '#contract/client/engine-client'
import type { SharedPartitionClient } from '#contract/client/shared-partition-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { BATCH_AT, isControl } from '../record/kafka-batch.ts'
import type { CopyFilter, ServedBatch, ViewBatches } from '../record/view-batches.ts'
import type { Caller } from '../service.ts'
import type { LeaderEpochs } from '../topic/leader-epochs.ts'
import { partitionOf } from '../topic/topic.ts'
import type { TopicPartition } from './partition-ends.ts'

export interface Page {
  /** The first one may begin before the offset that was asked for. */
  readonly batches: readonly ServedBatch[]
  /** Where the next read starts. */
  readonly next: Position
  /** The aborted transactions that overlap a read-committed page. */
  readonly aborted?: readonly AbortedTransaction[] | undefined
  /** The ascending offsets of the messages that this consumer may not read. No batch spans one. */
  readonly withheld?: readonly Position[] | undefined
}

export interface ReadOptions {
  readonly caller: Pick<Caller, 'permissions' | 'refused'>
  readonly isReadCommitted: boolean
}

/** Limits one read of a view, which is converted without yielding. */
const VIEW_READ = { bytesMax: 512 * 1024, recordsMax: 4096 } as const
const SKIPS_MAX = 10_000

export class PartitionReader {
  readonly #clock: Pick<Clock, 'realtime'>
  readonly #store: Pick<EngineClient, 'read' | 'confirm'>
  readonly #shared: Pick<SharedPartitionClient, 'read'>
  readonly #views: ViewBatches
  readonly #epochs: Pick<LeaderEpochs, 'at'>
  readonly #cursor = new RecordCursor()
  /**
   * Maps an offset to the position scanned so far without a match. A consumer repeats its offset until it gets a message, so each
   * fetch must resume the previous scan.
   */
  readonly #skips = new BoundedMap<string, Position>(SKIPS_MAX)

  constructor(
    clock: Pick<Clock, 'realtime'>,
    store: Pick<EngineClient, 'read' | 'confirm'>,
    shared: Pick<SharedPartitionClient, 'read'>,
    views: ViewBatches,
    epochs: Pick<LeaderEpochs, 'at'>,
  ) {
    this.#clock = clock
    this.#store = store
    this.#shared = shared
    this.#views = views
    this.#epochs = epochs
  }

  /**
   * Reads `bytesMax` plus at most one batch. A page may be empty before the log end. Rejects if the log read fails. Without a caller, the
   * batches must not be sent to a client.
   */
  async read(
    { topic, index }: TopicPartition,
    log: LogId,
    from: Position,
    bytesMax: number,
    options?: Partial<ReadOptions>,
  ): Promise<Page> {
    const { id, name, filter, shared } = topic
    if (shared !== undefined) {
      const { batches, next } = await this.#shared.read(log, partitionOf(topic, index), from, bytesMax)
      const served = batches.flatMap(({ payload, offset, count, position }) =>
        servedOf(payload, offset, count, this.#epochs.at(log, position)),
      )
      return { batches: served, next }
    }
    if (filter === undefined) {
      const page = await this.#store.read({ log, from, filters: [name], bytesMax, asStored: options?.isReadCommitted ? 'stable' : true })
      // The log's host has deleted records. Callers detect that by the log start offset, which may not have reached this node yet.
      if (page.from > from) await this.#store.confirm([log])
      return { batches: this.#payloadsOf(log, page.batches), next: page.next, aborted: page.aborted }
    }
    const request = { log, from, filters: [filter], ...VIEW_READ, bytesMax: Math.min(bytesMax, VIEW_READ.bytesMax) }
    const { batches, next } = await this.#store.read(request)
    const nowMs = expiryTime(this.#clock)
    const withheld: Position[] = []
    const mayRead: CopyFilter = (topic, headers, position) => {
      const isAllowed = options?.caller?.permissions.mayReadCopy({ name, filter }, topic, headers) ?? true
      if (!isAllowed && position >= from) withheld.push(position)
      return isAllowed
    }
    const served = batches.flatMap((batch) => this.#views.of(id, log, batch, nowMs, mayRead))
    // A batch from an archive can span a restore. The older epoch would then make a consumer at its end see a truncation.
    return { batches: served.map((batch) => ({ ...batch, leaderEpoch: this.#epochs.at(log, batch.end - 1) })), next, withheld }
  }

  /** Where to begin to read for a consumer that asks for `offset`. */
  startOf({ topic, index }: TopicPartition, log: LogId, offset: Position): Position {
    return this.#skips.size === 0 ? offset : (this.#skips.get(`${topic.id}/${index}/${log}/${offset}`) ?? offset)
  }

  /** The partition has no message in [offset, next). */
  noteEmpty({ topic, index }: TopicPartition, log: LogId, offset: Position, next: Position): void {
    this.#skips.set(`${topic.id}/${index}/${log}/${offset}`, next)
  }

  #payloadsOf(log: LogId, batches: readonly RecordBatch[]): readonly ServedBatch[] {
    const cursor = this.#cursor
    const served: ServedBatch[] = []
    for (const batch of batches) {
      cursor.reset(batch)
      while (cursor.next()) {
        const bytes = batch.bytes.subarray(cursor.payloadStart, cursor.end)
        served.push(...servedOf(bytes, cursor.position, cursor.count, this.#epochs.at(log, cursor.position)))
      }
    }
    return served
  }
}

/** Omits a batch from which a schema has removed all records. kafkajs never advances past a response that has only such batches. */
function servedOf(bytes: Buffer, baseOffset: Position, offsets: number, leaderEpoch: number): readonly ServedBatch[] {
  const count = bytes.readInt32BE(BATCH_AT.count)
  return count === 0 ? [] : [{ bytes, baseOffset, end: baseOffset + offsets, messages: isControl(bytes) ? 0 : count, leaderEpoch }]
}
