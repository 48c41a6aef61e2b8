// SPDX-License-Identifier: Apache-2.0
// Discards a connector's backlog by moving its saved offsets to the ends of the logs. The write fences the owner, which then starts again
// from there.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { BrokerIdentity } from '#contract/record/session'
import type { Offsets } from '../link/cursor.ts'
import { NO_TOTALS, type Progress, type ProgressStore } from './progress-store.ts'

const ATTEMPTS_MAX = 8
/** Owns no connector, so that a save never overwrites a concurrent one. */
const NOBODY: BrokerIdentity = Object.freeze({ node: 0, bootEpoch: -1 })

interface Purge {
  readonly filters: readonly string[]
  readonly ends: Offsets
  /** The estimated number of messages, which count as lost. */
  readonly backlog: number
}

export async function purgeProgress(store: ProgressStore, name: string, { filters, ends, backlog }: Purge): Promise<void> {
  const advanced = (places: Offsets): Offsets => {
    const reached = new Map(places)
    for (const [log, end] of ends) reached.set(log, Math.max(end, reached.get(log) ?? 0))
    return [...reached]
  }
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const saved = await store.read(name)
    const before: Progress = saved?.progress ?? { owner: undefined, filters, places: [], totals: NO_TOTALS }
    const { places, link, totals } = before
    const purged: Progress = {
      ...before,
      owner: undefined,
      places: advanced(places),
      link: link && { ...link, routes: link.routes.map((route) => ({ ...route, places: advanced(route.places) })) },
      totals: { ...totals, lost: totals.lost + backlog },
    }
    if ((await store.save(name, saved?.revision ?? 0, purged, NOBODY)) !== undefined) return
  }
  throw new PlatformError(ERROR_CODES.conflict, `'${name}' keeps saving its progress; pause it, and try again`)
}
