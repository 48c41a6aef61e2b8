// SPDX-License-Identifier: Apache-2.0
// The limit on logs that belong to one topic each, `engine.independent_logs_max`. Topics beyond it share a stripe.
import type { Logger } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'

export interface OwnLogLimitPorts {
  readonly logger: Logger
  /** Counts topics that share a log because there are too many that have their own. */
  readonly refused: Counter
}

export class OwnLogLimit {
  readonly #ports: OwnLogLimitPorts
  #countMax: number
  /** The warning is given once, and again after the limit has been set anew. */
  #hasWarned = false

  constructor(ports: OwnLogLimitPorts, countMax: number) {
    this.#ports = ports
    this.#countMax = countMax
  }

  set(countMax: number): void {
    this.#countMax = countMax
    this.#hasWarned = false
  }

  /** Whether one more log may join those that exist and those that are asked for. A refusal is counted. */
  admits({ existing, wanted = 0 }: { readonly existing: number; readonly wanted?: number }): boolean {
    if (existing + wanted < this.#countMax) return true
    const { logger, refused } = this.#ports
    refused.add(1)
    if (this.#hasWarned) return false
    this.#hasWarned = true
    logger.log('warn', 'there are as many independent logs as engine.independent_logs_max allows: further topics share a log', {
      logs: existing,
    })
    return false
  }
}
