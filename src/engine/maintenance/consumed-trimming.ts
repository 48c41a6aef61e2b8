// SPDX-License-Identifier: Apache-2.0
// Applies a size limit to the logs of a tenant whose quota keeps unread messages. Of the records that the limit would remove, only those
// go that no reader needs. While the readers are unknown, as in a suspended or starting tenant, none goes (D-2712).
import { isSameList } from '#base/collection/same-list'
import type { Clock } from '#base/port/clock'
import type { StorageType } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import { LogPurger } from '../log/maintenance/log-purger.ts'
import { type DroppableLog, dropOldest, OldestRecords } from '../log/maintenance/oldest-records.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { HoldCollector, type HoldSources } from './hold-collector.ts'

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

/** All that decides what a pass removes, besides the holds. */
const inputsOf = ({ machines, maxBytes }: LimitedLogs): readonly unknown[] => [
  maxBytes,
  ...machines.flatMap((machine) => {
    const { isPartial, replacement, tail, retainedUpTo, stored } = machine
    const prefix = stored?.prefix
    return [
      machine,
      isPartial,
      replacement.count,
      tail.storedEnd,
      retainedUpTo,
      stored?.writer.storedBytes,
      prefix?.end,
      prefix?.activeAges,
    ]
  }),
]

export class ConsumedTrimming {
  readonly #tenant: TenantId
  readonly #deps: TrimmingDeps
  readonly #collector: HoldCollector
  #notBeforeMs = 0
  /** The inputs of the last complete pass. If they are still the same, it removed nothing. */
  #inputs: readonly unknown[] = []

  constructor(tenant: TenantId, deps: TrimmingDeps) {
    this.#tenant = tenant
    this.#deps = deps
    this.#collector = new HoldCollector({ ...deps, holdSources: () => new Map([...deps.holdSources()].filter(([id]) => id === tenant)) })
  }

  /** Frees what is kept between passes. */
  clear(): void {
    this.#collector.clear()
    this.#inputs = []
  }

  async run(groups: readonly LimitedLogs[], stopped: () => boolean): Promise<void> {
    const { clock, metricsOf, holdSources } = this.#deps
    const startedMs = clock.monotonic()
    const oversized = groups.filter((group) => excessOf(group) > 0)
    if (oversized.length === 0 || !holdSources().has(this.#tenant)) return this.clear()
    if (startedMs < this.#notBeforeMs) return
    const holds = await this.#collector.collect()
    const inputs = [holds, ...oversized.flatMap(inputsOf)]
    if (isSameList(inputs, this.#inputs)) return
    const droppableOf = (machine: StripeMachine): DroppableLog => {
      const metrics = metricsOf(machine.storage)
      const records = new OldestRecords(machine, metrics, 'rest')
      return {
        chunks: (from) => records.chunks(from),
        dropThrough: ({ end }) => new LogPurger(machine, metrics, true).trim(holds, end, stopped),
      }
    }
    for (const group of oversized) await dropOldest(group.machines.map(droppableOf), excessOf(group), stopped)
    if (!stopped()) this.#inputs = inputs
    const endedMs = clock.monotonic()
    this.#notBeforeMs = endedMs + PAUSE_FACTOR * (endedMs - startedMs)
  }
}
