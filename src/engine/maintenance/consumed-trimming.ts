// SPDX-License-Identifier: Apache-2.0
// Applies a size limit to the logs of a tenant whose quota keeps unread messages. Of the records that the limit would remove, only those
// go that no reader needs. While the readers are unknown, as in a suspended or starting tenant, none goes (D-2712).
import type { Clock } from '#base/port/clock'
import type { StorageType } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import { LogPurger } from '../log/maintenance/log-purger.ts'
import { type DroppableLog, dropOldest, OldestRecords } from '../log/maintenance/oldest-records.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { collectHolds, type HoldSources } from './retention-hold-cache.ts'

/** Each pass scans the index of the whole backlog, so it is followed by a pause of this multiple of its duration. */
const PAUSE_FACTOR = 3

export interface TrimmingDeps extends HoldSources {
  readonly clock: Pick<Clock, 'monotonic'>
  readonly metricsOf: (storage: StorageType) => StripeMetrics
}

/** Logs that share a limit. */
export interface LimitedLogs {
  readonly machines: readonly StripeMachine[]
  /** Infinity for no limit. */
  readonly maxBytes: number
}

const excessOf = ({ machines, maxBytes }: LimitedLogs): number =>
  machines.reduce((sum, { isPartial, stored }) => sum + (isPartial || !stored ? 0 : stored.writer.storedBytes - stored.prefix.bytes), 0) -
  maxBytes

export class ConsumedTrimming {
  readonly #tenant: TenantId
  readonly #deps: TrimmingDeps
  #notBeforeMs = 0

  constructor(tenant: TenantId, deps: TrimmingDeps) {
    this.#tenant = tenant
    this.#deps = deps
  }

  async run(groups: readonly LimitedLogs[], stopped: () => boolean): Promise<void> {
    const { clock, metricsOf } = this.#deps
    const startedMs = clock.monotonic()
    const oversized = groups.filter((group) => excessOf(group) > 0)
    const holdSources = () => new Map([...this.#deps.holdSources()].filter(([tenant]) => tenant === this.#tenant))
    if (oversized.length === 0 || startedMs < this.#notBeforeMs || holdSources().size === 0) return
    const holds = await collectHolds({ ...this.#deps, holdSources })
    const droppableOf = (machine: StripeMachine): DroppableLog => {
      const metrics = metricsOf(machine.storage)
      const records = new OldestRecords(machine, metrics, 'rest')
      return {
        chunks: (from) => records.chunks(from),
        dropThrough: ({ end }) => new LogPurger(machine, metrics, true).trim(holds, end, stopped),
      }
    }
    for (const group of oversized) await dropOldest(group.machines.map(droppableOf), excessOf(group), stopped)
    const endedMs = clock.monotonic()
    this.#notBeforeMs = endedMs + PAUSE_FACTOR * (endedMs - startedMs)
  }
}
