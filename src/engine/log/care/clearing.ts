// SPDX-License-Identifier: Apache-2.0
// Makes room in one log: what nobody is owed goes, wherever it lies. The little that somebody is owed would keep a whole file of a log of type segment, so it moves into the key-value store (as references
// that hold their records, reference.ts), and the file can go.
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
/** This part of what may be kept so always moves: of a few chunks that are left of a file, most may be owed. */
const LITTLE_PART = 1 / 256
/** Who is owed what, as of one moment. */
export interface Claims {
  /** Nothing is known of the records from here on. */
  knownTo(log: LogId): Position
  /** Somebody is owed the records of the topic from here on; Infinity for nobody. */
  owedFrom(log: LogId, topic: string): Position
  /** A record of [from, to) may have to be sent again. */
  isInFlight(log: LogId, from: Position, to: Position): boolean
}

export interface ClearingGoal {
  /** Of a log of type segment: the last entry of the file that is to go. Others go on until so many bytes are removed. */
  readonly through: number
  readonly bytes: number
  /** What is owed moves when it is no more than this part of the bytes: else little would be won. */
  readonly movedPart: number
  /** No more moves when there is more of it in the log than this. */
  readonly movedBytesMax: number
  /** The oldest go, owed or not; what has moved only beyond `movedBytesMax`. */
  readonly givesUp: boolean
}

export class Clearing {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #metrics: StripeMetrics
  readonly #cursor = new RecordCursor()
  #movedBytes = 0
  /** So much of that is given up in this run, the oldest first. */
  #tooMuchBytes = 0
  /** Before it there is nothing but what has moved, or is owed. */
  #movedTo: Position = 0
  /** With what was known then of claims, all that has moved was looked at. */
  #seenWith: Claims | undefined
  /** Records that somebody was owed were removed before it. */
  #lostTo: Position = 0
  /** Of the log, when that was found out. */
  #replacements = 0

  constructor(machine: StripeMachine, metrics: StripeMetrics) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a log that is stored takes room')
    this.#metrics = metrics
  }

  /** When the oldest chunk was written, ms since 1970; Infinity for an empty log. */
  async oldestMs(): Promise<number> {
    if (this.#machine.isPartial) return Number.POSITIVE_INFINITY
    const [first] = await this.#store.log.chunks(this.#machine.start, this.#bound, 1)
    return first?.appendTimeMs ?? Number.POSITIVE_INFINITY
  }

  /** Resolves with the bytes that were removed, and with the number of records among them that somebody was owed. */
  run(claims: Claims, goal: ClearingGoal): Promise<{ readonly bytes: number; readonly lost: number }> {
    return this.#machine.replacement.care(() => this.#run(claims, goal))
  }

  async #run(claims: Claims, goal: ClearingGoal): Promise<{ readonly bytes: number; readonly lost: number }> {
    // It takes no room, or is being filled.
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

  /** Where there is something to do. There may be many thousands of chunks with little in each: they are looked at again when there is much in them, once for each news of claims. */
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

  /** Nothing goes that the retained view or an archive may still lack, nor anything that is not in the store. */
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

  /** What an archive has is read there. */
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

  /** Leaves these topics in the chunk. Returns the bytes that are gone. */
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
      const { name } = must(dictionary.byId(id), 'what is owed has a name')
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

  /** Notes for the readers what they are not getting. Returns how many records that are. */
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

  /** The log begins with the first chunk that is left. Readers are told only of what somebody was owed. */
  async #raiseStart(): Promise<void> {
    const { start } = this.#machine
    const [first] = await this.#store.log.chunks(start, Number.MAX_SAFE_INTEGER, 1)
    const next = Math.min(first?.base ?? this.#bound, this.#bound)
    if (next <= start) return
    this.#machine.raiseStart(next, Math.min(this.#lostTo, next))
    await this.#store.writer.persist()
  }

  /** The Raft log may begin where the first record is that is still in it. */
  async #release(): Promise<void> {
    if (this.#machine.entries === undefined) return
    const { writer, log } = this.#store
    const written = writer.writtenIndex
    this.#machine.releaseBefore((await log.firstEntryFrom(this.#machine.start)) ?? Math.min(written, await writer.persist()) + 1)
  }
}
