// SPDX-License-Identifier: Apache-2.0
// Makes consumers of kafkajs look for their coordinator after a broker was lost. They try a dead coordinator for ten seconds and then pause for ten more,
// but ask for it at once when a fetch is told that a leader has moved (D-881).
import type { Clock } from '#base/port/clock'
import type { Call, Caller } from '../service.ts'
import type { GrowthWaiters } from './growth-waiters.ts'

/** The nodes that serve Kafka clients now. `changed` is called after `live` has changed. */
export interface LiveNodes {
  readonly live: readonly number[]
  follow(changed: () => void): void
}

/** The version of Fetch that kafkajs uses. Other clients with that version ask for metadata and fetch again. */
export const KAFKAJS_VERSION = 11
/** Connections that are opened after the loss are told too: the consumer may have fetched from the lost broker alone. */
const NOTICE_MS = 15_000

export class LossNotice {
  readonly #clock: Pick<Clock, 'monotonic'>
  /** Connections that know of the last loss. */
  #told = new WeakSet<Caller>()
  /** The nodes that were lost lately and are not back. One that is back answers its former clients itself. */
  #lost: readonly number[] = []
  #untilMs = Number.NEGATIVE_INFINITY

  /** Fetches that wait are woken by a loss, so that they are told at once. */
  constructor(clock: Pick<Clock, 'monotonic'>, brokers: LiveNodes, waiters: Pick<GrowthWaiters, 'wakeAll'>) {
    this.#clock = clock
    let before = brokers.live
    brokers.follow(() => {
      const isAway = (node: number): boolean => !brokers.live.includes(node)
      const gone = before.filter(isAway)
      before = brokers.live
      this.#lost = [...(this.#isDue ? this.#lost.filter(isAway) : []), ...gone]
      if (gone.length === 0) return
      this.#told = new WeakSet()
      this.#untilMs = clock.monotonic() + NOTICE_MS
      waiters.wakeAll()
    })
  }

  /** Whether this fetch is to be refused. True once for each connection and loss. */
  tells({ caller, version }: Call): boolean {
    if (version !== KAFKAJS_VERSION || !this.#isDue || this.#told.has(caller)) return false
    this.#told.add(caller)
    return true
  }

  get #isDue(): boolean {
    return this.#lost.length > 0 && this.#clock.monotonic() < this.#untilMs
  }
}
