// SPDX-License-Identifier: Apache-2.0
// The leader's check for records whose topics a split has moved to another stripe. Writers learn new routes at different times, so only
// this check keeps a topic from being written to two logs at once (D-2121).
import type { AppendOutcome } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { ChildRoute, SplitTable } from '../state/split-table.ts'
import { topicHash } from '../topic/topic-hash.ts'

/** Recognised by identity. To all stages but the one that reroutes it means 'busy', so they reject the following batches with it. */
export const MOVED: AppendOutcome = Object.freeze({ kind: 'rejected', reason: 'busy' })

export class MovedTopics {
  /** The routes that were split off before this log was created. */
  splitEarlier: readonly ChildRoute[] = []
  /** The hash of this log's stripe set. */
  hashOf = topicHash
  readonly #table: Pick<SplitTable, 'seals'>
  /** The seals proposed in this term. */
  #proposed: readonly ChildRoute[] = []
  #isRejecting = false

  constructor(table: Pick<SplitTable, 'seals'>) {
    this.#table = table
  }

  /** Call before proposing a seal. */
  beginSeal(route: ChildRoute): void {
    if (this.#proposed.every(({ child }) => child !== route.child)) this.#proposed = [...this.#proposed, route]
  }

  /** Earlier proposals are now in the table or lost. */
  startTerm(): void {
    this.#proposed = []
  }

  /** Whether no leader can store the batch any more. */
  hasMoved(batch: RecordBatch): boolean {
    return this.#concerns(batch, this.#table.seals) || this.#concerns(batch, this.splitEarlier)
  }

  /** Whether the batch would follow a proposed seal of one of its topics. */
  isMoving(batch: RecordBatch): boolean {
    return this.#concerns(batch, this.#proposed)
  }

  /** For batches without numbers. A rejection includes the batches that follow before the writer learns of it, or they would overtake. */
  rejectsUnnumbered(batch: RecordBatch): boolean {
    if (this.#isRejecting) return true
    if (!this.hasMoved(batch) && !this.isMoving(batch)) return false
    this.#isRejecting = true
    queueMicrotask(() => {
      this.#isRejecting = false
    })
    return true
  }

  #concerns({ topics }: RecordBatch, routes: readonly ChildRoute[]): boolean {
    if (routes.length === 0) return false
    for (const topic of topics) {
      const hash = this.hashOf(topic)
      for (const { child, modulus } of routes) if (hash % modulus === child) return true
    }
    return false
  }
}
