// SPDX-License-Identifier: Apache-2.0
// A rate-limited log message, for events that remote peers can trigger at will.
import { performance } from 'node:perf_hooks'
import type { LogFields, Logger, LogLevel } from '#base/port/logger'

export class RateLimitedLog {
  readonly #logger: Logger
  readonly #level: LogLevel
  readonly #message: string
  readonly #periodMs: number
  #loggedAtMs = Number.NEGATIVE_INFINITY
  #suppressedCount = 0

  constructor(logger: Logger, level: LogLevel, message: string, periodMs: number) {
    this.#logger = logger
    this.#level = level
    this.#message = message
    this.#periodMs = periodMs
  }

  /** Logs at most once per period. The `unsaid` field counts the messages suppressed since the last line. */
  log(fields: LogFields): void {
    const nowMs = performance.now()
    if (nowMs - this.#loggedAtMs < this.#periodMs) {
      this.#suppressedCount++
      return
    }
    this.#logger.log(this.#level, this.#message, { ...fields, unsaid: this.#suppressedCount === 0 ? undefined : this.#suppressedCount })
    this.#loggedAtMs = nowMs
    this.#suppressedCount = 0
  }
}
