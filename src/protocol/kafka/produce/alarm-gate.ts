// SPDX-License-Identifier: Apache-2.0
// Backpressure on producers during a disk or memory alarm. Their connections stop being read at the in-flight request limit.
import type { SharedServices } from '#broker'
import type { Caller } from '../service.ts'

export type Alarm = Pick<SharedServices['diskAlarm'], 'raised' | 'wait' | 'forget'>

export class AlarmGate {
  readonly #alarms: readonly Alarm[]

  constructor(alarms: readonly Alarm[]) {
    this.#alarms = alarms
  }

  get isRaised(): boolean {
    return this.#alarms.some(({ raised }) => raised)
  }

  /** Resolves when the alarms that are raised have been lifted, the client has left, or `expired` resolves. */
  async lifted(caller: Pick<Caller, 'whenClosed'>, expired: Promise<void>): Promise<void> {
    for (const alarm of this.#alarms) {
      if (!alarm.raised) continue
      const waiter = { resumeReading: (): void => {} }
      const lifted = new Promise<void>((resolve) => {
        waiter.resumeReading = resolve
      })
      alarm.wait(waiter)
      const forgetClose = caller.whenClosed(waiter.resumeReading)
      await Promise.race([lifted, expired])
      forgetClose()
      alarm.forget(waiter)
    }
  }
}
