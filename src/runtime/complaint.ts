// SPDX-License-Identifier: Apache-2.0
// A rate-limited log message, for events that remote peers can trigger at will.
import { performance } from 'node:perf_hooks'
import type { LogFields, Logger, LogLevel } from '#base/port/logger'

export class Complaint {
  readonly #logger: Logger
  readonly #level: LogLevel
  readonly #message: string
  readonly #periodMs: number
  #saidAtMs = Number.NEGATIVE_INFINITY
  #unsaidCount = 0

  constructor(logger: Logger, level: LogLevel, message: string, periodMs: number) {
    this.#logger = logger
    this.#level = level
    this.#message = message
    this.#periodMs = periodMs
  }

  /** Logs at most once per period. The `unsaid` field counts the messages suppressed since the last line. */
  say(fields: LogFields): void {
    const nowMs = performance.now()
    if (nowMs - this.#saidAtMs < this.#periodMs) {
      this.#unsaidCount++
      return
    }
    this.#logger.log(this.#level, this.#message, { ...fields, unsaid: this.#unsaidCount === 0 ? undefined : this.#unsaidCount })
    this.#saidAtMs = nowMs
    this.#unsaidCount = 0
  }
}
