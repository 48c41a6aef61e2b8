// SPDX-License-Identifier: Apache-2.0
// Copies fetched records into a partition at their own offsets. Each record states its position, and the log's leader stores it only
// there, so the log's end is the checkpoint, and neither a repeat nor a former writer does any harm (D-4140).
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { AppendOutcome, EngineClient, LogId, Position } from '#contract/client/engine-client'
import type { PartitionClient } from '#contract/client/partition-client'
import { packedBatch } from '#contract/record/packed-batch'
import { BATCH_AT } from '../record/kafka-batch.ts'
import { type CommittedRange, type CopiedRecord, recordsFrom } from './copied-records.ts'

export interface PartitionWriterDeps {
  readonly clock: Pick<Clock, 'realtime'>
  readonly store: Pick<EngineClient, 'append'>
  readonly partitions: Pick<PartitionClient, 'catchUp' | 'offsetsOf' | 'startAt' | 'trim'>
  readonly topic: string
  /** Subscribers of other protocols never get the records. */
  readonly isHistory: boolean
  batchBytesMax(): number
  /** Gets or creates the partition's log. Throws once the topic may no longer be written. */
  open(): Promise<LogId>
}

/** Bounds the records in flight, and the work between two pauses. */
const WINDOW_RECORDS = 1024

/** Calls must not overlap. */
export class PartitionWriter {
  readonly #deps: PartitionWriterDeps
  /** Undefined unless the last append has succeeded. */
  #end: Position | undefined
  #trimmed: Position = 0

  constructor(deps: PartitionWriterDeps) {
    this.#deps = deps
  }

  /** The offset from which to fetch, unless the source starts later. Asks the log, which a former writer may have extended. */
  async end(): Promise<Position> {
    const { partitions } = this.#deps
    const log = await this.#deps.open()
    await partitions.catchUp([log])
    this.#end = partitions.offsetsOf(log).end
    return this.#end
  }

  /**
   * Stores what the log lacks, and follows `first`, the source's log start offset. Resolves with the end of the range. After notReady,
   * repeat the call. Rejects with conflict if the records do not continue the log, and with tooLarge.
   */
  async append(range: CommittedRange, first: Position): Promise<Position> {
    const { clock, partitions, isHistory } = this.#deps
    const log = await this.#deps.open()
    let position = this.#end ?? (await this.end())
    this.#end = undefined
    if (range.from > Math.max(position, first))
      throw new PlatformError(ERROR_CODES.conflict, `the copy ends at offset ${position}, but the fetched records begin at ${range.from}`)
    if (position === 0 && range.from > 0) {
      await partitions.startAt(log, range.from)
      position = await this.end()
      this.#end = undefined
    }
    const window: CopiedRecord[] = []
    for (const record of recordsFrom(position, range, isHistory, clock.realtime()))
      if (window.push(record) === WINDOW_RECORDS) await this.#store(log, window.splice(0))
    await this.#store(log, window)
    const end = Math.max(position, range.to)
    await this.#trim(log, Math.min(first, end))
    this.#end = end
    return range.to
  }

  /** Also needed at the position of `startAt`, because an archive may cover the log from 0. */
  async #trim(log: LogId, position: Position): Promise<void> {
    const { partitions } = this.#deps
    if (position <= this.#trimmed) return
    await partitions.catchUp([log])
    await partitions.trim(log, position)
    this.#trimmed = position
  }

  async #store(log: LogId, records: readonly CopiedRecord[]): Promise<void> {
    const { store, topic } = this.#deps
    const bytesMax = this.#deps.batchBytesMax()
    const large = records.find(({ payload }) => payload.length > bytesMax)
    if (large !== undefined) throw tooLarge(large)
    const append = ({ fields, payload }: CopiedRecord): Promise<AppendOutcome> => {
      const batch = packedBatch(topic, fields, payload, { from: BATCH_AT.attributes, crc: payload.readUInt32BE(BATCH_AT.crc) })
      return new Promise((resolve) => store.append(log, batch, resolve))
    }
    for (const [at, outcome] of (await Promise.all(records.map(append))).entries()) {
      if (outcome.kind === 'appended') continue
      const reason = outcome.kind === 'unknown' ? 'no answer' : outcome.reason
      if (reason === 'too-large') throw tooLarge(records[at] as CopiedRecord)
      throw new PlatformError(ERROR_CODES.notReady, `log ${log} has not stored the copied records (${reason})`)
    }
  }
}

const tooLarge = ({ payload }: CopiedRecord): PlatformError =>
  new PlatformError(
    ERROR_CODES.tooLarge,
    `the batch of ${payload.length} bytes is too large to replicate; raise mqtt.max_packet_size on all nodes`,
  )
