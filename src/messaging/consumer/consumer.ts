// SPDX-License-Identifier: Apache-2.0
// Tracks one subscriber's progress through the logs. At the tail it is fed from memory. Under backpressure it keeps only a position,
// and later reads from the log until it has caught up.
import { LazyMap, LazySet } from '#base/collection/lazy-map'
import { isSameList } from '#base/collection/same-list'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import { lossBefore, PageReader } from '#contract/client/page-reader'
import { unreadAncestor } from '#contract/client/stripe-lineage'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Target } from '../delivery/subscription-table.ts'
import type { ShardStore } from '../directory/shard-store.ts'
import type { LagTracker } from '../producer/lag-tracker.ts'
import { type BacklogOwner, type BacklogTrimmer, measureBacklog, type OfflineLimits, type OfflineReason } from './offline-backlog.ts'
import { ReadAhead } from './read-ahead.ts'

/** The receiving end of a consumer: a session. */
export interface ConsumerSink {
  /** Name under which stalled reads are reported. */
  readonly reader?: string
  /**
   * Filters of the QoS 1 and 2 subscriptions, or of all subscriptions if QoS 0 is stored. A long array keeps its identity until the
   * filters change.
   */
  filters(): readonly string[]
  /** Whether QoS 0 messages are stored for offline sessions. */
  readonly storesQos0: boolean
  /** Deliver every stored record, including QoS 0, whether or not the session was offline. */
  readonly deliversAllStored?: boolean
  /** As in ReaderPositions. */
  readonly showsOffsets?: boolean
  /** Merges the matching subscriptions that had started at this position; undefined if there are none. */
  targetFor(topic: string, log: LogId, position: Position): Target | undefined
  /** The earliest start of the subscriptions in a log. */
  startIn?(log: LogId): Position
  /** Sends a record. Returns false under backpressure; the record is offered again after `resume`. */
  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean
  /** The first committed record still queued for this subscriber in the fan-out scheduler, if any. */
  queuedFrom?(log: LogId): Position | undefined
  /** Approximate bytes the sink can accept now. */
  creditBytes(): number
  /** Records the sink can accept now. */
  readonly credit: number
  /** Limits on the offline backlog, if any. Read once. */
  offlineLimits?(): OfflineLimits | undefined
  /** Reports records dropped by the offline limits. */
  dropped?(reason: OfflineReason, count: number): void
  /** Reports undelivered records known to have been removed by topic retention. */
  removed?(count: number, isExact: boolean): void
  /** Where to register that a connected client is lagging. */
  readonly lagTracker?: LagTracker
  /** More of a log has been read and offered. */
  advanced?(log: LogId): void
  /** `lost` of the records [from, to) were removed by retention before they could be delivered. */
  missed(log: LogId, from: Position, to: Position, lost: Loss): void
  failed(error: unknown): void
}

/** The part of the store that a consumer reads. */
export type ConsumedStore = Pick<ShardStore, 'read' | 'extent' | 'describe' | 'lineage' | 'isUnavailable'>

interface LogProgress {
  readonly log: LogId
  /** Fed by `live`. */
  live: boolean
  /** Earlier records were offered or do not match. While live, this is only a lower bound. */
  next: Position
  /** QoS 0 records are delivered from here on. Earlier ones were sent live, or were not stored for the offline session. */
  qos0From: Position
  /** End of the offline backlog. */
  offlineUntil: Position
  reading: boolean
  /** The version of the boundaries under which the log had no barrier. While that lasts, live records need no check of the read order. */
  orderedAt: number
}

/** Maximum concurrent reads per consumer; each holds one page in memory. */
const READS_MAX = 8

export class Consumer {
  readonly #store: ConsumedStore
  readonly #sink: ConsumerSink
  /** Created on demand. A log without an entry is consumed live. */
  readonly #progress = new LazyMap<LogId, LogProgress>()
  /** The entry of `#progress` that was used last. A device usually reads one log, and the lookup would miss the CPU cache. */
  #recent: LogProgress | undefined
  /** Logs that are not live, in round-robin read order. */
  readonly #behind = new LazySet<LogProgress>()
  #readsInFlight = 0
  /** Exists only while catching up. */
  #readAhead: ReadAhead | undefined
  /** Set until the offline backlog has been counted. */
  #unmeasured: OfflineLimits | undefined
  #measuring = false
  #trimmer: BacklogTrimmer | undefined
  /** Drop counts not reported yet. */
  readonly #drops = new LazyMap<OfflineReason, number>()
  /** Live delivery was waiting when a cursor was restored, so it may bring records from before that. */
  #expectsLateRecords = false
  /** A log was last found waiting for an ancestor to be read. */
  #hasBlocked = false
  #isPausing = false
  #closed = false
  /** Where live records had got to in each log when the consumer was closed. */
  #closedAt: ReadonlyMap<LogId, Position> | undefined

  constructor(store: ConsumedStore, sink: ConsumerSink) {
    this.#store = store
    this.#sink = sink
  }

  get isBehind(): boolean {
    return this.#behind.size > 0
  }

  /** Handles a live record to be delivered at QoS 1 or 2. */
  live(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    if (this.#recent?.log !== log) this.#recent = this.#progress.get(log) ?? this.#track(log)
    const progress = this.#recent
    // The fan-out scheduler may deliver a record that was already read from the log.
    if (!progress.live || cursor.position < progress.next || this.#closed) return
    if (progress.orderedAt !== this.#store.lineage.boundaries.version && !this.#admitLive(progress, cursor.position)) return
    if (!this.#sink.offer(target, log, batch, cursor)) this.#fallBehindAt(progress, cursor.position)
  }

  /** Leaves a live record in the backlog, because the connection is gone but the consumer is not closed yet. */
  postpone(log: LogId, position: Position): void {
    const progress = this.#progress.get(log) ?? this.#track(log)
    if (progress.live && position >= progress.next && !this.#closed) this.#fallBehindAt(progress, position)
  }

  /** Catches up from `from` after a gap in live delivery. Does nothing if already catching up. */
  skipped(log: LogId, from: Position): void {
    const progress = this.#progress.get(log) ?? this.#track(log)
    if (!progress.live || this.#closed) return
    this.#fallBehindAt(progress, Math.max(progress.next, this.#sink.queuedFrom?.(log) ?? from))
    this.resume()
  }

  /**
   * Whether a live QoS 0 delivery may be sent now. If it could overtake the backlog of its topic, it is read from the log in order
   * instead. Memory logs may discard QoS 0 batches, so those are always sent.
   */
  liveQos0(grantedQos: number, log: LogId, batch: RecordBatch, position: Position): boolean {
    if (grantedQos === 0 && !this.#sink.storesQos0)
      return !this.#expectsLateRecords || position >= (this.#progress.get(log)?.offlineUntil ?? 0)
    const { lineage } = this.#store
    const { version } = lineage.boundaries
    const tracked = this.#progress.get(log)
    if (tracked === undefined && version === 0 && lineage.originOf(log) === undefined) return true
    if (tracked?.live && position >= tracked.next && tracked.orderedAt === version) return true
    if (batch.qosMax === 0 && this.#store.describe(log)?.storage === 'memory') return true
    const progress = tracked ?? this.#track(log)
    return progress.live && position >= progress.next && this.#admitLive(progress, position)
  }

  /** Restores a saved cursor. The previous connection saw all live records before `seen`. Reading starts with `resume`. */
  restore(log: LogId, next: Position, seen: Position): void {
    const progress = this.#track(log)
    const { end, liveEnd } = this.#store.extent(log)
    this.#expectsLateRecords ||= liveEnd !== undefined
    progress.next = next
    progress.qos0From = this.#sink.storesQos0 ? seen : end
    progress.offlineUntil = end
    this.#fallBehind(progress)
    this.#unmeasured ??= this.#sink.offlineLimits?.()
  }

  /** Continues catching up after backpressure, a few logs at a time. */
  resume(): void {
    if (this.#closed) return
    if (this.#unmeasured !== undefined) {
      if (!this.#measuring) void this.#measure(this.#unmeasured)
      return
    }
    this.#readBehind()
  }

  /** Stops delivery; positions stay readable. */
  close(): void {
    if (!this.#closed) for (const { log } of this.#behind) this.#sink.lagTracker?.remove(log)
    this.#closedAt ??= new Map([...this.#progress.keys()].map((log) => [log, this.#liveUpTo(log)]))
    this.#closed = true
  }

  /** The next position to offer in each tracked log. */
  positions(): readonly { readonly log: LogId; readonly next: Position }[] {
    return [...this.#progress.keys()].map((log) => ({ log, next: this.position(log) }))
  }

  /** The next position in each log that has a backlog. */
  *behind(): IterableIterator<{ readonly log: LogId; readonly next: Position }> {
    for (const { log, next } of this.#behind) yield { log, next }
  }

  position(log: LogId): Position {
    const progress = this.#progress.get(log)
    if (progress === undefined) return this.#liveUpTo(log)
    return progress.live ? Math.max(progress.next, this.#liveUpTo(log)) : progress.next
  }

  /** The position that live delivery has reached in a log. */
  #liveUpTo(log: LogId): Position {
    return this.#closedAt?.get(log) ?? this.#sink.queuedFrom?.(log) ?? this.#liveEnd(log)
  }

  #liveEnd(log: LogId): Position {
    const { end, liveEnd = end } = this.#store.extent(log)
    return liveEnd
  }

  /** The position before which all deliverable QoS 0 records were sent. */
  seen(log: LogId): Position {
    return this.#sink.storesQos0 ? this.position(log) : this.#store.extent(log).end
  }

  isTracking(log: LogId): boolean {
    return this.#progress.has(log)
  }

  /** Starts tracking a log at its tail, so that `positions` includes it. */
  track(log: LogId): void {
    if (!this.#progress.has(log)) this.#track(log)
  }

  #track(log: LogId): LogProgress {
    const progress: LogProgress = { log, live: true, next: 0, qos0From: 0, offlineUntil: 0, reading: false, orderedAt: -1 }
    const before = this.#progress.get(log)
    if (before !== undefined && !before.live) this.#goLive(before)
    this.#progress.set(log, progress)
    this.#recent = progress
    return progress
  }

  /** Leaves a live record in the backlog if an ancestor of its log has unread records. */
  #admitLive(progress: LogProgress, position: Position): boolean {
    const limit = this.#limitAt(progress.log, position)
    if (limit === Number.POSITIVE_INFINITY) progress.orderedAt = this.#store.lineage.boundaries.version
    if (limit <= position) this.#fallBehindAt(progress, position)
    return position < limit
  }

  /**
   * Where the consumer must stop in a log. If `position` is there, reading the ancestor ends the wait. Progress in a live ancestor is not
   * reported, so that is polled.
   */
  #limitAt(log: LogId, position: Position): Position {
    const { lineage } = this.#store
    const barrier = unreadAncestor(lineage, log, {
      position: (other) => this.#orderedPosition(other),
      filters: () => this.#sink.filters(),
      showsOffsets: this.#sink.showsOffsets,
    })
    if (barrier === undefined || position < barrier.from) return barrier?.from ?? Number.POSITIVE_INFINITY
    this.#hasBlocked = true
    if (this.#progress.get(barrier.ancestor)?.live !== false && !this.#isPausing) {
      this.#isPausing = true
      void lineage.pause().then(() => {
        this.#isPausing = false
        this.resume()
      })
    }
    return barrier.from
  }

  /** A subscriber without a cursor in an unavailable log has nothing to wait for there. */
  #orderedPosition(log: LogId): Position {
    return !this.#progress.has(log) && this.#store.isUnavailable(log) ? Number.POSITIVE_INFINITY : this.position(log)
  }

  #fallBehindAt(progress: LogProgress, position: Position): void {
    progress.next = position
    progress.qos0From = position
    this.#fallBehind(progress)
  }

  #fallBehind(progress: LogProgress): void {
    progress.live = false
    this.#behind.add(progress)
    if (!this.#closed) this.#sink.lagTracker?.add(progress.log)
  }

  #readBehind(): void {
    if (this.#behind.size === 0) return
    const hasFilters = this.#sink.filters().length > 0
    this.#hasBlocked = false
    const { size } = this.#behind
    for (const progress of this.#behind) {
      if (progress.reading) continue
      if (!hasFilters || this.#isAtEnd(progress)) this.#goLive(progress)
      else if (this.#limitAt(progress.log, progress.next) <= progress.next) continue
      else if (this.#readsInFlight < READS_MAX) void this.#catchUp(progress)
      else return
    }
    // An ancestor may have gone live after its child was passed over.
    if (this.#hasBlocked && this.#behind.size < size) this.#readBehind()
  }

  /** At the end of the log, every later record will arrive through `live`. */
  #isAtEnd({ log, next }: LogProgress): boolean {
    return next >= this.#store.extent(log).end
  }

  #goLive(progress: LogProgress): void {
    progress.live = true
    this.#behind.delete(progress)
    this.#readAhead?.forget(progress.log)
    if (this.#behind.size === 0) this.#readAhead = undefined
    if (!this.#closed) this.#sink.lagTracker?.remove(progress.log)
  }

  async #catchUp(progress: LogProgress): Promise<void> {
    progress.reading = true
    this.#readsInFlight++
    this.#readAhead ??= new ReadAhead(this.#store)
    const readAhead = this.#readAhead
    try {
      while (!this.#closed && !progress.live) {
        const filters = this.#sink.filters()
        const { log, next: from } = progress
        if (filters.length === 0) {
          this.#goLive(progress)
          break
        }
        const { credit: recordsMax, reader } = this.#sink
        const { end } = this.#store.extent(log)
        const result = await readAhead.read({ log, from, filters, bytesMax: this.#sink.creditBytes(), recordsMax, reader })
        if (this.#closed) return
        const limit = this.#limitAt(log, from)
        if (limit <= from) break
        if (from === 0 && this.#skipHistory(progress)) continue
        const loss = lossBefore(result, from)
        if (loss !== undefined) this.#sink.missed(log, from, result.from, loss)
        const page = new PageReader(result.batches)
        // The page lacks the records of a subscription that began during the read.
        const until = Math.max(isSameList(filters, this.#sink.filters()) ? limit : Math.min(limit, end), result.from)
        const isAccepted = this.#offerAll(progress, page, until)
        this.#reportDrops()
        if (!isAccepted) {
          readAhead.keep(log, filters, result, page.batchIndex)
          this.#sink.advanced?.(log)
          this.#moveToBack(progress)
          return
        }
        // Reported only for a fully consumed page, because rereading would count the records twice.
        if (result.removed !== undefined) this.#sink.removed?.(result.removed, !result.isRemovedAtMost)
        progress.next = Math.min(result.next, until)
        if (this.#isAtEnd(progress)) this.#goLive(progress)
        this.#sink.advanced?.(log)
        if (this.#hasBlocked) this.#readBehind()
        // Logs whose archive is down must not occupy all reads.
        if (result.next === from && this.#readsInFlight >= READS_MAX && !progress.live) {
          this.#moveToBack(progress)
          break
        }
      }
    } catch (error) {
      this.#sink.failed(error)
      return
    } finally {
      progress.reading = false
      this.#readsInFlight--
    }
    if (!this.#closed) this.#readBehind()
  }

  /** A start that was pending has settled by the end of the first read. What precedes it is neither scanned nor reported as lost. */
  #skipHistory(progress: LogProgress): boolean {
    progress.next = this.#sink.startIn?.(progress.log) ?? 0
    return progress.next > 0
  }

  /** Lets the other logs be read first. */
  #moveToBack(progress: LogProgress): void {
    this.#behind.delete(progress)
    this.#behind.add(progress)
  }

  async #measure(limits: OfflineLimits): Promise<void> {
    this.#measuring = true
    const owner: BacklogOwner = {
      filters: () => this.#sink.filters(),
      isDeliverable: (topic, log, cursor) => this.#matches(topic, log, cursor),
      closed: () => this.#closed,
    }
    const ranges = [...this.#behind].map(({ log, next, offlineUntil }) => ({ log, from: next, until: offlineUntil }))
    try {
      this.#trimmer = await measureBacklog(this.#store, owner, limits, ranges)
      this.#unmeasured = undefined
      this.resume()
    } catch (error) {
      this.#sink.failed(error)
    }
  }

  #matches(topic: string, log: LogId, cursor: RecordCursor): boolean {
    const progress = this.#progress.get(log)
    const target = this.#sink.targetFor(topic, log, cursor.position)
    return progress !== undefined && target !== undefined && this.#isDeliverable(progress, target, cursor)
  }

  #isDropped(topic: string, log: LogId, position: Position, appendTimeMs: number): boolean {
    const reason = this.#trimmer?.reason(topic, log, position, appendTimeMs)
    if (reason === undefined) return false
    this.#drops.set(reason, (this.#drops.get(reason) ?? 0) + 1)
    return true
  }

  #reportDrops(): void {
    if (this.#drops.size === 0) return
    for (const [reason, count] of this.#drops) this.#sink.dropped?.(reason, count)
    this.#drops.clear()
  }

  /** Returns false under backpressure, leaving `progress` at the refused record. */
  #offerAll(progress: LogProgress, page: PageReader, until: Position): boolean {
    while (page.next(progress.next) && page.record.position < until) {
      const { batch, topic, record: cursor } = page
      const { position } = cursor
      const target = this.#sink.targetFor(topic, progress.log, position)
      if (target === undefined || !this.#isDeliverable(progress, target, cursor)) continue
      if (position < progress.offlineUntil && this.#isDropped(topic, progress.log, position, batch.appendTimeMs)) continue
      if (this.#sink.offer(target, progress.log, batch, cursor)) continue
      progress.next = position
      return false
    }
    return true
  }

  #isDeliverable({ qos0From }: LogProgress, target: Target, { publisher, qos, position }: RecordCursor): boolean {
    const targetFor = publisher === target.subscriber.uid ? target.own : target
    if (targetFor === undefined) return false
    if ((targetFor.qos > 0 && qos > 0) || this.#sink.deliversAllStored === true) return true
    return position >= qos0From && (targetFor.qos > 0 || this.#sink.storesQos0)
  }
}
