// SPDX-License-Identifier: Apache-2.0
// Lists this node's slowest subscribers, including those whose sampled message is still unacknowledged.
import type { Clock } from '#base/port/clock'
import type { SlowDelivery } from '../admin/slow-subscriptions-admin.ts'
import type { DeliverySample } from '../metric/delivery-sample.ts'
import type { SlowSubscriptions } from '../metric/slow-subscriptions.ts'

/** The sessions whose client is connected, by client id. */
export interface SampledSessions {
  entries(): Iterable<readonly [string, { readonly sample?: Pick<DeliverySample, 'open'> }]>
}

export class SlowDeliveries {
  readonly #clock: Clock
  readonly #slow: Pick<SlowSubscriptions, 'list' | 'thresholdMs'>
  readonly #sessions: SampledSessions

  constructor(clock: Clock, slow: Pick<SlowSubscriptions, 'list' | 'thresholdMs'>, sessions: SampledSessions) {
    this.#clock = clock
    this.#slow = slow
    this.#sessions = sessions
  }

  /** Scans all connected sessions, and returns the slowest first. */
  list(): readonly SlowDelivery[] {
    const timeMs = this.#clock.realtime()
    const measured = new Map(this.#slow.list().map((delivery) => [keyOf(delivery), { ...delivery, isAcknowledged: true }]))
    const waiting: SlowDelivery[] = []
    for (const [clientId, { sample }] of this.#sessions.entries()) {
      const open = sample?.open
      if (open === undefined || timeMs - open.publishedMs < this.#slow.thresholdMs) continue
      const delivery = { clientId, topic: open.topic, delayMs: timeMs - open.publishedMs, timeMs, isAcknowledged: false }
      measured.delete(keyOf(delivery))
      waiting.push(delivery)
    }
    return [...waiting, ...measured.values()].sort((a, b) => b.delayMs - a.delayMs)
  }
}

/** No client id has a NUL in it. */
const keyOf = ({ clientId, topic }: Pick<SlowDelivery, 'clientId' | 'topic'>): string => `${clientId}\0${topic}`
