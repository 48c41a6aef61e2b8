// SPDX-License-Identifier: Apache-2.0
// Batches of producers that did not get into a log and are going to come again. A log lets a producer that it does not know begin at any sequence, so the batch that was on its way
// behind such a one would be stored first, and the missing one never. Whoever appends can hold back only what comes after it has heard of the refusal (D-805).
import type { Clock } from '#base/port/clock'
import { type PackedFields, SEQUENCE_MAX, sequenceAfter } from '#contract/record/packed-record'

/** A batch that has not come again after so long was given up by its producer, or took another way. */
export const MISSING_MS_MAX = 5_000
const PRODUCERS_MAX = 1024

interface Missing {
  readonly fields: PackedFields
  readonly untilMs: number
}

export class MissingBatches {
  readonly #clock: Clock
  /** The first one that is missing of each producer. */
  readonly #missing = new Map<number, Missing>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  note(fields: PackedFields): void {
    if (this.overtakes(fields)) return
    if (this.#missing.size === PRODUCERS_MAX) this.#missing.delete(this.#missing.keys().next().value as number)
    this.#missing.set(fields.producer, { fields, untilMs: this.#clock.monotonic() + MISSING_MS_MAX })
  }

  /** Whether an earlier batch of the producer is missing. When it is not, nothing of the producer counts as missing any more. */
  overtakes({ producer, producerEpoch, firstSequence }: PackedFields): boolean {
    const missing = this.#missing.get(producer)
    if (missing === undefined) return false
    const distance = sequenceAfter(firstSequence, -missing.fields.firstSequence)
    const isLater = producerEpoch === missing.fields.producerEpoch && distance > 0 && distance < SEQUENCE_MAX / 2
    if (isLater && this.#clock.monotonic() < missing.untilMs) return true
    this.#missing.delete(producer)
    return false
  }
}
