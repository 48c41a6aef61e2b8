// SPDX-License-Identifier: Apache-2.0
// Retention of shared partitions by age and size. The leader finds the partitions that are due in memory, and commits their new first
// offsets, so that all replicas delete the same records. Partitions with nothing to delete cost no read.

import type { LoopShare } from '#base/async/loop-share'
import { ageCutoff } from '#base/clock-correction'
import { slicesOf } from '#base/collection/slices'
import type { Position } from '#contract/client/engine-client'
import type { PartitionRetentionPolicy, RetentionLookup } from '#contract/client/partition-client'
import { recordAgeOf, type SizeBudget } from '../maintenance/size-budget.ts'
import type { RetentionHolds } from '../maintenance/unread-runs.ts'
import { CHUNK_SPAN_MS_MAX } from '../store/chunk-builder.ts'
import type { Chunk } from '../store/key-layout.ts'
import type { Stripe } from '../stripe.ts'
import { encodeTrims, type SharedTopic, type Trim } from './shared-partition-table.ts'
import type { SharedReads } from './shared-reads.ts'
import type { BatchRow, PartitionState } from './shared-rows.ts'

const TRIMS_PER_ENTRY = 1024
const CONCURRENT_SEARCHES = 32
const BUSIEST_PARTITIONS = 8
/** The size limit that keeps no record. */
const KEEPS_NOTHING = 1

export interface SharedRetentionDeps {
  readonly reads: SharedReads
  readonly policyOf: RetentionLookup
  readonly share: LoopShare
  /** Surveys the tenant's readers. Resolves with undefined if that fails. */
  readonly survey: () => Promise<RetentionHolds | undefined>
}

export class SharedRetention {
  readonly #stripe: Stripe
  readonly #deps: SharedRetentionDeps
  /** The size limit of each topic in the last complete round, and the end of the log before it. Only later growth can exceed that limit. */
  #checked = { limits: new Map<SharedTopic, number>(), end: 0 as Position }

  constructor(stripe: Stripe, deps: SharedRetentionDeps) {
    this.#stripe = stripe
    this.#deps = deps
  }

  /** Runs one round. Rejects if this replica stops leading. */
  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    const { tables, end } = this.#stripe.machine
    const limits = new Map<SharedTopic, number>()
    const trims: Trim[] = []
    let holds: Promise<RetentionHolds | undefined> | undefined
    const commit = (): Promise<unknown> => this.#stripe.executeAsLeader(encodeTrims(trims.splice(0)))
    for (const topic of [...tables.sharedPartitions.topics.values()]) {
      await this.#deps.share.enter()
      const policy = this.#deps.policyOf({ topic: topic.name, topicId: topic.id, index: 0 })
      if (policy === undefined) continue
      if (policy.maxBytes > 0) limits.set(topic, policy.maxBytes)
      const cutoffMs = ageCutoff(this.#stripe.machine.clock, nowMs, policy.maxAgeMs)
      for (const indexes of slicesOf(this.#dueOf(topic, policy, cutoffMs), CONCURRENT_SEARCHES)) {
        if (policy.sparesUnread) holds ??= this.#deps.survey()
        const surveyed = await holds
        if (stopped()) return
        const searches = indexes.map((index) => {
          const isOwed = policy.sparesUnread ? this.#owedRows(surveyed, topic.name, index, policy.maxAgeMs) : undefined
          return this.#deps.reads.trimBefore({ topicId: topic.id, index }, keeperOf(policy, cutoffMs, isOwed))
        })
        for (const trim of await Promise.all(searches)) if (trim !== undefined) trims.push(trim)
        if (trims.length >= TRIMS_PER_ENTRY) await commit()
      }
    }
    if (trims.length > 0) await commit()
    this.#checked = { limits, end }
  }

  /** Deletes the batches up to the end of a chunk from all partitions, whatever their policies. Rejects like `run`. */
  async dropThrough({ end, appendTimeMs }: Chunk, stopped: () => boolean): Promise<void> {
    const isKept = ({ position }: BatchRow): boolean => position >= end
    const isDue = (state: PartitionState): boolean => state.first < state.end && state.oldestMs <= appendTimeMs + CHUNK_SPAN_MS_MAX
    const due = [...this.#stripe.machine.tables.sharedPartitions.topics.values()].flatMap(({ id: topicId, partitions }) =>
      [...partitions].flatMap(([index, state]) => (isDue(state) ? { topicId, index } : [])),
    )
    for (const partitions of slicesOf(due, CONCURRENT_SEARCHES)) {
      await this.#deps.share.enter()
      if (stopped()) return
      const found = await Promise.all(partitions.map((partition) => this.#deps.reads.trimBefore(partition, isKept)))
      const trims = found.filter((trim) => trim !== undefined)
      if (trims.length > 0) await this.#stripe.executeAsLeader(encodeTrims(trims))
    }
  }

  /** The size limits of a topic's busiest partitions, whose messages have the shortest lives. */
  async budgetsOf(name: string): Promise<readonly SizeBudget[]> {
    const { machine } = this.#stripe
    const { topics, deleted } = machine.tables.sharedPartitions
    const topic = [...topics.values()].find((candidate) => candidate.name === name && !deleted.has(candidate))
    const maxBytes = (topic && this.#deps.policyOf({ topic: name, topicId: topic.id, index: 0 })?.maxBytes) ?? 0
    if (topic === undefined || maxBytes === 0) return []
    const rates = Array.from(topic.partitions, ([index, { bytesBefore, bytesEnd, oldestMs }]) => ({
      index,
      rate: (bytesEnd - bytesBefore) / Math.max(1, recordAgeOf(machine, oldestMs)),
    }))
    const busiest = rates.sort((a, b) => b.rate - a.rate).slice(0, BUSIEST_PARTITIONS)
    const samples = await Promise.all(busiest.map(({ index }) => this.#deps.reads.sampleOf({ topicId: topic.id, index })))
    return samples.flatMap((sample) => (sample === undefined ? [] : { bytes: sample.bytes, maxBytes, samples: [sample] }))
  }

  /** Tells the batches from the first one on that a durable reader is owed, among those that are older than `ageMs`. */
  #owedRows(holds: RetentionHolds | undefined, topic: string, index: number, ageMs: number): (row: BatchRow) => boolean {
    if (holds === undefined) return () => true
    const { log } = this.#stripe.machine
    const from = Math.min(holds.knownTo(log), holds.owedFrom(log, topic, ageMs), holds.firstOwedRecord(log))
    const offset = holds.owedOffset(topic, index)
    return ({ position, count, end }) => position + count > from || end > offset
  }

  #dueOf(topic: SharedTopic, { maxAgeMs, maxBytes }: PartitionRetentionPolicy, cutoffMs: number): number[] {
    const checkedEnd = this.#checked.limits.get(topic) === maxBytes ? this.#checked.end : -1
    const due: number[] = []
    for (const [index, { first, end, oldestMs, bytesBefore, bytesEnd, changedAt }] of topic.partitions) {
      const isOld = maxAgeMs > 0 && oldestMs < cutoffMs
      const isLarge = maxBytes > 0 && bytesEnd - bytesBefore > maxBytes && changedAt > checkedEnd
      if (first < end && (isOld || isLarge)) due.push(index)
    }
    return due
  }
}

/** As for other partitions, a batch exceeds the size limit only if the limit remains without it (D-1951). */
const keeperOf =
  ({ maxAgeMs, maxBytes }: PartitionRetentionPolicy, cutoffMs: number, isOwed: ((row: BatchRow) => boolean) | undefined) =>
  (row: BatchRow, { bytesEnd }: PartitionState): boolean =>
    (maxAgeMs === 0 || row.appendTimeMs >= cutoffMs || isOwed?.(row) === true) &&
    (maxBytes === 0 || (maxBytes > KEEPS_NOTHING && bytesEnd - row.bytesEnd < maxBytes))
