// SPDX-License-Identifier: Apache-2.0
// Tracks producer batches that were refused and will be retried. An unknown producer may start at any sequence, so a batch pipelined
// behind a refused one would be stored first, and the retry would then be rejected. The caller cannot prevent this, because it learns
// of the refusal too late (D-805).
import type { Clock } from '#base/port/clock'
import { type PackedFields, SEQUENCE_MAX, sequenceAfter } from '#contract/record/packed-record'

/** After this long, assume that the producer abandoned the batch or sent it through another node. */
export const MISSING_MS_MAX = 5_000
const PRODUCERS_MAX = 1024

interface Missing {
  readonly fields: PackedFields
  readonly untilMs: number
}

export class MissingBatches {
  readonly #clock: Clock
  /** The earliest missing batch of each producer. */
  readonly #missing = new Map<number, Missing>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  record(fields: PackedFields): void {
    if (this.overtakes(fields)) return
    if (this.#missing.size === PRODUCERS_MAX) this.#missing.delete(this.#missing.keys().next().value as number)
    this.#missing.set(fields.producer, { fields, untilMs: this.#clock.monotonic() + MISSING_MS_MAX })
  }

  /** Whether an earlier batch of the producer is still missing. If not, the producer's entry is cleared. */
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
