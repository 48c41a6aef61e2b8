// SPDX-License-Identifier: Apache-2.0
// Frees disk space by removing the records of a log that no retention hold covers, wherever they are. In a segment log a few held
// records would pin a whole file, so they are relocated to the key-value store as inline references (reference.ts).
import { must } from '#base/assert'
import type { KvOperation } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Series } from '../archived/series.ts'
import type { Chunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import { sharesOf } from '../topic/topic-share.ts'
import { rewriteChunk } from './chunk-rewrite.ts'
import { isLongLivedIn } from './prefix-thinning.ts'

/** Chunks changed in one write. */
const CHUNKS_STEP = 64
/** Up to this fraction of `movedBytesMax` is always relocated: the last few chunks of a file may consist mostly of held records. */
const ALWAYS_MOVED_FRACTION = 1 / 256
/** For `trim`, whose relocated records count towards a quota, and so need no limit of their own. */
const MOSTLY_CONSUMED = { movedFraction: 0.5, movedBytesMax: 0 }

/** A point-in-time view of the records that consumers still need. */
export interface RetentionHolds {
  /** The view says nothing about records from this position on. */
  knownTo(log: LogId): Position
  /** The first position of the topic that a consumer still needs; Infinity if none does. */
  heldFrom(log: LogId, topic: string): Position
  /** Whether a record in [from, to) is unacknowledged and may be redelivered. */
  isInFlight(log: LogId, from: Position, to: Position): boolean
}

export interface PurgeGoal {
  /** For a segment log, the last entry of the file to free. Other logs are purged until `bytes` are removed. */
  readonly through: number
  readonly bytes: number
  /** Held records are relocated only if they are at most this fraction of the bytes; otherwise too little is gained. */
  readonly movedFraction: number
  /** Relocation stops when the log has more relocated bytes than this. */
  readonly movedBytesMax: number
  /** Drops the oldest records even if they are held. Relocated records are dropped only beyond `movedBytesMax`. */
  readonly dropsHeld: boolean
  /** Treats the records of long-lived topics as held, and relocates them beyond `movedBytesMax`. */
  readonly sparesLongLived?: boolean
}

export class LogPurger {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #metrics: StripeMetrics
  readonly #sparesLongLived: boolean
  /** Serves the goals that spare long-lived topics, whose scans make progress of their own. */
  #sparing: LogPurger | undefined
  #movedBytes = 0
  /** Relocated bytes still to drop in this run, oldest first. */
  #excessBytes = 0
  /** Only relocated or held records remain before this position. */
  #movedTo: Position = 0
  /** The holds against which the relocated records were last scanned. */
  #scannedWith: RetentionHolds | undefined
  /** Held records were dropped before this position. */
  #lostTo: Position = 0
  /** The log's replacement count at the last scan; a change forces a rescan. */
  #replacements = 0
  /** The log's series at the last scan. A new one can archive records that were held. */
  #series: readonly Series[] | undefined

  constructor(machine: StripeMachine, metrics: StripeMetrics, sparesLongLived = false) {
    this.#sparesLongLived = sparesLongLived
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
  run(holds: RetentionHolds, goal: PurgeGoal): Promise<{ readonly bytes: number; readonly lost: number }> {
    return this.#machine.replacement.runExclusive(() => {
      if (!goal.sparesLongLived || this.#store.prefix.activeAges === undefined) return this.#run(holds, goal)
      this.#sparing ??= new LogPurger(this.#machine, this.#metrics, true)
      return this.#sparing.#run(holds, goal)
    })
  }

  /**
   * Removes the records before `before` that no hold covers. Held records are relocated only from stretches that are mostly consumed, so
   * that a backlog is not rewritten. Every removal is recorded, for the readers that report no hold. Not for a log with an archive.
   */
  trim(holds: RetentionHolds, before: Position, stopped: () => boolean): Promise<void> {
    return this.#machine.replacement.runExclusive(async () => {
      const mustStop = (): boolean => stopped() || this.#machine.isPartial || this.#machine.isAbandoned
      if (mustStop()) return
      const bound = Math.min(before, this.#bound, holds.knownTo(this.#machine.log))
      await this.#store.writer.persist()
      for (let from = this.#start; from < bound && !mustStop(); ) {
        const chunks = (await this.#store.log.chunks(from, bound, CHUNKS_STEP)).filter(({ end }) => end <= bound)
        await this.#trim(chunks, holds)
        from = chunks.at(-1)?.end ?? bound
      }
      if (!mustStop()) await this.#raiseStart()
    })
  }

  async #trim(chunks: readonly Chunk[], holds: RetentionHolds): Promise<void> {
    const held: (readonly number[])[] = []
    for (const chunk of chunks) held.push(await this.#heldTopicsOf(chunk, holds))
    if (chunks.every(({ topicIds }, at) => topicIds.length > 0 && topicIds.length === held[at]?.length)) return
    const isWorthMoving = await this.#isWorthMoving(chunks, held, MOSTLY_CONSUMED)
    const operations: KvOperation[] = []
    let bytes = 0
    for (const [at, chunk] of chunks.entries()) {
      const left = new Set(held[at])
      const consumed = chunk.topicIds.filter((id) => !left.has(id))
      const isInRaftLog = (chunk.extent?.count ?? 0) > 0
      if (left.size > 0 && (isInRaftLog ? !isWorthMoving : consumed.length === 0)) continue
      if (consumed.length > 0) await this.#recordLoss(chunk, consumed)
      bytes += await this.#rewrite(chunk, [...left], operations)
    }
    await this.#write(chunks, operations, bytes)
  }

  async #write(chunks: readonly Chunk[], operations: readonly KvOperation[], freedBytes: number): Promise<void> {
    if (operations.length === 0) return
    this.#machine.tail.evictStored((chunks.at(-1) as Chunk).end)
    this.#metrics.retentionBytes.add(freedBytes)
    this.#store.writer.add(operations, freedBytes)
    await this.#store.writer.persist()
  }

  async #run(holds: RetentionHolds, goal: PurgeGoal): Promise<{ readonly bytes: number; readonly lost: number }> {
    // A partial replica stores no records, or is being backfilled.
    if (this.#machine.isPartial) return { bytes: 0, lost: 0 }
    await this.#store.writer.persist()
    let bytes = 0
    let lost = 0
    this.#excessBytes = goal.dropsHeld && this.#movedBytes > goal.movedBytesMax ? this.#movedBytes - goal.movedBytesMax / 2 : 0
    for (let from = this.#scanStart(holds, goal); bytes < goal.bytes; ) {
      const found = await this.#store.log.chunks(from, this.#bound, CHUNKS_STEP)
      const chunks = found.filter((chunk) => this.#isEligible(chunk, holds, goal))
      const last = chunks.at(-1)
      if (last === undefined) break
      const step = await this.#purge(chunks, holds, goal)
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
  #scanStart(holds: RetentionHolds, { movedBytesMax, dropsHeld }: PurgeGoal): Position {
    const { entries, replacement, archive } = this.#machine
    const start = this.#start
    if (replacement.count !== this.#replacements) this.#scannedWith = undefined
    if (archive.series !== this.#series) this.#movedTo = 0
    this.#replacements = replacement.count
    this.#series = archive.series
    const isScanned =
      this.#scannedWith === holds || (this.#scannedWith !== undefined && entries !== undefined && this.#movedBytes <= movedBytesMax / 2)
    const dropsScanned = dropsHeld && (entries === undefined || this.#excessBytes > 0)
    if (isScanned && !dropsScanned && this.#movedTo > start) return this.#movedTo
    this.#scannedWith = holds
    this.#movedBytes = 0
    return start
  }

  get #start(): Position {
    return this.#sparesLongLived ? this.#store.prefix.end : this.#machine.start
  }

  /** Only records that have reached the store, the retained view and their archives may be removed. */
  get #bound(): Position {
    return Math.min(this.#machine.tail.storedEnd, this.#machine.retainedUpTo, this.#machine.unarchivedFrom)
  }

  #isEligible({ end, extent }: Chunk, holds: RetentionHolds, { through, dropsHeld }: PurgeGoal): boolean {
    if (end > this.#bound || (!dropsHeld && end > holds.knownTo(this.#machine.log))) return false
    return extent === undefined || extent.first <= through
  }

  async #purge(
    chunks: readonly Chunk[],
    holds: RetentionHolds,
    goal: PurgeGoal,
  ): Promise<{ readonly bytes: number; readonly lost: number; readonly to: Position }> {
    const held: (readonly number[])[] = []
    for (const chunk of chunks) held.push(await this.#heldTopicsOf(chunk, holds))
    const { dropsHeld, movedBytesMax } = goal
    const isFull = this.#movedBytes > movedBytesMax && !this.#sparesLongLived
    const isWorthMoving = !isFull && (await this.#isWorthMoving(chunks, held, goal))
    const operations: KvOperation[] = []
    let bytes = 0
    let lost = 0
    let to = (chunks[0] as Chunk).base
    for (const [at, chunk] of chunks.entries()) {
      const ids = held[at] as readonly number[]
      const isInRaftLog = (chunk.extent?.count ?? 0) > 0
      const isKept = isInRaftLog ? isWorthMoving : !dropsHeld || (chunk.extent !== undefined && this.#excessBytes <= 0)
      if (isInRaftLog && !isWorthMoving && !dropsHeld && ids.length > 0) break
      to = chunk.end
      if (!isInRaftLog && !isKept) this.#excessBytes -= chunk.bytes
      if (!isKept && ids.length > 0) lost += await this.#recordLoss(chunk, ids)
      const left = isKept ? ids : []
      if (isInRaftLog || left.length < chunk.topicIds.length) bytes += await this.#rewrite(chunk, left, operations)
      else if (chunk.extent !== undefined) this.#movedBytes += chunk.bytes
    }
    if (operations.length > 0 && this.#machine.archive.series.length > 0) operations.unshift(this.#machine.archive.markEvicted(to))
    await this.#write(chunks, operations, bytes)
    return { bytes, lost, to }
  }

  /** The chunk's topics that must stay. Archived records can go, because consumers read them from the archive. */
  async #heldTopicsOf({ base, end, topicIds }: Chunk, holds: RetentionHolds): Promise<readonly number[]> {
    const { log, archive } = this.#machine
    const isInFlight = holds.isInFlight(log, base, end)
    if (isInFlight && archive.series.length === 0) return topicIds
    const names = await this.#store.dictionary.namesOf(topicIds)
    return topicIds.filter((id) => {
      const topic = names.get(id)
      if (topic === undefined || archive.has(topic, base, end)) return false
      return isInFlight || holds.heldFrom(log, topic) < end || (this.#sparesLongLived && this.#store.prefix.isLongLived(topic))
    })
  }

  async #isWorthMoving(
    chunks: readonly Chunk[],
    held: readonly (readonly number[])[],
    { movedFraction, movedBytesMax }: Pick<PurgeGoal, 'movedFraction' | 'movedBytesMax'>,
  ): Promise<boolean> {
    let all = 0
    let heldBytes = 0
    for (const [at, chunk] of chunks.entries()) {
      const ids = held[at] as readonly number[]
      if (chunk.extent === undefined || chunk.extent.count === 0) continue
      all += chunk.bytes
      if (ids.length > 0) for (const share of await sharesOf(this.#store.log, chunk, ids)) heldBytes += share.bytes
    }
    return heldBytes <= Math.max(movedBytesMax * ALWAYS_MOVED_FRACTION, all * movedFraction)
  }

  /** Keeps only the topics in `left`. Returns the bytes freed. */
  async #rewrite(chunk: Chunk, left: readonly number[], operations: KvOperation[]): Promise<number> {
    if (!this.#sparesLongLived && this.#store.prefix.activeAges !== undefined) await this.#reportLongLived(chunk, new Set(left))
    const bytes = await rewriteChunk(this.#store, chunk, left, operations)
    if (chunk.extent !== undefined) this.#movedBytes += bytes
    return Math.max(0, chunk.bytes - bytes)
  }

  async #reportLongLived(chunk: Chunk, left: ReadonlySet<number>): Promise<void> {
    const names = await this.#store.dictionary.namesOf(chunk.topicIds.filter((id) => !left.has(id)))
    const topic = [...names.values()].find((name) => isLongLivedIn(this.#machine, chunk, name))
    if (topic !== undefined) this.#store.prefix.onProblem('disk', topic)
  }

  /** Records the loss so that readers are notified. Returns the number of records lost. */
  async #recordLoss(chunk: Chunk, topicIds: readonly number[]): Promise<number> {
    const shares = await sharesOf(this.#store.log, chunk, topicIds)
    const names = await this.#store.dictionary.namesOf(topicIds)
    let count = 0
    shares.forEach(({ records }, at) => {
      const topic = names.get(topicIds[at] as number)
      if (topic !== undefined) this.#store.removed.record(chunk.base, chunk.end, topic, records)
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
    this.#machine.releaseBefore((await log.firstEntryFrom(this.#store.prefix.end)) ?? Math.min(written, await writer.persist()) + 1)
  }
}
