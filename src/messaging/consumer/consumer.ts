// SPDX-License-Identifier: Apache-2.0
// Tracks one subscriber's progress through the logs. At the tail it is fed from memory. Under backpressure it keeps only a position,
// and later reads from the log until it has caught up.
import { LazyMap, LazySet } from '#base/collection/lazy-map'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import { lossBefore, PageReader } from '#contract/client/page-reader'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Target } from '../delivery/subscription-table.ts'
import type { ShardStore } from '../directory/shard-store.ts'
import type { Laggards } from '../producer/laggards.ts'
import { type BacklogOwner, measureBacklog, type OfflineCut, type OfflineLimits, type OfflineReason } from './offline.ts'
import { Pages } from './pages.ts'

/** The receiving end of a consumer: a session. */
export interface Outlet {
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
  readonly owesEverything?: boolean
  /** Merges the matching subscriptions that had started at this position; undefined if there are none. */
  claim(topic: string, log: LogId, position: Position): Target | undefined
  /** Sends a record. Returns false under backpressure; the record is offered again after `resume`. */
  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean
  /** The first committed record still queued for this subscriber in the fan-out scheduler, if any. */
  waitsFrom?(log: LogId): Position | undefined
  /** Approximate bytes the sink can accept now. */
  appetiteBytes(): number
  /** Records the sink can accept now. */
  readonly appetite: number
  /** Limits on the offline backlog, if any. Read once. */
  offlineLimits?(): OfflineLimits | undefined
  /** Reports records dropped by the offline limits. */
  dropped?(reason: OfflineReason, count: number): void
  /** Reports undelivered records known to have been removed by topic retention. */
  removed?(count: number): void
  /** Where to register that a connected client is lagging. */
  readonly laggards?: Laggards
  /** More of a log has been read and offered. */
  advanced?(log: LogId): void
  /** `lost` of the records [from, to) were removed by retention before they could be delivered. */
  missed(log: LogId, from: Position, to: Position, lost: Loss): void
  failed(error: unknown): void
}

/** The part of the store that a consumer reads. */
export type ConsumedStore = Pick<ShardStore, 'read' | 'extent' | 'describe'>

interface Follower {
  readonly log: LogId
  /** Fed by `live`. */
  live: boolean
  /** Earlier records were offered or do not match. While live, this is only a lower bound. */
  next: Position
  /** QoS 0 records are delivered from here on. Earlier ones were sent live, or were not stored for the offline session. */
  qos0From: Position
  /** End of the offline backlog. */
  awayUntil: Position
  reading: boolean
}

/** Maximum concurrent reads per consumer; each holds one page in memory. */
const READINGS_MAX = 8

export class Consumer {
  readonly #store: ConsumedStore
  readonly #outlet: Outlet
  /** Created on demand. A log without an entry is consumed live. */
  readonly #followers = new LazyMap<LogId, Follower>()
  /** Logs that are not live, in round-robin read order. */
  readonly #behind = new LazySet<Follower>()
  #readings = 0
  /** Exists only while catching up. */
  #pages: Pages | undefined
  /** Set until the offline backlog has been counted. */
  #unmeasured: OfflineLimits | undefined
  #measuring = false
  #cut: OfflineCut | undefined
  /** Drop counts not reported yet. */
  readonly #drops = new LazyMap<OfflineReason, number>()
  #closed = false
  /** Where live records had got to in each log when the consumer was closed. */
  #closedAt: ReadonlyMap<LogId, Position> | undefined

  constructor(store: ConsumedStore, outlet: Outlet) {
    this.#store = store
    this.#outlet = outlet
  }

  /** Handles a live record to be delivered at QoS 1 or 2. */
  live(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    const follower = this.#followers.get(log) ?? this.#follow(log)
    // The fan-out scheduler may deliver a record that was already read from the log.
    if (!follower.live || cursor.position < follower.next || this.#closed) return
    if (!this.#outlet.offer(target, log, batch, cursor)) this.#fallBehindAt(follower, cursor.position)
  }

  /** Leaves a live record in the backlog, because the connection is gone but the consumer is not closed yet. */
  postpone(log: LogId, position: Position): void {
    const follower = this.#followers.get(log) ?? this.#follow(log)
    if (follower.live && position >= follower.next && !this.#closed) this.#fallBehindAt(follower, position)
  }

  /** Catches up from `from` after a gap in live delivery. Does nothing if already catching up. */
  skipped(log: LogId, from: Position): void {
    const follower = this.#followers.get(log) ?? this.#follow(log)
    if (!follower.live || this.#closed) return
    this.#fallBehindAt(follower, Math.max(follower.next, this.#outlet.waitsFrom?.(log) ?? from))
    this.resume()
  }

  /**
   * Whether a live QoS 0 delivery may be sent now. If it could overtake the backlog of its topic, it is read from the log in order
   * instead. Memory logs may discard QoS 0 batches, so those are always sent.
   */
  liveQos0(claimedQos: number, log: LogId, batch: RecordBatch, position: Position): boolean {
    const follower = this.#followers.get(log)
    if (follower === undefined || (follower.live && position >= follower.next)) return true
    if (claimedQos === 0 && !this.#outlet.storesQos0) return true
    return batch.qosMax === 0 && this.#store.describe(log)?.storage === 'memory'
  }

  /** Restores a saved cursor. The previous connection saw all live records before `seen`. Reading starts with `resume`. */
  restore(log: LogId, next: Position, seen: Position): void {
    const follower = this.#follow(log)
    const { end } = this.#store.extent(log)
    follower.next = next
    follower.qos0From = this.#outlet.storesQos0 ? seen : end
    follower.awayUntil = end
    this.#fallBehind(follower)
    this.#unmeasured ??= this.#outlet.offlineLimits?.()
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

  /** Nothing is offered any more; positions stay readable. */
  close(): void {
    if (!this.#closed) for (const { log } of this.#behind) this.#outlet.laggards?.remove(log)
    this.#closedAt ??= new Map([...this.#followers.keys()].map((log) => [log, this.#liveUpTo(log)]))
    this.#closed = true
  }

  /** The next position to offer in each tracked log. */
  positions(): readonly { readonly log: LogId; readonly next: Position }[] {
    return [...this.#followers.keys()].map((log) => ({ log, next: this.position(log) }))
  }

  /** The next position in each log that has a backlog. */
  *behind(): IterableIterator<{ readonly log: LogId; readonly next: Position }> {
    for (const { log, next } of this.#behind) yield { log, next }
  }

  position(log: LogId): Position {
    const follower = this.#followers.get(log)
    if (follower === undefined) return this.#liveUpTo(log)
    return follower.live ? Math.max(follower.next, this.#liveUpTo(log)) : follower.next
  }

  /** The position that live delivery has reached in a log. */
  #liveUpTo(log: LogId): Position {
    return this.#closedAt?.get(log) ?? this.#outlet.waitsFrom?.(log) ?? this.#store.extent(log).end
  }

  /** The position before which all deliverable QoS 0 records were sent. */
  seen(log: LogId): Position {
    return this.#outlet.storesQos0 ? this.position(log) : this.#store.extent(log).end
  }

  follows(log: LogId): boolean {
    return this.#followers.has(log)
  }

  /** Starts tracking a log at its tail, so that `positions` includes it. */
  follow(log: LogId): void {
    if (!this.#followers.has(log)) this.#follow(log)
  }

  #follow(log: LogId): Follower {
    const follower: Follower = { log, live: true, next: 0, qos0From: 0, awayUntil: 0, reading: false }
    const before = this.#followers.get(log)
    if (before !== undefined && !before.live) this.#goLive(before)
    this.#followers.set(log, follower)
    return follower
  }

  #fallBehindAt(follower: Follower, position: Position): void {
    follower.next = position
    follower.qos0From = position
    this.#fallBehind(follower)
  }

  #fallBehind(follower: Follower): void {
    follower.live = false
    this.#behind.add(follower)
    if (!this.#closed) this.#outlet.laggards?.add(follower.log)
  }

  #readBehind(): void {
    if (this.#behind.size === 0) return
    const isOwed = this.#outlet.filters().length > 0
    for (const follower of this.#behind) {
      if (follower.reading) continue
      if (!isOwed || this.#isAtEnd(follower)) this.#goLive(follower)
      else if (this.#readings < READINGS_MAX) void this.#catchUp(follower)
      else return
    }
  }

  /** At the end of the log, every later record will arrive through `live`. */
  #isAtEnd({ log, next }: Follower): boolean {
    return next >= this.#store.extent(log).end
  }

  #goLive(follower: Follower): void {
    follower.live = true
    this.#behind.delete(follower)
    this.#pages?.forget(follower.log)
    if (this.#behind.size === 0) this.#pages = undefined
    if (!this.#closed) this.#outlet.laggards?.remove(follower.log)
  }

  async #catchUp(follower: Follower): Promise<void> {
    follower.reading = true
    this.#readings++
    this.#pages ??= new Pages(this.#store)
    const pages = this.#pages
    try {
      while (!this.#closed && !follower.live) {
        const filters = this.#outlet.filters()
        const { log, next: from } = follower
        if (filters.length === 0) {
          this.#goLive(follower)
          break
        }
        const { appetite: recordsMax, reader } = this.#outlet
        const result = await pages.read({ log, from, filters, bytesMax: this.#outlet.appetiteBytes(), recordsMax, reader })
        if (this.#closed) return
        const loss = lossBefore(result, from)
        if (loss !== undefined) this.#outlet.missed(log, from, result.from, loss)
        const page = new PageReader(result.batches)
        const isAccepted = this.#offerAll(follower, page)
        this.#reportDrops()
        if (!isAccepted) {
          pages.keep(log, filters, result, page.batchIndex)
          this.#outlet.advanced?.(log)
          // Move to the back, so that the other logs are read first on resume.
          this.#behind.delete(follower)
          this.#behind.add(follower)
          return
        }
        // Reported only for a fully consumed page, because rereading would count the records twice.
        if (result.removed !== undefined) this.#outlet.removed?.(result.removed)
        follower.next = result.next
        if (this.#isAtEnd(follower)) this.#goLive(follower)
        this.#outlet.advanced?.(log)
      }
    } catch (error) {
      this.#outlet.failed(error)
      return
    } finally {
      follower.reading = false
      this.#readings--
    }
    if (!this.#closed) this.#readBehind()
  }

  async #measure(limits: OfflineLimits): Promise<void> {
    this.#measuring = true
    const owner: BacklogOwner = {
      filters: () => this.#outlet.filters(),
      owes: (topic, log, cursor) => this.#owes(topic, log, cursor),
      closed: () => this.#closed,
    }
    const stretches = [...this.#behind].map(({ log, next, awayUntil }) => ({ log, from: next, until: awayUntil }))
    try {
      this.#cut = await measureBacklog(this.#store, owner, limits, stretches)
      this.#unmeasured = undefined
      this.resume()
    } catch (error) {
      this.#outlet.failed(error)
    }
  }

  #owes(topic: string, log: LogId, cursor: RecordCursor): boolean {
    const follower = this.#followers.get(log)
    const target = this.#outlet.claim(topic, log, cursor.position)
    return follower !== undefined && target !== undefined && this.#isOwed(follower, target, cursor)
  }

  #isDropped(topic: string, log: LogId, position: Position, appendTimeMs: number): boolean {
    const reason = this.#cut?.reason(topic, log, position, appendTimeMs)
    if (reason === undefined) return false
    this.#drops.set(reason, (this.#drops.get(reason) ?? 0) + 1)
    return true
  }

  #reportDrops(): void {
    if (this.#drops.size === 0) return
    for (const [reason, count] of this.#drops) this.#outlet.dropped?.(reason, count)
    this.#drops.clear()
  }

  /** Returns false under backpressure, leaving `progress` at the refused record. */
  #offerAll(follower: Follower, page: PageReader): boolean {
    while (page.next(follower.next)) {
      const { batch, topic, record: cursor } = page
      const { position } = cursor
      const target = this.#outlet.claim(topic, follower.log, position)
      if (target === undefined || !this.#isOwed(follower, target, cursor)) continue
      if (position < follower.awayUntil && this.#isDropped(topic, follower.log, position, batch.appendTimeMs)) continue
      if (this.#outlet.offer(target, follower.log, batch, cursor)) continue
      follower.next = position
      return false
    }
    return true
  }

  #isOwed({ qos0From }: Follower, target: Target, { publisher, qos, position }: RecordCursor): boolean {
    const claim = publisher === target.subscriber.uid ? target.own : target
    if (claim === undefined) return false
    if ((claim.qos > 0 && qos > 0) || this.#outlet.owesEverything === true) return true
    return position >= qos0From && (claim.qos > 0 || this.#outlet.storesQos0)
  }
}
