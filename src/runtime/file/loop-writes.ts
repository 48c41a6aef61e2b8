// SPDX-License-Identifier: Apache-2.0
// Says when a file is written by the loop itself. Copying a small write into the page cache takes less time than handing it to the thread pool and hearing back, and a
// lone durable message would wait for two such trips. But a write that the system holds up stops the loop, so only a disk that has just been quick is trusted (D-157).

/** Copying more costs the loop as much as the trip. */
const BYTES_MAX = 32 * 1024
/** After a slower sync the trip is a small part of the wait anyway. */
const QUICK_MS = 10
/** A sync says nothing about the disk for longer, and the end of the file may have left the page cache by then. */
const TRUST_MS = 1_000
/** How long no file is written by the loop after a write has held it up. */
const DISTRUST_MS = 60_000

export const NO_TRUST = Number.NEGATIVE_INFINITY

/** One for all files of a disk. */
export class LoopWrites {
  readonly now: () => number
  #distrustEndMs = Number.NEGATIVE_INFINITY

  /** `now`: a monotonic clock in milliseconds. */
  constructor(now: () => number) {
    this.now = now
  }

  /** A sync has just ended. Returns until when the loop may make the next write of its file. */
  trustAfterSync(beganMs: number): number {
    const nowMs = this.now()
    return nowMs - beganMs <= QUICK_MS ? nowMs + TRUST_MS : NO_TRUST
  }

  /** `trustEndMs`: what `trustAfterSync` has said of the file. */
  allows(bytes: number, trustEndMs: number): boolean {
    const nowMs = this.now()
    return bytes <= BYTES_MAX && nowMs < trustEndMs && nowMs >= this.#distrustEndMs
  }

  /** A write on the loop has just ended. */
  noteWrite(beganMs: number): void {
    const nowMs = this.now()
    if (nowMs - beganMs > QUICK_MS) this.#distrustEndMs = nowMs + DISTRUST_MS
  }
}
