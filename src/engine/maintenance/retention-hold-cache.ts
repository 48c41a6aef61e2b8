// SPDX-License-Identifier: Apache-2.0
// Caches retention holds. Collecting them takes seconds with many persistent sessions, and a disk may stay low for hours.

import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import type { TenantId } from '#contract/record/tenant'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { RetentionHoldTable } from '../interest/retention-hold-table.ts'
import type { RetentionHolds } from '../log/maintenance/log-purger.ts'

/** A result is reused for this multiple of the time it took to collect. */
const TTL_FACTOR = 3

export interface HoldSources {
  /** The current sources of the tenants whose holds are known. All records of any other tenant count as needed. */
  readonly holdSources: () => ReadonlyMap<TenantId, RetentionHoldSource>
  readonly tenantOf: (log: LogId) => TenantId | undefined
  /** The ends of a tenant's local replicas. */
  readonly endsOf: (tenant: TenantId) => ReadonlyMap<LogId, Position>
}

export class RetentionHoldCache {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #deps: HoldSources
  #table: RetentionHolds | undefined
  #expiresAtMs = 0

  constructor(clock: Pick<Clock, 'monotonic'>, deps: HoldSources) {
    this.#clock = clock
    this.#deps = deps
  }

  /**
   * A cached result is safe for the records that existed at the time, because later subscribers do not need them. Records read since
   * then still count as unread.
   */
  async get(): Promise<{ readonly holds: RetentionHolds; readonly isNew: boolean }> {
    const startedMs = this.#clock.monotonic()
    if (this.#table !== undefined && startedMs < this.#expiresAtMs) return { holds: this.#table, isNew: false }
    const holds = await collectHolds(this.#deps)
    const endedMs = this.#clock.monotonic()
    this.#expiresAtMs = endedMs + TTL_FACTOR * (endedMs - startedMs)
    this.#table = holds
    return { holds, isNew: true }
  }

  /** Frees the cached table once the disk has enough space. */
  clear(): void {
    this.#table = undefined
  }
}

export async function collectHolds({ holdSources, tenantOf, endsOf }: HoldSources): Promise<RetentionHolds> {
  const tables = new Map<TenantId | undefined, RetentionHoldTable>()
  const sources = holdSources()
  for (const [tenant, source] of sources) {
    const table = new RetentionHoldTable(endsOf(tenant))
    try {
      await source(table)
      tables.set(tenant, table)
    } catch (error) {
      // One tenant's failure must not stop the purging of the others.
      if (!isPlatformError(error) || tenant === DEFAULT_TENANT) throw error
    }
  }
  // A tenant that has stopped meanwhile may have reported only some of its holds.
  const current = holdSources()
  for (const [tenant, source] of sources) if (current.get(tenant) !== source) tables.delete(tenant)
  return {
    knownTo: (log) => tables.get(tenantOf(log))?.knownTo(log) ?? 0,
    heldFrom: (log, topic) => tables.get(tenantOf(log))?.heldFrom(log, topic) ?? 0,
    isInFlight: (log, from, to) => tables.get(tenantOf(log))?.isInFlight(log, from, to) ?? false,
  }
}
