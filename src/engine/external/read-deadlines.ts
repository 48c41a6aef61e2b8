// SPDX-License-Identifier: Apache-2.0
// Limits how long a client's read waits for an archive, because the same request or session may also be reading local topics. The work
// continues after the deadline, and leaves its result in a cache for the client's retry (D-2013).
import { withTimeout } from '#base/async/deadline'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'

const WAIT_MS = { healthy: 5_000, failing: 100 } as const
/** An archive counts as failing for this long after a read has failed or missed its deadline. */
const FAILING_MS = 10_000

export class ReadDeadlines {
  readonly #clock: Clock
  /** By archive. */
  readonly #failedAtMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Rejects with notReady at the deadline, and aborts the signal. */
  async run<Result>(archive: string, read: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const clock = this.#clock
    const startMs = clock.monotonic()
    const isFailing = startMs - (this.#failedAtMs.get(archive) ?? Number.NEGATIVE_INFINITY) < FAILING_MS
    const waitMs = isFailing ? WAIT_MS.failing : WAIT_MS.healthy
    const call = new AbortController()
    const reading = read(call.signal).then((result) => {
      // A quick result may have come from memory, and says nothing about the archive.
      if (clock.monotonic() - startMs >= WAIT_MS.failing) this.#failedAtMs.delete(archive)
      return result
    })
    try {
      return await withTimeout(clock, waitMs, reading, () => tooSlow(waitMs))
    } catch (error) {
      call.abort(error)
      if (isPlatformError(error, ERROR_CODES.notReady)) this.#failedAtMs.set(archive, clock.monotonic())
      throw error
    }
  }
}

const tooSlow = (waitMs: number): PlatformError =>
  new PlatformError(ERROR_CODES.notReady, `the records of an external topic have not arrived within ${waitMs} ms; try again`)
