// SPDX-License-Identifier: Apache-2.0
// The single consumer of a shared subscription. It dispatches each matching record once, tracks unacknowledged records and redelivers
// requeued ones. At the tail it is fed from memory; under backpressure it keeps a position and later catches up from the log.
import type { LogId, LogPosition, Position, ReaderPositions, ReadRequest, ReadResult, StripeLineage } from '#contract/client/engine-client'
import { atMost, exactly } from '#contract/client/loss'
import { lossBefore, PageReader } from '#contract/client/page-reader'
import type { ShareConsumer, ShareProgress, ShareSink } from '#contract/client/share-client'
import { type ReadOrder, readLimit, unreadAncestor } from '#contract/client/stripe-lineage'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { ShareCursor } from './share-cursor.ts'

/** What a consumer needs of a log. */
export interface ShareLog {
  readonly log: LogId
  /** A stored, dedicated log. Such a log can be created while a subscription moves between brokers. */
  readonly isDedicated?: boolean
  /** Position after the last committed record. */
  readonly end: Position
  /** Where a new subscription starts, if `end` was unknown when it was made. */
  readonly start?: LogPosition | undefined
  /** As in `Extent`. */
  readonly liveEnd?: Position | undefined
  readonly catchUp: {
    read(request: Omit<ReadRequest, 'log'>): Promise<ReadResult>
    fetch(positions: readonly Position[]): Promise<readonly RecordBatch[]>
  }
}

/** The dispatcher of committed batches. */
export interface ShareFeed {
  readonly lineage?: (ReadOrder & Pick<StripeLineage, 'pause'>) | undefined
  /** Position of the record being offered to live consumers. Undefined between batches. */
  offeredUpTo(log: LogId): Position | undefined
  remove(consumer: SharedConsumer): void
}

interface LogState {
  readonly source: ShareLog
  readonly cursor: ShareCursor
  reading: boolean
  /** `resume` was called while reading. */
  isWoken: boolean
  /** The log was removed. */
  isRemoved: boolean
}

/** Requeued records fetched per read. */
const REQUEUED_MAX = 64

export class SharedConsumer implements ShareConsumer {
  readonly filter: string
  readonly #filters: readonly string[]
  readonly #sink: ShareSink
  readonly #feed: ShareFeed
  /** By log. */
  readonly #logs = new Map<LogId, LogState>()
  /** Requeued records count as unread, because they precede later ones. */
  readonly #positions: ReaderPositions = {
    filters: () => this.#filters,
    position: (log) => {
      const state = this.#logs.get(log)
      if (state === undefined) return Number.POSITIVE_INFINITY
      return (state.cursor.hasRequeued ? state.cursor.requeued(1)[0] : undefined) ?? this.#nextOf(state)
    },
  }
  /** The logs that wait for an ancestor to be read. */
  readonly #blocked = new Set<LogState>()
  #isPausing = false
  /** At least one log may need catching up. */
  #behind = true
  #closed = false

  constructor(filter: string, sink: ShareSink, feed: ShareFeed, logs: readonly ShareLog[], progress: readonly ShareProgress[]) {
    this.filter = filter
    this.#filters = [filter]
    this.#sink = sink
    this.#feed = feed
    for (const source of logs) {
      const saved = progress.find(({ log }) => log === source.log)
      if (saved !== undefined) this.#addLog(source, new ShareCursor(saved.next, saved.open, false))
      // Saved progress covers all logs that existed, so this log is newer and nothing of it was dispatched.
      else if (source.isDedicated === true && progress.length > 0) this.#addLog(source, new ShareCursor(0, [], false))
      else this.include(source)
    }
  }

  /** Consumes a log from its current end. */
  include(source: ShareLog): void {
    this.#addLog(source, new ShareCursor(source.end, [], true))
  }

  /** Drops a removed log and reports its undelivered records as missed. Late acknowledgements are ignored. */
  exclude(log: LogId): void {
    const state = this.#logs.get(log)
    if (state === undefined) return
    const { source, cursor } = state
    const next = this.#nextOf(state)
    state.isRemoved = true
    this.#logs.delete(log)
    for (const position of cursor.requeued(Number.POSITIVE_INFINITY)) this.#sink.missed(log, position, position + 1, exactly(1))
    if (next < source.end) this.#sink.missed(log, next, source.end, atMost(source.end - next))
    this.#wakeUnblocked()
  }

  #addLog(source: ShareLog, cursor: ShareCursor): void {
    this.#logs.set(source.log, { source, cursor, reading: false, isWoken: false, isRemoved: false })
  }

  /** Handles a newly committed record that matches the filter. */
  live(log: LogId, batch: RecordBatch, record: RecordCursor): void {
    const cursor = this.#logs.get(log)?.cursor
    // A previous owner with a more current replica may already have dispatched the record.
    if (cursor === undefined || record.position < cursor.next || this.#closed) return
    if (record.qos === 0) this.#sink.offer(log, batch, record)
    else if (cursor.live && record.position >= this.#limitIn(log)) this.skipped(log, record.position)
    else if (cursor.live) this.#dispatch(log, cursor, batch, record)
  }

  /** Switches to catch-up reads, because the live feed skipped the records starting at `from`. */
  skipped(log: LogId, from: Position): void {
    const state = this.#logs.get(log)
    if (state === undefined || !state.cursor.live || this.#closed) return
    state.cursor.next = Math.max(state.cursor.next, from)
    state.cursor.live = false
    this.#behind = true
    this.#wake(state)
  }

  finish(log: LogId, position: Position): void {
    this.#logs.get(log)?.cursor.finish(position)
  }

  requeue(log: LogId, positions: readonly Position[]): void {
    const state = this.#logs.get(log)
    if (state === undefined || this.#closed) return
    const { cursor } = state
    const next = this.#nextOf(state)
    cursor.requeue(positions)
    if (!cursor.hasRequeued) return
    cursor.next = next
    cursor.live = false
    this.#behind = true
    this.#wake(state)
  }

  reopen(log: LogId, position: Position): void {
    this.#logs.get(log)?.cursor.reopen(position)
    this.requeue(log, [position])
  }

  resume(): void {
    if (this.#closed || !this.#behind) return
    this.#behind = false
    for (const state of this.#logs.values()) {
      if (state.cursor.live) continue
      this.#behind = true
      this.#wake(state)
    }
  }

  progress(logs: Iterable<LogId> = this.#logs.keys()): readonly ShareProgress[] {
    const progress: ShareProgress[] = []
    for (const log of logs) {
      const state = this.#logs.get(log)
      if (state !== undefined) progress.push({ log, next: this.#nextOf(state), open: state.cursor.open() })
    }
    return progress
  }

  close(): void {
    this.#closed = true
    this.#feed.remove(this)
  }

  #isEnded({ isRemoved }: LogState): boolean {
    return this.#closed || isRemoved
  }

  #nextOf({ source, cursor }: LogState): Position {
    return cursor.live ? Math.max(cursor.next, this.#feed.offeredUpTo(source.log) ?? source.liveEnd ?? source.end) : cursor.next
  }

  /** False if no member has capacity. */
  #dispatch(log: LogId, cursor: ShareCursor, batch: RecordBatch, record: RecordCursor): boolean {
    const { position } = record
    cursor.startDispatch(position)
    if (this.#sink.offer(log, batch, record)) return true
    cursor.refused(position)
    this.#behind = true
    return false
  }

  #limitIn(log: LogId): Position {
    return readLimit(this.#feed.lineage, log, this.#positions)
  }

  /** Whether the log must wait for an ancestor. Reading that ancestor wakes it, or else a timer, because live progress is not reported. */
  #block(state: LogState): boolean {
    if (state.cursor.next < this.#limitIn(state.source.log)) return false
    this.#blocked.add(state)
    this.#wakeUnblocked()
    return true
  }

  #wakeUnblocked(): void {
    const { lineage } = this.#feed
    for (const state of this.#blocked) {
      const barrier = this.#isEnded(state) ? undefined : unreadAncestor(lineage, state.source.log, this.#positions)
      if (barrier === undefined || state.cursor.next < barrier.from) {
        this.#blocked.delete(state)
        this.#wake(state)
      } else if (
        (this.#logs.get(barrier.ancestor)?.cursor.live !== false || this.#logs.get(barrier.ancestor)?.reading) &&
        !this.#isPausing
      ) {
        this.#isPausing = true
        void lineage?.pause().then(() => {
          this.#isPausing = false
          this.#wakeUnblocked()
        })
      }
    }
  }

  #wake(state: LogState): void {
    state.isWoken = true
    if (!state.reading) void this.#catchUp(state)
  }

  async #catchUp(state: LogState): Promise<void> {
    const { cursor } = state
    state.reading = true
    try {
      while (!this.#isEnded(state) && !cursor.live && state.isWoken) {
        state.isWoken = false
        while (!this.#isEnded(state) && !cursor.live) {
          const canContinue = cursor.hasRequeued ? await this.#redeliver(state) : await this.#readPage(state)
          this.#wakeUnblocked()
          if (!canContinue) break
        }
      }
    } catch (error) {
      if (!state.isRemoved) this.#sink.failed(error)
    } finally {
      state.reading = false
    }
  }

  /** False if no member has capacity. */
  async #redeliver(state: LogState): Promise<boolean> {
    const { source, cursor } = state
    const positions = cursor.requeued(REQUEUED_MAX)
    const batches = await source.catchUp.fetch(positions)
    if (this.#isEnded(state)) return false
    const taken = new Set<Position>()
    const page = new PageReader(batches)
    let hasCapacity = true
    while (hasCapacity && page.next()) {
      const { batch, record } = page
      if (cursor.isOpen(record.position)) hasCapacity = this.#sink.offer(source.log, batch, record)
      if (hasCapacity) taken.add(record.position)
    }
    if (hasCapacity) {
      for (const position of positions) {
        if (taken.has(position)) continue
        taken.add(position)
        cursor.finish(position)
        this.#sink.missed(source.log, position, position + 1, exactly(1))
      }
    }
    cursor.dequeue(taken)
    return hasCapacity
  }

  /** False if no member has capacity. */
  async #readPage(state: LogState): Promise<boolean> {
    const { source, cursor } = state
    const { next: from } = cursor
    const { log } = source
    if (this.#block(state)) return false
    const result = await source.catchUp.read({
      from,
      filters: this.#filters,
      bytesMax: this.#sink.creditBytes(),
      reader: this.#sink.reader,
    })
    if (this.#isEnded(state) || this.#block(state)) return false
    if (source.start !== undefined && from < source.start.position) {
      cursor.next = source.start.position
      return true
    }
    const loss = lossBefore(result, from)
    if (loss !== undefined) this.#sink.missed(log, from, result.from, loss)
    const page = new PageReader(result.batches)
    const until = Math.max(this.#limitIn(log), result.from)
    // Records that were requeued in the meantime go first.
    while (!cursor.hasRequeued && page.next(cursor.next) && page.record.position < until) {
      if (page.record.qos > 0 && !this.#dispatch(log, cursor, page.batch, page.record)) return false
    }
    if (cursor.hasRequeued) return true
    // Reported only for a fully consumed page, because rereading would count the records twice.
    if (result.removed !== undefined)
      this.#sink.missed(log, result.from, result.next, { records: result.removed, isExact: !result.isRemovedAtMost })
    cursor.next = Math.max(cursor.next, Math.min(result.next, until))
    // Everything committed up to here was offered, and what comes next will be.
    if (cursor.next >= source.end) cursor.goLive(source.end)
    return true
  }
}
