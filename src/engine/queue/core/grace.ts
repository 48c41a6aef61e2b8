// SPDX-License-Identifier: Apache-2.0
// A period in which a queue waits for consumers that the broker itself keeps from receiving. Messages that would expire or overflow
// meanwhile are kept, and offered once against the credit that those consumers turn out to have (D-1600).
import type { Message } from './message.ts'
import type { Consumer } from './session.ts'

/**
 * Why a consumer cannot receive. 'takeover': this leader is new. 'reattach': the consumer's session lost its connection. 'start': its
 * first credit is on the way. 'window': other queues have filled its session's window. 'demand': its client has been asked for credit.
 */
export type Delay = 'takeover' | 'reattach' | 'start' | 'window' | 'demand'

/** Outlasts the timeout of a detached session. */
const FAILOVER_MS_MAX = 15_000
const ROUND_TRIP_MS_MAX = 1_000
/** A new leader does not know when its predecessor stopped. It assumes the longest outage that clients wait out. */
const LEADERLESS_MS_MAX = 10_000

export class Grace {
  readonly awaited: Set<Consumer>
  /** The messages that accumulate in a failover may need several windows. */
  readonly isFailover: boolean
  readonly untilMs: number
  readonly #sinceMs: number

  /** Continues the `previous` period unless that has run out. */
  constructor(delay: Delay, nowMs: number, previous: Grace | undefined) {
    const open = previous !== undefined && nowMs < previous.untilMs ? previous : undefined
    this.awaited = open?.awaited ?? new Set()
    this.isFailover = isFailover(delay)
    if (open !== undefined) this.#sinceMs = open.#sinceMs
    else this.#sinceMs = delay === 'takeover' ? nowMs - LEADERLESS_MS_MAX : nowMs
    this.untilMs = nowMs + (this.isFailover ? FAILOVER_MS_MAX : ROUND_TRIP_MS_MAX)
  }

  /** Only a first delivery is protected. A requeued message without one had a grant, in time, that never reached its consumer. */
  spares({ attempt, stage, expiresMs }: Message, nowMs: number): boolean {
    return nowMs < this.untilMs && attempt === 0 && (stage === 'unsettled' || expiresMs === 0 || expiresMs >= this.#sinceMs)
  }
}

export const isFailover = (delay: Delay): boolean => delay === 'takeover' || delay === 'reattach'
