// SPDX-License-Identifier: Apache-2.0
// Removes the oldest records of one log, by age and size. The new start is made durable before the keys below it are deleted; after a
// crash in between, the next round finds the leftovers because it scans from the first key.
//
// The limits stop at the first record that is owed to a durable reader. In a stripe with such records or with long-lived topics, they
// apply to the records after the kept prefix, and extend that instead (prefix-thinning.ts).
//
// A partial replica deletes all its stored records without moving the start, because the full replicas still have them.

import { must } from '#base/assert'
import { ageOf } from '#base/clock-correction'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { TopicAges } from '../store/kept-prefix.ts'
import { type Chunk, recordKeyPositionOf, removalOf, topicIdOfKey } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import { hasLeftPrefix, isLongLivedIn, PrefixThinning } from './prefix-thinning.ts'
import { TopicExpiry } from './topic-expiry.ts'
import type { UnreadRuns } from './unread-runs.ts'

/** Chunks scanned in one step. */
const CHUNKS_STEP = 256
/** Keys deleted in one write. */
const KEYS_STEP = 2048
/** Maximum steps per round for sweeping the record key index. */
const SWEEP_STEPS = 64

export interface RetentionLimits {
  /** Records older than this are removed; 0 for no limit. */
  readonly maxAgeMs: number
  /** Oldest records are removed while those of the log have more bytes than this; 0 for no limit. */
  readonly maxBytes: number
  /** Makes `maxBytes` a lower bound: a chunk stays if the log would be smaller without it. */
  readonly keepsMaxBytes?: boolean
  /** Chunks that end at or before this position are removed too. */
  readonly before?: Position
  /** Chunks that end after this position are exempt from the age and size limits. */
  readonly keptFrom?: Position
  /** The limits apply to long-lived topics too. */
  readonly dropsLongLived?: boolean
  /** The user has set this kind of limit on the topic itself, so it removes unread records too. */
  readonly hasOwnAge?: boolean
  readonly hasOwnSize?: boolean
  /** The stripes are at their size limit, so the kept prefix loses each unread record as soon as it is released. */
  readonly isOversized?: boolean
}

export const UNLIMITED: RetentionLimits = { maxAgeMs: 0, maxBytes: 0 }

export class Retention {
  /** The last round has left records to relocate. */
  hasYielded = false
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #limits: RetentionLimits
  readonly #metrics: StripeMetrics
  readonly #unread: UnreadRuns | undefined
  readonly #thinning: PrefixThinning | undefined
  /** In this round, a chunk that is due has owed records. */
  #hasMetOwed = false
  /** This run continues a round that has yielded. */
  #isResuming = false
  /** Chunks before this position are deleted. Scans start here to skip their tombstones. */
  #cleared: Position = 0
  /** The state is durable up to this entry. */
  #persisted = 0
  /** The record key index is swept for this start of the log and end of the kept prefix. `#sweptThrough` is the cursor of the sweep in progress. */
  #swept = { start: 0, before: 0 }
  #sweptThrough: Buffer | undefined
  /** No chunk before this position has records in the Raft log. Avoids rescanning the many such chunks of a compacted log. */
  #movedTo: Position = 0
  #replacements = 0
  #topicExpiry: TopicExpiry

  /** Without `unread`, the limits remove every record. */
  constructor(machine: StripeMachine, limits: RetentionLimits, metrics: StripeMetrics, unread?: UnreadRuns) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log has retention')
    this.#limits = limits
    this.#metrics = metrics
    this.#unread = unread
    this.#thinning = unread && new PrefixThinning(machine, metrics, unread)
    this.#topicExpiry = new TopicExpiry(this.#store)
  }

  /**
   * Runs one round: removes the records beyond the limits and those in entries up to `through`. Polls `stopped` between steps.
   * Resolves with whether anything was released.
   */
  run(nowMs: number, stopped: () => boolean, through = 0): Promise<boolean> {
    return this.#machine.replacement.runExclusive(() => this.#run(nowMs, stopped, through))
  }

  async #run(nowMs: number, stopped: () => boolean, through: number): Promise<boolean> {
    this.#resetIfReplaced()
    this.#isResuming = this.hasYielded
    this.hasYielded = this.#hasMetOwed = false
    const { neededFrom } = this.#machine
    const { end } = this.#store.prefix
    // A backfilling replica has gaps between its records.
    if (this.#machine.tables.replicaModes.own?.mode !== 'backfilling') {
      await this.#removeAll(nowMs, stopped, through)
      if (this.#limits.before === undefined) this.#store.prefix.isFollowedByUnread = this.#hasMetOwed
      await this.#thinAll(nowMs, () => stopped() || this.#machine.replacement.count !== this.#replacements, through)
      await this.#topicExpiry.run(this.#machine.start, this.#machine.tail.storedEnd, stopped)
      await this.#sweepKeys(stopped)
    }
    await this.#release()
    // The full replicas delete and compact records without telling a partial one.
    if (this.#dropsAll) this.#machine.tail.evictStored(this.#machine.end)
    return this.#store.prefix.end > end || this.#machine.neededFrom > neededFrom
  }

  /** Discards the scan progress when the log's state has been replaced. */
  #resetIfReplaced(): void {
    const { count } = this.#machine.replacement
    if (count === this.#replacements) return
    this.#replacements = count
    this.#cleared = this.#persisted = this.#movedTo = 0
    this.#swept = { start: 0, before: 0 }
    this.#sweptThrough = undefined
    this.#topicExpiry = new TopicExpiry(this.#store)
  }

  async #removeAll(nowMs: number, stopped: () => boolean, through: number): Promise<void> {
    // The replica can become partial at any time; the next round handles that.
    while (!stopped() && this.#machine.replacement.count === this.#replacements) {
      const dropsAll = this.#dropsAll
      // Thinning leaves tombstones before the start too.
      const scannedTo = this.#sparedAges !== undefined && this.#machine.start <= this.#bound(false) ? this.#machine.start : 0
      const expired = await (this.#sparedAges === undefined
        ? this.#expired(this.#limits, this.#cleared, nowMs, through, this.#unread)
        : this.#expired(UNLIMITED, this.#cleared, nowMs, 0))
      const last = expired.at(-1)
      if (last !== undefined) await this.#remove(expired, last.end, dropsAll)
      else this.#cleared = Math.max(this.#cleared, scannedTo)
      if (expired.length < CHUNKS_STEP) return
    }
  }

  /** Undefined unless the limits must spare long-lived topics or owed records. */
  get #sparedAges(): TopicAges | undefined {
    const { prefix } = this.#store
    if (this.#dropsAll || this.#limits.dropsLongLived || this.#thinning === undefined) return undefined
    return this.#hasMetOwed ? prefix.ages : prefix.activeAges
  }

  async #thinAll(nowMs: number, stopped: () => boolean, through: number): Promise<void> {
    const { prefix } = this.#store
    const [thinning, { before, dropsLongLived, isOversized = false }] = [this.#thinning, this.#limits]
    if (thinning === undefined || stopped()) return
    if (dropsLongLived && this.#hasMetOwed && prefix.ages !== undefined) return await thinning.limit(prefix.ages, before ?? 0, stopped)
    if (this.#sparedAges !== undefined) await thinning.expire(this.#sparedAges, nowMs, this.#bound(false), stopped)
    const isRegular = before === undefined && through === 0 && !this.#isResuming
    if (isRegular && this.#sparedAges !== undefined) await thinning.sweep(this.#sparedAges, nowMs, isOversized, stopped)
    const mayYield = this.#machine.entries !== undefined && before === undefined
    const bytesMax = mayYield ? prefix.bytes + Math.max(1, this.#unread?.source.copyBytesMax() ?? 0) : Number.POSITIVE_INFINITY
    // The ages and the limits are read together, because the settings can change between steps.
    for (let ages = this.#sparedAges; ages !== undefined && !stopped(); ages = this.#sparedAges) {
      const { maxBytes } = this.#limits
      const due = await this.#expired({ ...this.#limits, maxBytes: maxBytes && maxBytes + prefix.bytes }, prefix.end, nowMs, through)
      if (due.length === 0) return
      const extension = await thinning.extend(due, ages, nowMs, bytesMax)
      this.hasYielded = extension === 'copied'
      if (extension !== 'complete' || due.length < CHUNKS_STEP) return
    }
  }

  /** Deletes the key index entries of removed records. Readers skip stale entries, so the sweep may span several rounds. */
  async #sweepKeys(stopped: () => boolean): Promise<void> {
    const start = this.#dropsAll ? this.#machine.tail.storedEnd : this.#machine.start
    const before = Math.max(start, this.#store.prefix.end)
    if (start === this.#swept.start && before === this.#swept.before) return
    for (let step = 0; step < SWEEP_STEPS && !stopped(); step++) {
      const { old: candidates, last } = await this.#store.log.recordKeysBefore(before, this.#sweptThrough, KEYS_STEP)
      const old = before === start ? candidates : await this.#withoutKept(candidates, start)
      if (old.length > 0)
        await this.#write(
          old.map((key) => ({ key, value: undefined })),
          0,
        )
      this.#sweptThrough = last
      if (last !== undefined) continue
      this.#swept = { start, before }
      return
    }
  }

  /** Leaves out the key index entries whose records may be in the kept prefix. */
  async #withoutKept(keys: readonly Buffer[], start: Position): Promise<readonly Buffer[]> {
    const ids = new Set(keys.map(topicIdOfKey))
    const names = await this.#store.dictionary.namesOf(ids)
    for (const id of ids) if (await hasLeftPrefix(this.#store, id, names.get(id))) ids.delete(id)
    return keys.filter((key) => recordKeyPositionOf(key) < start || !ids.has(topicIdOfKey(key)))
  }

  /** The oldest chunks that exceed a limit or are already before the log's first position, up to the first that `unread` spares. */
  async #expired(limits: RetentionLimits, from: Position, nowMs: number, through: number, unread?: UnreadRuns): Promise<Chunk[]> {
    const among = (countMax: number): Promise<Chunk[]> => this.#expiredAmong(countMax, limits, from, nowMs, through, unread)
    // In most rounds of most logs, not even the first chunk is due.
    const first = await among(1)
    return first.length === 0 ? first : await among(CHUNKS_STEP)
  }

  async #expiredAmong(
    countMax: number,
    limits: RetentionLimits,
    from: Position,
    nowMs: number,
    through: number,
    unread: UnreadRuns | undefined,
  ): Promise<Chunk[]> {
    const { maxAgeMs, maxBytes, keepsMaxBytes, before = 0, keptFrom = Number.POSITIVE_INFINITY, hasOwnAge, hasOwnSize } = limits
    const dropsAll = this.#dropsAll
    const bound = this.#bound(dropsAll)
    const chunks = await this.#store.log.chunks(from, bound, countMax)
    let bytesOver = maxBytes === 0 ? 0 : this.#store.writer.storedBytes - maxBytes
    let count = 0
    for (const chunk of chunks) {
      const isGone = dropsAll || chunk.end <= this.#machine.first
      const isOld = maxAgeMs > 0 && ageOf(this.#machine.clock, nowMs, chunk.appendTimeMs) > maxAgeMs && chunk.end <= keptFrom
      const isInFreedFile = chunk.extent !== undefined && chunk.extent.first <= through
      const isExcess = bytesOver > 0 && (keepsMaxBytes !== true || bytesOver >= chunk.bytes) && chunk.end <= keptFrom
      const isTooLarge = isExcess || isInFreedFile || chunk.end <= before
      if (chunk.end > bound || !(isGone || isOld || isTooLarge)) break
      const isOrdered = isGone || (isOld && hasOwnAge === true) || (isTooLarge && hasOwnSize === true)
      if (!isOrdered && unread !== undefined && (await this.#isOwed(chunk, unread))) break
      bytesOver -= chunk.bytes
      count++
    }
    return chunks.slice(0, count)
  }

  async #isOwed(chunk: Chunk, unread: UnreadRuns): Promise<boolean> {
    const { owed, isKnown } = await unread.of(chunk, true)
    this.#hasMetOwed ||= owed.length > 0 && isKnown
    return owed.length > 0
  }

  get #dropsAll(): boolean {
    return this.#machine.tables.replicaModes.own?.mode === 'partial'
  }

  /** Only records that have reached the store, the retained view and their archives may be removed. */
  #bound(dropsAll: boolean): Position {
    if (dropsAll) return this.#machine.tail.storedEnd
    return Math.min(this.#machine.tail.storedEnd, this.#machine.retainedUpTo, this.#machine.unarchivedFrom)
  }

  /** Lets Raft compact a segment log up to its first remaining record, once the new start is durable. */
  async #release(): Promise<void> {
    if (this.#machine.entries === undefined || this.#machine.storesInline) return
    const { writer, log } = this.#store
    const written = writer.writtenIndex
    // Limits the replay after a power loss to one round's worth of entries.
    if (written > this.#persisted) this.#persisted = await writer.persist()
    const { storedEnd } = this.#machine.tail
    const firstInRaftLog = await log.firstChunkInRaftLog(Math.max(this.#store.prefix.end, this.#movedTo))
    this.#movedTo = firstInRaftLog?.base ?? storedEnd
    this.#machine.releaseBefore(firstInRaftLog?.extent?.first ?? written + 1)
  }

  /** `isElsewhere`: other replicas keep these records, so the log's start does not move. */
  async #remove(chunks: readonly Chunk[], end: Position, isElsewhere: boolean): Promise<void> {
    const before = this.#machine.start
    if (end > before && !isElsewhere) {
      for (const chunk of chunks) if (chunk.end > before) await this.#startAfter(chunk)
      await this.#store.writer.persist()
      this.#metrics.retentionRecords.add(end - before)
    }
    const { keys } = this.#store.log
    let operations: KvOperation[] = []
    let freed = 0
    for (const chunk of chunks) {
      operations.push(...removalOf(chunk, keys))
      this.#store.prefix.shrink(chunk, chunk.bytes, operations)
      freed += chunk.bytes
      if (operations.length < KEYS_STEP) continue
      await this.#write(operations, freed)
      operations = []
      freed = 0
    }
    if (operations.length > 0) await this.#write(operations, freed)
    this.#cleared = end
  }

  /** Moves the start past a chunk, and in the same step records the loss for lagging readers. */
  async #startAfter(chunk: Chunk): Promise<void> {
    const { base, end, topicIds } = chunk
    const { dictionary, removed, prefix } = this.#store
    const topics = [...(await dictionary.namesOf(topicIds)).values()]
    const early = this.#limits.dropsLongLived ? topics.find((topic) => isLongLivedIn(this.#machine, chunk, topic)) : undefined
    if (early !== undefined) prefix.onProblem('size', early)
    removed.recordRange(Math.max(base, this.#machine.start), end, topics)
    this.#machine.raiseStart(end)
  }

  /** One write at a time, because the metadata's writes queue behind it in the store. */
  async #write(operations: readonly KvOperation[], freedBytes: number): Promise<void> {
    this.#metrics.retentionBytes.add(freedBytes)
    this.#store.writer.add(operations, freedBytes)
    await this.#store.writer.flush()
  }
}
