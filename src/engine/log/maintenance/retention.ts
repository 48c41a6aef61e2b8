// SPDX-License-Identifier: Apache-2.0
// Removes the oldest records of one log, by age and size. The new start is made durable before the keys below it are deleted; after a
// crash in between, the next round finds the leftovers because it scans from the first key.
//
// In a stripe with long-lived topics, the limits apply to the records after the kept prefix, and extend that instead (prefix-thinning.ts).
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

/** Chunks scanned in one step. */
const CHUNKS_STEP = 256
/** Keys deleted in one write. */
const KEYS_STEP = 2048
/** Maximum steps per round for sweeping the record key index. */
const SWEEP_STEPS = 64
/** A round by age yields after relocating this much, so that the old files are deleted before more is copied. */
const RELOCATED_BYTES_MAX = 64 * 1024 * 1024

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
}

export const UNLIMITED: RetentionLimits = { maxAgeMs: 0, maxBytes: 0 }

export class Retention {
  /** The last round has left records to relocate. */
  hasYielded = false
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #limits: RetentionLimits
  readonly #metrics: StripeMetrics
  readonly #thinning: PrefixThinning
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

  constructor(machine: StripeMachine, limits: RetentionLimits, metrics: StripeMetrics) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log has retention')
    this.#limits = limits
    this.#metrics = metrics
    this.#thinning = new PrefixThinning(machine, metrics)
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
    this.hasYielded = false
    const { neededFrom } = this.#machine
    const { end } = this.#store.prefix
    // A backfilling replica has gaps between its records.
    if (this.#machine.tables.replicaModes.own?.mode !== 'backfilling') {
      await this.#removeAll(nowMs, stopped, through)
      await this.#thinAll(nowMs, () => stopped() || this.#machine.replacement.count !== this.#replacements, through)
      await this.#topicExpiry.run(this.#machine.start, this.#machine.tail.storedEnd, stopped)
      await this.#sweepKeys(stopped)
    }
    await this.#release()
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
        ? this.#expired(this.#limits, this.#cleared, nowMs, through)
        : this.#expired(UNLIMITED, this.#cleared, nowMs, 0))
      const last = expired.at(-1)
      if (last !== undefined) await this.#remove(expired, last.end, dropsAll)
      else this.#cleared = Math.max(this.#cleared, scannedTo)
      if (expired.length < CHUNKS_STEP) return
    }
  }

  /** Undefined unless the limits must spare long-lived topics. */
  get #sparedAges(): TopicAges | undefined {
    return this.#dropsAll || this.#limits.dropsLongLived ? undefined : this.#store.prefix.activeAges
  }

  async #thinAll(nowMs: number, stopped: () => boolean, through: number): Promise<void> {
    const { prefix } = this.#store
    if (this.#sparedAges === undefined || stopped()) return
    await this.#thinning.expire(this.#sparedAges, nowMs, this.#bound(false), stopped)
    const mayYield = this.#machine.entries !== undefined && this.#limits.before === undefined
    const bytesBefore = prefix.bytes
    // The ages and the limits are read together, because the settings can change between steps.
    for (
      let ages: TopicAges | undefined = this.#sparedAges;
      ages !== undefined && !stopped() && !this.hasYielded;
      ages = this.#sparedAges
    ) {
      const { maxBytes } = this.#limits
      const due = await this.#expired({ ...this.#limits, maxBytes: maxBytes && maxBytes + prefix.bytes }, prefix.end, nowMs, through)
      if (due.length === 0 || !(await this.#thinning.extend(due, ages, nowMs)) || due.length < CHUNKS_STEP) break
      this.hasYielded = mayYield && prefix.bytes - bytesBefore > RELOCATED_BYTES_MAX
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

  /** The oldest chunks that exceed a limit or are already before the log's first position. */
  async #expired(limits: RetentionLimits, from: Position, nowMs: number, through: number): Promise<Chunk[]> {
    // In most rounds of most logs, not even the first chunk is due.
    const first = await this.#expiredAmong(1, limits, from, nowMs, through)
    return first.length === 0 ? first : await this.#expiredAmong(CHUNKS_STEP, limits, from, nowMs, through)
  }

  async #expiredAmong(countMax: number, limits: RetentionLimits, from: Position, nowMs: number, through: number): Promise<Chunk[]> {
    const { maxAgeMs, maxBytes, keepsMaxBytes, before = 0, keptFrom = Number.POSITIVE_INFINITY } = limits
    const dropsAll = this.#dropsAll
    const bound = this.#bound(dropsAll)
    const chunks = await this.#store.log.chunks(from, bound, countMax)
    let bytesOver = maxBytes === 0 ? 0 : this.#store.writer.storedBytes - maxBytes
    let count = 0
    for (const chunk of chunks) {
      const isOld = maxAgeMs > 0 && ageOf(this.#machine.clock, nowMs, chunk.appendTimeMs) > maxAgeMs
      const isInFreedFile = chunk.extent !== undefined && chunk.extent.first <= through
      const isExcess = bytesOver > 0 && (keepsMaxBytes !== true || bytesOver >= chunk.bytes)
      const isOverLimit = (isOld || isExcess) && chunk.end <= keptFrom
      if (chunk.end > bound || !(chunk.end <= Math.max(before, this.#machine.first) || dropsAll || isInFreedFile || isOverLimit)) break
      bytesOver -= chunk.bytes
      count++
    }
    return chunks.slice(0, count)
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
