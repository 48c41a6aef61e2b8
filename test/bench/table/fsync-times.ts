// SPDX-License-Identifier: Apache-2.0
// The disk's own latency, which bounds that of durable messages.
import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { Contenders } from './contenders.ts'

const APPENDS = 2000

/** How long small appends take to become durable on the disk of the brokers, in ascending order. */
export function fsyncTimesMs(contenders: Contenders): Float64Array {
  const file = openSync(join(contenders.newDirectory(), 'appends'), 'w')
  const timesMs = Float64Array.from({ length: APPENDS }, () => {
    const beganMs = performance.now()
    writeSync(file, Buffer.alloc(256))
    fdatasyncSync(file)
    return performance.now() - beganMs
  })
  closeSync(file)
  return timesMs.sort()
}
