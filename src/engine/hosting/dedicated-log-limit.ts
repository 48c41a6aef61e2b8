// SPDX-License-Identifier: Apache-2.0
// Enforces `engine.independent_logs_max`, for each tenant separately. Topics beyond the limit use a stripe.
import type { Logger } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'

export interface DedicatedLogLimitPorts {
  readonly logger: Logger
  /** Counts fallbacks to a stripe. */
  readonly refused: Counter
}

export class DedicatedLogLimit {
  readonly #ports: DedicatedLogLimitPorts
  #countMax: number
  /** Reset whenever the limit is set. */
  #hasWarned = false

  constructor(ports: DedicatedLogLimitPorts, countMax: number) {
    this.#ports = ports
    this.#countMax = countMax
  }

  set(countMax: number): void {
    this.#countMax = countMax
    this.#hasWarned = false
  }

  /** Whether another log fits beside the existing and requested ones. Counts a refusal. */
  admits({ existing, wanted = 0 }: { readonly existing: number; readonly wanted?: number }): boolean {
    if (existing + wanted < this.#countMax) return true
    const { logger, refused } = this.#ports
    refused.add(1)
    if (this.#hasWarned) return false
    this.#hasWarned = true
    logger.log(
      'warn',
      'there are as many independent logs as engine.independent_logs_max allows: further topics share a log, and new messages can overtake their backlog once they get their own',
      {
        logs: existing,
      },
    )
    return false
  }
}
