// SPDX-License-Identifier: Apache-2.0
// A value that is built on demand, and dropped again after one to two intervals without use.
import type { Clock } from '../port/clock.ts'

export function idleCache<T>(clock: Pick<Clock, 'after'>, intervalMs: number, build: () => T): () => T {
  let value: T | undefined
  let wasUsed = false
  const check = (): void => {
    if (wasUsed) clock.after(intervalMs, check)
    else value = undefined
    wasUsed = false
  }
  return () => {
    wasUsed = value !== undefined
    if (value === undefined) {
      value = build()
      clock.after(intervalMs, check)
    }
    return value
  }
}
