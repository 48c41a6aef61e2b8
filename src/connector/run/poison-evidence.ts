// SPDX-License-Identifier: Apache-2.0
// Tells a poison record from an outage when the target's error does not say which it is (D-980).
//
// A record gets a strike when it fails alone, a write begun after that failure succeeds, and the record fails again. During an outage nothing succeeds,
// so nothing gets a strike. A record that succeeds after failing shows that the target is flaky, and far more strikes are required for a while.
import type { Clock } from '#base/port/clock'
import type { StoredRecord } from './stored-record.ts'

const STRIKES = 5
const STRIKES_WHILE_FLAKY = 30
/** With no further record to compare with, one strike suffices after this many more failures. */
const CONFIRMATIONS = 2
/** How long flakiness and the error of a poison record are remembered. */
const MEMORY_MS = 300_000

interface Suspect {
  strikes: number
  failuresSinceStrike: number
  /** The newest write at the time of the last failure that counts. */
  failedAtWrite: number
}

export class PoisonEvidence {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #suspects = new Map<StoredRecord, Suspect>()
  #writes = 0
  #newestSuccess = 0
  #flakyUntilMs = Number.NEGATIVE_INFINITY
  #lastPoison: { readonly signature: string; readonly untilMs: number } | undefined

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** Returns the write's sequence number. */
  beginWrite(): number {
    return ++this.#writes
  }

  succeeded(write: number, records: readonly StoredRecord[]): void {
    this.#newestSuccess = Math.max(this.#newestSuccess, write)
    if (this.#suspects.size === 0) return
    for (const record of records) if (this.#suspects.delete(record)) this.#flakyUntilMs = this.#clock.monotonic() + MEMORY_MS
  }

  /** The record failed alone. A failure during the grace period cannot lead to a strike. Returns whether the record got one. */
  failed(record: StoredRecord, isInGrace = false): boolean {
    const suspect = this.#suspects.get(record) ?? { strikes: 0, failuresSinceStrike: 0, failedAtWrite: Number.POSITIVE_INFINITY }
    this.#suspects.set(record, suspect)
    const isStrike = this.#newestSuccess > suspect.failedAtWrite
    if (isStrike) suspect.strikes++
    suspect.failuresSinceStrike = isStrike ? 0 : suspect.failuresSinceStrike + 1
    suspect.failedAtWrite = isInGrace ? Number.POSITIVE_INFINITY : this.#writes
    return isStrike
  }

  /** `isExhausted`: no later record is left to compare with. */
  isPoison(record: StoredRecord, isExhausted: boolean): boolean {
    const { strikes = 0, failuresSinceStrike = 0 } = this.#suspects.get(record) ?? {}
    if (this.#isFlaky) return strikes >= STRIKES_WHILE_FLAKY
    return strikes >= STRIKES || (isExhausted && strikes > 0 && failuresSinceStrike === CONFIRMATIONS)
  }

  rememberPoison(reason: string): void {
    this.#lastPoison = { signature: signatureOf(reason), untilMs: this.#clock.monotonic() + MEMORY_MS }
  }

  /** Whether a recent poison record failed with a similar error. */
  isFamiliar(reason: string): boolean {
    return this.#lastPoison?.signature === signatureOf(reason) && this.#clock.monotonic() < this.#lastPoison.untilMs
  }

  forget(record: StoredRecord): void {
    this.#suspects.delete(record)
  }

  get #isFlaky(): boolean {
    return this.#clock.monotonic() < this.#flakyUntilMs
  }
}

/** The beginning of an error text, without the numbers and quoted values that differ between records. */
const signatureOf = (reason: string): string =>
  reason
    .slice(0, 500)
    .replace(/"[^"]*"|'[^']*'|[\d.-]+/g, '')
    .slice(0, 40)
