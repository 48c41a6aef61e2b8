// SPDX-License-Identifier: Apache-2.0
// Forwards one log to queues. All queues share one cursor, so a record is read and routed once. A queue that is full or slow to answer
// becomes *lagging*: it continues from a position of its own, with the log as its buffer, until it has caught up (D-1161).
import { Backoff } from '#base/async/backoff'
import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import type { LoopShare } from '#base/async/loop-share'
import type { Semaphore } from '#base/async/semaphore'
import { Sleeper } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { type Clock, expiryTime } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { lossBefore, PageReader } from '#contract/client/page-reader'
import type { ShardStore } from '#messaging'
import { AmqpError } from '../codec/amqp-error.ts'
import type { Router } from '../routing/router.ts'
import type { Topology } from '../topology/topology.ts'
import type { Cursor, CursorStore } from './cursor-store.ts'
import type { ForwardedTopics } from './forwarded-topics.ts'
import { uidOf, Window } from './window.ts'

const PAGE_BYTES = 256 * 1024
const PAGE_RECORDS = 2048
/** The pause at the end of the log, which bounds the cost of a log that commits often. */
const PAUSE_MS = 10
/** How long the shared cursor waits for a queue. */
const ANSWER_MS_MAX = 500
const RETRY = { initialMs: 10, maxMs: 1_000 }

export interface LogForwarderDeps {
  readonly clock: Clock
  readonly store: Pick<ShardStore, 'extent' | 'read'>
  readonly topology: Pick<Topology, 'upToDate'>
  readonly router: Pick<Router, 'deliver'>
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
  readonly #sleeper: Sleeper
  readonly #rounds = new CoalescedCall(() => this.#forwardToEnd())
  readonly #saves = new CoalescedCall(() => this.#saveIfChanged())
  /** The next position of each lagging target, by uid. */
  readonly #lagging = new Map<number, Position>()
  /** Undefined until the cursor is loaded. */
  #next: Position | undefined
  /** The end of the last window that was sent. A lagging target rejoins here. */
  #sent: Position = 0
  #saved = ''
  #isFollowing = false
  #isStopped = false

  constructor(log: LogId, deps: LogForwarderDeps) {
    this.#log = log
    this.#deps = deps
    this.#sleeper = new Sleeper(deps.clock)
  }

  get laggingUids(): Iterable<number> {
    return this.#lagging.keys()
  }

  /** Called when the log may have grown. */
  wake(): void {
    if (!this.#isFollowing) void this.#follow()
  }

  /** Resolves when everything that the log has now is forwarded, except to lagging targets, and the cursor is saved. */
  async drain(): Promise<void> {
    await this.#rounds.join()
    await this.save()
  }

  save(): Promise<void> {
    return this.#saves.join()
  }

  stop(): void {
    this.#isStopped = true
    this.#sleeper.wake()
  }

  async #follow(): Promise<void> {
    const backoff = new Backoff(RETRY)
    this.#isFollowing = true
    while (!this.#isStopped && (this.#next ?? 0) < this.#deps.store.extent(this.#log).end) {
      const hasSucceeded = await this.#attempt(this.#rounds.join())
      if (hasSucceeded) backoff.reset()
      if (!this.#isStopped) await this.#sleeper.sleep(hasSucceeded ? PAUSE_MS : backoff.next())
    }
    this.#isFollowing = false
  }

  async #forwardToEnd(): Promise<void> {
    const { store, topology, cursors } = this.#deps
    this.#next ??= this.#resume(await cursors.load(this.#log))
    const { end } = store.extent(this.#log)
    // In this order, every binding that was confirmed before one of the records was published is known.
    if (this.#next < end) await topology.upToDate()
    while (this.#next < end && !this.#isStopped) {
      const window = await this.#read(this.#next, end, PAGE_RECORDS, undefined)
      if (this.#isStopped) return
      await this.#send(window, this.#next)
      this.#next = window.end
    }
  }

  #resume(cursor: Cursor): Position {
    this.#saved = JSON.stringify(cursor)
    this.#sent = cursor.next
    for (const [uid, next] of cursor.lagging) void this.#catchUp(uid, next, Promise.resolve(next))
    return cursor.next
  }

  async #send(window: Window, from: Position): Promise<void> {
    const { clock, router } = this.#deps
    const unfinished = new Map<number, Promise<Position>>()
    this.#sent = window.end
    for (const uid of window.copies.keys()) if (!this.#lagging.has(uid)) unfinished.set(uid, window.send(router, uid))
    const answers = [...unfinished].map(async ([uid, sending]) => {
      if ((await sending) === window.end) unfinished.delete(uid)
    })
    if (answers.length > 0) await waitAtMost(clock, ANSWER_MS_MAX, Promise.all(answers))
    for (const [uid, sending] of unfinished) void this.#catchUp(uid, from, sending)
  }

  /** Windows double while the target takes them, and shrink to one record when it refuses, so polling a full queue is cheap. */
  async #catchUp(uid: number, from: Position, sending: Promise<Position>): Promise<void> {
    const backoff = new Backoff(RETRY)
    let recordsMax = 1
    this.#lagging.set(uid, from)
    let next = await sending
    const step = async (): Promise<void> => {
      const window = await this.#read(next, this.#sent, recordsMax, uid)
      if (this.#isStopped) return
      next = await window.send(this.#deps.router, uid)
      recordsMax = next === window.end ? Math.min(2 * recordsMax, PAGE_RECORDS) : 1
    }
    while (next < this.#sent && !this.#isStopped) {
      const before = next
      this.#lagging.set(uid, next)
      await this.#attempt(step())
      if (next > before) backoff.reset()
      else if (!this.#isStopped) await this.#sleeper.sleep(backoff.next())
    }
    if (next >= this.#sent) this.#lagging.delete(uid)
  }

  /** Reads and routes the first window of [from, to), for one target or for all. */
  #read(from: Position, to: Position, recordsMax: number, uid: number | undefined): Promise<Window> {
    const { store, topics, reads, share } = this.#deps
    return reads.run(async () => {
      const window = new Window()
      const filters = uid === undefined ? topics.all.cover : topics.coverOf(uid)
      window.end = to
      if (filters.length === 0) return window
      const result = await store.read({ log: this.#log, from, filters, bytesMax: PAGE_BYTES, recordsMax, reader: 'amq.topic' })
      const lost = (result.removed ?? 0) + (lossBefore(result, from)?.records ?? 0)
      if (lost > 0) this.#deps.onLost(this.#log, lost, 'retention removed them')
      window.end = Math.min(result.next, to)
      const page = new PageReader(result.batches)
      for (let count = 1; page.next(from) && page.record.position < window.end; count++) {
        await share.enter()
        this.#route(page, window, uid)
        if (window.isFull || count === recordsMax) window.end = page.record.position + 1
      }
      return window
    })
  }

  #route(page: PageReader, window: Window, uid: number | undefined): void {
    const { topics, cursors, clock } = this.#deps
    const { position } = page.record
    try {
      const routed = topics.route(page, expiryTime(clock))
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
    if (this.#next === undefined) return
    const cursor: Cursor = { next: this.#next, lagging: [...this.#lagging] }
    const text = JSON.stringify(cursor)
    if (text !== this.#saved) await this.#deps.cursors.save(this.#log, cursor)
    this.#saved = text
  }

  /** Resolves with whether the step succeeded. */
  async #attempt(step: Promise<void>): Promise<boolean> {
    try {
      await step
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (!this.#isStopped) this.#deps.onFailure(this.#log, error.message)
      return false
    }
  }
}
