// SPDX-License-Identifier: Apache-2.0
// Serves the pulls of one range queue. The backlog is scanned ahead only while a pull or a watch waits for it, and the messages of
// parked ordering keys are rescanned only for a pull.
import { Ring } from '#base/collection/ring'
import type { Position } from '#contract/client/engine-client'
import type { LeasePolicy, Pull, Range } from '#contract/client/range-queue-client'
import { NO_SESSION } from '../../../log/state/queue-changes.ts'
import type { ClientEndpoint, QueueEvent } from '../../protocol.ts'
import type { LogState } from '../queue.ts'
import type { Attachment, Session } from '../session.ts'
import { Grant } from './grant.ts'
import type { RangeQueue } from './range-queue.ts'
import type { LimitNotice, RecordSource, ScanRequest, ScanResult, Span } from './record-source.ts'

/** A pull, or without one a watch. It ends with its connection. */
export interface Waiter {
  readonly query: number
  readonly session: Session
  readonly attachment: Attachment
  readonly pull: Pull | undefined
  /** The first positions of the requeued ranges that the pull passes. */
  readonly except: ReadonlySet<Position> | undefined
}

export interface Scan extends ScanRequest {
  readonly target: RangeDispatcher
  readonly isRescan: boolean
}

export interface RangeOutput {
  /** For the caller of the core, who reports the outcome to the target. A queue has at most one scan in flight. */
  readonly scans: Scan[]
  /** Answers to watches. They promise nothing, so they need no entry. */
  readonly hints: { readonly client: ClientEndpoint; readonly event: QueueEvent }[]
  /** The records that have used up their attempts. */
  discarded: number
  readonly notices: LimitNotice[]
}

export class RangeDispatcher {
  readonly queue: RangeQueue
  readonly #log: LogState
  readonly #source: RecordSource
  /** That of the latest waiter. */
  #policy: LeasePolicy | undefined
  #waiters: Waiter[] = []
  /** The records of the backlog before `#scanned`. The first may be leased in part. */
  readonly #ahead = new Ring<Span>()
  #scanned: Position
  #scan: Scan | undefined
  /** A scan has ended in this step. A pull waits for one scan at most, since a filter may match nothing for a long stretch. */
  #hasScanned = false
  /** A rescan that has ended in this step, for the first pull. */
  #rescanned: { readonly from: Position; readonly result: ScanResult } | undefined
  #wasRescan = false
  /** Whether `unsettledMax` holds the backlog back. */
  #isAtLimit = false
  readonly #notices: LimitNotice[] = []

  constructor(queue: RangeQueue, log: LogState, source: RecordSource) {
    this.queue = queue
    this.#log = log
    this.#source = source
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
    this.#hasScanned = true
    if (result.expiredTo !== undefined) this.#notify('expired', { offset: scan.from, nextOffset: result.expiredTo })
    if (scan.isRescan) {
      this.#rescanned = { from: scan.from, result }
      return
    }
    for (const span of result.spans) this.#ahead.push(span)
    this.#scanned = Math.max(this.#scanned, result.next)
    this.#skipGap()
  }

  advance(output: RangeOutput): void {
    const policy = this.#policy
    if (policy !== undefined && this.#waiters.length > 0) {
      const end = this.#source.endOf(policy.isReadCommitted)
      this.#answerPulls(policy, end)
      this.#answerWatches(policy, end, output)
      this.#startScan(policy, end, output)
      this.#noteLimit(policy, end)
      this.#hasScanned = false
    }
    this.#rescanned = undefined
    for (const { from, to } of this.queue.takeDiscarded()) {
      output.discarded += to - from
      this.#notify('discarded', { offset: from, count: to - from })
    }
    if (this.#notices.length > 0) for (const notice of this.#notices.splice(0)) output.notices.push(notice)
  }

  #answerPulls(policy: LeasePolicy, end: Position): void {
    this.#waiters = this.#waiters.filter(({ query, session, attachment, pull, except }) => {
      if (session.attachment !== attachment) return false
      if (pull === undefined) return true
      if (!this.#hasScanned && (this.queue.keys.starvedCount > 0 || this.#needsBacklog(pull, except, policy, end))) return true
      const { ranges } = this.#grant(session, pull, except, policy, end)
      attachment.emit({ kind: 'leased', query, ranges, hasMore: this.#isReady(policy, end) || this.#canScan(policy, end) })
      return false
    })
  }

  #answerWatches(policy: LeasePolicy, end: Position, { hints }: RangeOutput): void {
    if (!this.#isReady(policy, end)) return
    for (const { query, attachment, pull } of this.#waiters)
      if (pull === undefined) hints.push({ client: attachment.client, event: { kind: 'ready', query } })
    this.#waiters = this.#waiters.filter(({ pull }) => pull !== undefined)
  }

  /** Scans of the backlog and rescans take turns, so that neither starves the other. */
  #startScan(policy: LeasePolicy, end: Position, { scans }: RangeOutput): void {
    if (this.#waiters.length === 0 || this.#scan !== undefined) return
    const { keys, row } = this.queue
    const needsBacklog = this.#waiters.some(({ pull, except }) =>
      pull === undefined ? this.#ahead.size === 0 && this.#scanned < end : this.#needsBacklog(pull, except, policy, end),
    )
    const isRescan = keys.starvedCount > 0 && !(needsBacklog && this.#wasRescan)
    if (!isRescan && !needsBacklog) return
    const { isReadCommitted, properties } = policy
    this.#wasRescan = isRescan
    this.#scan = {
      target: this,
      isRescan,
      filter: row.filter,
      from: isRescan ? keys.rescanFrom : this.#scanned,
      isReadCommitted,
      properties,
    }
    scans.push(this.#scan)
  }

  #noteLimit(policy: LeasePolicy, end: Position): void {
    const isAtLimit = this.#ahead.size > 0 && this.#capacity(policy) <= 0 && !this.#isReady(policy, end)
    if (isAtLimit && !this.#isAtLimit) this.#notify('unsettled', { limit: policy.unsettledMax })
    this.#isAtLimit = isAtLimit
  }

  #notify(kind: LimitNotice['kind'], fields: LimitNotice['fields']): void {
    const { name, filter } = this.queue.row
    this.#notices.push({ kind, fields: { queue: name, topic: filter, ...fields } })
  }

  /** How many more positions may leave the backlog. Waiting messages have a limit of their own once their keys can be parked. */
  #capacity({ unsettledMax }: LeasePolicy): number {
    const { unsettled, keys } = this.queue
    return unsettledMax - unsettled - keys.starvedCount + keys.waiting
  }

  #isReady(policy: LeasePolicy, end: Position): boolean {
    return this.queue.hasReadyBefore(end) || this.queue.keys.starvedCount > 0 || (this.#ahead.size > 0 && this.#capacity(policy) > 0)
  }

  #canScan(policy: LeasePolicy, end: Position): boolean {
    return this.#scanned < end && this.#capacity(policy) > 0
  }

  /** Whether scanning further can add to the pull. */
  #needsBacklog({ count, bytesMax }: Pull, except: Waiter['except'], policy: LeasePolicy, end: Position): boolean {
    if (this.#scanned >= end) return false
    const { next } = this.queue
    const ready = this.queue.readyExcept(except)
    let missing = Math.min(count - ready, this.#capacity(policy))
    for (let at = 0, bytes = 0; missing > 0 && bytes <= bytesMax; at++) {
      const span = this.#ahead.at(at)
      if (span === undefined) return true
      missing -= span.to - Math.max(span.from, next)
      bytes += span.bytes
    }
    return false
  }

  #grant(session: Session, pull: Pull, except: Waiter['except'], policy: LeasePolicy, end: Position): Grant {
    const { queue } = this
    const { entry, nowMs } = this.#log
    const { leaseMs, attemptsMax, unsettledMax, properties } = policy
    const lease = {
      owner: pull.owner,
      untilMs: Math.ceil(nowMs + leaseMs),
      attemptsMax: properties === undefined ? attemptsMax : Number.MAX_SAFE_INTEGER,
      session: pull.isDetached ? NO_SESSION : session.id,
      version: entry.version,
    }
    const grant = new Grant(lease, pull, attemptsMax)
    // Pulls apply the tag filter, not scans: a watch outlives its consumer, whose successor may want other tags.
    const tags = pull.tags && new Set<string | undefined>(pull.tags)
    const isWanted = ({ tag }: Span): boolean => tags?.has(tag) ?? true
    if (this.#rescanned !== undefined) queue.unpark(this.#rescanned.from, this.#rescanned.result, isWanted, unsettledMax)
    this.#rescanned = undefined
    if (!queue.leaseRequeued(grant, end, except)) return grant
    if (properties !== undefined) this.#admitMessages(grant, isWanted, policy)
    else {
      const capacity = Math.min(this.#capacity(policy), grant.allowance(1))
      for (const range of this.#takeAhead({ ...pull, count: grant.wanted }, capacity)) queue.leaseNew(range, grant)
    }
    this.#skipGap()
    return grant
  }

  #admitMessages(grant: Grant, isWanted: (span: Span) => boolean, policy: LeasePolicy): void {
    const { queue } = this
    const { keys } = queue
    for (let span = this.#ahead.at(0); span !== undefined; span = this.#ahead.at(0)) {
      const { key } = span
      if (key !== undefined && keys.parked.has(key)) queue.parkMessage(span, key)
      else if (isWanted(span)) {
        if (grant.capacity(1, span.bytes) <= 0 || this.#capacity(policy) <= 0) return
        if (key === undefined || keys.hasRoom(key, policy.unsettledMax)) queue.admitMessage(span, grant)
        else {
          queue.parkMessage(span, key)
          this.#notify('parked', { offset: keys.firstOf(key) })
        }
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
