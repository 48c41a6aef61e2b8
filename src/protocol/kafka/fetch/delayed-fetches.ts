// SPDX-License-Identifier: Apache-2.0
// Delayed fetches, indexed by the logs they wait on.
import type { EngineClient, LogId } from '#contract/client/engine-client'
import type { PartitionClient } from '#contract/client/partition-client'
import type { KafkaTopic } from '../topic/topic.ts'

/** A log, or for a partition that has none yet, the id of its topic. */
export type AwaitedLog = LogId | string

/** Placeholder for view stripes that are created lazily. */
const LATE_STRIPE = 'stripe'

export const awaitedLogOf = (topic: KafkaTopic, log: LogId | undefined): AwaitedLog =>
  log ?? (topic.filter === undefined ? topic.id : LATE_STRIPE)

export class DelayedFetches {
  readonly #partitions: Pick<PartitionClient, 'watch' | 'expectGrowth'>
  readonly #store: Pick<EngineClient, 'describe'>
  readonly #waiters = new Map<AwaitedLog, Set<() => void>>()
  #isWatching = false

  constructor(partitions: Pick<PartitionClient, 'watch' | 'expectGrowth'>, store: Pick<EngineClient, 'describe'>) {
    this.#partitions = partitions
    this.#store = store
  }

  /** `wake` is called whenever one of the logs may have grown, until the returned function is called. */
  add(logs: readonly AwaitedLog[], wake: () => void): () => void {
    // Subscribe lazily, so that nodes without Kafka consumers pay nothing.
    if (!this.#isWatching) this.#partitions.watch((log) => this.#onAppend(log))
    this.#isWatching = true
    for (const log of logs) {
      this.#waiters.set(log, (this.#waiters.get(log) ?? new Set<() => void>()).add(wake))
      if (typeof log === 'number') this.#partitions.expectGrowth(log)
    }
    return () => {
      for (const log of logs) {
        const waiters = this.#waiters.get(log)
        if (waiters?.delete(wake) === true && waiters.size === 0) this.#waiters.delete(log)
      }
    }
  }

  wakeAll(): void {
    for (const log of this.#waiters.keys()) this.#wake(log)
  }

  #onAppend(log: LogId): void {
    if (this.#waiters.size === 0) return
    this.#wake(log)
    const description = this.#store.describe(log)
    if (description?.partition !== undefined) this.#wake(description.partition.topicId)
    else if (description?.set !== undefined) this.#wake(LATE_STRIPE)
  }

  #wake(log: AwaitedLog): void {
    const waiters = this.#waiters.get(log)
    if (waiters !== undefined) for (const wake of waiters) wake()
  }
}
