// SPDX-License-Identifier: Apache-2.0
// Finds the first message of a partition at or after a timestamp.

import type { LoopShare } from '#base/async/loop-share'
import type { Sliced, Slicer } from '#base/async/slicer'
import { isPlatformError } from '#base/error'
import type { Compression } from '#base/port/compression'
import type { EngineClient, LogId, Position } from '#contract/client/engine-client'
import type { PartitionClient } from '#contract/client/partition-client'
import { BATCH_AT, isControl, NONE, readInt64 } from '../record/kafka-batch.ts'
import { openRecords } from '../record/kafka-record-cursor.ts'
import type { ServedBatch } from '../record/view-batches.ts'
import { offsetsOf, partitionOf } from '../topic/topic.ts'
import type { TopicPartition } from './partition-ends.ts'
import type { PartitionReader } from './partition-reader.ts'

export interface TimedOffset {
  readonly offset: Position
  readonly timeMs: number
}

export interface TimeSearchDeps {
  readonly compression: Compression
  readonly store: Pick<EngineClient, 'positionAt'>
  readonly partitions: Pick<PartitionClient, 'packedAt' | 'endOfMatching' | 'offsetsOf' | 'shared'>
  readonly reader: PartitionReader
  readonly share: LoopShare
  readonly slicer: Slicer
}

/** The first batch nearly always holds the message, so only later reads are this large. */
const FURTHER_READ_BYTES = 256 * 1024

/** Methods resolve with undefined if no message matches, and reject if the log read fails. */
export class TimeSearch {
  readonly #deps: TimeSearchDeps

  constructor(deps: TimeSearchDeps) {
    this.#deps = deps
  }

  async firstSince(partition: TopicPartition, log: LogId, timeMs: number): Promise<TimedOffset | undefined> {
    const { topic, index } = partition
    const { store, partitions, reader, share, slicer } = this.#deps
    const start =
      topic.filter === undefined ? await this.#packedAt(partition, log, timeMs) : await store.positionAt(log, timeMs, topic.filter)
    if (start === undefined) return undefined
    const { first, end } = offsetsOf(partitions, topic, index, log)
    for (let from = Math.max(start, first), bytesMax = 1; from < end; bytesMax = FURTHER_READ_BYTES) {
      await share.enter()
      const { batches, next } = await reader.read(partition, log, from, bytesMax)
      for (const batch of batches) {
        const found =
          newestOf(batch) < timeMs || isControl(batch.bytes) ? undefined : await slicer.run(this.#firstIn(batch, { offset: from, timeMs }))
        if (found !== undefined) return found
      }
      from = next
    }
    return undefined
  }

  /** The first of the messages with the highest time. */
  async newest(partition: TopicPartition, log: LogId): Promise<TimedOffset | undefined> {
    const { topic, index } = partition
    const { partitions, slicer } = this.#deps
    const { filter } = topic
    const end = filter === undefined ? undefined : await partitions.endOfMatching(log, filter)
    const position = filter === undefined ? await this.#packedAt(partition, log, Number.POSITIVE_INFINITY) : end && end - 1
    if (position === undefined) return undefined
    const { first } = offsetsOf(partitions, topic, index, log)
    const batch = await this.#batchAt(partition, log, Math.max(position, first))
    if (batch === undefined) return undefined
    if (filter !== undefined || batch.baseOffset >= first) return await this.firstSince(partition, log, Math.max(0, newestOf(batch)))
    // DeleteRecords has cut the batch, whose header may name the time of a deleted message.
    const inRest = await slicer.run(this.#newestIn(batch, first))
    const next = await this.#packedAt(partition, log, Number.POSITIVE_INFINITY, batch.end)
    const later = next === undefined || next < batch.end ? undefined : await this.#batchAt(partition, log, next)
    if (later === undefined || isControl(later.bytes) || (inRest !== undefined && inRest.timeMs >= newestOf(later))) return inRest
    return await slicer.run(this.#newestIn(later, first))
  }

  #packedAt({ topic, index }: TopicPartition, log: LogId, timeMs: number, from?: Position): Promise<Position | undefined> {
    const { partitions } = this.#deps
    if (topic.shared !== undefined) return partitions.shared.packedAt(log, partitionOf(topic, index), timeMs, from)
    return partitions.packedAt(log, timeMs, from)
  }

  async #batchAt(partition: TopicPartition, log: LogId, position: Position): Promise<ServedBatch | undefined> {
    return (await this.#deps.reader.read(partition, log, position, 1)).batches[0]
  }

  /** The first message with the highest time among those from `first` on. For an undecodable batch, what its header says. */
  *#newestIn(batch: ServedBatch, first: Position): Sliced<TimedOffset | undefined> {
    try {
      const records = yield* openRecords(this.#deps.compression, batch.bytes)
      let newest: TimedOffset | undefined
      while (records.next()) {
        if (records.endsSlice()) yield
        const offset = batch.baseOffset + records.offsetDelta
        if (offset >= first && records.timeMs > (newest?.timeMs ?? NONE)) newest = { offset, timeMs: records.timeMs }
      }
      return newest
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return { offset: Math.max(batch.baseOffset, first), timeMs: newestOf(batch) }
    }
  }

  /** Returns the start of an undecodable batch, so that a seeking consumer misses nothing. */
  *#firstIn(batch: ServedBatch, lowest: TimedOffset): Sliced<TimedOffset | undefined> {
    try {
      const records = yield* openRecords(this.#deps.compression, batch.bytes)
      while (records.next()) {
        if (records.endsSlice()) yield
        const offset = batch.baseOffset + records.offsetDelta
        if (offset >= lowest.offset && records.timeMs >= lowest.timeMs) return { offset, timeMs: records.timeMs }
      }
      return undefined
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return { offset: Math.max(batch.baseOffset, lowest.offset), timeMs: newestOf(batch) }
    }
  }
}

const newestOf = ({ bytes }: ServedBatch): number => readInt64(bytes, BATCH_AT.newestTime)
