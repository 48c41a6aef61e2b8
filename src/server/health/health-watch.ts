// SPDX-License-Identifier: Apache-2.0
// Runs the node's health checks once a second, and reports active alarms as warnings of /health/ready.
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Clock, Timer } from '#base/port/clock'

/** A periodic check. `lagMs` is how late its timer fired because the event loop was blocked or the process suspended. */
export type Look = (lateMs: number) => void

export const LOOK_MS = 1_000

export class HealthWatch implements Component {
  readonly name = 'alarms'
  readonly #clock: Clock
  readonly #alarms: Alarms
  readonly #looks: readonly Look[]
  #timer: Timer | undefined

  constructor(clock: Clock, alarms: Alarms, looks: readonly Look[]) {
    this.#clock = clock
    this.#alarms = alarms
    this.#looks = looks
  }

  async start(): Promise<void> {
    this.#arm()
  }

  async stop(): Promise<void> {
    this.#timer?.cancel()
  }

  warnings(): readonly string[] {
    return this.#alarms.raised.map(({ message }) => message)
  }

  #arm(): void {
    const dueMs = this.#clock.monotonic() + LOOK_MS
    this.#timer = this.#clock.after(LOOK_MS, () => {
      const lateMs = Math.max(0, this.#clock.monotonic() - dueMs)
      for (const look of this.#looks) look(lateMs)
      this.#arm()
    })
  }
}
