// SPDX-License-Identifier: Apache-2.0
// Consecutive records of one topic of a memory log. A chunk is the unit in which records are freed and spilled. Records are copied out of
// their entry, so that a stalled queue pins no message of another.
//
//   record := position f64 | stored time f64 | expiry f64 | headers length u32 | payload length u32 | headers | payload
import { copyBytes, viewOf } from '#base/binary/byte-copier'
import type { Position } from '#contract/client/engine-client'
import type { RecordCursor } from '#contract/record/record-batch'
import type { QueueRecord } from '../core/entry-builder.ts'
import type { SpilledRange } from './spill-files.ts'

const HEADER_BYTES = 32
/** A topic's chunks double in size, so that an idle queue stays small and a backlog has few of them. */
const CAPACITY = { min: 256, max: 256 * 1024 } as const
/** `QueueTable.needs` takes time in proportion to the positions that a chunk spans. */
const POSITIONS_MAX = 64 * 1024

interface Memory {
  readonly bytes: Buffer
  readonly view: DataView
}

const sizeOf = ({ headersStart, end }: RecordCursor): number => HEADER_BYTES + end - headersStart

export class Chunk {
  /** The records are in [from, to). */
  readonly from: Position
  to: Position
  /** The size of the records. */
  length = 0
  #content: Memory | SpilledRange | undefined
  #freeBytes: number

  /** Creates an empty chunk that can take the record `first`. */
  constructor(first: RecordCursor, previous: Chunk | undefined) {
    const usual = Math.min(Math.max(2 * (previous?.length ?? 0), CAPACITY.min), CAPACITY.max)
    const size = sizeOf(first)
    // Whole records, because messages tend to have one size.
    const bytes = Buffer.allocUnsafeSlow(Math.max(size, usual - (usual % size)))
    this.from = this.to = first.position
    this.#content = { bytes, view: viewOf(bytes) }
    this.#freeBytes = bytes.length
  }

  get memoryBytes(): number {
    return this.#memory?.bytes.length ?? 0
  }

  get #memory(): Memory | undefined {
    return this.#content !== undefined && 'view' in this.#content ? this.#content : undefined
  }

  accepts(record: RecordCursor): boolean {
    return sizeOf(record) <= this.#freeBytes && record.position - this.from < POSITIONS_MAX
  }

  /** Copies a record of the batch `source`, whose payload follows its headers. */
  append(source: Buffer, record: RecordCursor, storedMs: number): void {
    const { bytes, view } = this.#content as Memory
    const at = this.length
    view.setFloat64(at, record.position)
    view.setFloat64(at + 8, storedMs)
    view.setFloat64(at + 16, record.expiryMs)
    view.setUint32(at + 24, record.headersEnd - record.headersStart)
    view.setUint32(at + 28, record.end - record.payloadStart)
    this.length = copyBytes(bytes, at + HEADER_BYTES, source, record.headersStart, record.end)
    this.#freeBytes -= this.length - at
    this.to = record.position + 1
  }

  /** Ends the appends to a chunk in memory, and returns its records. */
  seal(): Buffer {
    this.#freeBytes = 0
    return (this.#content as Memory).bytes.subarray(0, this.length)
  }

  /** Replaces the memory with its copy on the disk. */
  onSpilled(range: SpilledRange): void {
    if (this.#content === undefined) range.release()
    else this.#content = range
  }

  free(): void {
    if (this.#content !== undefined && 'release' in this.#content) this.#content.release()
    this.#content = undefined
    this.#freeBytes = 0
  }

  /** The records from a position on. `bytesMax` is a soft limit. Call only before `free`. */
  async read(from: Position, bytesMax: number): Promise<QueueRecord[]> {
    const bytes = this.#memory?.bytes.subarray(0, this.length) ?? (await (this.#content as SpilledRange).read())
    const view = viewOf(bytes)
    const records: QueueRecord[] = []
    for (let at = 0, total = 0; at < bytes.length && (total === 0 || total < bytesMax); ) {
      const position = view.getFloat64(at)
      const payloadAt = at + HEADER_BYTES + view.getUint32(at + 24)
      const end = payloadAt + view.getUint32(at + 28)
      if (position >= from) {
        const [headers, payload] = [bytes.subarray(at + HEADER_BYTES, payloadAt), bytes.subarray(payloadAt, end)]
        records.push({ position, storedMs: view.getFloat64(at + 8), expiresMs: view.getFloat64(at + 16), headers, payload })
        total += end - at
      }
      at = end
    }
    return records
  }
}
