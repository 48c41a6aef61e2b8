// SPDX-License-Identifier: Apache-2.0
// Makes kafkajs consumers rediscover their coordinator after a broker failure. They spend twenty seconds on a dead coordinator, but
// look it up at once when a fetch reports a leader change (D-881).
import type { Clock } from '#base/port/clock'
import type { Call, Caller } from '../service.ts'
import type { DelayedFetches } from './delayed-fetches.ts'

/** The nodes that serve Kafka clients now. `changed` is called after `live` has changed. */
export interface LiveNodes {
  readonly live: readonly number[]
  watch(changed: () => void): void
}

/** The version of Fetch that kafkajs uses. Other clients with that version ask for metadata and fetch again. */
export const KAFKAJS_VERSION = 11
/** Connections opened this soon after the failure are notified too: the consumer may have fetched only from the failed broker. */
const NOTICE_MS = 15_000

export class BrokerLossNotifier {
  readonly #clock: Pick<Clock, 'monotonic'>
  /** Connections notified of the latest failure. */
  #notified = new WeakSet<Caller>()
  /** Recently failed brokers that are still down. */
  #lost: readonly number[] = []
  #untilMs = Number.NEGATIVE_INFINITY

  /** A broker failure wakes delayed fetches, so they are notified at once. */
  constructor(clock: Pick<Clock, 'monotonic'>, brokers: LiveNodes, waiters: Pick<DelayedFetches, 'wakeAll'>) {
    this.#clock = clock
    let before = brokers.live
    brokers.watch(() => {
      const isDown = (node: number): boolean => !brokers.live.includes(node)
      const gone = before.filter(isDown)
      before = brokers.live
      this.#lost = [...(this.#isDue ? this.#lost.filter(isDown) : []), ...gone]
      if (gone.length === 0) return
      this.#notified = new WeakSet()
      this.#untilMs = clock.monotonic() + NOTICE_MS
      waiters.wakeAll()
    })
  }

  /** Whether this fetch is to be refused. True once for each connection and loss. */
  shouldNotify({ caller, version }: Call): boolean {
    if (version !== KAFKAJS_VERSION || !this.#isDue || this.#notified.has(caller)) return false
    this.#notified.add(caller)
    return true
  }

  get #isDue(): boolean {
    return this.#lost.length > 0 && this.#clock.monotonic() < this.#untilMs
  }
}
