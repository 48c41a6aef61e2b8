// SPDX-License-Identifier: Apache-2.0
// Waiting for work that can't be called off, for a limited time.
import type { Clock } from '#base/port/clock'

/** Settles as `work` does, or rejects with `failure()` after `waitMs`. What becomes of the work after that is ignored. */
export function within<T>(clock: Clock, waitMs: number, work: Promise<T>, failure: () => Error): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(waitMs, () => reject(failure()))
    void work.then(resolve, reject).finally(() => timer.cancel())
  })
}
