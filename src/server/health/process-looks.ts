// SPDX-License-Identifier: Apache-2.0
// Process health checks: event-loop stalls and file descriptor exhaustion.
import type { Alarms } from '#base/alarms'
import { LOOK_MS, type Look } from './health-watch.ts'

/** Length of the sliding window, in checks. */
const STALL_LOOKS = 30
/** Stalled fractions of the window that raise and clear the alarm. Stalls delay clients and can make peers consider the node dead. */
const STALLED_SHARE = 0.1
const FLOWING_SHARE = 0.03
/** Timer lag up to this is normal for a busy process. */
const ORDINARY_LATE_MS = 100

export function lookAtStalls(alarms: Alarms): Look {
  const stalls = new Array<number>(STALL_LOOKS).fill(0)
  let at = 0
  let isStalled = false
  return (lateMs) => {
    stalls[at++ % STALL_LOOKS] = lateMs > ORDINARY_LATE_MS ? lateMs : 0
    const totalMs = stalls.reduce((sum, stallMs) => sum + stallMs, 0)
    isStalled = totalMs >= STALL_LOOKS * LOOK_MS * (isStalled ? FLOWING_SHARE : STALLED_SHARE)
    const advice = 'the machine is overloaded, out of memory, or was suspended'
    alarms.tell(
      'event_loop',
      isStalled ? `the event loop stalled for ${(totalMs / 1000).toFixed(1)} s of the last 30 s: ${advice}` : undefined,
    )
  }
}

/** Usage of file descriptors, or of the connection limit derived from them. */
export interface Room {
  readonly used: number
  readonly max: number
}

const SCARCE_SHARE = 0.9
const AMPLE_SHARE = 0.85

export function lookAtOpenFiles(alarms: Alarms, rooms: () => readonly Room[]): Look {
  let isScarce = false
  return () => {
    const share = isScarce ? AMPLE_SHARE : SCARCE_SHARE
    const scarce = rooms().find(({ used, max }) => used >= max * share)
    isScarce = scarce !== undefined
    const advice = 'raise the limit on open files (ulimit -n), or connections will be refused'
    alarms.tell('open_files', scarce && `${scarce.used} of ${scarce.max} file descriptors are in use: ${advice}`)
  }
}
