// SPDX-License-Identifier: Apache-2.0
// The single consumer of a shared subscription. It dispatches each matching record once, tracks unacknowledged records and redelivers
// requeued ones. At the tail it is fed from memory; under backpressure it keeps a position and later catches up from the log.
import type { LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { atMost, exactly } from '#contract/client/loss'
import { lossBefore, PageReader } from '#contract/client/page-reader'
import type { ShareConsumer, ShareProgress, ShareSink } from '#contract/client/share-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { ShareCursor } from './share-cursor.ts'

/** What a consumer needs of a log. */
export interface ShareLog {
  readonly log: LogId
  /** A stored, dedicated log. Such a log can be created while a subscription moves between brokers. */
  readonly isOwn?: boolean
  /** Position after the last committed record. */
  readonly end: Position
  readonly catchUp: {
    read(request: Omit<ReadRequest, 'log'>): Promise<ReadResult>
    fetch(positions: readonly Position[]): Promise<readonly RecordBatch[]>
  }
}

/** The dispatcher of committed batches. */
export interface ShareFeed {
  /** Position of the record being offered to live consumers. Undefined between batches. */
  offeredUpTo(log: LogId): Position | undefined
  remove(consumer: SharedConsumer): void
}

interface Follower {
  readonly source: ShareLog
  readonly cursor: ShareCursor
  reading: boolean
  /** `resume` was called while reading. */
  called: boolean
  /** The log was removed. */
  gone: boolean
}

/** Requeued records fetched per read. */
const RETURNED_MAX = 64

export class SharedConsumer implements ShareConsumer {
  readonly filter: string
  readonly #filters: readonly string[]
  readonly #sink: ShareSink
  readonly #feed: ShareFeed
  /** By log. */
  readonly #followers = new Map<LogId, Follower>()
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
      if (saved !== undefined) this.#follow(source, new ShareCursor(saved.next, saved.open, false))
      // Saved progress covers all logs that existed, so this log is newer and nothing of it was dispatched.
      else if (source.isOwn === true && progress.length > 0) this.#follow(source, new ShareCursor(0, [], false))
      else this.include(source)
    }
  }

  /** Consumes a log from its current end. */
  include(source: ShareLog): void {
    this.#follow(source, new ShareCursor(source.end, [], true))
  }

  /** Drops a removed log and reports its undelivered records as missed. Late acknowledgements are ignored. */
  exclude(log: LogId): void {
    const follower = this.#followers.get(log)
    if (follower === undefined) return
    const { source, cursor } = follower
    const next = this.#nextOf(follower)
    follower.gone = true
    this.#followers.delete(log)
    for (const position of cursor.returned(Number.POSITIVE_INFINITY)) this.#sink.missed(log, position, position + 1, exactly(1))
    if (next < source.end) this.#sink.missed(log, next, source.end, atMost(source.end - next))
  }

  #follow(source: ShareLog, cursor: ShareCursor): void {
    this.#followers.set(source.log, { source, cursor, reading: false, called: false, gone: false })
  }

  /** Handles a newly committed record that matches the filter. */
  live(log: LogId, batch: RecordBatch, record: RecordCursor): void {
    const cursor = this.#followers.get(log)?.cursor
    // A previous owner with a more current replica may already have dispatched the record.
    if (cursor === undefined || record.position < cursor.next || this.#closed) return
    if (record.qos === 0) this.#sink.offer(log, batch, record)
    else if (cursor.live) this.#handOut(log, cursor, batch, record)
  }

  /** Switches to catch-up reads, because the live feed skipped the records starting at `from`. */
  skipped(log: LogId, from: Position): void {
    const follower = this.#followers.get(log)
    if (follower === undefined || !follower.cursor.live || this.#closed) return
    follower.cursor.next = Math.max(follower.cursor.next, from)
    follower.cursor.live = false
    this.#behind = true
    this.#wake(follower)
  }

  finish(log: LogId, position: Position): void {
    this.#followers.get(log)?.cursor.finish(position)
  }

  handBack(log: LogId, positions: readonly Position[]): void {
    const follower = this.#followers.get(log)
    if (follower === undefined || this.#closed) return
    const { cursor } = follower
    const next = this.#nextOf(follower)
    cursor.handBack(positions)
    if (!cursor.hasReturned) return
    cursor.next = next
    cursor.live = false
    this.#behind = true
    this.#wake(follower)
  }

  resume(): void {
    if (this.#closed || !this.#behind) return
    this.#behind = false
    for (const follower of this.#followers.values()) {
      if (follower.cursor.live) continue
      this.#behind = true
      this.#wake(follower)
    }
  }

  progress(logs: Iterable<LogId> = this.#followers.keys()): readonly ShareProgress[] {
    const progress: ShareProgress[] = []
    for (const log of logs) {
      const follower = this.#followers.get(log)
      if (follower !== undefined) progress.push({ log, next: this.#nextOf(follower), open: follower.cursor.open() })
    }
    return progress
  }

  close(): void {
    this.#closed = true
    this.#feed.remove(this)
  }

  #isOver({ gone }: Follower): boolean {
    return this.#closed || gone
  }

  #nextOf({ source, cursor }: Follower): Position {
    return cursor.live ? Math.max(cursor.next, this.#feed.offeredUpTo(source.log) ?? source.end) : cursor.next
  }

  /** False if no member has capacity. */
  #handOut(log: LogId, cursor: ShareCursor, batch: RecordBatch, record: RecordCursor): boolean {
    const { position } = record
    cursor.begin(position)
    if (this.#sink.offer(log, batch, record)) return true
    cursor.refused(position)
    this.#behind = true
    return false
  }

  #wake(follower: Follower): void {
    follower.called = true
    if (!follower.reading) void this.#catchUp(follower)
  }

  async #catchUp(follower: Follower): Promise<void> {
    const { cursor } = follower
    follower.reading = true
    try {
      while (!this.#isOver(follower) && !cursor.live && follower.called) {
        follower.called = false
        while (!this.#isOver(follower) && !cursor.live) {
          const goesOn = cursor.hasReturned ? await this.#handOutAgain(follower) : await this.#readOn(follower)
          if (!goesOn) break
        }
      }
    } catch (error) {
      if (!follower.gone) this.#sink.failed(error)
    } finally {
      follower.reading = false
    }
  }

  /** False if no member has capacity. */
  async #handOutAgain(follower: Follower): Promise<boolean> {
    const { source, cursor } = follower
    const positions = cursor.returned(RETURNED_MAX)
    const batches = await source.catchUp.fetch(positions)
    if (this.#isOver(follower)) return false
    const taken = new Set<Position>()
    const page = new PageReader(batches)
    let hasRoom = true
    while (hasRoom && page.next()) {
      const { batch, record } = page
      if (cursor.isOpen(record.position)) hasRoom = this.#sink.offer(source.log, batch, record)
      if (hasRoom) taken.add(record.position)
    }
    if (hasRoom) {
      for (const position of positions) {
        if (taken.has(position)) continue
        taken.add(position)
        cursor.finish(position)
        this.#sink.missed(source.log, position, position + 1, exactly(1))
      }
    }
    cursor.took(taken)
    return hasRoom
  }

  /** False if no member has capacity. */
  async #readOn(follower: Follower): Promise<boolean> {
    const { source, cursor } = follower
    const { next: from } = cursor
    const { log } = source
    const result = await source.catchUp.read({
      from,
      filters: this.#filters,
      bytesMax: this.#sink.appetiteBytes(),
      reader: this.#sink.reader,
    })
    if (this.#isOver(follower)) return false
    const loss = lossBefore(result, from)
    if (loss !== undefined) this.#sink.missed(log, from, result.from, loss)
    const page = new PageReader(result.batches)
    // Records that were requeued in the meantime go first.
    while (!cursor.hasReturned && page.next(cursor.next)) {
      if (page.record.qos > 0 && !this.#handOut(log, cursor, page.batch, page.record)) return false
    }
    if (cursor.hasReturned) return true
    cursor.next = Math.max(cursor.next, result.next)
    // Everything committed up to here was offered, and what comes next will be.
    if (cursor.next >= source.end) cursor.goLive(source.end)
    return true
  }
}
