// SPDX-License-Identifier: Apache-2.0
// Keeps the batches of an idempotent producer from overtaking one that was not stored. A log notices such a gap only when it knows the producer: it would store the
// second batch of a new one, and refuse the first when that comes again (D-831).
import { BoundedMap } from '#base/collection/bounded-map'
import { NO_PRODUCER, type PackedFields } from '#contract/record/packed-record'

export type ProducerSequence = Pick<PackedFields, 'producer' | 'producerEpoch' | 'firstSequence'>

/**
 * A producer has at most five requests in flight, so four can follow a rejected batch. The guard then lifts, since the retry may have
 * gone to another node.
 */
const FOLLOWERS_MAX = 4
const GAPS_MAX = 10_000

interface Gap {
  readonly missing: ProducerSequence
  followersLeft: number
}

/** One instance per connection. */
export class SequenceGuard {
  /** By partition and producer. */
  readonly #gaps = new Map<string, Gap>()
  /** The last batch rejected with a retriable error, by partition and producer. */
  readonly #lastRefused = new BoundedMap<string, ProducerSequence>(GAPS_MAX)

  /** Records a batch that may not have been stored. Returns false if the table is full. */
  noteMissing(topic: string, partition: number, batch: ProducerSequence): boolean {
    if (batch.producer === NO_PRODUCER) return true
    const key = keyOf(topic, partition, batch)
    this.#lastRefused.set(key, batch)
    if (this.#gaps.has(key)) return true
    if (this.#gaps.size >= GAPS_MAX) return false
    this.#gaps.set(key, { missing: batch, followersLeft: FOLLOWERS_MAX })
    return true
  }

  /**
   * False for a batch that has to be refused, because an earlier one is missing. The new home of a memory partition does not know what the
   * producer has stored elsewhere, so with `isInMemory` the guard lifts only when the producer repeats a refused batch.
   */
  admits(topic: string, partition: number, batch: ProducerSequence, isInMemory: boolean): boolean {
    if (this.#gaps.size === 0) return true
    const key = keyOf(topic, partition, batch)
    const gap = this.#gaps.get(key)
    if (gap === undefined) return true
    if (follows(batch, gap.missing) && (isInMemory ? this.followsRefusal(topic, partition, batch) : gap.followersLeft-- > 0)) return false
    this.#gaps.delete(key)
    return true
  }

  /** Whether a gap before this batch may be one that the producer is about to fill. False when the batch comes again, and nothing before it was refused since. */
  followsRefusal(topic: string, partition: number, batch: ProducerSequence): boolean {
    const refused = this.#lastRefused.get(keyOf(topic, partition, batch))
    return refused !== undefined && follows(batch, refused)
  }
}

const follows = (batch: ProducerSequence, earlier: ProducerSequence): boolean =>
  batch.producerEpoch === earlier.producerEpoch && batch.firstSequence > earlier.firstSequence

const keyOf = (topic: string, partition: number, { producer }: ProducerSequence): string => `${producer}/${partition}/${topic}`
