// SPDX-License-Identifier: Apache-2.0
// Frees disk space by removing the records of a log that no retention hold covers, wherever they are. In a segment log a few held
// records would pin a whole file, so they are relocated to the key-value store as inline references (reference.ts).
import { must } from '#base/assert'
import type { KvOperation } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { RecordCursor } from '#contract/record/record-batch'
import { type Chunk, encodeChunk } from '../store/key-layout.ts'
import { encodeHeld } from '../store/reference.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import { sharesOf } from '../topic/topic-share.ts'

/** Chunks changed in one write. */
const CHUNKS_STEP = 64
/** Up to this fraction of `movedBytesMax` is always relocated: the last few chunks of a file may consist mostly of held records. */
const LITTLE_PART = 1 / 256
/** A point-in-time view of the records that consumers still need. */
export interface Claims {
  /** The view says nothing about records from this position on. */
  knownTo(log: LogId): Position
  /** The first position of the topic that a consumer still needs; Infinity if none does. */
  owedFrom(log: LogId, topic: string): Position
  /** Whether a record in [from, to) is unacknowledged and may be redelivered. */
  isInFlight(log: LogId, from: Position, to: Position): boolean
}

export interface ClearingGoal {
  /** For a segment log, the last entry of the file to free. Other logs are purged until `bytes` are removed. */
  readonly through: number
  readonly bytes: number
  /** Held records are relocated only if they are at most this fraction of the bytes; otherwise too little is gained. */
  readonly movedPart: number
  /** Relocation stops when the log has more relocated bytes than this. */
  readonly movedBytesMax: number
  /** Drops the oldest records even if they are held. Relocated records are dropped only beyond `movedBytesMax`. */
  readonly givesUp: boolean
}

export class Clearing {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #metrics: StripeMetrics
  readonly #cursor = new RecordCursor()
  #movedBytes = 0
  /** Relocated bytes still to drop in this run, oldest first. */
  #tooMuchBytes = 0
  /** Only relocated or held records remain before this position. */
  #movedTo: Position = 0
  /** The holds against which the relocated records were last scanned. */
  #seenWith: Claims | undefined
  /** Held records were dropped before this position. */
  #lostTo: Position = 0
  /** The log's replacement count at the last scan; a change forces a rescan. */
  #replacements = 0

  constructor(machine: StripeMachine, metrics: StripeMetrics) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log uses disk space')
    this.#metrics = metrics
  }

  /** When the oldest chunk was written, ms since 1970; Infinity for an empty log. */
  async oldestMs(): Promise<number> {
    if (this.#machine.isPartial) return Number.POSITIVE_INFINITY
    const [first] = await this.#store.log.chunks(this.#machine.start, this.#bound, 1)
    return first?.appendTimeMs ?? Number.POSITIVE_INFINITY
  }

  /** Resolves with the bytes removed and the number of held records among them. */
  run(claims: Claims, goal: ClearingGoal): Promise<{ readonly bytes: number; readonly lost: number }> {
    return this.#machine.replacement.care(() => this.#run(claims, goal))
  }

  async #run(claims: Claims, goal: ClearingGoal): Promise<{ readonly bytes: number; readonly lost: number }> {
    // A partial replica stores no records, or is being backfilled.
    if (this.#machine.isPartial) return { bytes: 0, lost: 0 }
    await this.#store.writer.persist()
    let bytes = 0
    let lost = 0
    this.#tooMuchBytes = goal.givesUp && this.#movedBytes > goal.movedBytesMax ? this.#movedBytes - goal.movedBytesMax / 2 : 0
    for (let from = this.#begin(claims, goal); bytes < goal.bytes; ) {
      const found = await this.#store.log.chunks(from, this.#bound, CHUNKS_STEP)
      const chunks = found.filter((chunk) => this.#isMeant(chunk, claims, goal))
      const last = chunks.at(-1)
      if (last === undefined) break
      const step = await this.#clear(chunks, claims, goal)
      bytes += step.bytes
      lost += step.lost
      this.#movedTo = step.to
      if (step.to < last.end || chunks.length < found.length) break
      from = step.to
    }
    await this.#raiseStart()
    await this.#release()
    return { bytes, lost }
  }

  /**
   * Chooses where to start. Relocated chunks can be numerous and tiny, so they are rescanned only when their total size is
   * significant, and once per view of the holds.
   */
  #begin(claims: Claims, { movedBytesMax, givesUp }: ClearingGoal): Position {
    const { start, entries, replacement } = this.#machine
    if (replacement.count !== this.#replacements) this.#seenWith = undefined
    this.#replacements = replacement.count
    const isSeen =
      this.#seenWith === claims || (this.#seenWith !== undefined && entries !== undefined && this.#movedBytes <= movedBytesMax / 2)
    const givesUpThose = givesUp && (entries === undefined || this.#tooMuchBytes > 0)
    if (isSeen && !givesUpThose && this.#movedTo > start) return this.#movedTo
    this.#seenWith = claims
    this.#movedBytes = 0
    return start
  }

  /** Only records that have reached the store, the retained view and their archives may be removed. */
  get #bound(): Position {
    return Math.min(this.#machine.tail.storedEnd, this.#machine.retainedUpTo, this.#machine.archive.awaitedFrom)
  }

  #isMeant({ end, extent }: Chunk, claims: Claims, { through, givesUp }: ClearingGoal): boolean {
    if (end > this.#bound || (!givesUp && end > claims.knownTo(this.#machine.log))) return false
    return extent === undefined || extent.first <= through
  }

  async #clear(
    chunks: readonly Chunk[],
    claims: Claims,
    goal: ClearingGoal,
  ): Promise<{ readonly bytes: number; readonly lost: number; readonly to: Position }> {
    const owed = chunks.map((chunk) => this.#owedOf(chunk, claims))
    const { givesUp, movedBytesMax } = goal
    const isFull = this.#movedBytes > movedBytesMax
    const isLittle = !isFull && (await this.#isLittle(chunks, owed, goal))
    const operations: KvOperation[] = []
    let bytes = 0
    let lost = 0
    let to = (chunks[0] as Chunk).base
    for (const [at, chunk] of chunks.entries()) {
      const ids = owed[at] as readonly number[]
      const isWhole = (chunk.extent?.count ?? 0) > 0
      const isKept = isWhole ? isLittle : !givesUp || (chunk.extent !== undefined && this.#tooMuchBytes <= 0)
      if (isWhole && !isLittle && !givesUp && ids.length > 0) break
      to = chunk.end
      if (!isWhole && !isKept) this.#tooMuchBytes -= chunk.bytes
      if (!isKept && ids.length > 0) lost += await this.#lose(chunk, ids)
      const left = isKept ? ids : []
      if (isWhole || left.length < chunk.topicIds.length) bytes += await this.#rewrite(chunk, left, operations)
      else if (chunk.extent !== undefined) this.#movedBytes += chunk.bytes
    }
    if (operations.length > 0) {
      if (this.#machine.archive.series.length > 0) operations.unshift(this.#machine.archive.thin(to))
      this.#machine.tail.evictStored((chunks.at(-1) as Chunk).end)
      this.#metrics.retentionBytes.add(bytes)
      this.#store.writer.add(operations, bytes)
      await this.#store.writer.persist()
    }
    return { bytes, lost, to }
  }

  /** The chunk's topics that must stay. Archived records can go, because consumers read them from the archive. */
  #owedOf({ base, end, topicIds }: Chunk, claims: Claims): readonly number[] {
    const { log, archive } = this.#machine
    const isInFlight = claims.isInFlight(log, base, end)
    if (isInFlight && archive.series.length === 0) return topicIds
    return topicIds.filter((id) => {
      const topic = this.#store.dictionary.byId(id)
      return topic !== undefined && (isInFlight || claims.owedFrom(log, topic.name) < end) && !archive.has(topic.name, base, end)
    })
  }

  async #isLittle(
    chunks: readonly Chunk[],
    owed: readonly (readonly number[])[],
    { movedPart, movedBytesMax }: ClearingGoal,
  ): Promise<boolean> {
    let all = 0
    let owedBytes = 0
    for (const [at, chunk] of chunks.entries()) {
      const ids = owed[at] as readonly number[]
      if (chunk.extent === undefined || chunk.extent.count === 0) continue
      all += chunk.bytes
      if (ids.length > 0) for (const share of await sharesOf(this.#store.log, chunk, ids)) owedBytes += share.bytes
    }
    return owedBytes <= Math.max(movedBytesMax * LITTLE_PART, all * movedPart)
  }

  /** Keeps only the topics in `left`. Returns the bytes freed. */
  async #rewrite(chunk: Chunk, left: readonly number[], operations: KvOperation[]): Promise<number> {
    const { keys } = this.#store.log
    for (const id of chunk.topicIds) if (!left.includes(id)) operations.push({ key: keys.run(id, chunk.base), value: undefined })
    if (left.length === 0) {
      operations.push({ key: keys.chunk(chunk.base), value: undefined })
      return chunk.bytes
    }
    const { extent } = chunk
    const isMoving = extent !== undefined && extent.count > 0
    const bytes = isMoving ? await this.#move(chunk, left, operations) : await this.#bytesOf(chunk, left)
    const moved = extent && { ...extent, count: 0, isTrimmed: true }
    operations.push({ key: keys.chunk(chunk.base), value: encodeChunk(chunk.end, chunk.appendTimeMs, bytes, left, moved) })
    if (extent !== undefined) this.#movedBytes += bytes
    return Math.max(0, chunk.bytes - bytes)
  }

  async #bytesOf(chunk: Chunk, topicIds: readonly number[]): Promise<number> {
    const shares = await sharesOf(this.#store.log, chunk, topicIds)
    return Math.min(
      chunk.bytes,
      shares.reduce((sum, { bytes }) => sum + bytes, 0),
    )
  }

  /** Puts the records of these topics into the store. */
  async #move(chunk: Chunk, topicIds: readonly number[], operations: KvOperation[]): Promise<number> {
    const { log, records, dictionary } = this.#store
    const sets = await records.ofChunks([chunk], new Set(topicIds))
    const cursor = this.#cursor
    let bytes = 0
    for (const id of topicIds) {
      const { name } = must(dictionary.byId(id), 'a held topic is in the dictionary')
      const builder = new RecordBatchBuilder()
      const topic = builder.topic(name)
      for (const batch of sets.flat()) {
        const place = batch.topics.indexOf(name)
        if (place < 0) continue
        cursor.reset(batch)
        while (cursor.next()) if (cursor.topic === place) builder.copy(batch, cursor, topic, chunk.base)
      }
      const count = builder.recordCount
      const run = builder.build()
      run.stamp(chunk.base, chunk.appendTimeMs, sets[0]?.[0]?.term ?? 0)
      const key = log.keys.run(id, chunk.base)
      operations.push({ key, value: encodeHeld(key, count, run.bytes) })
      bytes += run.bytes.length
    }
    return bytes
  }

  /** Records the loss so that readers are notified. Returns the number of records lost. */
  async #lose(chunk: Chunk, topicIds: readonly number[]): Promise<number> {
    const shares = await sharesOf(this.#store.log, chunk, topicIds)
    let count = 0
    shares.forEach(({ records }, at) => {
      const topic = this.#store.dictionary.byId(topicIds[at] as number)
      if (topic !== undefined) this.#store.removed.note(chunk.base, chunk.end, topic.name, records)
      count += records
    })
    this.#lostTo = chunk.end
    this.#metrics.retentionRecords.add(count)
    return count
  }

  /** Advances the log's start to the first remaining chunk. Only held records are reported as lost. */
  async #raiseStart(): Promise<void> {
    const { start } = this.#machine
    const [first] = await this.#store.log.chunks(start, Number.MAX_SAFE_INTEGER, 1)
    const next = Math.min(first?.base ?? this.#bound, this.#bound)
    if (next <= start) return
    this.#machine.raiseStart(next, Math.min(this.#lostTo, next))
    await this.#store.writer.persist()
  }

  /** Lets Raft compact its log up to the first entry that still holds records. */
  async #release(): Promise<void> {
    if (this.#machine.entries === undefined) return
    const { writer, log } = this.#store
    const written = writer.writtenIndex
    this.#machine.releaseBefore((await log.firstEntryFrom(this.#machine.start)) ?? Math.min(written, await writer.persist()) + 1)
  }
}
