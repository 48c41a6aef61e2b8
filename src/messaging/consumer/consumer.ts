// SPDX-License-Identifier: Apache-2.0
// One subscriber's progress through the logs (D5). At the tail it is fed from memory; when it has no room it keeps a position and nothing
// else, and reads from the log until it has caught up.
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
  /** How it is called where it is told that it is held up. */
  readonly reader?: string
  /** Filters of the subscriptions that are owed records of QoS 1 and 2; all of them when messages of QoS 0 are stored. A long array is the same one until they change. */
  filters(): readonly string[]
  /** Messages of QoS 0 are stored for clients that are away. */
  readonly storesQos0: boolean
  /** Stored records are owed at QoS 0 as they are at the others, whether or not the client was away. */
  readonly owesEverything?: boolean
  /** The claim on a record by the subscriptions that had begun at its position; undefined when there is none. */
  claim(topic: string, log: LogId, position: Position): Target | undefined
  /** Sends a record, or refuses it for want of room: then it comes again after `resume`. */
  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean
  /** The first committed record of a log that is still to come live, to a subscriber that is served in turns; absent or undefined when there is none. */
  waitsFrom?(log: LogId): Position | undefined
  /** Bytes it could take now, about. */
  appetiteBytes(): number
  /** Records it could take now. */
  readonly appetite: number
  /** Limits on what it gets of the time when it was away; absent or undefined for none. Asked once. */
  offlineLimits?(): OfflineLimits | undefined
  /** So many records were left out by these limits. */
  dropped?(reason: OfflineReason, count: number): void
  /** So many records that were owed were removed by the retention of their topics, as far as that is known. */
  removed?(count: number): void
  /** Where it is noted that a connected client is behind; absent when nobody has to know. */
  readonly laggards?: Laggards
  /** More of a log has been read and offered. */
  advanced?(log: LogId): void
  /** `lost` of the records [from, to) were removed by retention before they could be delivered. */
  missed(log: LogId, from: Position, to: Position, lost: Loss): void
  failed(error: unknown): void
}

/** What it reads. */
export type ConsumedStore = Pick<ShardStore, 'read' | 'extent' | 'describe'>

interface Follower {
  readonly log: LogId
  /** Fed by `live`. */
  live: boolean
  /** Everything before it was offered or is not for this consumer. While live, so may be what comes after it. */
  next: Position
  /** Records of QoS 0 are owed from here on: those before were sent when they were live, or went by while the client was away and are not stored for it. */
  qos0From: Position
  /** What came before went by while the client was away. */
  awayUntil: Position
  reading: boolean
}

/** Logs read at the same time for one consumer: each read holds a page of its log in memory. */
const READINGS_MAX = 8

export class Consumer {
  readonly #store: ConsumedStore
  readonly #outlet: Outlet
  /** Of the logs it has had to do with. One that is not among them is followed live. */
  readonly #followers = new LazyMap<LogId, Follower>()
  /** Those that are not live, whose turn it is to be read first. */
  readonly #behind = new LazySet<Follower>()
  #readings = 0
  /** While it is behind. */
  #pages: Pages | undefined
  /** What went by while the client was away has not been counted yet. */
  #unmeasured: OfflineLimits | undefined
  #measuring = false
  #cut: OfflineCut | undefined
  /** Not told yet. */
  readonly #drops = new LazyMap<OfflineReason, number>()
  #closed = false
  /** Where live records had got to in each log when the consumer was closed. */
  #closedAt: ReadonlyMap<LogId, Position> | undefined

  constructor(store: ConsumedStore, outlet: Outlet) {
    this.#store = store
    this.#outlet = outlet
  }

  /** A live record that is owed at QoS 1 or 2. */
  live(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    const follower = this.#followers.get(log) ?? this.#follow(log)
    // What has been read from the log may still come live to a subscriber that is served in turns.
    if (!follower.live || cursor.position < follower.next || this.#closed) return
    if (!this.#outlet.offer(target, log, batch, cursor)) this.#fallBehindAt(follower, cursor.position)
  }

  /** A live record for which nobody is there any more, though the consumer is not closed yet: it is owed when the client comes back. */
  postpone(log: LogId, position: Position): void {
    const follower = this.#followers.get(log) ?? this.#follow(log)
    if (follower.live && position >= follower.next && !this.#closed) this.#fallBehindAt(follower, position)
  }

  /** Records from `from` on did not come live: they are read, unless it is behind already. */
  skipped(log: LogId, from: Position): void {
    const follower = this.#followers.get(log) ?? this.#follow(log)
    if (!follower.live || this.#closed) return
    this.#fallBehindAt(follower, Math.max(follower.next, this.#outlet.waitsFrom?.(log) ?? from))
    this.resume()
  }

  /**
   * Whether a live record that is sent at QoS 0 may be sent now. If not, it is read from the log in its turn: messages from before it are still there, of its topic
   * too when the subscription is of a higher QoS. A log in memory does not keep every batch.
   */
  liveQos0(claimedQos: number, log: LogId, batch: RecordBatch, position: Position): boolean {
    const follower = this.#followers.get(log)
    if (follower === undefined || (follower.live && position >= follower.next)) return true
    if (claimedQos === 0 && !this.#outlet.storesQos0) return true
    return batch.qosMax === 0 && this.#store.describe(log)?.storage === 'memory'
  }

  /** Goes on where an earlier connection of the session stopped, which had seen all that was live before `seen`. Reading begins with `resume`. */
  restore(log: LogId, next: Position, seen: Position): void {
    const follower = this.#follow(log)
    const { end } = this.#store.extent(log)
    follower.next = next
    follower.qos0From = this.#outlet.storesQos0 ? seen : end
    follower.awayUntil = end
    this.#fallBehind(follower)
    this.#unmeasured ??= this.#outlet.offlineLimits?.()
  }

  /** There is room again: reads on in the logs that are behind, a few at a time, in turns. */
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

  /** Where the consumer stands in each log it has had to do with: everything before it was offered. */
  positions(): readonly { readonly log: LogId; readonly next: Position }[] {
    return [...this.#followers.keys()].map((log) => ({ log, next: this.position(log) }))
  }

  /** The logs that it has not read to their end, and where it stands in them. */
  *behind(): IterableIterator<{ readonly log: LogId; readonly next: Position }> {
    for (const { log, next } of this.#behind) yield { log, next }
  }

  /** Where it stands in one log. */
  position(log: LogId): Position {
    const follower = this.#followers.get(log)
    if (follower === undefined) return this.#liveUpTo(log)
    return follower.live ? Math.max(follower.next, this.#liveUpTo(log)) : follower.next
  }

  /** Everything in a log before it has come live, whether or not it was wanted. */
  #liveUpTo(log: LogId): Position {
    return this.#closedAt?.get(log) ?? this.#outlet.waitsFrom?.(log) ?? this.#store.extent(log).end
  }

  /** Records of QoS 0 before this place were sent, as far as they were owed. */
  seen(log: LogId): Position {
    return this.#outlet.storesQos0 ? this.position(log) : this.#store.extent(log).end
  }

  /** Whether it has had to do with a log. */
  follows(log: LogId): boolean {
    return this.#followers.has(log)
  }

  /** Notes that the consumer begins at the tail of a log, so that `positions` tells of it. */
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

  /** Everything committed up to its place has passed `live` already, and what comes next will. */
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
          // The others have their turn first when there is room again.
          this.#behind.delete(follower)
          this.#behind.add(follower)
          return
        }
        // Told only of what has been passed: a range that is read again is counted again.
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

  /** False when the outlet had no room; the follower then stands at the record it refused. */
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
