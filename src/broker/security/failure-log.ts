// SPDX-License-Identifier: Apache-2.0
// Logs failures of authentication sources, at most once per source and minute.
import { messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'

const PERIOD_MS = 60_000
/** Error messages from external servers can have any length. */
const REASON_CHARACTERS_MAX = 300

interface Failures {
  readonly writtenMs: number
  /** Failures suppressed since the last line. */
  count: number
}

export class FailureLog {
  readonly #clock: Clock
  readonly #logger: Logger
  /** By source. */
  readonly #failures = new Map<string, Failures>()

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  failed(source: string, user: string, error: unknown): void {
    const nowMs = this.#clock.monotonic()
    const before = this.#failures.get(source)
    if (before !== undefined && nowMs - before.writtenMs < PERIOD_MS) {
      before.count++
      return
    }
    this.#failures.set(source, { writtenMs: nowMs, count: 0 })
    const reason = messageOf(error).slice(0, REASON_CHARACTERS_MAX)
    const fields = { source, user, ...(before !== undefined && before.count > 0 && { more_before: before.count }) }
    this.#logger.log('error', `a client is refused because its password could not be checked: ${reason}`, fields)
  }
}
