// SPDX-License-Identifier: Apache-2.0
// Decides when a partition replica leaves the write-ahead log for files of its own (D-1060). In the write-ahead log it shares every
// fsync, but its records are written again to the key-value store, and a follower that falls far behind is sent all of them.
import type { RecordBatch } from '#contract/record/record-batch'
import type { WalResidence } from '../log/maintenance/segment-retention.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'

/** A partition is busy if it takes this fraction of a file within the window: by default 4 MiB in 10 seconds. */
const BUSY_FRACTION = 1 / 16
const WINDOW_MS = 10_000

export class WalExit {
  readonly #machine: StripeMachine
  readonly #wal: WalResidence
  readonly #mayLeave: () => boolean
  /** By append time, so that a replica that catches up does not look busy. */
  #windowStartMs = 0
  #windowBytes = 0

  /** `mayLeave` is false for a topic whose settings ask for RocksDB. */
  constructor(machine: StripeMachine, wal: WalResidence, mayLeave: () => boolean) {
    this.#machine = machine
    this.#wal = wal
    this.#mayLeave = mayLeave
  }

  /** Starts the move once the partition is busy, or large enough to fill a file. */
  onCommitted({ appendTimeMs, bytes }: RecordBatch): void {
    const { storesInline, stored } = this.#machine
    if (!storesInline || stored === undefined) return
    if (Math.abs(appendTimeMs - this.#windowStartMs) > WINDOW_MS) {
      this.#windowStartMs = appendTimeMs
      this.#windowBytes = 0
    }
    this.#windowBytes += bytes.length
    const { fileBytes } = this.#wal
    const isDue = this.#windowBytes >= fileBytes * BUSY_FRACTION || stored.writer.storedBytes >= fileBytes
    if (isDue && this.#mayLeave()) void this.#wal.leave()
  }
}
