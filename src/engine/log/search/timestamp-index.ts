// SPDX-License-Identifier: Apache-2.0
// Finds packed records by producer timestamp, which need not be ordered. The log is divided into spans that each store their newest
// timestamp, so a query reads one span. Spans are a cache: a range without one, as after a restart, is scanned on first use (D-814).
//
//   span := end u64 | newest time + 1 u64          0 for a span without a packed record

import { must } from '#base/assert'
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { scanPages } from '#base/collection/kv-pages'
import type { Kv, KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { Mutex } from '../maintenance/mutex.ts'
import { FilterSet } from '../read/filter-set.ts'
import { chunkBaseOf, corruptLog } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'

/** A span ends when it reaches either limit. */
const SPAN_BYTES = 1024 * 1024
const SPAN_BATCHES = 256
/** Memory holds about this many spans of a long log, each merged from several stored ones. */
const SPANS_KEPT = 2048
const SPAN_VALUE_BYTES = 16
/** The timestamps of a span that was never scanned, and of one without packed records. */
const UNKNOWN = Number.POSITIVE_INFINITY
const NONE = -1

interface Span {
  base: Position
  end: Position
  /** An upper bound on the span's timestamps. Trimming or compaction can leave it too high until a query corrects it. */
  newestMs: number
}

interface TimedRecord {
  readonly position: Position
  readonly end: Position
  readonly newestMs: number
}

export class TimestampIndex {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #kv: Kv
  readonly #cursor = new RecordCursor()
  readonly #mutex = new Mutex()
  /** Ascending and disjoint. Stored spans are merged in at the first query. */
  #spans: Span[] = []
  #isLoaded = false
  /** The last span while it takes batches. */
  #open: Span | undefined
  #openBytes = 0
  #openBatches = 0
  /** No stored span ends before this position. */
  #removedTo: Position = 0
  /** No stored span begins before this position. Scans start here to skip the tombstones. */
  #storedFrom: Position = 0

  constructor(machine: StripeMachine, kv: Kv) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a log that is stored has an index of times')
    this.#kv = kv
  }

  /** Indexes a newly applied batch. */
  add(batch: RecordBatch): void {
    if (this.#machine.isPartial) return
    const base = batch.basePosition
    if (this.#open?.end !== base) {
      this.#coverTo(base)
      this.#open = { base, end: base, newestMs: NONE }
      this.#openBytes = this.#openBatches = 0
      this.#spans.push(this.#open)
    }
    const open = this.#open
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next()) open.newestMs = Math.max(open.newestMs, cursor.packed?.newestMs ?? NONE)
    open.end = base + batch.recordCount
    this.#openBytes += batch.bytes.length
    if (++this.#openBatches < SPAN_BATCHES && this.#openBytes < SPAN_BYTES) return
    this.#save(open)
    this.#open = undefined
  }

  /** As `packedAt` of the PartitionClient, but never before the first position of the log. Rejects with notReady on a replica that lacks records. */
  find(timeMs: number, from: Position = 0): Promise<Position | undefined> {
    return this.#mutex.run(async () => {
      if (!this.#isLoaded) await this.#load()
      this.#coverTo(this.#machine.end)
      return timeMs === UNKNOWN ? await this.#newest(from) : await this.#firstFrom(Math.max(0, timeMs), from)
    })
  }

  /** Drops the spans whose records are gone, and merges the others if they are many. */
  removeOld(): Promise<void> {
    return this.#mutex.run(async () => {
      const { first } = this.#machine
      if (this.#spans.length > 2 * SPANS_KEPT) this.#spans = this.#merged(this.#spans)
      if (first <= this.#removedTo) return
      this.#spans = this.#spans.filter((span) => span.end > first || span === this.#open)
      const { keys } = this.#store.log
      let storedFrom = Math.min(first, this.#spans[0]?.base ?? first)
      for await (const page of this.#stored(first)) {
        storedFrom = Math.min(storedFrom, page.find(({ end }) => end > first)?.base ?? first)
        const removals = page.filter(({ end }) => end <= first).map(({ base }) => ({ key: keys.span(base), value: undefined }))
        if (removals.length > 0) this.#store.writer.add(removals, 0)
      }
      this.#removedTo = first
      this.#storedFrom = storedFrom
    })
  }

  /** Joins adjacent spans up to their share of the log. A query reads through the joined span, and divides it again. */
  #merged(spans: readonly Span[]): Span[] {
    const positionsMax = (this.#machine.end - this.#machine.first) / (SPANS_KEPT / 2)
    const isKnown = (span: Span): boolean => span.newestMs !== UNKNOWN && span !== this.#open
    const merged: Span[] = []
    for (const span of spans) {
      const last = merged.at(-1)
      if (last?.end === span.base && span.end - last.base <= positionsMax && isKnown(last) && isKnown(span)) {
        last.end = span.end
        last.newestMs = Math.max(last.newestMs, span.newestMs)
      } else merged.push(span)
    }
    return merged
  }

  async #firstFrom(timeMs: number, from: Position): Promise<Position | undefined> {
    for (let at = 0; at < this.#spans.length; at++) {
      const span = this.#spans[at] as Span
      if (span.newestMs < timeMs || span.end <= from) continue
      const found = (await this.#examine(at)).find(({ end, newestMs }) => end > from && newestMs >= timeMs)
      if (found !== undefined) return Math.max(found.position, this.#machine.first)
    }
    return undefined
  }

  /** Terminates because an unsuccessful round lowers the bounds that were too high. */
  async #newest(from: Position): Promise<Position | undefined> {
    for (;;) {
      let newestMs = NONE
      for (let at = 0; at < this.#spans.length; at++) {
        const span = this.#spans[at] as Span
        if (span.end <= from) continue
        if (span.newestMs !== UNKNOWN && span.base >= from) newestMs = Math.max(newestMs, span.newestMs)
        else for (const record of await this.#examine(at)) if (record.end > from) newestMs = Math.max(newestMs, record.newestMs)
      }
      const found = newestMs === NONE ? undefined : await this.#firstFrom(newestMs, from)
      if (found !== undefined || newestMs === NONE) return found
    }
  }

  /** Reads a span's records and corrects its timestamp. Whatever exceeds one read is split off as a new span. */
  async #examine(at: number): Promise<readonly TimedRecord[]> {
    const span = this.#spans[at] as Span
    const { end, newestMs: boundMs } = span
    const from = Math.max(span.base, this.#machine.first)
    const page = from < end ? await this.#machine.catchUp.readMatching(new FilterSet('all'), from, 2 * SPAN_BYTES, end - from) : undefined
    const records = (page?.batches ?? []).flatMap((batch) => this.#recordsOf(batch)).filter(({ position }) => position < end)
    const next = page === undefined || page.atEnd ? end : page.next
    // The open span may have grown meanwhile, too.
    if (next < span.end) {
      const rest = { base: Math.min(next, end), end: span.end, newestMs: span.newestMs }
      this.#spans.splice(at + 1, 0, rest)
      if (this.#open === span) this.#open = rest
      span.end = rest.base
    }
    span.newestMs = records.reduce((newestMs, record) => Math.max(newestMs, record.newestMs), NONE)
    if (boundMs === UNKNOWN && page !== undefined) this.#save(span)
    return records
  }

  #recordsOf(batch: RecordBatch): readonly TimedRecord[] {
    const records: TimedRecord[] = []
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next()) {
      const { packed, position, count } = cursor
      if (packed !== undefined) records.push({ position, end: position + count, newestMs: packed.newestMs })
    }
    return records
  }

  /** Covers unindexed records with a span whose timestamp is unknown. */
  #coverTo(end: Position): void {
    const base = this.#spans.at(-1)?.end ?? 0
    if (base < end) this.#spans.push({ base, end, newestMs: UNKNOWN })
  }

  /** Replaces unknown spans by stored ones. Stored spans can overlap, because each replica chooses its own boundaries. */
  async #load(): Promise<void> {
    let stored: Span[] = []
    for await (const page of this.#stored(this.#machine.end)) {
      stored.push(...page)
      if (stored.length > 2 * SPANS_KEPT) stored = this.#merged(stored)
    }
    const { end } = this.#machine
    const known = [...stored.filter((span) => span.end <= end), ...this.#spans.filter(({ newestMs }) => newestMs !== UNKNOWN)]
    this.#spans = []
    for (const span of known.sort((a, b) => a.base - b.base)) {
      const coveredTo = this.#spans.at(-1)?.end ?? 0
      if (span.end <= coveredTo) continue
      this.#coverTo(span.base)
      span.base = Math.max(span.base, coveredTo)
      this.#spans.push(span)
    }
    if (this.#spans.at(-1) !== this.#open) this.#open = undefined
    this.#isLoaded = true
  }

  /** The spans of the store that begin before `to`. */
  async *#stored(to: Position): AsyncGenerator<readonly Span[], void> {
    const { keys } = this.#store.log
    if (this.#storedFrom >= to) return
    for await (const pairs of scanPages(this.#kv, { gte: keys.span(this.#storedFrom), lt: keys.span(to) }))
      yield pairs.map(({ key, value }) => decodeSpan(chunkBaseOf(key), value))
  }

  #save(span: Span): void {
    if (!this.#machine.isAbandoned) this.#store.writer.add([encodeSpan(this.#store.log.keys.span(span.base), span)], 0)
  }
}

function encodeSpan(key: Buffer, { end, newestMs }: Span): KvOperation {
  const value = Buffer.allocUnsafe(SPAN_VALUE_BYTES)
  writeUint64(value, end, 0)
  writeUint64(value, Math.min(newestMs + 1, Number.MAX_SAFE_INTEGER), 8)
  return { key, value }
}

function decodeSpan(base: Position, value: Buffer): Span {
  if (value.length !== SPAN_VALUE_BYTES) throw corruptLog(`the span of times at ${base} has ${value.length} bytes`)
  return { base, end: readUint64(value, 0), newestMs: readUint64(value, 8) - 1 }
}
