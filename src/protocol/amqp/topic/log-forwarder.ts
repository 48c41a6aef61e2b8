// SPDX-License-Identifier: Apache-2.0
// Forwards one log to queues. All queues share one cursor, so a record is read and routed once. A queue that is full or slow to answer
// becomes *lagging*: it continues from a position of its own, with the log as its buffer, until it has caught up (D-1161).
import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import type { LoopShare } from '#base/async/loop-share'
import type { Semaphore } from '#base/async/semaphore'
import { type Clock, lifetimeBase } from '#base/port/clock'
import type { LogId, Position, ReadResult } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import { type FollowerDeps, type FollowerSink, LogFollower } from '#messaging'
import { AmqpError } from '../codec/amqp-error.ts'
import type { Router } from '../routing/router.ts'
import type { Topology } from '../topology/topology.ts'
import { AncestorCursors, type AncestorDeps } from './ancestor-cursors.ts'
import type { Cursor, CursorStore } from './cursor-store.ts'
import type { ForwardedTopics } from './forwarded-topics.ts'
import { uidOf, Window } from './window.ts'

const PAGE_RECORDS = 2048
const PAUSE_MS = 10
const READER = 'amq.topic'
/** How long the shared cursor waits for a queue. */
const ANSWER_MS_MAX = 500

export interface LogForwarderDeps extends FollowerDeps, AncestorDeps {
  readonly clock: Clock
  readonly topology: Pick<Topology, 'upToDate'>
  readonly router: Pick<Router, 'forward'>
  readonly topics: Pick<ForwardedTopics, 'all' | 'coverOf' | 'route'>
  readonly cursors: Pick<CursorStore, 'load' | 'save' | 'originOf'>
  /** Both are shared by the forwarders of a node. */
  readonly share: LoopShare
  readonly reads: Semaphore
  onLost(log: LogId, count: number, reason: string): void
  /** A step has failed and will be repeated. */
  onFailure(log: LogId, reason: string): void
}

export class LogForwarder {
  readonly #log: LogId
  readonly #deps: LogForwarderDeps
  readonly #shared: LogFollower
  /** By the target's uid. */
  readonly #lagging = new Map<number, LogFollower>()
  readonly #saves = new CoalescedCall(() => this.#saveIfChanged())
  readonly #ancestors: AncestorCursors
  /** The end of the last window that was sent. A lagging target rejoins here. */
  #sent: Position = 0
  /** Undefined until the cursor is loaded. */
  #saved: string | undefined

  constructor(log: LogId, deps: LogForwarderDeps) {
    this.#log = log
    this.#deps = deps
    this.#ancestors = new AncestorCursors(log, deps, () => this.#shared.isStopped)
    this.#shared = this.#follower(0, {
      pauseMs: PAUSE_MS,
      request: () => ({ filters: deps.topics.all.cover, recordsMax: PAGE_RECORDS, reader: READER }),
      prepare: async (end) => {
        if (this.#saved === undefined) this.#resume(await deps.cursors.load(log))
        if (this.#shared.next < end) await this.#ancestors.untilPassed(this.#shared.next)
        // Every binding that was confirmed before a record below `end` was published must be known.
        if (this.#shared.next < end) await deps.topology.upToDate()
      },
      take: async (page, from, end) => {
        // If a handover began during the read, its targets become lagging.
        const limit = this.#ancestors.sharedLimit
        const window = await this.#windowOf(page, from, limit > from ? Math.min(end, limit) : end, PAGE_RECORDS, undefined)
        return async () => {
          this.#shared.next = await this.#send(window, from)
          if (window.end < end) await this.#ancestors.untilPassed(window.end)
          return window.end
        }
      },
    })
  }

  get laggingUids(): Iterable<number> {
    return this.#lagging.keys()
  }

  /** Called when the log may have grown. */
  wake(): void {
    this.#shared.wake()
  }

  /** Resolves when everything that the log has now is forwarded, except to lagging targets, and the cursor is saved. */
  async drain(): Promise<void> {
    await this.#shared.drain()
    await this.save()
  }

  save(): Promise<void> {
    return this.#saves.join()
  }

  stop(): void {
    for (const follower of [this.#shared, ...this.#lagging.values()]) follower.stop()
  }

  #follower(from: Position, sink: Omit<FollowerSink, 'hasCredit' | 'lost' | 'failed'>): LogFollower {
    return new LogFollower(this.#deps, this.#log, from, {
      ...sink,
      hasCredit: () => !this.#shared.isStopped,
      lost: (count) => this.#deps.onLost(this.#log, count, 'retention removed them'),
      failed: ({ message }) => this.#deps.onFailure(this.#log, message),
    })
  }

  #resume(cursor: Cursor): void {
    this.#shared.next = cursor.next
    this.#saved = JSON.stringify(cursor)
    this.#sent = cursor.next
    for (const [uid, next] of cursor.lagging) void this.#catchUp(uid, next, Promise.resolve(next))
  }

  async #send(window: Window, from: Position): Promise<Position> {
    const { clock, router } = this.#deps
    const unfinished = new Map<number, Promise<Position>>()
    this.#sent = window.end
    for (const uid of window.copies.keys()) {
      if (this.#lagging.has(uid)) continue
      // A queue that lags in an ancestor lags here too, so that it holds back no other.
      unfinished.set(uid, this.#ancestors.limitOf(uid) < window.end ? Promise.resolve(from) : window.send(router, uid))
    }
    const answers = [...unfinished].map(async ([uid, sending]) => {
      if ((await sending) === window.end) unfinished.delete(uid)
    })
    if (answers.length > 0) await waitAtMost(clock, ANSWER_MS_MAX, Promise.all(answers))
    for (const [uid, sending] of unfinished) void this.#catchUp(uid, from, sending)
    return window.end
  }

  /** Windows double while the target takes them, and shrink to one record when it refuses, so polling a full queue is cheap. */
  async #catchUp(uid: number, from: Position, sending: Promise<Position>): Promise<void> {
    let recordsMax = 1
    const follower: LogFollower = this.#follower(from, {
      end: () => this.#sent,
      request: () => ({ filters: this.#deps.topics.coverOf(uid), recordsMax, reader: READER }),
      prepare: () => this.#ancestors.untilPassedBy(uid, follower.next),
      take: async (page, start, end) => {
        const limit = this.#ancestors.limitOf(uid)
        if (limit <= start) return start
        const window = await this.#windowOf(page, start, Math.min(end, limit), recordsMax, uid)
        return async () => {
          const next = await window.send(this.#deps.router, uid)
          recordsMax = next === window.end ? Math.min(2 * recordsMax, PAGE_RECORDS) : 1
          return next
        }
      },
      idle: () => {
        if (follower.next >= this.#sent) this.#lagging.delete(uid)
      },
    })
    this.#lagging.set(uid, follower)
    follower.next = await sending
    follower.wake()
  }

  /** Routes the first window of [from, to), for one target or for all. */
  async #windowOf(
    { batches, next }: ReadResult,
    from: Position,
    to: Position,
    recordsMax: number,
    uid: number | undefined,
  ): Promise<Window> {
    const window = new Window()
    window.end = Math.min(next, to)
    const page = new PageReader(batches)
    for (let count = 1; page.next(from) && page.record.position < window.end; count++) {
      await this.#deps.share.enter()
      this.#route(page, window, uid)
      if (window.isFull || count === recordsMax) window.end = page.record.position + 1
    }
    return window
  }

  #route(page: PageReader, window: Window, uid: number | undefined): void {
    const { topics, cursors, clock } = this.#deps
    const { position } = page.record
    try {
      const routed = topics.route(page, lifetimeBase(clock, page.record.expiryMs))
      if (routed === undefined) return
      const origin = cursors.originOf(this.#log, position)
      for (const target of routed.targets)
        if (uid === undefined || uid === uidOf(target)) window.add({ target, message: routed.message, position, origin })
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error
      this.#deps.onLost(this.#log, 1, error.text)
    }
  }

  async #saveIfChanged(): Promise<void> {
    if (this.#saved === undefined) return
    const cursor: Cursor = { next: this.#shared.next, lagging: [...this.#lagging].map(([uid, { next }]) => [uid, next]) }
    const text = JSON.stringify(cursor)
    if (text !== this.#saved) await this.#deps.cursors.save(this.#log, cursor)
    this.#saved = text
  }
}
