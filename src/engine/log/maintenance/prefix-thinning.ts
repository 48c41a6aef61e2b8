// SPDX-License-Identifier: Apache-2.0
// Lets long-lived topics and unread records outlive the default limits of their stripe. A chunk that reaches those limits loses only its
// other runs, and joins the kept prefix (store/kept-prefix.ts). In a segment log its remaining records are relocated, so that the file can
// be deleted. One cursor per age then follows through the prefix, so a record is copied once and a chunk is visited once per age (D-2840).
// Readers advance in any order, so a cyclic sweep finds the unread records that they have released.
import { must } from '#base/assert'
import { crc32c } from '#base/binary/crc32c'
import { ageOf } from '#base/clock-correction'
import { isPlatformError } from '#base/error'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { TopicAges } from '../store/kept-prefix.ts'
import type { Chunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import { sharesOf } from '../topic/topic-share.ts'
import { bytesOfTopics, rewriteChunk } from './chunk-rewrite.ts'
import type { RunNeeds, UnreadRuns } from './unread-runs.ts'

const CHUNKS_STEP = 256
/** Steps per round and cursor that may find nothing to remove. Spreads a long scan over many rounds. */
const IDLE_STEPS_MAX = 256
/** The state writer's backpressure does not count the size of values, so relocation waits for it after this many bytes. */
const FLUSH_BYTES = 1024 * 1024

/** A chunk's topics, by id. Those in neither map are deleted topics or archived copies. */
interface Verdict {
  readonly kept: ReadonlyMap<number, string>
  readonly lost: ReadonlyMap<number, string>
  /** The part of `kept` that is due, and stays for its readers. */
  readonly unread: readonly number[]
}

/** Why `extend` has stopped. After 'copied', the old files should be deleted before more is relocated. */
export type Extension = 'complete' | 'copied' | 'blocked'

/** The caller holds the log's maintenance lock. */
export class PrefixThinning {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #metrics: StripeMetrics
  readonly #unread: UnreadRuns
  #unflushedBytes = 0

  constructor(machine: StripeMachine, metrics: StripeMetrics, unread: UnreadRuns) {
    this.#unread = unread
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log has retention')
    this.#metrics = metrics
  }

  /** Adds the chunks that follow the prefix to it, durably, until it has more than `bytesMax`. */
  async extend(chunks: readonly Chunk[], ages: TopicAges, nowMs: number, bytesMax: number): Promise<Extension> {
    let extension: Extension = 'complete'
    for (const chunk of chunks) {
      const needs = await this.#unread.of(chunk, true)
      const verdict = await this.#classify(chunk, ages, Math.max(ages.defaultMs, this.#ageOf(chunk, nowMs)), needs)
      const lacksSpace = verdict.unread.length > 0 && (chunk.extent?.count ?? 0) > 0 && this.#unread.source.copyBytesMax() === 0
      if (!needs.isKnown || lacksSpace || !this.#hasRecords || !(await this.#tryThin(chunk, verdict))) extension = 'blocked'
      else if (this.#store.prefix.bytes > bytesMax) extension = 'copied'
      if (extension !== 'complete') break
    }
    await this.#commit()
    return extension
  }

  /** Applies the prefix's own size limit: removes all but the unread records of the chunks that end by `before`. */
  async limit(ages: TopicAges, before: Position, stopped: () => boolean): Promise<void> {
    const { log, prefix } = this.#store
    const to = Math.min(before, prefix.end)
    for (let hasMore = true; hasMore && !stopped(); ) {
      const chunks = (await log.chunks(Math.max(prefix.limitedTo, this.#machine.start), to, CHUNKS_STEP)).filter(({ end }) => end <= to)
      hasMore = chunks.length === CHUNKS_STEP
      for (const chunk of chunks) {
        const verdict = await this.#classify(chunk, ages, Number.POSITIVE_INFINITY, await this.#unread.of(chunk))
        const early = [...verdict.lost.values()].find((topic) => isLongLivedIn(this.#machine, chunk, topic))
        if (early !== undefined) prefix.onProblem('size', early)
        await this.#thin(chunk, { ...verdict, unread: verdict.unread.filter((id) => prefix.isLongLived(verdict.kept.get(id) as string)) })
        prefix.limitedTo = chunk.end
      }
      if (chunks.length > 0) await this.#commit()
    }
  }

  /** Removes the unread records that have been released. `isOversized`: they are due even if they are younger than the default age. */
  async sweep(ages: TopicAges, nowMs: number, isOversized: boolean, stopped: () => boolean): Promise<void> {
    const { log, prefix, writer } = this.#store
    if (prefix.unreadBytes === 0) return
    if (this.#unread.source.holds() === undefined) return this.#unread.source.requestSurvey()
    const operations: KvOperation[] = []
    let hasRemoved = false
    for (let idleSteps = 0; idleSteps < IDLE_STEPS_MAX && !stopped(); ) {
      const chunks = await log.chunks(Math.max(prefix.sweptTo, this.#machine.start), prefix.end, CHUNKS_STEP)
      let isIdle = true
      for (const chunk of chunks) if (await this.#sweepChunk(chunk, ages, nowMs, isOversized)) isIdle = false
      hasRemoved ||= !isIdle
      if (isIdle) idleSteps++
      if (chunks.length === CHUNKS_STEP) continue
      prefix.endSweep(operations)
      break
    }
    if (operations.length > 0) writer.add(operations, 0)
    if (hasRemoved || operations.length > 0) await this.#commit()
  }

  /** Resolves with whether anything was removed. */
  async #sweepChunk(chunk: Chunk, ages: TopicAges, nowMs: number, isOversized: boolean): Promise<boolean> {
    const { prefix } = this.#store
    const ageMs = this.#ageOf(chunk, nowMs)
    const dueMs = chunk.end <= prefix.limitedTo ? Number.POSITIVE_INFINITY : Math.max(ageMs, isOversized ? ages.defaultMs : 0)
    const verdict = await this.#classify(chunk, ages, dueMs, await this.#unread.of(chunk))
    const left = [...verdict.kept].flatMap(([id, topic]) => (ages.ageMs(topic) <= Math.max(dueMs, ages.defaultMs) ? id : []))
    prefix.passChunk(chunk, await this.#bytesOf(chunk, left))
    if (verdict.kept.size === chunk.topicIds.length) return false
    await this.#thin(chunk, { ...verdict, unread: [] })
    return true
  }

  /** Never 0 for a run, because the sweep ends at 0. */
  async #bytesOf(chunk: Chunk, topicIds: readonly number[]): Promise<number> {
    if (topicIds.length === 0) return 0
    return Math.max(1, topicIds.length === chunk.topicIds.length ? chunk.bytes : await bytesOfTopics(this.#store, chunk, topicIds))
  }

  /** Removes the expired records of the prefix that end by `bound`. */
  async expire(ages: TopicAges, nowMs: number, bound: Position, stopped: () => boolean): Promise<void> {
    const { prefix, writer } = this.#store
    if (prefix.isEmpty) return
    const progress = prefix.progressFor(crc32c(Buffer.from(ages.basis)))
    // A visit removes whatever has expired, so each cursor skips what those of longer ages have passed.
    let position = this.#machine.start
    let hasMoved = false
    for (const ageMs of ages.allMs) {
      const from = Math.max(position, progress.expiredTo.get(ageMs) ?? 0)
      const { to, isDone } = await this.#expireAge(ages, ageMs, nowMs, { from, to: Math.min(bound, prefix.end) }, stopped)
      progress.expiredTo.set(ageMs, to)
      hasMoved ||= to > from
      position = to
      if (!isDone) break
    }
    if (!hasMoved) return
    writer.add([prefix.rowOf(progress)], 0)
    await this.#commit()
  }

  async #expireAge(
    ages: TopicAges,
    ageMs: number,
    nowMs: number,
    range: { readonly from: Position; readonly to: Position },
    stopped: () => boolean,
  ): Promise<{ readonly to: Position; readonly isDone: boolean }> {
    let to = range.from
    // The first step reads a single chunk, because often none is due.
    for (let idleSteps = 0, limit = 1; idleSteps < IDLE_STEPS_MAX && !stopped(); limit = CHUNKS_STEP) {
      const chunks = await this.#store.log.chunks(to, range.to, limit)
      const due = chunks.filter((chunk) => chunk.end <= range.to && this.#ageOf(chunk, nowMs) > ageMs)
      let isIdle = true
      for (const chunk of due) {
        const verdict = await this.#classify(chunk, ages, this.#ageOf(chunk, nowMs), await this.#unread.of(chunk))
        to = chunk.end
        if (verdict.kept.size === chunk.topicIds.length && verdict.unread.length === 0) continue
        await this.#thin(chunk, verdict)
        isIdle = false
      }
      if (due.length < limit) return { to, isDone: true }
      if (isIdle) idleSteps++
    }
    return { to, isDone: false }
  }

  #ageOf({ appendTimeMs }: Chunk, nowMs: number): number {
    return ageOf(this.#machine.clock, nowMs, appendTimeMs)
  }

  /** Keeps the topics that live longer than `ageMs`, and the runs that are owed. */
  async #classify({ base, end, topicIds }: Chunk, ages: TopicAges, ageMs: number, needs: RunNeeds): Promise<Verdict> {
    const [kept, lost] = [new Map<number, string>(), new Map<number, string>()]
    const [owed, unread] = [new Set(needs.owed), [] as number[]]
    for (const [id, topic] of await this.#store.dictionary.namesOf(topicIds)) {
      const isDue = ages.ageMs(topic) <= ageMs
      if (isDue && owed.has(id)) unread.push(id)
      if (isDue && !owed.has(id)) lost.set(id, topic)
      else if (!this.#machine.archive.has(topic, base, end)) kept.set(id, topic)
    }
    return { kept, lost, unread }
  }

  /** The replica can become partial, or be deleted, at any time. */
  get #hasRecords(): boolean {
    return !this.#machine.isPartial && !this.#machine.isAbandoned
  }

  async #tryThin(chunk: Chunk, verdict: Verdict): Promise<boolean> {
    try {
      await this.#thin(chunk, verdict)
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      const [topic = ''] = verdict.kept.values()
      if (this.#hasRecords) this.#store.prefix.onProblem('unreadable', topic)
      return false
    }
  }

  async #thin(chunk: Chunk, verdict: Verdict): Promise<void> {
    const { prefix, writer } = this.#store
    const { archive, tail } = this.#machine
    const left = [...verdict.kept.keys()]
    const isUnchanged = left.length > 0 && left.length === chunk.topicIds.length && (chunk.extent?.count ?? 0) === 0
    const operations: KvOperation[] = []
    const unreadBytes = await this.#bytesOf(chunk, verdict.unread)
    const bytes = isUnchanged ? chunk.bytes : await rewriteChunk(this.#store, chunk, left, operations)
    await this.#recordLoss(chunk, verdict)
    if (chunk.end > prefix.end) prefix.extend(chunk, bytes, operations)
    if (unreadBytes > 0) prefix.addUnread(chunk, unreadBytes, operations)
    if (archive.series.length > 0) operations.unshift(archive.markEvicted(chunk.end))
    this.#machine.raiseStart(this.#machine.start, chunk.end)
    tail.evictStored(chunk.end)
    this.#metrics.retentionBytes.add(Math.max(0, chunk.bytes - bytes))
    writer.add(operations, chunk.bytes - bytes)
    this.#unflushedBytes += bytes
    if (this.#unflushedBytes < FLUSH_BYTES) return await writer.backpressure()
    this.#unflushedBytes = 0
    await writer.flush()
  }

  async #recordLoss(chunk: Chunk, { lost }: Verdict): Promise<void> {
    const { log, removed, prefix } = this.#store
    const { base, end } = chunk
    const topics = [...lost.values()]
    if (topics.length === 0) return
    if (topics.length === chunk.topicIds.length && end > prefix.end) {
      removed.recordRange(base, end, topics)
      return this.#metrics.retentionRecords.add(end - base)
    }
    for (const [at, { records }] of (await sharesOf(log, chunk, [...lost.keys()])).entries()) {
      removed.record(base, end, topics[at] as string, records)
      this.#metrics.retentionRecords.add(records)
    }
  }

  /** Moves the start of the log to the first chunk that is left, and makes all changes durable. */
  async #commit(): Promise<void> {
    const { log, prefix, writer } = this.#store
    await writer.flush()
    const [first] = await log.chunks(this.#machine.start, prefix.end, 1)
    this.#machine.raiseStart(Math.max(this.#machine.start, first?.base ?? prefix.end))
    await writer.persist()
  }
}

/** Whether removing a topic from a chunk deletes records that are meant to outlive the default limits. */
export const isLongLivedIn = ({ stored, archive }: StripeMachine, { base, end }: Chunk, topic: string): boolean =>
  stored?.prefix.isLongLived(topic) === true && !archive.has(topic, base, end)

/** Whether a topic is known to have no records in the kept prefix. Long-lived topics are not looked up. */
export async function hasLeftPrefix({ log, prefix }: StripeStore, id: number, name: string | undefined): Promise<boolean> {
  if (name === undefined) return true
  return !prefix.isLongLived(name) && !(await log.hasRuns(id, prefix.end))
}
