// SPDX-License-Identifier: Apache-2.0
// Topics with one ordering key share a stored log and a memory log, and either of the two may deliver first. This remembers what each
// publisher has sent to such topics, so that its next message can follow through the stored log. The state is per publisher, so a client
// that sends only QoS 0 stays in memory whatever others do (D-2834).
import type { LogId } from '#contract/client/engine-client'
import type { LagTracker } from './lag-tracker.ts'

/** Size of each of a log's two generations of publishers. */
const PUBLISHERS_MAX = 50_000

interface StoredLane {
  readonly log: LogId
  /** Number of the open batch. */
  readonly batch: number
  /** Batches up to this number were delivered or have failed. */
  readonly settled: number
  /** Batches up to this number were built before the last split or handover. */
  readonly reroutedAt: number
}

/** The number of each publisher's last batch in one log. */
interface LastBatches {
  readonly lane: StoredLane
  readonly recent: Map<number, number>
  readonly older: ReadonlyMap<number, number> | undefined
}

export class KeyOrder {
  readonly #lagTracker: LagTracker
  readonly #logs = new Map<StoredLane, LastBatches>()

  constructor(lagTracker: LagTracker) {
    this.#lagTracker = lagTracker
  }

  /** Whether a message that passes through memory could overtake a stored one of its publisher. */
  mayOvertake(publisher: number): boolean {
    for (const { lane, recent, older } of this.#logs.values()) {
      const batch = recent.get(publisher) ?? older?.get(publisher)
      if (batch !== undefined && (batch > lane.settled || this.#lagTracker.mayBeOvertaken(lane.log, batch <= lane.reroutedAt))) return true
    }
    return false
  }

  /** Notes a message in the lane's open batch. Returns true if it may be the publisher's first in that log. */
  noteStored(publisher: number, lane: StoredLane): boolean {
    let batches = this.#logs.get(lane)
    if (batches === undefined || batches.recent.size >= PUBLISHERS_MAX) {
      batches = { lane, recent: new Map(), older: batches?.recent }
      this.#logs.set(lane, batches)
    }
    const { size } = batches.recent
    return batches.recent.set(publisher, lane.batch).size > size
  }
}
