// SPDX-License-Identifier: Apache-2.0
// Waits for what becomes true a moment after its cause: on another node, in a log line, in a metric.
import { AssertionError } from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'

const WAIT_MS_MAX = 60_000

/** Looks again until the assertions of `look` hold, and fails with their last failure when they never do. `look` must change nothing that the test depends on. */
export async function eventually<T>(look: () => T | Promise<T>): Promise<T> {
  const endMs = performance.now() + WAIT_MS_MAX
  for (;;) {
    try {
      return await look()
    } catch (error) {
      if (!(error instanceof AssertionError) || performance.now() > endMs) throw error
    }
    await pause(50)
  }
}
