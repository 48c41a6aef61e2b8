// SPDX-License-Identifier: Apache-2.0
// The clients of one library, and how long their group has paused after each kind of disturbance.
import type { SteadyClients } from '../../cluster/kafka/steady-clients.ts'

export type Disturbance = 'start' | 'join' | 'leave' | 'kill'

export const secondsOf = (ms: number): number => Math.round(ms / 100) / 10

export class Trial {
  readonly clients: SteadyClients
  readonly #longestMs = new Map<Disturbance, number>()
  /** Pauses that ended before this time have been recorded. */
  #recordedUntilMs = 0

  constructor(clients: SteadyClients) {
    this.clients = clients
  }

  /**
   * Waits until the clients make progress, and records the pauses since the last call. Resolves with the longest one of the group, as text.
   */
  async untilProgressAfter(disturbance: Disturbance): Promise<string> {
    await this.clients.untilProgress()
    const pauseMs = this.clients.longestPauseMs('consumed', this.#recordedUntilMs)
    this.#recordedUntilMs = this.clients.nowMs
    this.#longestMs.set(disturbance, Math.max(pauseMs, this.#longestMs.get(disturbance) ?? 0))
    return `${secondsOf(pauseMs)} s`
  }

  /** The longest pause in seconds. */
  longestPauseAfter(disturbance: Disturbance): number {
    return secondsOf(this.#longestMs.get(disturbance) ?? 0)
  }
}
