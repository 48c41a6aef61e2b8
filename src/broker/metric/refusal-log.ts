// SPDX-License-Identifier: Apache-2.0
// A rate-limited log of refused client requests: one line per client, reason and minute, with an overall cap.
import type { Clock } from '#base/port/clock'
import type { LogFields, Logger } from '#base/port/logger'

/** A client that has no id yet is identified by its address. */
export interface RefusedClient {
  readonly clientId: string | undefined
  /** Host without port. */
  readonly address: string
  /** Repeats the check that refused the client, and returns whether it still does. For diagnosis. */
  readonly isStillRefused?: (() => boolean) | undefined
}

/** Receives every refusal, including those suppressed in the log. */
export interface RefusalListener {
  refused(client: RefusedClient, what: string, fields: LogFields): void
}

const PERIOD_MS = 60_000
/** The cap per period, so that clients that keep changing their id cannot fill the disk. */
const LINES_MAX = 1_000

export class RefusalLog {
  readonly #clock: Clock
  readonly #logger: Logger
  listener: RefusalListener | undefined
  /** Refusals in this period, by client and reason. Only the first of each is logged. */
  readonly #counts = new Map<string, number>()
  #periodStartMs = Number.NEGATIVE_INFINITY
  #suppressed = 0

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /**
   * `what` is a constant message naming the refusal and its reason; variable details go in `fields`. Lines are deduplicated per
   * `subject`, which is the client unless the cause lies elsewhere.
   */
  refused(client: RefusedClient, what: string, fields: LogFields = {}, subject = client.clientId ?? client.address): void {
    this.listener?.refused(client, what, fields)
    this.log(client, what, fields, subject)
  }

  /** Like `refused`, without the listener, for a limit that acts but refuses no request. */
  log({ clientId, address }: RefusedClient, what: string, fields: LogFields = {}, subject = clientId ?? address): void {
    const nowMs = this.#clock.monotonic()
    if (nowMs - this.#periodStartMs >= PERIOD_MS) this.#startPeriod(nowMs)
    const key = `${what}\n${subject}`
    const count = this.#counts.get(key)
    if (count !== undefined) {
      this.#counts.set(key, count + 1)
      return
    }
    if (this.#counts.size >= LINES_MAX) {
      this.#suppressed++
      return
    }
    this.#counts.set(key, 1)
    this.#logger.log('warn', what, { client: clientId, address, ...fields })
  }

  #startPeriod(nowMs: number): void {
    let repeated = this.#suppressed
    for (const count of this.#counts.values()) repeated += count - 1
    this.#periodStartMs = nowMs
    this.#counts.clear()
    this.#suppressed = 0
    if (repeated > 0) this.#logger.log('warn', 'suppressed further refusals in the last minute', { count: repeated })
  }
}
