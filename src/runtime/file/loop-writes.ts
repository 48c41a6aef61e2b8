// SPDX-License-Identifier: Apache-2.0
// Says when a file is written by the loop itself. Copying a small write into the page cache takes less time than handing it to the thread pool and hearing back, and a
// lone durable message would wait for two such trips. But a write that the system holds up stops the loop, so only a disk that has just been quick is trusted (D-157).

/** Copying more costs the loop as much as the trip. */
const BYTES_MAX = 32 * 1024
/** After a slower sync the trip is a small part of the wait anyway. */
const QUICK_MS = 10
/** How long no file is written by the loop after a write has held it up. */
const DISTRUST_MS = 60_000

/** One for all files of a disk. */
export class LoopWrites {
  readonly now: () => number
  #distrustEndMs = Number.NEGATIVE_INFINITY

  /** `now`: a monotonic clock in milliseconds. */
  constructor(now: () => number) {
    this.now = now
  }

  /** `syncMs`: how long the sync has taken that this write follows. */
  allows(bytes: number, syncMs: number): boolean {
    return bytes <= BYTES_MAX && syncMs <= QUICK_MS && this.now() >= this.#distrustEndMs
  }

  /** A write on the loop has just ended. */
  noteWrite(beganMs: number): void {
    const nowMs = this.now()
    if (nowMs - beganMs > QUICK_MS) this.#distrustEndMs = nowMs + DISTRUST_MS
  }
}
