// SPDX-License-Identifier: Apache-2.0
// Process health checks: event-loop stalls and file descriptor exhaustion.
import type { Alarms } from '#base/alarms'
import { CHECK_INTERVAL_MS, type HealthCheck } from './health-monitor.ts'

/** Length of the sliding window, in checks. */
const STALL_WINDOW = 30
/** Stalled fractions of the window that raise and clear the alarm. Stalls delay clients and can make peers consider the node dead. */
const STALL_RAISE_RATIO = 0.1
const STALL_CLEAR_RATIO = 0.03
/** Timer lag up to this is normal for a busy process. */
const NORMAL_LAG_MS = 100

export function stallCheck(alarms: Alarms): HealthCheck {
  const stalls = new Array<number>(STALL_WINDOW).fill(0)
  let at = 0
  let isStalled = false
  return (lagMs) => {
    stalls[at++ % STALL_WINDOW] = lagMs > NORMAL_LAG_MS ? lagMs : 0
    const totalMs = stalls.reduce((sum, stallMs) => sum + stallMs, 0)
    isStalled = totalMs >= STALL_WINDOW * CHECK_INTERVAL_MS * (isStalled ? STALL_CLEAR_RATIO : STALL_RAISE_RATIO)
    const advice = 'the machine is overloaded, out of memory, or was suspended'
    alarms.report(
      'event_loop',
      isStalled ? `the event loop stalled for ${(totalMs / 1000).toFixed(1)} s of the last 30 s: ${advice}` : undefined,
    )
  }
}

/** Usage of file descriptors, or of the connection limit derived from them. */
export interface DescriptorUsage {
  readonly used: number
  readonly max: number
}

const USAGE_RAISE_RATIO = 0.9
const USAGE_CLEAR_RATIO = 0.85

export function openFilesCheck(alarms: Alarms, usages: () => readonly DescriptorUsage[]): HealthCheck {
  let isScarce = false
  return () => {
    const threshold = isScarce ? USAGE_CLEAR_RATIO : USAGE_RAISE_RATIO
    const scarce = usages().find(({ used, max }) => used >= max * threshold)
    isScarce = scarce !== undefined
    const advice = 'raise the limit on open files (ulimit -n), or connections will be refused'
    alarms.report('open_files', scarce && `${scarce.used} of ${scarce.max} file descriptors are in use: ${advice}`)
  }
}
