// SPDX-License-Identifier: Apache-2.0
// Serves the pulls of one range queue. The backlog is scanned ahead only while a pull or a watch waits for it.
import { Ring } from '#base/collection/ring'
import type { Position } from '#contract/client/engine-client'
import type { LeasePolicy, Pull, Range } from '#contract/client/range-queue-client'
import { NO_SESSION } from '../../../log/state/queue-changes.ts'
import type { ClientEndpoint, QueueEvent } from '../../protocol.ts'
import type { LogState } from '../queue.ts'
import type { Attachment, Session } from '../session.ts'
import { type Grant, hasCapacity, type RangeQueue } from './range-queue.ts'
import type { RecordSource, ScanRequest, ScanResult, Span } from './record-source.ts'

/** A pull, or without one a watch. It ends with its connection. */
export interface Waiter {
  readonly query: number
  readonly session: Session
  readonly attachment: Attachment
  readonly pull: Pull | undefined
}

export interface Scan extends ScanRequest {
  readonly target: RangeDispatcher
}

export interface RangeOutput {
  /** For the caller of the core, who reports the outcome to the target. A queue has at most one scan in flight. */
  readonly scans: Scan[]
  /** Answers to watches. They promise nothing, so they need no entry. */
  readonly hints: { readonly client: ClientEndpoint; readonly event: QueueEvent }[]
  /** The records that have used up their attempts. */
  discarded: number
}

export class RangeDispatcher {
  readonly queue: RangeQueue
  readonly #log: LogState
  /** That of the latest waiter. */
  #policy: LeasePolicy | undefined
  #waiters: Waiter[] = []
  /** The records of the backlog before `#scanned`. The first may be leased in part. */
  readonly #ahead = new Ring<Span>()
  #scanned: Position
  #scan: Scan | undefined
  /** A scan has ended in this step. A pull waits for one scan at most, since a filter may match nothing for a long stretch. */
  #hasScanned = false

  constructor(queue: RangeQueue, log: LogState) {
    this.queue = queue
    this.#log = log
    this.#scanned = queue.next
  }

  add(waiter: Waiter, policy: LeasePolicy): void {
    if (policy.isReadCommitted !== this.#policy?.isReadCommitted) {
      this.#ahead.clear()
      this.#scanned = this.queue.next
      this.#scan = undefined
    }
    this.#policy = policy
    this.#waiters.push(waiter)
  }

  /** Ends all waiters with the same kind of answer. */
  answerAll(answerTo: (query: number) => QueueEvent): void {
    for (const { query, attachment } of this.#waiters.splice(0)) attachment.emit(answerTo(query))
  }

  /** A string is the reason for a failure. */
  onScanned(scan: Scan, result: ScanResult | string): void {
    if (scan !== this.#scan) return
    this.#scan = undefined
    if (typeof result === 'string') {
      this.answerAll((query) => ({ kind: 'unreadable', query, reason: result }))
      return
    }
    for (const span of result.spans) this.#ahead.push(span)
    this.#scanned = Math.max(this.#scanned, result.next)
    this.#hasScanned = true
    this.#skipGap()
  }

  advance(source: RecordSource, { scans, hints }: RangeOutput): void {
    const policy = this.#policy
    if (policy === undefined || this.#waiters.length === 0) return
    const isBehind = this.#scanned < source.endOf(policy.isReadCommitted)
    const canScan = (): boolean => isBehind && this.queue.unsettled < policy.unsettledMax
    this.#waiters = this.#waiters.filter(({ query, session, attachment, pull }) => {
      if (session.attachment !== attachment) return false
      if (pull === undefined || (canScan() && !this.#hasScanned && !this.#canFill(pull, policy))) return true
      const { ranges } = this.#grant(session, pull, policy)
      attachment.emit({ kind: 'leased', query, ranges, hasMore: this.#isReady(policy) || canScan() })
      return false
    })
    this.#hasScanned = false
    if (this.#isReady(policy)) {
      for (const { query, attachment, pull } of this.#waiters)
        if (pull === undefined) hints.push({ client: attachment.client, event: { kind: 'ready', query } })
      this.#waiters = this.#waiters.filter(({ pull }) => pull !== undefined)
    }
    if (this.#waiters.length === 0 || !isBehind || this.#scan !== undefined) return
    if (this.#ahead.size > 0 && this.#waiters.every(({ pull }) => pull === undefined)) return
    const { isReadCommitted, properties } = policy
    this.#scan = { target: this, filter: this.queue.row.filter, from: this.#scanned, isReadCommitted, properties }
    scans.push(this.#scan)
  }

  #isReady({ unsettledMax }: LeasePolicy): boolean {
    return this.queue.ready > 0 || (this.#ahead.size > 0 && this.queue.unsettled < unsettledMax)
  }

  /** Whether scanning further would add nothing to the pull. */
  #canFill({ count, bytesMax }: Pull, { unsettledMax }: LeasePolicy): boolean {
    const { next, ready, unsettled } = this.queue
    let missing = Math.min(count - ready, unsettledMax - unsettled)
    for (let at = 0, bytes = 0; missing > 0 && bytes <= bytesMax; at++) {
      const span = this.#ahead.at(at)
      if (span === undefined) return false
      missing -= span.to - Math.max(span.from, next)
      bytes += span.bytes
    }
    return true
  }

  #grant(session: Session, pull: Pull, { leaseMs, attemptsMax, unsettledMax, properties }: LeasePolicy): Grant {
    const { queue } = this
    const { entry, nowMs } = this.#log
    const lease = {
      owner: pull.owner,
      untilMs: Math.ceil(nowMs + leaseMs),
      attemptsMax,
      session: pull.isDetached ? NO_SESSION : session.id,
      version: entry.version,
    }
    const grant: Grant = { lease, ranges: [], count: pull.count, bytes: pull.bytesMax }
    queue.leaseRequeued(grant)
    if (properties !== undefined) this.#admitMessages(grant, pull.tags && new Set(pull.tags), unsettledMax)
    else for (const range of this.#takeAhead({ ...pull, count: grant.count }, unsettledMax - queue.unsettled)) queue.leaseNew(range, grant)
    this.#skipGap()
    return grant
  }

  /** Pulls apply the tag filter, not scans: a watch outlives its consumer, whose successor may want other tags. */
  #admitMessages(grant: Grant, tags: ReadonlySet<string | undefined> | undefined, unsettledMax: number): void {
    for (let span = this.#ahead.at(0); span !== undefined; span = this.#ahead.at(0)) {
      if (tags === undefined || tags.has(span.tag)) {
        if (!hasCapacity(grant, span.bytes) || this.queue.unsettled >= unsettledMax) return
        this.queue.admitMessage(span, grant)
      }
      this.#ahead.shift()
    }
  }

  /** Adjacent records are joined into one range. */
  #takeAhead({ count, bytesMax, isBatchAligned }: Pull, capacity: number): readonly Range[] {
    const ranges: { from: Position; to: Position }[] = []
    const wanted = Math.min(count, capacity)
    const limit = isBatchAligned ? capacity : wanted
    for (let taken = 0, bytes = 0; taken < wanted; ) {
      const span = this.#ahead.at(0)
      if (span === undefined || (taken > 0 && bytes + span.bytes > bytesMax)) break
      const from = Math.max(span.from, this.queue.next)
      const to = Math.min(span.to, from + limit - taken)
      const last = ranges.at(-1)
      if (last?.to === from) last.to = to
      else ranges.push({ from, to })
      if (to === span.to) this.#ahead.shift()
      taken += to - from
      bytes += span.bytes
    }
    return ranges
  }

  /** Moves the backlog past positions without a record to deliver. The next tick saves that, so scans need no entry each. */
  #skipGap(): void {
    this.queue.next = Math.max(this.queue.next, this.#ahead.at(0)?.from ?? this.#scanned)
  }
}
