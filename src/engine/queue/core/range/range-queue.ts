// SPDX-License-Identifier: Apache-2.0
// The delivery state of one range queue, as the leader has it: the committed state plus the open entry. Positions from `next` on are
// the backlog. Before it, a position is settled unless a leased or requeued range covers it.
//
// Only the first unsettled message of an ordering key can be leased. Later ones leave the backlog as requeued ranges with attempt 0, so
// that they do not hold up other keys (D-1521).
import { partitionPoint } from '#base/collection/binary-search'
import type { Position } from '#contract/client/engine-client'
import type { LeasedRange, Range, RangeSettlement, Receipt } from '#contract/client/range-queue-client'
import { type Change, type ChangeOf, NO_SESSION } from '../../../log/state/queue-changes.ts'
import type { StoredRangeQueue } from '../../../log/state/queue-table.ts'
import type { EntryBuilder } from '../entry-builder.ts'
import type { Span } from './record-source.ts'

type Row = ChangeOf<'range' | 'rangeMessage'>
export type Lease = NonNullable<Row['lease']>

export interface Grant {
  readonly lease: Lease
  readonly ranges: LeasedRange[]
  /** What is left of the pull's limits. */
  count: number
  bytes: number
}

/** The first range may exceed the size limit. */
export const hasCapacity = (grant: Grant, bytes: number): boolean => grant.count > 0 && (grant.ranges.length === 0 || bytes <= grant.bytes)

export class RangeQueue {
  next: Position
  /** Numbers of positions. */
  unsettled = 0
  #requeued = 0
  #discarded = 0
  /** The requeued messages that follow another of their key. */
  #blocked = 0
  /** As last saved. */
  row: ChangeOf<'rangeQueue'>
  readonly #entry: EntryBuilder
  /** Ascending and disjoint. */
  readonly #ranges: Row[]
  /** The ascending unsettled positions of each ordering key. */
  readonly #byKey = new Map<number, Position[]>()
  /** By first position; undefined for a removed range. */
  readonly #dirty = new Map<Position, Row | undefined>()

  /** After a disaster recovery, the stored state can refer to positions beyond the log's `end`, which new records will take. */
  constructor({ row, ranges }: StoredRangeQueue, end: Position, entry: EntryBuilder) {
    this.row = row
    this.next = Math.min(row.next, Math.max(row.start, end))
    this.#entry = entry
    this.#ranges = [...ranges.values()].sort((a, b) => a.from - b.from)
    for (const range of this.#ranges) {
      this.#count(range, 1)
      this.#addToKey(range)
    }
    this.#update({ from: this.next, to: row.next }, () => undefined)
  }

  /** The number of requeued positions that can be leased. */
  get ready(): number {
    return this.#requeued - this.#blocked
  }

  leaseRequeued(grant: Grant): void {
    for (let at = 0; this.ready > 0; at++) {
      const range = this.#ranges[at] as Row
      if (range.lease !== undefined || (this.#positionsOfKey(range)?.[0] ?? range.from) < range.from) continue
      if (!hasCapacity(grant, bytesOf(range))) return
      this.#update({ from: range.from, to: Math.min(range.to, range.from + grant.count) }, (part) => leaseTo(grant, part))
    }
  }

  /** Leases the head of the backlog. The positions from `next` to `from` have no record to deliver. */
  leaseNew({ from, to }: Range, grant: Grant): void {
    this.#append(leaseTo(grant, { kind: 'range', uid: this.row.uid, from, to, attempt: 0, lease: undefined }))
  }

  /** Like `leaseNew`, but sets the message aside if an earlier one of its key is unsettled. */
  admitMessage({ from, to, bytes, key }: Span, grant: Grant): void {
    const range: Row = { kind: 'rangeMessage', uid: this.row.uid, from, to, attempt: 0, lease: undefined, bytes, key }
    this.#append(this.#positionsOfKey(range) === undefined ? leaseTo(grant, range) : range)
  }

  /** Returns whether the message is settled now. */
  accept(receipt: Receipt): boolean {
    const { position } = receipt
    return this.#updateLease(receipt, () => undefined) || (position < this.next && this.#rangeAt(position) === undefined)
  }

  defer(receipt: Receipt, untilMs: number): boolean {
    return this.#updateLease(receipt, (range, lease) => ({ ...range, lease: { ...lease, untilMs, session: NO_SESSION } }))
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
  }

  /** The number of positions that have used up their attempts since the last call. */
  takeDiscarded(): number {
    const count = this.#discarded
    this.#discarded = 0
    return count
  }

  /** Undefined if the range has used up its attempts. */
  #requeue(range: Row, action: 'release' | 'revoke'): Row | undefined {
    if (action === 'revoke') return { ...range, attempt: range.attempt - 1, lease: undefined }
    if (range.attempt < (range.lease?.attemptsMax ?? 0)) return { ...range, lease: undefined }
    this.#discarded += range.to - range.from
    return undefined
  }

  #append(range: Row): void {
    this.#ranges.push(range)
    this.#record(range, 1)
    this.#addToKey(range)
    this.next = range.to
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
      if (changed === undefined) this.#removeFromKey(range)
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

  #positionsOfKey(range: Row): Position[] | undefined {
    return isKeyed(range) ? this.#byKey.get(range.key) : undefined
  }

  #addToKey(range: Row): void {
    const positions = this.#positionsOfKey(range)
    if (positions !== undefined) {
      positions.push(range.from)
      this.#blocked++
    } else if (isKeyed(range)) this.#byKey.set(range.key, [range.from])
  }

  #removeFromKey(range: Row): void {
    const positions = this.#positionsOfKey(range)
    if (positions !== undefined && positions.length > 1) {
      positions.splice(positions.indexOf(range.from), 1)
      this.#blocked--
    } else if (isKeyed(range)) this.#byKey.delete(range.key)
  }
}

const isKeyed = (range: Row): range is Row & { readonly key: number } => range.kind === 'rangeMessage' && range.key !== undefined

/** 0 if unknown. */
const bytesOf = (range: Row): number => (range.kind === 'rangeMessage' ? range.bytes : 0)

/** Adds the range to the grant, and returns it as leased. */
function leaseTo(grant: Grant, range: Row): Row {
  const { from, to } = range
  const attempt = range.attempt + 1
  grant.ranges.push({ from, to, attempt })
  grant.count -= to - from
  grant.bytes -= bytesOf(range)
  return { ...range, attempt, lease: grant.lease }
}
