// SPDX-License-Identifier: Apache-2.0
// A microtask for the way of every batch. Node's `queueMicrotask` wraps each callback for its async hooks, which costs a lone message several microseconds.

const DONE = Promise.resolve()

/** Calls `run` when the running code has returned, before any further input is read. What it throws is an unhandled rejection. */
export function soon(run: () => void): void {
  void DONE.then(run)
}
