// SPDX-License-Identifier: Apache-2.0
// The retention holds of one tenant at one time. The ends of the logs are taken first, so a reader that the survey misses has subscribed
// after every record that the survey covers.
import { FilterTrie } from '#base/collection/filter-trie'
import { isSameList } from '#base/collection/same-list'
import type { LogId, Position } from '#contract/client/engine-client'
import type { CachingHoldSink, DurableReader, RetentionHoldSink, RetentionHoldSource } from '#contract/client/retention-holds'
import type { RetentionHolds } from '../log/maintenance/unread-runs.ts'
import { InFlightRecords } from './in-flight-records.ts'
import { type Holder, NOT_HELD, RetentionHoldTable, type TopicFocus } from './retention-hold-table.ts'

type Positions = ReadonlyMap<LogId, Position>

/** Holds that were read together. */
class HoldSet implements RetentionHoldSink {
  count = 0
  /** By the age beyond which their readers skip a record. */
  readonly owed = new Map<number, RetentionHoldTable>()
  readonly owedRecords = new InFlightRecords()
  readonly offsets = new Map<string, Map<number, number>>()
  readonly wanted: RetentionHoldTable
  readonly wantedRecords = new InFlightRecords()
  readonly #createTable: () => RetentionHoldTable

  constructor(ends: Positions, focus: TopicFocus) {
    this.#createTable = () => new RetentionHoldTable(ends, focus)
    this.wanted = this.#createTable()
  }

  owe(reader: DurableReader, filter: string, reached: Positions): void {
    const { maxAgeMs = Number.POSITIVE_INFINITY } = reader
    const table = this.owed.get(maxAgeMs) ?? this.#createTable()
    this.owed.set(maxAgeMs, table)
    table.offline(filter, reached, reader)
    this.count++
  }

  oweRecord(log: LogId, position: Position): void {
    this.owedRecords.add(log, position)
  }

  owePartition(topic: string, index: number, offset: number): void {
    const offsets = this.offsets.get(topic) ?? new Map<number, number>()
    this.offsets.set(topic, offsets.set(index, Math.min(offset, offsets.get(index) ?? NOT_HELD)))
    this.count++
  }

  behind(filter: string, log: LogId, from: Position): void {
    this.wanted.behind(filter, log, from)
  }

  offline(filter: string, reached: Positions): void {
    this.wanted.offline(filter, reached)
    this.count++
  }

  inFlight(log: LogId, position: Position): void {
    this.wantedRecords.add(log, position)
  }
}

/** Holds that a later survey may use again. */
interface CachedHolds {
  readonly inputs: readonly unknown[]
  readonly holds: HoldSet
  /** On the monotonic clock. */
  readonly readAtMs: number
}

export class HoldSurvey implements RetentionHolds {
  readonly source: RetentionHoldSource
  /** On the monotonic clock. */
  readonly startedAtMs: number
  /** The holds that this survey has read itself, as a measure of its cost. */
  readCount = 0
  readonly #ends: Positions
  readonly #sets: HoldSet[] = []
  readonly #cached: CachedHolds[] = []
  /** The filters of the readers that have started in the past since the survey began. */
  readonly #expected = new FilterTrie<number>()

  constructor(source: RetentionHoldSource, ends: Positions, startedAtMs: number) {
    this.source = source
    this.startedAtMs = startedAtMs
    this.#ends = ends
  }

  /** `mayReuse` decides by the number of cached holds and the time at which they were read. */
  async fill(
    focus: TopicFocus,
    nowMs: () => number,
    previous: HoldSurvey | undefined,
    mayReuse: (count: number, readAtMs: number) => boolean,
  ): Promise<void> {
    const reusable = previous === undefined ? [] : previous.#cached.filter(({ holds, readAtMs }) => mayReuse(holds.count, readAtMs))
    const read = async (inputs: readonly unknown[], report: (sink: RetentionHoldSink) => Promise<void>): Promise<CachedHolds> => {
      const holds = new HoldSet(this.#ends, focus)
      await report(holds)
      this.readCount += holds.count
      return { inputs, holds, readAtMs: nowMs() }
    }
    const cached: CachingHoldSink['cached'] = async (inputs, report) => {
      const part = reusable.find((known) => isSameList(known.inputs, inputs)) ?? (await read(inputs, report))
      this.#cached.push(part)
      this.#sets.push(part.holds)
    }
    const own = Object.assign(new HoldSet(this.#ends, focus), { cached })
    await this.source(own)
    this.#sets.push(own)
    this.readCount += own.count
  }

  expect(filter: string): void {
    this.#expected.update(filter, () => 1)
  }

  knownTo(log: LogId): Position {
    return this.#ends.get(log) ?? 0
  }

  owedFrom(log: LogId, topic: string, ageMs: number): Position {
    if (this.#expected.matches(topic)) return 0
    let from = NOT_HELD
    for (const { owed } of this.#sets)
      for (const [maxAgeMs, table] of owed) if (ageMs <= maxAgeMs) from = Math.min(from, table.heldFrom(log, topic))
    return from
  }

  owedOffset(topic: string, index: number): number {
    if (this.#expected.matches(topic)) return 0
    return Math.min(...this.#sets.map(({ offsets }) => offsets.get(topic)?.get(index) ?? NOT_HELD))
  }

  isRecordOwed(log: LogId, from: Position, to: Position): boolean {
    return this.#sets.some(({ owedRecords }) => owedRecords.overlaps(log, from, to))
  }

  firstOwedRecord(log: LogId): Position {
    return Math.min(...this.#sets.map(({ owedRecords }) => owedRecords.firstIn(log)))
  }

  isWanted(log: LogId, topic: string, from: Position, to: Position): boolean {
    return this.#sets.some(({ wanted, wantedRecords }) => wanted.heldFrom(log, topic) < to || wantedRecords.overlaps(log, from, to))
  }

  /** Who is owed the topic's records before `end`. Undefined if that takes a survey with the topic in focus. */
  holdersOf(log: LogId, topic: string, end: Position, ageMs: number): readonly Holder[] | undefined {
    const tables = this.#sets.flatMap(({ owed }) => [...owed].flatMap(([maxAgeMs, table]) => (ageMs <= maxAgeMs ? table : [])))
    const holders = tables.flatMap((table) => table.holdersOf(log, topic, end))
    return holders.length === 0 && tables.some((table) => table.isApproximate(log, topic, end)) ? undefined : holders
  }
}
