// SPDX-License-Identifier: Apache-2.0
// Logs the limits that act on the queues of one log: each at most once a minute per queue, and for a bounded number of queues.
import type { LogFields, LogLevel } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { Limit } from '../core/limits.ts'

const PERIOD_MS = 60_000
const LINES_PER_LIMIT_MAX = 10

const LINES: Readonly<Record<Limit, readonly [LogLevel, string]>> = {
  unsettled: ['warn', 'a queue has reached its limit of unsettled messages; it delivers only requeued ones until some are settled'],
  logUnsettled: ['warn', 'a queue delivers only requeued messages, because the queues of its log have too many unsettled ones'],
  deadLetters: ['warn', 'a queue has too many dead letters in transit; its TTL and length limit wait for them'],
  origins: ['warn', 'a queue receives forwarded messages from too many sources; a retry from the oldest may be stored twice'],
  dropHead: ['info', 'a queue has reached its length limit, and discards its oldest messages'],
  reject: ['warn', 'a queue has reached its length limit, and refuses new messages'],
  failures: ['warn', 'a queue has discarded a message that reached its delivery limit'],
  session: ['warn', 'a node did not reconnect to a queue log in time; its leases and consumers have ended'],
  disk: ['warn', 'a queue log has no disk space for new messages; its publishers are blocked'],
}

export class LimitLog {
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  /** The subjects that each limit has logged in the current period. */
  readonly #logged = new Map<Limit, Set<number>>()
  #periodEndMs: number

  constructor(ports: Pick<Ports, 'clock' | 'logger'>) {
    this.#ports = ports
    this.#periodEndMs = ports.clock.monotonic() + PERIOD_MS
  }

  /** Call regularly. Keeps the clock out of `isDue`, which a full queue calls for every message. */
  tick(): void {
    const nowMs = this.#ports.clock.monotonic()
    if (nowMs < this.#periodEndMs) return
    this.#periodEndMs = nowMs + PERIOD_MS
    this.#logged.clear()
  }

  /** `subject` identifies the queue or the node. */
  isDue(limit: Limit, subject: number): boolean {
    const subjects = this.#logged.get(limit)
    return subjects === undefined || (subjects.size < LINES_PER_LIMIT_MAX && !subjects.has(subject))
  }

  log(limit: Limit, subject: number, fields: LogFields): void {
    if (!this.isDue(limit, subject)) return
    this.#logged.set(limit, (this.#logged.get(limit) ?? new Set<number>()).add(subject))
    this.#ports.logger.log(...LINES[limit], fields)
  }
}
