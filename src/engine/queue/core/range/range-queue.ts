// SPDX-License-Identifier: Apache-2.0
// The delivery state of one range queue, as the leader has it: the committed state plus the open entry. Positions from `next` on are
// the backlog. Before it, a position is settled unless a leased or requeued range covers it, or its ordering key is parked there.
//
// A message that waits for an earlier one of its ordering key is a requeued range with attempt 0.
import { partitionPoint } from '#base/collection/binary-search'
import type { Position } from '#contract/client/engine-client'
import type { Range, RangeSettlement, Receipt } from '#contract/client/range-queue-client'
import { type Change, type ChangeOf, NO_SESSION } from '../../../log/state/queue-changes.ts'
import type { StoredRangeQueue } from '../../../log/state/queue-table.ts'
import type { EntryBuilder } from '../entry-builder.ts'
import { bytesOf, type Grant, type Lease, type Row } from './grant.ts'
import { OrderingKeys, type Parking } from './ordering-keys.ts'
import type { ScanResult, Span } from './record-source.ts'

/** The `attemptsMax` of a lease that does not count as an attempt. */
const SUSPENDED = 0

export class RangeQueue {
  next: Position
  /** The number of positions in ranges. */
  unsettled = 0
  /** As last saved. */
  row: ChangeOf<'rangeQueue'>
  readonly keys = new OrderingKeys()
  #requeued = 0
  #discarded: Range[] = []
  readonly #entry: EntryBuilder
  /** Ascending and disjoint. */
  readonly #ranges: Row[]
  /** By first position; undefined for a removed range. */
  readonly #dirty = new Map<Position, Row | undefined>()

  /** After a disaster recovery, the stored state can refer to positions beyond the log's `end`, which new records will take. */
  constructor({ row, ranges, parkings }: StoredRangeQueue, end: Position, entry: EntryBuilder) {
    this.row = row
    this.next = Math.min(row.next, Math.max(row.start, end))
    this.#entry = entry
    this.#ranges = [...ranges.values()].sort((a, b) => a.from - b.from)
    for (const range of this.#ranges) {
      this.#count(range, 1)
      if (isKeyed(range)) this.keys.add(range.key, range.from)
    }
    for (const parking of parkings.values())
      if (parking.to <= this.next) this.keys.restore(parking)
      else this.#park({ ...parking, to: this.next })
    this.#update({ from: this.next, to: row.next }, () => undefined)
  }

  /** The number of requeued positions that can be leased. */
  get ready(): number {
    return this.#requeued - this.keys.waiting
  }

  /** Like `ready`, without the ranges that start at these positions. */
  readyExcept(except: ReadonlySet<Position> | undefined): number {
    let { ready } = this
    if (except !== undefined)
      for (const range of this.#ranges) if (except.has(range.from) && this.#isReady(range)) ready -= range.to - range.from
    return ready
  }

  /** `end` can be before requeued positions if they were first leased with a weaker isolation. */
  hasReadyBefore(end: Position): boolean {
    return this.ready > 0 && (this.next <= end || this.#ranges.some((range) => range.from < end && this.#isReady(range)))
  }

  /** Returns false if the grant is full. */
  leaseRequeued(grant: Grant, end: Position, except: ReadonlySet<Position> | undefined): boolean {
    for (let at = 0; this.ready > 0; at++) {
      const range = this.#ranges[at]
      if (range === undefined || range.from >= end) break
      if (!this.#isReady(range) || except?.has(range.from) === true) continue
      const capacity = grant.capacity(range.attempt + 1, bytesOf(range))
      if (capacity <= 0) return false
      this.#update({ from: range.from, to: Math.min(range.to, range.from + capacity, end) }, (part) => grant.add(part))
    }
    return true
  }

  /** Leases the head of the backlog. The positions from `next` to `from` have no record to deliver. */
  leaseNew({ from, to }: Range, grant: Grant): void {
    this.#insert(grant.add({ kind: 'range', uid: this.row.uid, from, to, attempt: 0, lease: undefined }))
    this.next = to
  }

  /** Like `leaseNew`, but the message waits if an earlier one of its key is unsettled. */
  admitMessage(span: Span, grant: Grant): void {
    const range = this.#rowOf(span)
    this.#insert(this.keys.firstOf(span.key) === undefined ? grant.add(range) : range)
    this.next = span.to
  }

  /** Moves the backlog past its first message, which stays in the log. */
  parkMessage({ from, to }: Span, key: number): void {
    const parking = this.keys.parked.get(key) ?? { kind: 'rangeParking', uid: this.row.uid, key, from, to, count: 0 }
    this.#park({ ...parking, to, count: parking.count + 1 })
    this.next = to
  }

  /** Turns the parked messages that a scan from `from` has found into rows, as far as their keys have room. Settles unwanted ones. */
  unpark(from: Position, { spans, next }: ScanResult, isWanted: (span: Span) => boolean, waitingMax: number): void {
    const covered = new Map<number | undefined, Parking>()
    for (const parking of this.keys.parked.values()) if (from <= parking.from && parking.from < next) covered.set(parking.key, parking)
    for (const span of spans) {
      const parking = covered.get(span.key)
      if (parking === undefined || span.from < parking.from || span.from >= parking.to) continue
      if (this.keys.hasRoom(parking.key, waitingMax)) {
        if (isWanted(span)) this.#insert(this.#rowOf(span))
        covered.set(span.key, { ...parking, count: Math.max(0, parking.count - 1) })
      } else {
        this.#park({ ...parking, from: span.from })
        covered.delete(span.key)
      }
    }
    for (const parking of covered.values()) this.#park({ ...parking, from: next })
  }

  /** Returns whether the message is settled now. */
  accept(receipt: Receipt): boolean {
    const { position } = receipt
    return this.#updateLease(receipt, () => undefined) || (position < this.next && this.#rangeAt(position) === undefined)
  }

  /** Only for a queue of single messages, which never discards one. */
  defer(receipt: Receipt, untilMs: number, isSuspended: boolean): boolean {
    const attemptsMax = isSuspended ? SUSPENDED : Number.MAX_SAFE_INTEGER
    return this.#updateLease(receipt, (range, lease) => ({ ...range, lease: { ...lease, untilMs, attemptsMax, session: NO_SESSION } }))
  }

  revoke(receipt: Receipt): void {
    this.#updateLease(receipt, (range) => this.#requeue(range, 'revoke'))
  }

  /** Returns false, and changes nothing, unless the owner holds the positions. */
  settle(owner: string, settlements: readonly RangeSettlement[], renewedUntilMs: number): boolean {
    if (!settlements.every((one) => one.action === 'skip' || one.action === 'revoke' || this.#holds(owner, one))) return false
    for (const settlement of settlements)
      this.#update(settlement, (range) => {
        const { action } = settlement
        if (range.lease?.owner !== owner) return range
        if (action === 'renew') return { ...range, lease: { ...range.lease, untilMs: renewedUntilMs } }
        return action === 'release' || action === 'revoke' ? this.#requeue(range, action) : undefined
      })
    return true
  }

  endLeases(action: 'release' | 'revoke', matches: (lease: Lease) => boolean): void {
    for (const range of this.#ranges.filter(({ lease }) => lease !== undefined && matches(lease)))
      this.#update(range, () => this.#requeue(range, action))
  }

  save(changes: Change[]): void {
    if (this.next !== this.row.next) {
      this.row = { ...this.row, next: this.next }
      changes.push(this.row)
    }
    for (const [from, range] of this.#dirty) changes.push(range ?? { kind: 'rangeSettled', uid: this.row.uid, from })
    this.#dirty.clear()
    this.keys.save(changes)
  }

  /** The positions that have used up their attempts since the last call. */
  takeDiscarded(): readonly Range[] {
    const ranges = this.#discarded
    if (ranges.length > 0) this.#discarded = []
    return ranges
  }

  /** Undefined if the range has used up its attempts. */
  #requeue(range: Row, action: 'release' | 'revoke'): Row | undefined {
    if (action === 'revoke' || range.lease?.attemptsMax === SUSPENDED) return { ...range, attempt: range.attempt - 1, lease: undefined }
    if (range.attempt < (range.lease?.attemptsMax ?? 0)) return { ...range, lease: undefined }
    this.#discarded.push(range)
    return undefined
  }

  #isReady(range: Row): boolean {
    return range.lease === undefined && (!isKeyed(range) || this.keys.firstOf(range.key) === range.from)
  }

  #rowOf({ from, to, bytes, key }: Span): Row {
    return { kind: 'rangeMessage', uid: this.row.uid, from, to, attempt: 0, lease: undefined, bytes, key }
  }

  #insert(range: Row): void {
    if (range.from >= this.next) this.#ranges.push(range)
    else this.#ranges.splice(this.#indexAt(range.from), 0, range)
    this.#record(range, 1)
    if (isKeyed(range)) this.keys.add(range.key, range.from)
  }

  #park(parking: Parking): void {
    this.keys.park(parking)
    this.#entry.markDirty(this)
  }

  /** Returns false if the receipt's lease has ended. */
  #updateLease({ owner, position, attempt }: Receipt, change: (part: Row, lease: Lease) => Row | undefined): boolean {
    const range = this.#rangeAt(position)
    const lease = range?.attempt === attempt ? range.lease : undefined
    if (lease?.owner !== owner) return false
    this.#update({ from: position, to: position + 1 }, (part) => change(part, lease))
    return true
  }

  #rangeAt(position: Position): Row | undefined {
    const range = this.#ranges[this.#indexAt(position)]
    return range !== undefined && range.from <= position ? range : undefined
  }

  #holds(owner: string, { from, to }: Range): boolean {
    let position = Math.max(from, this.#ranges[0]?.from ?? this.next)
    for (let at = this.#indexAt(position); position < to; at++) {
      const range = this.#ranges[at]
      if (range === undefined || range.from > position || range.lease?.owner !== owner) return false
      position = range.to
    }
    return true
  }

  /** The index of the first range that ends after the position. */
  #indexAt(position: Position): number {
    return partitionPoint(0, this.#ranges.length, (at) => (this.#ranges[at] as Row).to <= position)
  }

  /** Maps the parts of the ranges that lie in [from, to), splitting ranges at both ends. Undefined settles a part. */
  #update({ from, to }: Range, change: (part: Row) => Row | undefined): void {
    for (let at = this.#indexAt(from); (this.#ranges[at]?.from ?? to) < to; ) {
      const range = this.#ranges[at] as Row
      const changed = change({ ...range, from: Math.max(from, range.from), to: Math.min(to, range.to) })
      const parts = [{ ...range, to: from }, ...(changed ? [changed] : []), { ...range, from: to }].filter((part) => part.from < part.to)
      this.#record(range, -1)
      if (changed === undefined && isKeyed(range)) this.keys.remove(range.key, range.from)
      for (const part of parts) this.#record(part, 1)
      this.#ranges.splice(at, 1, ...parts)
      at += parts.length
    }
  }

  /** Accounts for an added or a removed range. */
  #record(range: Row, sign: 1 | -1): void {
    this.#count(range, sign)
    this.#dirty.set(range.from, sign === 1 ? range : undefined)
    this.#entry.markDirty(this)
  }

  #count({ from, to, lease }: Row, sign: 1 | -1): void {
    this.unsettled += sign * (to - from)
    if (lease === undefined) this.#requeued += sign * (to - from)
  }
}

const isKeyed = (range: Row): range is Row & { readonly key: number } => range.kind === 'rangeMessage' && range.key !== undefined
