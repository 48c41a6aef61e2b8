// SPDX-License-Identifier: Apache-2.0
// Lets topics outlive the default limits of their stripe. A chunk that reaches those limits loses only the other topics, and joins the
// kept prefix (store/kept-prefix.ts). In a segment log its remaining records are relocated, so that the file can be deleted. One cursor
// per age then follows through the prefix, so a record is copied once and a chunk is visited once per age (D-2840).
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
import { rewriteChunk } from './chunk-rewrite.ts'

const CHUNKS_STEP = 256
/** Steps per round and age that may find nothing to remove. Spreads the rescan after a change of the settings over many rounds. */
const IDLE_STEPS_MAX = 256
/** The state writer's backpressure does not count the size of values, so relocation waits for it after this many bytes. */
const FLUSH_BYTES = 1024 * 1024

/** A chunk's topics, by id. Those in neither map are deleted topics or archived copies. */
interface Verdict {
  readonly kept: ReadonlyMap<number, string>
  readonly lost: ReadonlyMap<number, string>
}

/** The caller holds the log's maintenance lock. */
export class PrefixThinning {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #metrics: StripeMetrics
  #unflushedBytes = 0

  constructor(machine: StripeMachine, metrics: StripeMetrics) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log has retention')
    this.#metrics = metrics
  }

  /** Adds the chunks that follow the prefix to it, durably. Resolves with false if one of them cannot be relocated. */
  async extend(chunks: readonly Chunk[], ages: TopicAges, nowMs: number): Promise<boolean> {
    let count = 0
    for (const chunk of chunks) {
      const verdict = await this.#classify(chunk, ages, Math.max(ages.defaultMs, this.#ageOf(chunk, nowMs)))
      if (!this.#hasRecords || !(await this.#tryThin(chunk, verdict))) break
      count++
    }
    await this.#commit()
    return count === chunks.length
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
        const verdict = await this.#classify(chunk, ages, this.#ageOf(chunk, nowMs))
        to = chunk.end
        if (verdict.kept.size === chunk.topicIds.length) continue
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

  /** Keeps the topics that live longer than `ageMs`. */
  async #classify({ base, end, topicIds }: Chunk, ages: TopicAges, ageMs: number): Promise<Verdict> {
    const [kept, lost] = [new Map<number, string>(), new Map<number, string>()]
    for (const [id, topic] of await this.#store.dictionary.namesOf(topicIds)) {
      if (ages.ageMs(topic) <= ageMs) lost.set(id, topic)
      else if (!this.#machine.archive.has(topic, base, end)) kept.set(id, topic)
    }
    return { kept, lost }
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
    const bytes = isUnchanged ? chunk.bytes : await rewriteChunk(this.#store, chunk, left, operations)
    await this.#recordLoss(chunk, verdict)
    if (chunk.end > prefix.end) prefix.extend(chunk, bytes, operations)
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
