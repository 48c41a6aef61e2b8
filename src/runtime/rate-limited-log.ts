// SPDX-License-Identifier: Apache-2.0
// A rate-limited log message on the process's clock, for code below the clock port.
import { performance } from 'node:perf_hooks'
import type { Logger, LogLevel } from '#base/port/logger'
import { RateLimitedLog as ClockedLog } from '#base/rate-limited-log'

const clock = { monotonic: (): number => performance.now() }

export class RateLimitedLog extends ClockedLog {
  constructor(logger: Logger, level: LogLevel, message: string, periodMs: number) {
    super({ clock, logger }, level, message, periodMs)
  }
}
