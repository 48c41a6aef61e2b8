// SPDX-License-Identifier: Apache-2.0
// Removes exactly the unreadable records, so that blocked readers can continue. A corrupt run is deleted on its own. In a segment log
// the chunk is rebuilt from its readable entries, which also repairs corrupt references without losing records.
import { must } from '#base/assert'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { Chunk } from '../store/key-layout.ts'
import { ReferenceBuilder } from '../store/reference-builder.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import type { Topic } from '../topic/topic.ts'
import { type ChunkVerification, corruptPartsOf, findCorruptRuns, type VerifiedBatch, verifyChunkEntries } from './chunk-verification.ts'
import type { RunRemoval } from './run-removal.ts'

const CHUNKS_STEP = 64

export class CorruptionRemoval {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #removal: RunRemoval
  readonly #metrics: StripeMetrics

  constructor(machine: StripeMachine, removal: RunRemoval, metrics: StripeMetrics) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log can be corrupt')
    this.#removal = removal
    this.#metrics = metrics
  }

  /** Removes the corrupt parts of the chunks that overlap [from, to). Returns the number of records lost, which may be an estimate. */
  remove(from: Position, to: Position): Promise<number> {
    return this.#machine.replacement.runExclusive(() => this.#remove(from, to))
  }

  async #remove(from: Position, to: Position): Promise<number> {
    if (this.#machine.isPartial) return 0
    const { log } = this.#store
    let count = 0
    for (let at = await log.chunkBaseAt(Math.max(from, this.#machine.start)); ; ) {
      const { bound } = this.#removal
      const chunks = (await log.chunks(at, Math.min(to, bound), CHUNKS_STEP)).filter(({ end }) => end <= bound)
      for (const chunk of chunks)
        count += await (chunk.extent === undefined || chunk.extent.count === 0 ? this.#removeRuns(chunk) : this.#rebuild(chunk))
      const last = chunks.at(-1)
      if (last === undefined) return count
      at = last.end
    }
  }

  async #removeRuns(chunk: Chunk): Promise<number> {
    const [part] = await findCorruptRuns(this.#store.log, chunk)
    return part === undefined ? 0 : await this.#removal.remove([chunk], new Set(part.topicIds))
  }

  async #rebuild(chunk: Chunk): Promise<number> {
    const { log, writer } = this.#store
    const entries = must(this.#machine.entries, 'a log of type segment has its entries')
    const verification = await verifyChunkEntries(log, entries, chunk)
    const parts = corruptPartsOf(chunk, verification)
    if (parts.length === 0) return 0
    const names = await this.#store.dictionary.namesOf(chunk.topicIds)
    const operations: KvOperation[] = chunk.topicIds.map((id) => ({ key: log.keys.run(id, chunk.base), value: undefined }))
    operations.push({ key: log.keys.chunk(chunk.base), value: undefined })
    const freedBytes = chunk.bytes - this.#split(names, verification, operations)
    const count = this.#recordLoss(chunk, names, verification)
    this.#machine.tail.evictStored(chunk.end)
    this.#metrics.retentionBytes.add(freedBytes)
    writer.add(operations, freedBytes)
    await writer.persist()
    return count
  }

  /** Splits a chunk at its corrupt entries. Returns the total bytes of the new chunks. */
  #split(names: ReadonlyMap<number, string>, { batches, corruptEntries }: ChunkVerification, operations: KvOperation[]): number {
    const listed = new Map(Array.from(names, ([id, name]) => [name, { id, name }]))
    const builder = new ReferenceBuilder()
    let bytes = 0
    let at = 0
    for (const end of [...corruptEntries, Number.POSITIVE_INFINITY]) {
      for (let next = batches[at]; next !== undefined && next.entry < end; next = batches[++at]) this.#add(builder, listed, next)
      if (!builder.isEmpty) bytes += builder.close(this.#store.log.keys, operations).bytes
    }
    return bytes
  }

  /** Leaves out the topics that were removed from the chunk before. */
  #add(builder: ReferenceBuilder, listed: ReadonlyMap<string, Topic>, { entry, batch }: VerifiedBatch): void {
    const topics = batch.topics.map((name) => listed.get(name))
    if (topics.some((topic) => topic !== undefined)) builder.add(batch, topics, batch.basePosition + batch.recordCount, entry)
  }

  /** Records each topic's loss for readers: the count in its reference minus the readable records. Returns the total. */
  #recordLoss(chunk: Chunk, names: ReadonlyMap<number, string>, verification: ChunkVerification): number {
    const parts = corruptPartsOf(chunk, { ...verification, references: new Map() })
    const from = parts[0]?.from ?? 0
    const to = parts.at(-1)?.to ?? 0
    if (from === to) return 0
    let count = 0
    for (const [id, reference] of verification.references) {
      const name = names.get(id)
      if (name === undefined) continue
      const records = reference === undefined ? to - from : reference.recordCount - countOf(verification.batches, name)
      if (records === 0) continue
      this.#store.removed.record(from, to, name, records)
      count += records
    }
    this.#metrics.retentionRecords.add(count)
    return count
  }
}

function countOf(batches: readonly VerifiedBatch[], topic: string): number {
  const cursor = new RecordCursor()
  let count = 0
  for (const { batch } of batches) {
    const topicIndex = batch.topics.indexOf(topic)
    if (topicIndex < 0) continue
    cursor.reset(batch)
    while (cursor.next()) if (cursor.topic === topicIndex) count += cursor.count
  }
  return count
}
