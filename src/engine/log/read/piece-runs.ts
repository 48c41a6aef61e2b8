// SPDX-License-Identifier: Apache-2.0
// Reads one topic's records from a segment log without reading whole entries. The byte ranges (pieces) are verified against the
// checksum in their reference, and joined into the run that a rocksdb log would have stored.
import { must } from '#base/assert'
import { crc32c } from '#base/binary/crc32c'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { RecordBatch } from '#contract/record/record-batch'
import type { EntryBatches } from '../store/entry-batches.ts'
import { corruptLog } from '../store/key-layout.ts'
import { keySum, type Piece, type Pieces, type Reference } from '../store/reference.ts'
import type { StoredLog } from '../store/stored-log.ts'
import type { Topic } from '../topic/topic.ts'

/** The records of a topic in one chunk. */
export interface TopicPart {
  readonly topic: Topic
  readonly reference: Reference
}

/** The runs of one chunk, in the order of the parts. Each is a sparse batch with the chunk's base position. */
export interface PartRuns {
  readonly base: Position
  readonly runs: readonly RecordBatch[]
}

export class PieceRuns {
  readonly #log: StoredLog
  readonly #batches: EntryBatches
  /** Raft entries before this index may have been compacted. */
  readonly #neededFrom: () => number
  readonly #builder = new RecordBatchBuilder()

  constructor(log: StoredLog, batches: EntryBatches, neededFrom: () => number) {
    this.#log = log
    this.#batches = batches
    this.#neededFrom = neededFrom
  }

  /** The runs of parts that have pieces, chunk by chunk. Parts that retention has removed meanwhile are left out. Rejects with dataDamaged. */
  async read(parts: readonly TopicPart[]): Promise<readonly PartRuns[]> {
    let held = parts
    for (let isRepaired = false; ; ) {
      const bytes = await this.#bytesOf(held)
      if (bytes !== undefined) {
        try {
          return this.#join(held, bytes)
        } catch (error) {
          if (isRepaired || !isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
        }
        await this.#repair(held)
        isRepaired = true
        continue
      }
      const left = held.filter(({ reference }) => (reference.entries[0] as number) >= this.#neededFrom())
      if (left.length === held.length)
        throw corruptLog(`log ${this.#log.log}: entries of chunk ${held[0]?.reference.base} or of one after it are missing`)
      held = left
    }
  }

  /** Reads the parts' entries in full, which repairs corrupt ones from another replica if possible. Rejects with dataDamaged. */
  async #repair(parts: readonly TopicPart[]): Promise<void> {
    const entries = new Set(parts.flatMap(({ reference }) => (reference.inline === undefined ? reference.entries : [])))
    for (const entry of entries) await this.#batches.verify(entry, entry + 1)
  }

  /** The bytes of all pieces, part by part; undefined when entries are not there any more. */
  async #bytesOf(parts: readonly TopicPart[]): Promise<readonly Buffer[] | undefined> {
    const pieces: Piece[] = []
    let ascending = true
    for (const { reference } of parts) {
      ascending &&= pieces.length === 0 || (reference.entries[0] as number) > (pieces.at(-1) as Piece).index
      for (const piece of piecesOf(reference).list) pieces.push(piece)
    }
    if (pieces.length === 0) return []
    if (ascending) return await this.#batches.readPieces(pieces)
    const order = pieces.map((_, at) => at).sort((a, b) => compare(pieces[a] as Piece, pieces[b] as Piece))
    const found = await this.#batches.readPieces(order.map((at) => pieces[at] as Piece))
    if (found === undefined) return undefined
    const bytes: Buffer[] = []
    order.forEach((at, sortedAt) => {
      bytes[at] = found[sortedAt] as Buffer
    })
    return bytes
  }

  #join(parts: readonly TopicPart[], bytes: readonly Buffer[]): readonly PartRuns[] {
    const joined: { readonly base: Position; readonly runs: RecordBatch[] }[] = []
    let at = 0
    for (const part of parts) {
      const { base } = part.reference
      const run = this.#run(part, bytes, at)
      at += piecesOf(part.reference).list.length
      const last = joined.at(-1)
      if (last?.base === base) last.runs.push(run)
      else joined.push({ base, runs: [run] })
    }
    return joined
  }

  /** The run of a part, whose pieces begin at `from`. */
  #run({ topic, reference }: TopicPart, bytes: readonly Buffer[], from: number): RecordBatch {
    if (reference.inline !== undefined) return reference.inline
    const { base, recordCount } = reference
    const { list, sum, appendTimeMs, term } = piecesOf(reference)
    let found = keySum(this.#log.keys.run(topic.id, base))
    for (let at = 0; at < list.length; at++) found = crc32c(bytes[from + at] as Buffer, found)
    if (found !== sum)
      throw corruptLog(`log ${this.#log.log}: the records of topic ${topic.name} in chunk ${base} do not match their checksum`)
    const builder = this.#builder
    const index = builder.topic(topic.name)
    for (let at = 0; at < list.length; at++) {
      const piece = bytes[from + at] as Buffer
      builder.copySpan(piece, 0, piece.length, index, (list[at] as Piece).base - base)
    }
    if (builder.recordCount !== recordCount)
      throw corruptLog(`log ${this.#log.log}: chunk ${base} has an unexpected record count for topic ${topic.name}`)
    const run = builder.build()
    run.stamp(base, appendTimeMs, term)
    return run
  }
}

const piecesOf = ({ pieces }: Reference): Pieces => must(pieces, 'a reference that is read by pieces lists them')

const compare = (a: Piece, b: Piece): number => a.index - b.index || a.offset - b.offset
