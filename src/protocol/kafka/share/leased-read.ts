// SPDX-License-Identifier: Apache-2.0
// Reads the batches that hold leased ranges. Batches are sent whole, and clients skip the records that they have not acquired.
import { partitionPoint } from '#base/collection/binary-search'
import type { Position } from '#contract/client/engine-client'
import type { LeasedRange, Range, RangeSettlement } from '#contract/client/range-queue-client'
import type { ResponseBudget } from '../fetch/partition-fetch.ts'
import type { Page } from '../fetch/partition-reader.ts'
import { attributesOf, BATCH_AT, BATCH_ATTRIBUTE, readInt64 } from '../record/kafka-batch.ts'
import type { ServedBatch } from '../record/view-batches.ts'

/** Reads start small, because a lease may be for one record. */
const READ_BYTES = { first: 32 * 1024, growth: 4, max: 1024 * 1024 } as const

/** A share consumer gets no list of aborted transactions, so their batches become gaps. */
export function withoutAborted(page: Page): Page {
  const { batches, aborted = [] } = page
  if (aborted.length === 0) return page
  const isAborted = ({ bytes, baseOffset }: ServedBatch): boolean => {
    if ((attributesOf(bytes) & BATCH_ATTRIBUTE.transactional) === 0) return false
    // A log's producer ids start at 1, and Kafka's at 0.
    const producer = readInt64(bytes, BATCH_AT.producer) + 1
    return aborted.some((one) => one.producer === producer && one.first <= baseOffset && baseOffset < one.last)
  }
  return { ...page, batches: batches.filter((batch) => !isAborted(batch)) }
}

export class LeasedRead {
  readonly batches: ServedBatch[] = []
  /** The leased offsets that `batches` cover. */
  readonly acquired: { readonly first: Position; last: Position; readonly deliveryCount: number }[] = []
  /** For the other leased offsets, whose records are gone, withheld, or do not fit in the response. */
  readonly settlements: RangeSettlement[] = []
  /** The leased messages that this member may not read. */
  readonly withheld: Range[] = []
  readonly #read: (from: Position, bytesMax: number) => Promise<Page>
  readonly #budget: ResponseBudget
  #page: Page = { batches: [], next: 0 }
  /** The first batch of the page that may still be needed. */
  #at = 0
  #readBytes: number = READ_BYTES.first
  #isStopped = false

  constructor(read: (from: Position, bytesMax: number) => Promise<Page>, budget: ResponseBudget) {
    this.#read = read
    this.#budget = budget
  }

  /** `ranges` ascend, and `first` is the start of the log. Rejects if a read fails. */
  async run(ranges: readonly LeasedRange[], first: Position): Promise<void> {
    for (const range of ranges) {
      let from = this.#settle(range.from, Math.min(range.to, first), 'skip')
      while (from < range.to && !this.#isStopped) {
        if (from < this.#page.next) from = this.#advance(from, range)
        else await this.#load(from)
      }
      this.#settle(from, range.to, 'revoke')
    }
  }

  async #load(from: Position): Promise<void> {
    this.#page = await this.#read(from, this.#readBytes)
    this.#at = 0
    this.#readBytes = Math.min(this.#readBytes * READ_BYTES.growth, READ_BYTES.max)
    this.#isStopped = this.#page.next <= from
  }

  /** Handles the gap or the batch at `from`, and returns the position after it. */
  #advance(from: Position, { to, attempt }: LeasedRange): Position {
    const { batches, next, withheld = [] } = this.#page
    const denied = withheld[partitionPoint(0, withheld.length, (at) => (withheld[at] as Position) < from)] ?? next
    if (denied === from) {
      this.withheld.push({ from, to: from + 1 })
      return this.#settle(from, from + 1, 'revoke')
    }
    while ((batches[this.#at]?.end ?? next) <= from) this.#at++
    const batch = batches[this.#at]
    if (batch === undefined || batch.baseOffset > from) return this.#settle(from, Math.min(to, denied, batch?.baseOffset ?? next), 'skip')
    if (batch !== this.batches.at(-1) && !this.#take(batch)) return from
    const last = Math.min(to, batch.end) - 1
    const previous = this.acquired.at(-1)
    if (previous?.last === from - 1 && previous.deliveryCount === attempt) previous.last = last
    else this.acquired.push({ first: from, last, deliveryCount: attempt })
    return last + 1
  }

  #take(batch: ServedBatch): boolean {
    const budget = this.#budget
    this.#isStopped = budget.takenBytes > 0 && budget.takenBytes + batch.bytes.length > budget.bytesMax
    if (this.#isStopped) return false
    budget.takenBytes += batch.bytes.length
    this.batches.push(batch)
    return true
  }

  /** Returns the position after the range, which may be empty. */
  #settle(from: Position, to: Position, action: 'skip' | 'revoke'): Position {
    if (from < to) this.settlements.push({ from, to, action })
    return Math.max(from, to)
  }
}
