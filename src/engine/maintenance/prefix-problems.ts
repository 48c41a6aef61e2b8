// SPDX-License-Identifier: Apache-2.0
// Warns when a stripe cannot follow the max_age of a long-lived topic.
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { LogId } from '#contract/client/engine-client'
import type { PrefixProblem } from '../log/store/kept-prefix.ts'

/** How long a warning stays active. A problem that continues is logged only once. */
const WARNING_MS = 600_000

const TEXTS: Readonly<Record<PrefixProblem, string>> = {
  size: "messages are deleted before their topic's max_age by a size limit; raise engine.retention.max_bytes or the tenant's stored_bytes",
  disk: "disk space is low: messages are deleted before their topic's max_age; enlarge the disk or reduce retention",
  unreadable: 'retention waits for unreadable messages with a longer max_age to be restored or removed',
}

export class PrefixProblems {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #logger: Logger
  readonly #lastAtMs = new Map<PrefixProblem, number>()

  constructor(clock: Pick<Clock, 'monotonic'>, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  report(problem: PrefixProblem, log: LogId, topic: string): void {
    if (!this.#isActive(problem)) this.#logger.log('warn', TEXTS[problem], { log, topic })
    this.#lastAtMs.set(problem, this.#clock.monotonic())
  }

  warnings(): readonly string[] {
    return [...this.#lastAtMs.keys()].flatMap((problem) => (this.#isActive(problem) ? TEXTS[problem] : []))
  }

  #isActive(problem: PrefixProblem): boolean {
    return this.#clock.monotonic() - (this.#lastAtMs.get(problem) ?? Number.NEGATIVE_INFINITY) < WARNING_MS
  }
}
