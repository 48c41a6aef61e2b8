// SPDX-License-Identifier: Apache-2.0
// The MQTT 3.x clients that were recently disconnected for a refused message. Such a client reconnects and resends the message for ever,
// so repeated closes are delayed, and an alarm names it (D-3920).
import { type Alarms, summarize } from '#base/alarms'
import { backoffMs } from '#base/async/backoff'
import type { Clock } from '#base/port/clock'

const CLOSE_BACKOFF = { initialMs: 500, maxMs: 30_000 }
/** How long after its close a refusal is remembered. */
const REMEMBER_MS = 60_000
/** Further refusals get the longest delay. */
const REFUSALS_MAX = 10_000
const NAME_LENGTH_MAX = 200

interface Refusal {
  readonly closes: number
  readonly untilMs: number
}

const quoted = (name: string): string => JSON.stringify(name.slice(0, NAME_LENGTH_MAX))

export class RefusedPublishers {
  readonly #clock: Pick<Clock, 'monotonic'>
  /** By client and topic, as the alarm shows them. */
  readonly #refusals = new Map<string, Refusal>()

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** Records a refusal, and returns how long its close must wait. */
  add(client: string, topic: string): number {
    const name = `${quoted(client)} on ${quoted(topic)}`
    const closes = this.#refusals.get(name)?.closes ?? 0
    if (closes === 0 && this.#refusals.size >= REFUSALS_MAX) return CLOSE_BACKOFF.maxMs
    const delayMs = closes === 0 ? 0 : backoffMs(CLOSE_BACKOFF, closes - 1)
    this.#refusals.set(name, { closes: closes + 1, untilMs: this.#clock.monotonic() + delayMs + REMEMBER_MS })
    return delayMs
  }

  /** Also forgets old refusals. */
  reportAlarms(alarms: Pick<Alarms, 'report'>): void {
    const nowMs = this.#clock.monotonic()
    for (const [name, { untilMs }] of this.#refusals) if (untilMs <= nowMs) this.#refusals.delete(name)
    const names = summarize([...this.#refusals.keys()])
    alarms.report('refused_publish', names && `MQTT 3 clients are disconnected for refused messages: ${names}. The log has the reasons`)
  }
}
