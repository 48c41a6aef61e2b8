// SPDX-License-Identifier: Apache-2.0
// Limits the bytes that a broker has in flight to one archive to what the store takes in a few seconds. A slow link then carries small
// objects, which are acknowledged one by one, and the backlog waits where it can still be refused at no cost (D-2871).
import type { Clock } from '#base/port/clock'

const KIB = 1024
/** Well above the latency of any store, and well below the timeouts of producers. */
const TARGET_MS = 4_000
const WINDOW_BYTES = { initial: 1024 * KIB, min: 256 * KIB } as const
/** In bytes per millisecond: the rate at which buffers are assumed to drain. It starts at about 1 Mbit/s, and falls on a slower link. */
const DRAIN_RATE = { initial: 128, min: 8 } as const
/** Linux's default limit for a socket's send buffer. */
const BUFFERED_BYTES_MAX = 4096 * KIB
/** The duration of a smaller transfer says nothing about bandwidth. */
const SAMPLE_BYTES_MIN = 64 * KIB

export type UploadEnd = 'stored' | 'failed' | 'cancelled'

export class UploadWindow {
  /** The duration of the last successful upload. */
  lastUploadMs = 0
  readonly #clock: Pick<Clock, 'monotonic'>
  #limitBytes: number = WINDOW_BYTES.initial
  #drainRate: number = DRAIN_RATE.initial
  #inFlightBytes = 0
  #storedBytes = 0

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** Half of the window, so that one object is sent while another awaits its response. */
  get objectBytesMax(): number {
    return this.#limitBytes / 2
  }

  get isOpen(): boolean {
    return this.#inFlightBytes <= this.objectBytesMax
  }

  /** How long an upload may show no progress because its bytes are in buffers. */
  drainMs(bytes: number): number {
    return Math.floor(Math.min(bytes, BUFFERED_BYTES_MAX) / this.#drainRate)
  }

  /** Counts an upload until the returned function is called. */
  begin(bytes: number): (end: UploadEnd) => void {
    const [startMs, storedBefore] = [this.#clock.monotonic(), this.#storedBytes]
    this.#inFlightBytes += bytes
    return (end) => {
      this.#inFlightBytes -= bytes
      if (end === 'stored') {
        this.#storedBytes += bytes
        this.#adapt(bytes, this.#storedBytes - storedBefore, Math.max(1, this.#clock.monotonic() - startMs))
      } else if (end === 'failed' && bytes >= SAMPLE_BYTES_MIN) {
        this.#limitBytes = WINDOW_BYTES.min
        this.#drainRate = Math.max(DRAIN_RATE.min, this.#drainRate / 2)
      }
    }
  }

  /** `sharedBytes` includes the other uploads that have finished meanwhile. */
  #adapt(bytes: number, sharedBytes: number, elapsedMs: number): void {
    const capacityBytes = (sharedBytes / elapsedMs) * TARGET_MS
    this.lastUploadMs = elapsedMs
    this.#limitBytes =
      elapsedMs > TARGET_MS
        ? Math.max(WINDOW_BYTES.min, capacityBytes)
        : Math.max(this.#limitBytes, Math.min(this.#limitBytes + 2 * bytes, capacityBytes))
    if (bytes >= SAMPLE_BYTES_MIN) this.#drainRate = Math.min(DRAIN_RATE.initial, Math.max(DRAIN_RATE.min, bytes / elapsedMs / 2))
  }
}
