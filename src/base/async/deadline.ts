// SPDX-License-Identifier: Apache-2.0
// Timeouts for work that cannot be cancelled.
import type { Clock } from '../port/clock.ts'

/** Settles like `work`, or rejects with `failure()` after `waitMs`. A late result is ignored. */
export function withTimeout<T>(clock: Clock, waitMs: number, work: Promise<T>, failure: () => Error): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(waitMs, () => reject(failure()))
    work.then(
      (value) => {
        timer.cancel()
        resolve(value)
      },
      (error: unknown) => {
        timer.cancel()
        reject(error)
      },
    )
  })
}

/** Resolves when `work` settles or `waitMs` has passed, whichever is first. Never rejects; for best-effort cleanup. */
export async function waitAtMost(clock: Clock, waitMs: number, work: Promise<unknown>): Promise<void> {
  await Promise.allSettled([withTimeout(clock, waitMs, work, () => new Error('timed out'))])
}
