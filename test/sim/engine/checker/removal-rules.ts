// SPDX-License-Identifier: Apache-2.0
// Decides which records may be gone through retention, topic deletion or ring buffer eviction. Sizes are overestimated and ages count from
// the send time, so a reported loss is never a false positive.
import { matches } from '#base/topic-filter'
import type { LogId, StorageType } from '#contract/client/engine-client'
import type { DrawnTopicLimits, EngineSettings } from '../engine-configuration.ts'
import type { SentRecord } from '../sent-record.ts'

/** The maximum time span of a chunk, whose records may all count as old as the first. */
export const CHUNK_SPAN_MS = 100
/** Files that are partly filled, their headers, and entries without records. */
const FILES_OVERHEAD_BYTES = 16 * 1024

/** What the rules must know of a log. */
export interface CheckedLog {
  readonly log: LogId
  readonly storage: StorageType
  /** The topic of a per-topic log. */
  readonly topic: string | undefined
  readonly epoch: number
  /** An upper estimate of the bytes sent. */
  readonly bytesSent: number
  /** An upper estimate of the bytes sent since a record, including its chunk. */
  bytesSince(first: SentRecord, topic?: string): number
}

/** The removal of a topic from a log. 'doubtful': it has ended without an answer, and may have done some of its work. */
export interface Removal {
  readonly beganAtMs: number
  /** Infinite while the removal is in progress. */
  endedAtMs: number
  outcome: 'under way' | 'done' | 'nothing' | 'doubtful'
}

export class RemovalRules {
  readonly #settings: EngineSettings
  readonly #hasRetained: boolean
  readonly #checkers: CheckedLog[] = []
  /** Removals by log and topic, in start order. */
  readonly #removals = new Map<string, Removal[]>()
  /** Caches the records that may legitimately be gone. */
  readonly #excused = new Set<SentRecord>()

  /** With `hasRetained`, a removal spares chunks whose retained records are not yet in meta. */
  constructor(settings: EngineSettings, hasRetained: boolean) {
    this.#settings = settings
    this.#hasRetained = hasRetained
  }

  join(checker: CheckedLog): void {
    this.#checkers.push(checker)
  }

  /** Whether a log of this type can lose records from its middle, including unobserved ones. */
  leavesGaps(storage: StorageType): boolean {
    return storage === 'memory' || this.#settings.topics.length > 0 || this.#removals.size > 0
  }

  /** A topic begins to be removed from a log. */
  removalBegins(log: CheckedLog, topic: string, nowMs: number): Removal {
    const removal: Removal = { beganAtMs: nowMs, endedAtMs: Number.POSITIVE_INFINITY, outcome: 'under way' }
    const key = keyOf(log, topic)
    const known = this.#removals.get(key)
    if (known === undefined) this.#removals.set(key, [removal])
    else known.push(removal)
    return removal
  }

  removalEnds(removal: Removal, nowMs: number, outcome: 'done' | 'nothing' | 'doubtful'): void {
    removal.endedAtMs = nowMs
    removal.outcome = outcome
  }

  /** Whether the record was acknowledged before a topic removal that completed before `sinceMs`. Later reads must not return it. */
  isRemoved(log: CheckedLog, record: SentRecord, sinceMs: number): boolean {
    const { acknowledgedAtMs } = record
    if (acknowledgedAtMs === undefined || this.#hasRetained) return false
    const removals = this.#removals.get(keyOf(log, record.content.topic)) ?? []
    return removals.some(({ outcome, beganAtMs, endedAtMs }) => outcome === 'done' && endedAtMs <= sinceMs && acknowledgedAtMs < beganAtMs)
  }

  /** Whether the record may legitimately be gone by now. */
  mayBeGone(log: CheckedLog, record: SentRecord, nowMs: number): boolean {
    if (this.#excused.has(record)) return true
    const excused = log.storage === 'memory' ? this.#isEvicted(log) : this.#isRetired(log, record, nowMs)
    if (excused) this.#excused.add(record)
    return excused
  }

  #isEvicted(log: CheckedLog): boolean {
    const together = this.#checkers.filter(({ storage, epoch }) => storage === 'memory' && epoch === log.epoch)
    return together.reduce((sum, checker) => sum + checker.bytesSent, 0) > this.#settings.memoryBytes
  }

  #isRetired(log: CheckedLog, record: SentRecord, nowMs: number): boolean {
    const { maxAgeMs, topics } = this.#settings
    const { topic } = record.content
    const isOlderThan = (limitMs: number): boolean => limitMs > 0 && nowMs - record.sentAtMs >= limitMs - CHUNK_SPAN_MS
    if (isOlderThan(maxAgeMs) || this.#isExcess(log, record)) return true
    const limit = topics.find(({ filter }: DrawnTopicLimits) => matches(filter, topic))
    if (limit !== undefined && (isOlderThan(limit.maxAgeMs) || (limit.maxBytes > 0 && log.bytesSince(record, topic) > limit.maxBytes)))
      return true
    const removals = this.#removals.get(keyOf(log, topic)) ?? []
    return removals.some(({ outcome, endedAtMs }) => outcome !== 'nothing' && record.sentAtMs <= endedAtMs)
  }

  /** Whether the data sent since the record exceeds the retention limit. */
  #isExcess(log: CheckedLog, record: SentRecord): boolean {
    const { maxBytes, segmentBytes, topics } = this.#settings
    // A per-topic log has the topic's limits, or else the full cluster default.
    const own = log.topic === undefined ? undefined : topics.find(({ filter }) => matches(filter, log.topic ?? ''))
    const limit = own === undefined || own.maxBytes === 0 ? maxBytes : own.maxBytes
    if (limit === 0) return false
    const together = this.#checkers.filter(({ storage, topic }) => storage === log.storage && topic === undefined)
    let bytes = log.storage === 'segment' ? 2 * segmentBytes + FILES_OVERHEAD_BYTES : 0
    for (const checker of log.topic === undefined ? together : [log]) bytes += checker.bytesSince(record)
    return bytes > limit
  }
}

const keyOf = (log: CheckedLog, topic: string): string => `${log.log} ${topic}`
