// SPDX-License-Identifier: Apache-2.0
// Checks one log (T14) by tracking the records sent, acknowledged and observed at each position. A stored log spans the whole run, while an
// in-memory log restarts with each process. Each observation is checked against all earlier ones in constant time (T15).
import type { LogId, Position, StorageType } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { FakeMeta } from '../fake-meta.ts'
import { idOf, type RecordContent, SentRecord } from '../sent-record.ts'
import { CHUNK_SPAN_MS, type CheckedLog, type RemovalRules } from './removal-rules.ts'
import { EngineViolation, type Guarantee } from './violation.ts'

/** Everything that was sent in a run. */
export class RecordBook {
  readonly #entries: { readonly record: SentRecord; readonly log: LogChecker }[] = []

  get size(): number {
    return this.#entries.length
  }

  add(log: LogChecker, producer: string, content: RecordContent, nowMs: number): SentRecord {
    const record = new SentRecord(this.#entries.length, producer, content, nowMs, log.highestAcknowledged)
    this.#entries.push({ record, log })
    return record
  }

  entry(id: number): { readonly record: SentRecord; readonly log: LogChecker } | undefined {
    return this.#entries[id]
  }
}

/** A reader's selection of records, by topic or key. */
export interface Wanted {
  /** Describes the selection in failure messages. */
  readonly what: string
  /** Whether all records are selected. */
  readonly everything: boolean
  matches(content: RecordContent): boolean
}

export interface LogCheckerOptions {
  readonly log: LogId
  readonly storage: StorageType
  /** The topic of a per-topic log. */
  readonly topic: string | undefined
  /** The process number of an in-memory log. 0 for a stored log. */
  readonly epoch: number
  readonly book: RecordBook
  readonly rules: RemovalRules
  readonly meta: FakeMeta
  readonly nowMs: () => number
}

export class LogChecker implements CheckedLog {
  readonly log: LogId
  readonly storage: StorageType
  readonly topic: string | undefined
  readonly epoch: number
  /** Whether the deletion of this per-topic log has been requested. */
  mayVanish = false
  /** Whether the log has been permanently deleted. */
  isRemoved = false
  readonly #options: LogCheckerOptions
  readonly #sent: SentRecord[] = []
  /** The known record at each position, including deleted ones. */
  readonly #at: (SentRecord | undefined)[] = []
  /** The known records that are retained messages. */
  readonly #retained: SentRecord[] = []
  readonly #cursor = new RecordCursor()
  #highestAcknowledged: Position = -1
  /** The highest observed start position of the log. */
  #first: Position = 0

  constructor(options: LogCheckerOptions) {
    this.#options = options
    this.log = options.log
    this.storage = options.storage
    this.epoch = options.epoch
    this.topic = options.topic
    options.rules.join(this)
  }

  get highestAcknowledged(): Position {
    return this.#highestAcknowledged
  }

  /** The position after the last observed record. */
  get knownEnd(): Position {
    return this.#at.length
  }

  /** The record known at a position, even if it has been deleted. */
  at(position: Position): SentRecord | undefined {
    return this.#at[position]
  }

  /** Whether the log stores the record. In-memory logs only forward QoS 0 batches. */
  keeps(record: SentRecord): boolean {
    return this.storage !== 'memory' || record.content.qos > 0
  }

  /** Registers a record before its first attempt. */
  send(producer: string, content: RecordContent): SentRecord {
    const record = this.#options.book.add(this, producer, content, this.#options.nowMs())
    this.#sent.push(record)
    return record
  }

  /** Records an acknowledgement. The position is absent if duplicates make it ambiguous. */
  acknowledge(record: SentRecord, position: Position | undefined): void {
    record.acknowledgedAtMs ??= this.#options.nowMs()
    if (position === undefined) return
    this.#place(record, position, 'the answer to its append')
    this.#highestAcknowledged = Math.max(this.#highestAcknowledged, position)
    if (record.content.retain) this.#requireRetained(record)
  }

  /** Checks a record returned by a read that started at `askedAtMs`. */
  observe(batch: RecordBatch, cursor: RecordCursor, source: string, askedAtMs: number): SentRecord {
    const { position } = cursor
    const entry = this.#options.book.entry(idOf(batch, cursor))
    if (entry === undefined || entry.log !== this) this.fail('phantom', `at ${position}, ${source} has a record that was never sent to it`)
    const { record } = entry
    const difference = record.difference(batch, cursor)
    if (difference !== undefined) this.fail('content', `at ${position}, ${source} has ${record}, and ${difference}`)
    if (!record.mayExist) this.fail('phantom', `at ${position}, ${source} has ${record}`)
    this.#place(record, position, source)
    if (this.#options.rules.isRemoved(this, record, askedAtMs))
      this.fail('removal', `at ${position}, ${source} has ${record}, whose topic was removed after it`)
    return record
  }

  /** Checks all records of a batch, which must have no gaps. */
  observeWhole(batch: RecordBatch, source: string): void {
    const cursor = this.#cursor
    cursor.reset(batch)
    for (let expected = batch.basePosition; cursor.next(); expected++) {
      if (cursor.position !== expected) this.fail('positions', `${source} has ${cursor.position} in the place of ${expected}`)
      this.observe(batch, cursor, source, this.#options.nowMs())
    }
  }

  /** Checks the log's reported range from `first` to `end`. */
  extent(first: Position, end: Position): void {
    if (end < this.knownEnd) this.fail('lost', `it ends at ${end}, and ${this.knownEnd - 1} was seen`)
    if (first > end) this.fail('positions', `it begins at ${first}, after its end ${end}`)
    if (first <= this.#first) return
    const before = this.#first
    this.#first = first
    // If the newest trimmed record may be gone, so may older ones. QoS 0 records that an in-memory log never kept prove nothing.
    for (let position = first - 1; position >= before; position--) {
      const record = this.#at[position]
      if (record === undefined) continue
      this.checkAbsence(record, 'the log begins after it')
      if (this.keeps(record)) return
    }
  }

  /** The records of [from, to) that are wanted, other than those `found`, must have a reason to be absent. */
  expectAll(from: Position, to: Position, wanted: Wanted, found: ReadonlySet<Position>): void {
    const { what } = wanted
    const everything = wanted.everything && !this.#options.rules.leavesGaps(this.storage)
    for (let position = from; position < to; position++) {
      if (found.has(position)) continue
      const record = this.#at[position]
      if (record === undefined) {
        if (everything) this.fail('read', `${what} has nothing at ${position}, between ${from} and ${to}`)
      } else if (wanted.matches(record.content)) this.checkAbsence(record, `${what} has not got it`)
    }
  }

  /** Fails unless the record, which was in the log, may be gone by now. */
  checkAbsence(record: SentRecord, how: string): void {
    if (!this.mayLack(record)) this.fail('lost', `at ${record.position}, ${record}: ${how}, and nothing allows that`)
    if (record.content.retain) this.#requireRetained(record)
  }

  /** After a full read, checks that every acknowledged record is present or legitimately deleted, and that each producer's order holds. */
  checkWhole(first: Position): void {
    for (const record of this.#sent) {
      if (!record.acknowledged) continue
      if (record.position === undefined) this.checkAbsence(record, 'it was acknowledged, and nobody has ever seen it')
      else if (record.position < first) this.checkAbsence(record, `the log begins at ${first}`)
    }
    const lastOf = new Map<string, SentRecord>()
    for (const record of this.#at) {
      // A retried record may be overtaken by records sent between its attempts.
      if (record === undefined || record.attempts > 1) continue
      const last = lastOf.get(record.producer)
      if (last !== undefined && last.id > record.id)
        this.fail('order', `${record} at ${record.position} comes after ${last} at ${last.position}`)
      lastOf.set(record.producer, record)
    }
  }

  /** Checks the log's claim that meta has the retained values of all records before `position` (Q15). */
  checkRetainedTo(position: Position): void {
    for (const record of this.#retained) if ((record.position ?? 0) < position) this.#requireRetained(record)
  }

  /** Once nothing is in flight, meta must hold the last observed retained record of each topic. */
  checkRetained(): void {
    const lastOf = new Map<string, SentRecord>()
    for (const record of this.#at) if (record?.content.retain) lastOf.set(record.content.topic, record)
    for (const record of lastOf.values()) {
      this.#requireRetained(record)
      const value = this.#options.meta.value(this.log, record.content.topic)
      const { payload } = record.content
      // A later, unobserved record may have replaced it.
      if (value?.position !== record.position && this.#at[value?.position ?? 0] === undefined) continue
      if (value?.position !== record.position) this.fail('retained', `meta has ${value?.position} and not ${record.position} of ${record}`)
      if (!(value?.message?.payload ?? Buffer.alloc(0)).equals(payload)) this.fail('retained', `meta has another payload than ${record}`)
    }
  }

  /** An upper estimate of the bytes appended since a record, including its whole chunk, because chunks are deleted as a unit. */
  bytesSince(first: SentRecord, topic?: string): number {
    const fromMs = first.sentAtMs - CHUNK_SPAN_MS
    let bytes = 0
    for (const record of this.#sent) {
      if (record.id < first.id && (record.acknowledgedAtMs ?? Number.POSITIVE_INFINITY) < fromMs) continue
      if (topic === undefined || record.content.topic === topic) bytes += record.bytesHigh
    }
    return bytes
  }

  /** An upper estimate of all bytes ever sent. */
  get bytesSent(): number {
    return this.#sent.reduce((sum, { bytesHigh }) => sum + bytesHigh, 0)
  }

  /** Whether the record may legitimately be gone. */
  mayLack(record: SentRecord): boolean {
    return !this.keeps(record) || this.#options.rules.mayBeGone(this, record, this.#options.nowMs())
  }

  fail(rule: Guarantee, message: string): never {
    throw new EngineViolation(rule, `${this.storage} log ${this.log}: ${message}`)
  }

  #place(record: SentRecord, position: Position, source: string): void {
    const known = this.#at[position]
    if (known === record) return
    if (known !== undefined) this.fail('positions', `at ${position}, ${source} has ${record} where ${known} was`)
    if (record.position !== undefined) this.fail('duplicate', `at ${position}, ${source} has ${record}, which is at ${record.position} too`)
    if (position <= record.bound)
      this.fail('positions', `at ${position}, ${source} has ${record}, but ${record.bound} was acknowledged before it was sent`)
    record.position = position
    if (record.content.retain) this.#retained.push(record)
    while (this.#at.length < position) this.#at.push(undefined)
    this.#at[position] = record
  }

  /** The record's retained value, or a later one, must be in meta (Q1, L28). */
  #requireRetained(record: SentRecord): void {
    const value = this.#options.meta.value(this.log, record.content.topic)
    if (record.position !== undefined && (value === undefined || value.position < record.position))
      this.fail(
        'retained',
        `meta has ${value === undefined ? 'nothing' : `the value of ${value.position}`} after ${record} at ${record.position}`,
      )
  }
}
