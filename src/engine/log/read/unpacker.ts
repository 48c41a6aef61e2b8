// SPDX-License-Identifier: Apache-2.0
// Turns packed records into plain messages for the readers that do not know their format. The records unpacked last are kept, for all logs together: a session takes a few
// messages at a time, and several sessions follow each other closely (D-802).
import { must } from '#base/assert'
import type { LogId, Position } from '#contract/client/engine-client'
import type { PackedFormat } from '#contract/client/partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, BATCH_HEADER_BYTES, type RecordBatch, RecordCursor } from '#contract/record/record-batch'

const KEPT_BYTES_MAX = 16 * 1024 * 1024
/** What a kept batch costs beside its bytes. An estimate. */
const KEPT_OVERHEAD_BYTES = 256
/** One read unpacks no further record when it has made this many bytes: unpacking holds the loop. */
const READ_BYTES_MAX = 512 * 1024

/** How much a reader takes. */
export interface PageLimits {
  readonly bytesMax: number
  readonly recordsMax: number
}

export interface PlainPage {
  readonly batches: RecordBatch[]
  /** Where the reader goes on; undefined when all messages are in `batches`. */
  readonly next: Position | undefined
}

export class Unpacker {
  /** Without a format, packed records are passed over. */
  format: PackedFormat | undefined
  readonly #keptBytesMax: number
  /** By log, position and length of the packed record, which compaction changes; the least recently used first. Undefined for a record without messages. */
  readonly #kept = new Map<string, RecordBatch | undefined>()
  #keptBytes = 0
  /** Bytes that were ever unpacked. */
  #madeBytes = 0
  readonly #builder = new RecordBatchBuilder(256)

  constructor(keptBytesMax = KEPT_BYTES_MAX) {
    this.#keptBytesMax = keptBytesMax
  }

  /** The messages of a batch in order, as batches without packed records. A packed record is unpacked when its turn comes, and not at all unless it `isWanted`. */
  *plain(log: LogId, batch: RecordBatch, isWanted: (record: RecordCursor) => boolean = always): Generator<RecordBatch, void> {
    if (!batch.hasPacked) return yield batch
    const cursor = new RecordCursor()
    cursor.reset(batch)
    while (cursor.next()) {
      if (!isWanted(cursor)) continue
      const messages = cursor.attributes & ATTRIBUTE.packed ? this.#messagesOf(log, batch, cursor) : this.#alone(batch, cursor)
      if (messages !== undefined) yield messages
    }
  }

  /** The messages of `stored` from a position on, as many as the limits allow and at least one, if there is one in what may be unpacked at a time. */
  page(log: LogId, stored: readonly RecordBatch[], from: Position, limits: PageLimits): PlainPage {
    const batches: RecordBatch[] = []
    const left = { ...limits }
    const madeBytesMax = this.#madeBytes + READ_BYTES_MAX
    let next: Position | undefined
    const isWanted = ({ position }: RecordCursor): boolean => {
      if (left.bytesMax <= 0 || left.recordsMax <= 0 || this.#madeBytes >= madeBytesMax) next ??= position
      return next === undefined
    }
    for (const batch of stored) {
      for (const messages of this.plain(log, batch, isWanted)) {
        const part = this.#part(messages, ({ position }, bytes, count) => {
          if (position < from) return 'skip'
          if (bytes < left.bytesMax && count < left.recordsMax) return 'take'
          next = position
          return 'stop'
        })
        if (part === undefined) continue
        batches.push(part)
        left.bytesMax -= part.bytes.length
        left.recordsMax -= part.recordCount
      }
      if (next !== undefined) break
    }
    return { batches, next }
  }

  /** The messages of `stored` at these positions. */
  pick(log: LogId, stored: RecordBatch, positions: ReadonlySet<Position>): RecordBatch[] {
    const choose = ({ position }: RecordCursor): Choice => (positions.has(position) ? 'take' : 'skip')
    return [...this.plain(log, stored)].flatMap((messages) => this.#part(messages, choose) ?? [])
  }

  /** The records that are chosen; undefined for none. `choose` is told how many bytes and records were taken before. */
  #part(batch: RecordBatch, choose: (record: RecordCursor, bytes: number, count: number) => Choice): RecordBatch | undefined {
    const builder = this.#builder
    const cursor = new RecordCursor()
    cursor.reset(batch)
    while (cursor.next()) {
      const choice = choose(cursor, builder.size - BATCH_HEADER_BYTES, builder.recordCount)
      if (choice === 'stop') break
      if (choice === 'take') builder.copy(batch, cursor, builder.topic(topicOf(batch, cursor)), batch.basePosition)
    }
    if (builder.recordCount === 0) return undefined
    const part = builder.build()
    part.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
    return part
  }

  #messagesOf(log: LogId, batch: RecordBatch, record: RecordCursor): RecordBatch | undefined {
    if (this.format === undefined) return undefined
    const key = `${log} ${record.position} ${record.end - record.start}`
    let messages = this.#kept.get(key)
    if (!this.#kept.delete(key)) {
      messages = this.format.unpack(log, this.#alone(batch, record))
      this.#madeBytes += Math.max(sizeOf(messages), record.end - record.start)
      this.#makeRoom(sizeOf(messages))
    }
    this.#kept.set(key, messages)
    return messages
  }

  /** What comes now is kept however large it is: else each read of a few of its messages would unpack it again. */
  #makeRoom(bytes: number): void {
    this.#keptBytes += bytes
    for (const [key, oldest] of this.#kept) {
      if (this.#keptBytes <= this.#keptBytesMax) return
      this.#kept.delete(key)
      this.#keptBytes -= sizeOf(oldest)
    }
  }

  /** The record in a batch of its own, which begins at its position. */
  #alone(batch: RecordBatch, record: RecordCursor): RecordBatch {
    if (record.count === batch.recordCount && record.position === batch.basePosition) return batch
    this.#builder.copy(batch, record, this.#builder.topic(topicOf(batch, record)), record.position)
    const alone = this.#builder.build()
    alone.stamp(record.position, batch.appendTimeMs, batch.term)
    return alone
  }
}

type Choice = 'take' | 'skip' | 'stop'

const always = (): boolean => true
const sizeOf = (messages: RecordBatch | undefined): number => (messages?.bytes.length ?? 0) + KEPT_OVERHEAD_BYTES
const topicOf = (batch: RecordBatch, { topic }: RecordCursor): string => must(batch.topics[topic], 'a record has a topic of its batch')
