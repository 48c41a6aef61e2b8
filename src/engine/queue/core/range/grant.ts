// SPDX-License-Identifier: Apache-2.0
// The leases that one pull receives.
//
// A consumer that crashes, hangs or releases a whole response fails every record in it, whichever one is to blame. Grants therefore
// narrow as attempts grow, and a last attempt is granted alone, so that only a bad record reaches the delivery limit (D-1640).
import type { LeasedRange, Pull } from '#contract/client/range-queue-client'
import type { ChangeOf } from '../../../log/state/queue-changes.ts'

export type Row = ChangeOf<'range' | 'rangeMessage'>
export type Lease = NonNullable<Row['lease']>

/** Each of the attempts before the last may have this many times the records of the next one. */
const NARROWING_FACTOR = 8

export class Grant {
  readonly ranges: LeasedRange[] = []
  readonly #lease: Lease
  readonly #pull: Pull
  readonly #attemptsMax: number
  #count = 0
  #bytes = 0
  /** The most positions that the attempts granted so far allow. */
  #width = Number.POSITIVE_INFINITY

  constructor(lease: Lease, pull: Pull, attemptsMax: number) {
    this.#lease = lease
    this.#pull = pull
    this.#attemptsMax = attemptsMax
  }

  /** The positions that the pull still asks for. */
  get wanted(): number {
    return this.#pull.count - this.#count
  }

  /** How many more positions may be leased for their `attempt`, whatever the pull asks for. */
  allowance(attempt: number): number {
    return Math.min(this.#width, this.#widthAt(attempt)) - this.#count
  }

  /** How many positions of a range of this size fit. The first range may exceed the size limit. */
  capacity(attempt: number, bytes: number): number {
    const isTooLarge = this.#count > 0 && this.#bytes + bytes > this.#pull.bytesMax
    return isTooLarge ? 0 : Math.min(this.wanted, this.allowance(attempt))
  }

  /** Returns the range as leased. */
  add(range: Row): Row {
    const { from, to } = range
    const attempt = range.attempt + 1
    this.ranges.push({ from, to, attempt })
    this.#count += to - from
    this.#bytes += bytesOf(range)
    this.#width = Math.min(this.#width, this.#widthAt(attempt))
    return { ...range, attempt, lease: this.#lease }
  }

  /** Halving from the third attempt on frees the neighbours of a bad record early, even if the limit is high. */
  #widthAt(attempt: number): number {
    const attemptsLeft = this.#attemptsMax - attempt
    if (attemptsLeft <= 0) return 1
    if (attempt === 1) return Number.POSITIVE_INFINITY
    const halved = attempt === 2 ? Number.POSITIVE_INFINITY : Math.ceil(this.#pull.count / 2 ** (attempt - 2))
    return Math.max(1, Math.min(halved, NARROWING_FACTOR ** attemptsLeft))
  }
}

/** 0 if unknown. */
export const bytesOf = (range: Row): number => (range.kind === 'rangeMessage' ? range.bytes : 0)
