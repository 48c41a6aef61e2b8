// SPDX-License-Identifier: Apache-2.0
// A rate-limited log message, for events that clients or remote peers can trigger at will.
import type { Clock } from './port/clock.ts'
import type { LogFields, Logger, LogLevel } from './port/logger.ts'

interface LogPorts {
  readonly clock: Pick<Clock, 'monotonic'>
  readonly logger: Logger
}

export class RateLimitedLog {
  readonly #ports: LogPorts
  readonly #level: LogLevel
  readonly #message: string
  readonly #periodMs: number
  #loggedAtMs = Number.NEGATIVE_INFINITY
  #suppressedCount = 0

  constructor(ports: LogPorts, level: LogLevel, message: string, periodMs: number) {
    this.#ports = ports
    this.#level = level
    this.#message = message
    this.#periodMs = periodMs
  }

  /** Logs at most once per period. The `unsaid` field counts the messages suppressed since the last line. */
  log(fields: LogFields): void {
    const nowMs = this.#ports.clock.monotonic()
    if (nowMs - this.#loggedAtMs < this.#periodMs) {
      this.#suppressedCount++
      return
    }
    this.#ports.logger.log(this.#level, this.#message, {
      ...fields,
      unsaid: this.#suppressedCount === 0 ? undefined : this.#suppressedCount,
    })
    this.#loggedAtMs = nowMs
    this.#suppressedCount = 0
  }
}
