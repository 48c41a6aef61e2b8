// SPDX-License-Identifier: Apache-2.0
// Retention for segment logs that share files. A file is deleted when no log needs it. Each log applies the age limit itself; above
// the size limit, every log that pins the oldest file drops its records there, however few they are.
import type { LogId } from '#contract/client/engine-client'
import type { Retention } from './retention.ts'

/** The files that segment logs share. */
export interface SegmentStore {
  /**
   * Reports disk usage and the logs that pin the oldest files, each with its last entry there. Covers enough files to free `bytes`, or
   * one file.
   */
  pressure(bytes?: number): SegmentPressure
  /**
   * Compacts each Raft log up to its first needed entry, and deletes the files that no log needs. Unless `isUrgent`, the entries that
   * the receiver of a snapshot lacks count as needed.
   */
  reclaim(isUrgent?: boolean): Promise<void>
  /** Rolls over to a new file, so that the current one can be deleted. */
  beginFile?(): Promise<void>
  /** Set for a partition, whose store is empty until it has left the write-ahead log. */
  readonly wal?: WalResidence
}

/** A log's stay in the write-ahead log. */
export interface WalResidence {
  /** The size of the files that the log gets when it leaves. */
  readonly fileBytes: number
  /** Moves the log to files of its own, unless it has them. Never rejects. */
  leave(): Promise<void>
  /** Deletes the write-ahead log files that may still hold entries of the log. One call serves all logs that have left before it. */
  erase(): Promise<void>
}

export interface SegmentPressure {
  readonly bytes: number
  /** Cumulative bytes deleted. `bytes` cannot show progress, because appends continue meanwhile. */
  readonly freedBytes: number
  readonly holders: readonly { readonly log: LogId; readonly through: number }[]
}

export class SegmentRetention {
  readonly #store: SegmentStore
  readonly #retentions: ReadonlyMap<LogId, Retention>
  /** Read in each round; 0 for no limit. */
  readonly #bytesMax: () => number

  constructor(store: SegmentStore, retentions: ReadonlyMap<LogId, Retention>, bytesMax: () => number) {
    this.#store = store
    this.#retentions = retentions
    this.#bytesMax = bytesMax
  }

  /** Runs one round. Ends early when nothing can be released, for example while retained messages have not reached the metadata. */
  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    for (let due = [...this.#retentions.values()]; ; ) {
      for (const retention of due) await retention.run(nowMs, stopped)
      await this.#store.reclaim()
      due = due.filter(({ hasYielded }) => hasYielded)
      if (due.length === 0) break
    }
    while (!stopped()) {
      const { bytes, holders } = this.#store.pressure()
      if (this.#bytesMax() === 0 || bytes <= this.#bytesMax()) return
      let released = false
      for (const { log, through } of holders) if (await this.#retentions.get(log)?.run(nowMs, stopped, through)) released = true
      if (!released) return
      await this.#store.reclaim()
    }
  }
}
