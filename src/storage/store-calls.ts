// SPDX-License-Identifier: Apache-2.0
// The calls in flight to one store, and their timeouts (D-2870).
//
// A call times out only without progress. Some progress cannot be seen: that of a database's chunk, and that of bytes in a socket
// buffer, a proxy or the page cache. So the timeout grows with the size of the call, and doubles after a large transfer has stalled midway.
import { ProgressTimeout } from '#base/async/progress-timeout'
import { untilAborted } from '#base/async/until-aborted'
import type { Clock } from '#base/port/clock'
import type { PutOptions } from '#contract/client/pack-store'
import { type Transfer, unreachable } from './backend.ts'

/** The configured `timeout` applies per this many bytes. */
const BYTES_PER_TIMEOUT = 4 * 1024 * 1024
/** The duration of a smaller call says nothing about bandwidth. */
const LARGE_BYTES = 64 * 1024
const FACTOR_MAX = 8
const CALLS_MAX = 1024

export interface CallOptions extends PutOptions {
  readonly bytes?: number
}

interface Call {
  readonly controller: AbortController
  readonly bytes: number
  readonly startMs: number
  hasProgressed: boolean
}

export class StoreCalls {
  readonly #clock: Clock
  readonly #timeoutMs: () => number
  /** The oldest first. */
  readonly #calls = new Set<Call>()
  /** Multiplies the timeout of large calls. */
  #factor = 1
  #isClosed = false

  constructor(clock: Clock, timeoutMs: () => number) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  /** Describes the oldest transfer that has outlasted the configured timeout, if any. */
  get slowness(): string | undefined {
    const call = [...this.#calls].find(({ bytes, hasProgressed }) => hasProgressed && bytes >= LARGE_BYTES)
    if (call === undefined) return undefined
    const elapsedMs = this.#clock.monotonic() - call.startMs
    if (elapsedMs <= this.#timeoutMs()) return undefined
    return `a transfer of ${Math.round(call.bytes / 1024)} KiB has been running for ${Math.round(elapsedMs / 1000)} s`
  }

  /** Rejects in time even if `work` ignores the signal. */
  async run<T>({ bytes = 0, signal, onProgress }: CallOptions, work: (transfer: Transfer) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw unreachable('it was closed')
    if (this.#calls.size >= CALLS_MAX) throw unreachable(`${CALLS_MAX} calls wait for it already`)
    signal?.throwIfAborted()
    const controller = new AbortController()
    const call: Call = { controller, bytes, startMs: this.#clock.monotonic(), hasProgressed: false }
    const isLarge = bytes >= LARGE_BYTES
    const factor = isLarge ? this.#factor : 1
    const baseMs = this.#timeoutMs() * Math.max(1, Math.ceil(bytes / BYTES_PER_TIMEOUT))
    const timeout = new ProgressTimeout(this.#clock, factor * baseMs, () => {
      if (isLarge && call.hasProgressed) this.#factor = Math.min(FACTOR_MAX, 2 * factor)
      controller.abort(unreachable(`no answer within ${factor * baseMs} ms`))
    })
    const progressed = (): void => {
      call.hasProgressed = true
      timeout.progressed()
      onProgress?.()
    }
    const cancel = (): void => controller.abort(unreachable('it was cancelled'))
    signal?.addEventListener('abort', cancel)
    this.#calls.add(call)
    try {
      const result = await untilAborted(controller.signal, work({ signal: controller.signal, progressed }))
      if (this.#clock.monotonic() - call.startMs < (this.#timeoutMs() * bytes) / BYTES_PER_TIMEOUT && isLarge) this.#factor = 1
      return result
    } finally {
      timeout.cancel()
      signal?.removeEventListener('abort', cancel)
      this.#calls.delete(call)
    }
  }

  /** Rejects in-flight and future calls. */
  close(): void {
    this.#isClosed = true
    for (const { controller } of this.#calls) controller.abort(unreachable('it was closed'))
  }
}
