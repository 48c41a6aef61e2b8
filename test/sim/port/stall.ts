// SPDX-License-Identifier: Apache-2.0
// A disk that hangs or crawls while its process and the network keep running.
import type { SimRandom } from '../world/random.ts'

export interface DiskStall {
  /** Files and the key-value store may be on different volumes. */
  readonly scope: 'all' | 'files' | 'store'
  /** The time that each sync takes in addition. Undefined for a hang, in which no write completes until the stall ends. */
  readonly syncMs: number | undefined
}

/** The store syncs rarely, so by itself it only hangs. */
export function drawStall(random: SimRandom): DiskStall {
  const scope = random.pick(['all', 'all', 'files', 'store'] as const)
  return { scope, syncMs: scope === 'store' || random.chance(0.5) ? undefined : random.pick([600, 1_500, 4_000]) }
}

/** The delay that a stall with `leftMs` to go adds to a write or a sync. */
export function stallDelayMs({ scope, syncMs }: DiskStall, leftMs: number, target: 'files' | 'store', isSync: boolean): number {
  if (leftMs <= 0 || (scope !== 'all' && scope !== target)) return 0
  return syncMs === undefined ? leftMs : isSync ? syncMs : 0
}
