// SPDX-License-Identifier: Apache-2.0
// Schedules microtasks on the hot path. Node's `queueMicrotask` wraps each callback for async hooks, which costs several microseconds.

const DONE = Promise.resolve()

/** An exception in `run` becomes an unhandled rejection. */
export function soon(run: () => void): void {
  void DONE.then(run)
}
