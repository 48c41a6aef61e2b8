// SPDX-License-Identifier: Apache-2.0
// Waiting for work that can't be called off, for a limited time.
import type { Clock } from '../port/clock.ts'

/** Settles as `work` does, or rejects with `failure()` after `waitMs`. What becomes of the work after that is ignored. */
export function within<T>(clock: Clock, waitMs: number, work: Promise<T>, failure: () => Error): Promise<T> {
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
  await Promise.allSettled([within(clock, waitMs, work, () => new Error('timed out'))])
}
