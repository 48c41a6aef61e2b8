// SPDX-License-Identifier: Apache-2.0
// Frees disk space by removing the records of a log that no reader needs, wherever they are. In a segment log the needed records would
// pin their file and all later ones, so they are relocated to the key-value store as inline references (reference.ts).
import { must } from '#base/assert'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { Series } from '../archived/series.ts'
import type { Chunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import { sharesOf } from '../topic/topic-share.ts'
import { bytesOfTopics, rewriteChunk } from './chunk-rewrite.ts'
import { isLongLivedIn } from './prefix-thinning.ts'
import type { RunNeeds, UnreadRuns } from './unread-runs.ts'

/** Chunks changed in one write. */
const CHUNKS_STEP = 64
/** Up to this fraction of `movedBytesMax` is always relocated: the last few chunks of a file may consist mostly of needed records. */
const ALWAYS_MOVED_FRACTION = 1 / 256

/** What a sample of the log has found. */
export interface Findings {
  /** Runs that nobody needs, which an earlier scan may have had to keep. */
  readonly released: readonly { readonly base: Position; readonly topic: string }[]
  /** Nothing to delete was found. */
  readonly isAllOwed: boolean
  /** Where owed runs have expired. Only there are they read. */
  readonly expired: { readonly from: Position; readonly to: Position } | undefined
}

export interface PurgeGoal {
  /** For a segment log, the last entry of the file to free. Other logs are purged until `bytes` are removed. */
  readonly through: number
  readonly bytes: number
  /** Needed records are relocated only if they are at most this fraction of the bytes; otherwise too little is gained. */
  readonly movedFraction: number
  /** Owed records are relocated whatever their fraction, to free the files after theirs. */
  readonly movesOwed: boolean
  /** The most that is relocated for readers that are not durable. */
  readonly movedBytesMax: number
  /** Drops the oldest records unless they are owed. Relocated records are dropped only beyond `movedBytesMax`. */
  readonly dropsWanted: boolean
  /** Treats the records of long-lived topics as wanted, and relocates them beyond `movedBytesMax`. */
  readonly sparesLongLived?: boolean
  readonly findings?: Findings | undefined
}

export class LogPurger {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #metrics: StripeMetrics
  readonly #unread: UnreadRuns
  readonly #sparesLongLived: boolean
  /** Serves the goals that spare long-lived topics, whose scans make progress of their own. */
  #sparing: LogPurger | undefined
  /** The relocated records that are only wanted. */
  #movedBytes = 0
  /** Relocated bytes still to drop in this run, oldest first. */
  #excessBytes = 0
  /** Only relocated or needed records remain before this position. */
  #movedTo: Position = 0
  /** In a rocksdb log, only owed records remain before this position. */
  #droppedTo: Position = 0
  /** The findings that the last scan from the start has acted on. */
  #scannedFor: Findings | undefined
  /** Wanted records were dropped before this position. */
  #lostTo: Position = 0
  /** The log's replacement count at the last scan; a change forces a rescan. */
  #replacements = 0
  /** The log's series at the last scan. A new one can archive records that were needed. */
  #series: readonly Series[] | undefined

  constructor(machine: StripeMachine, metrics: StripeMetrics, unread: UnreadRuns, sparesLongLived = false) {
    this.#sparesLongLived = sparesLongLived
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log uses disk space')
    this.#metrics = metrics
    this.#unread = unread
  }

  /** When the oldest chunk was written, ms since 1970; Infinity for an empty log. */
  async oldestMs(): Promise<number> {
    if (this.#machine.isPartial) return Number.POSITIVE_INFINITY
    const [first] = await this.#store.log.chunks(this.#machine.start, this.#bound, 1)
    return first?.appendTimeMs ?? Number.POSITIVE_INFINITY
  }

  /** Resolves with the bytes removed and the number of wanted records among them. */
  run(goal: PurgeGoal): Promise<{ readonly bytes: number; readonly lost: number }> {
    return this.#machine.replacement.runExclusive(() => {
      const { activeAges } = this.#store.prefix
      if (!goal.sparesLongLived || activeAges?.hasLongLived !== true) return this.#run(goal)
      this.#sparing ??= new LogPurger(this.#machine, this.#metrics, this.#unread, true)
      return this.#sparing.#run(goal)
    })
  }

  async #write(chunks: readonly Chunk[], operations: readonly KvOperation[], freedBytes: number): Promise<void> {
    if (operations.length === 0) return
    this.#machine.tail.evictStored((chunks.at(-1) as Chunk).end)
    this.#metrics.retentionBytes.add(freedBytes)
    this.#store.writer.add(operations, freedBytes)
    await this.#store.writer.persist()
  }

  async #run(goal: PurgeGoal): Promise<{ readonly bytes: number; readonly lost: number }> {
    // A partial replica stores no records, or is being backfilled.
    if (this.#machine.isPartial) return { bytes: 0, lost: 0 }
    await this.#store.writer.persist()
    let bytes = 0
    let lost = 0
    this.#excessBytes = goal.dropsWanted && this.#movedBytes > goal.movedBytesMax ? this.#movedBytes - goal.movedBytesMax / 2 : 0
    for (let from = this.#scanStart(goal); bytes < goal.bytes; ) {
      const found = await this.#store.log.chunks(from, this.#bound, CHUNKS_STEP)
      const chunks = found.filter(({ end, extent }) => end <= this.#bound && (!extent?.count || extent.first <= goal.through))
      const last = chunks.at(-1)
      if (last === undefined) break
      const step = await this.#purge(chunks, goal)
      bytes += step.bytes
      lost += step.lost
      this.#movedTo = step.to
      if (goal.dropsWanted) this.#droppedTo = step.to
      if (step.to < last.end || chunks.length < found.length) break
      from = step.to
    }
    await this.#raiseStart()
    await this.#release()
    return { bytes, lost }
  }

  /** Chooses where to start. The chunks that were kept can be numerous, so they are rescanned only if a sample has found a reason. */
  #scanStart({ dropsWanted, findings }: PurgeGoal): Position {
    const { entries, replacement, archive, start } = this.#machine
    const { prefix } = this.#store
    const scannedTo = Math.max(this.#movedTo, this.#sparesLongLived ? prefix.end : start)
    const isRemovable = ({ base, topic }: Findings['released'][number]): boolean =>
      base < scannedTo && !(this.#sparesLongLived && prefix.isLongLived(topic))
    const hasFound = findings !== this.#scannedFor && findings?.released.some(isRemovable) === true
    const isReplaced = replacement.count !== this.#replacements || (archive.series !== this.#series && this.#series !== undefined)
    this.#replacements = replacement.count
    this.#series = archive.series
    if (!hasFound && !isReplaced && this.#excessBytes <= 0)
      return dropsWanted && entries === undefined ? Math.max(start, this.#droppedTo) : scannedTo
    this.#scannedFor = findings
    this.#movedBytes = this.#movedTo = this.#droppedTo = 0
    return start
  }

  /** Only records that have reached the store, the retained view and their archives may be removed. */
  get #bound(): Position {
    return Math.min(this.#machine.tail.storedEnd, this.#machine.retainedUpTo, this.#machine.unarchivedFrom)
  }

  async #purge(
    found: readonly Chunk[],
    goal: PurgeGoal,
  ): Promise<{ readonly bytes: number; readonly lost: number; readonly to: Position }> {
    const needs = await this.#needsOf(found, goal)
    const chunks = found.slice(0, needs.length)
    const { movesOwed, movesWanted } = await this.#planMoves(chunks, needs, goal)
    const operations: KvOperation[] = []
    let bytes = 0
    let lost = 0
    let to = (found[0] as Chunk).base
    for (const [at, chunk] of chunks.entries()) {
      const { owed, wanted } = needs[at] as RunNeeds
      const isInRaftLog = (chunk.extent?.count ?? 0) > 0
      const keepsWanted = isInRaftLog ? movesWanted : !goal.dropsWanted || (chunk.extent !== undefined && this.#excessBytes <= 0)
      if (isInRaftLog && ((owed.length > 0 && !movesOwed) || (wanted.length > 0 && !keepsWanted && !goal.dropsWanted))) break
      to = chunk.end
      if (wanted.length > 0 && chunk.extent !== undefined) {
        const wantedBytes = wanted.length === chunk.topicIds.length ? chunk.bytes : await bytesOfTopics(this.#store, chunk, wanted)
        if (keepsWanted) this.#movedBytes += wantedBytes
        else if (!isInRaftLog) this.#excessBytes -= wantedBytes
      }
      if (!keepsWanted && wanted.length > 0) lost += await this.#recordLoss(chunk, wanted)
      const left = keepsWanted ? [...owed, ...wanted] : owed
      if (isInRaftLog || left.length < chunk.topicIds.length) bytes += await this.#rewrite(chunk, new Set(left), operations)
    }
    if (operations.length > 0 && this.#machine.archive.series.length > 0) operations.unshift(this.#machine.archive.markEvicted(to))
    await this.#write(chunks, operations, bytes)
    return { bytes, lost, to }
  }

  /** Ends before the first chunk whose readers are unknown, unless its records may be dropped anyway. */
  async #needsOf(chunks: readonly Chunk[], { findings, dropsWanted }: PurgeGoal): Promise<readonly RunNeeds[]> {
    const { from = 0, to = 0 } = findings?.expired ?? {}
    const knownTo = dropsWanted ? Number.POSITIVE_INFINITY : (this.#unread.source.holds()?.knownTo(this.#machine.log) ?? 0)
    const all: RunNeeds[] = []
    for (const chunk of chunks) {
      const needs = await this.#unread.of(chunk, chunk.base >= from && chunk.base < to)
      if (!needs.isKnown || (chunk.end > knownTo && needs.wanted.length > 0)) break
      all.push(this.#sparesLongLived ? { ...needs, wanted: await this.#withLongLived(chunk, needs) } : needs)
    }
    return all
  }

  async #withLongLived(chunk: Chunk, { owed, wanted }: RunNeeds): Promise<readonly number[]> {
    const needed = new Set([...owed, ...wanted])
    const others = await this.#store.dictionary.namesOf(chunk.topicIds.filter((id) => !needed.has(id)))
    return [...wanted, ...[...others].flatMap(([id, topic]) => (isLongLivedIn(this.#machine, chunk, topic) ? id : []))]
  }

  /** Whether the owed and the wanted records of these chunks are worth relocating. */
  async #planMoves(
    chunks: readonly Chunk[],
    needs: readonly RunNeeds[],
    { movedFraction, movedBytesMax, movesOwed }: PurgeGoal,
  ): Promise<{ readonly movesOwed: boolean; readonly movesWanted: boolean }> {
    const bytes = { all: 0, owed: 0, wanted: 0 }
    for (const [at, chunk] of chunks.entries()) {
      if (chunk.extent === undefined || chunk.extent.count === 0) continue
      bytes.all += chunk.bytes
      for (const kind of ['owed', 'wanted'] as const) {
        const ids = (needs[at] as RunNeeds)[kind]
        if (ids.length > 0) bytes[kind] += await bytesOfTopics(this.#store, chunk, ids)
      }
    }
    const worthwhile = Math.max(movedBytesMax * ALWAYS_MOVED_FRACTION, bytes.all * movedFraction)
    const isFull = this.#movedBytes > movedBytesMax && !this.#sparesLongLived
    // In a dedicated log, no history follows an owed record.
    const isStripe = this.#store.prefix.ages !== undefined
    return { movesOwed: (movesOwed && isStripe) || bytes.owed <= worthwhile, movesWanted: !isFull && bytes.wanted <= worthwhile }
  }

  /** Keeps only the topics in `left`. Returns the bytes freed. */
  async #rewrite(chunk: Chunk, left: ReadonlySet<number>, operations: KvOperation[]): Promise<number> {
    if (!this.#sparesLongLived && this.#store.prefix.activeAges !== undefined) await this.#reportLongLived(chunk, left)
    const topicIds = chunk.topicIds.filter((id) => left.has(id))
    return Math.max(0, chunk.bytes - (await rewriteChunk(this.#store, chunk, topicIds, operations)))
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

  /** Advances the log's start to the first remaining chunk. Only wanted records are reported as lost. */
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
    this.#machine.releaseBefore(
      (await log.firstEntryFrom(Math.max(this.#store.prefix.end, this.#movedTo))) ?? Math.min(written, await writer.persist()) + 1,
    )
  }
}
