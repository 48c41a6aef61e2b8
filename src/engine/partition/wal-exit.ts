// SPDX-License-Identifier: Apache-2.0
// Decides when a partition replica leaves the write-ahead log for files of its own (D-1060). In the write-ahead log it shares every
// fsync, but its records are written again to the key-value store, and a follower that falls far behind is sent all of them.
import type { EngineClient } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { WalResidence } from '../log/maintenance/segment-retention.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import { AppendGate } from '../maintenance/append-gate.ts'

/** A partition is busy if it takes this fraction of a file within the window: by default 4 MiB in 10 seconds. */
const BUSY_FRACTION = 1 / 16
const WINDOW_MS = 10_000
/** From this size on, writing a batch again and compacting it costs more than an fsync of its own. So fewer such batches make it busy. */
const LARGE_BATCHES = { bytesMin: 8 * 1024, busyCount: 32 } as const

/** A partition's traffic in the current window. */
class Window {
  #startMs = 0
  #bytes = 0
  #largeBatches = 0

  /** Adds a batch, and returns whether the partition is busy. */
  add(timeMs: number, bytes: number, fileBytes: number): boolean {
    if (Math.abs(timeMs - this.#startMs) > WINDOW_MS) {
      this.#startMs = timeMs
      this.#bytes = 0
      this.#largeBatches = 0
    }
    this.#bytes += bytes
    if (bytes >= LARGE_BATCHES.bytesMin) this.#largeBatches++
    return this.#bytes >= fileBytes * BUSY_FRACTION || this.#largeBatches >= LARGE_BATCHES.busyCount
  }
}

export class WalExit {
  /** Paused during a move that this node's own appends have started. */
  readonly gate = new AppendGate()
  readonly #machine: StripeMachine
  readonly #wal: WalResidence
  readonly #mayLeave: () => boolean
  /** By append time, so that a replica that catches up does not look busy. */
  readonly #committed = new Window()
  readonly #appended = new Window()
  #hasHeld = false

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
    const { fileBytes } = this.#wal
    const isDue = this.#committed.add(appendTimeMs, bytes.length, fileBytes) || stored.writer.storedBytes >= fileBytes
    if (isDue && this.#mayLeave()) void this.#wal.leave()
  }

  /**
   * Starts the move once a producer is busy, and holds its later batches meanwhile. The rest of a burst would otherwise be stored twice,
   * in the key-value store and among the entries that move along.
   */
  onAppended({ bytes }: RecordBatch, append: EngineClient['append']): void {
    const { storesInline, clock } = this.#machine
    if (!storesInline || this.#hasHeld) return
    if (!this.#appended.add(clock.realtime(), bytes.length, this.#wal.fileBytes) || !this.#mayLeave()) return
    this.#hasHeld = true
    this.gate.pause()
    void this.#wal.leave().then(() => this.gate.resume(append))
  }
}
