// SPDX-License-Identifier: Apache-2.0
// Runs the node's health checks once a second, and reports active alarms as warnings of /health/ready.
import { ALARM_KINDS, type AlarmKind, type Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Clock, Timer } from '#base/port/clock'

/** A periodic check. `lagMs` is how late its timer fired because the event loop was blocked or the process suspended. */
export type HealthCheck = (lagMs: number) => void

export const CHECK_INTERVAL_MS = 1_000

export class HealthMonitor implements Component {
  readonly name = 'alarms'
  readonly #clock: Clock
  readonly #alarms: Alarms
  readonly #checks: readonly HealthCheck[]
  #timer: Timer | undefined

  constructor(clock: Clock, alarms: Alarms, checks: readonly HealthCheck[]) {
    this.#clock = clock
    this.#alarms = alarms
    this.#checks = checks
  }

  async start(): Promise<void> {
    this.#arm()
  }

  async stop(): Promise<void> {
    this.#timer?.cancel()
  }

  warnings(): readonly string[] {
    return this.#alarms.raised.map(({ name, message }) => (ALARM_KINDS[name] as AlarmKind).publicMessage ?? message)
  }

  #arm(): void {
    const dueMs = this.#clock.monotonic() + CHECK_INTERVAL_MS
    this.#timer = this.#clock.after(CHECK_INTERVAL_MS, () => {
      const lagMs = Math.max(0, this.#clock.monotonic() - dueMs)
      for (const check of this.#checks) check(lagMs)
      this.#arm()
    })
  }
}
