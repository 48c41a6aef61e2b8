// SPDX-License-Identifier: Apache-2.0
// Applies the tenants' storage quotas to this node's replicas, and tells the disk space manager who has more than it may.
//
// A quota is cluster-wide. This node's allowance is the quota times the part of the tenant's data that is here. Being a level instead of
// an amount to drop, it is safe to apply again when the same usage is reported twice (D-2364).

import { isPlatformError } from '#base/error'
import { expiryTime } from '#base/port/clock'
import type { LogId, StorageType } from '#contract/client/engine-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { Archiving } from '../archive/archiving.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { EnginePorts } from '../engine-options.ts'
import { type DroppableLog, dropOldest, OldestRecords } from '../log/maintenance/oldest-records.ts'
import { budgetOfLogs, type SizeBudget } from '../log/maintenance/size-budget.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { advanceMarks } from '../maintenance/create-space-reclaimer.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { RetentionPlans } from '../maintenance/retention-plans.ts'
import type { SharedPartitions } from '../partition/shared/shared-partitions.ts'
import { archiveUseOf, type StoredBytes } from './stored-bytes.ts'

/** A reported usage may describe the replicas as they were this long ago. */
const REPORT_LAG_MS = 5_000
/** From this part of its quota on, a tenant gets retention rounds at this interval, so that expired records stop counting. */
const EARLY_ROUNDS = { fromPart: 0.9, intervalMs: 2_000 } as const
/** Near the quota, records are packed early once those that wait for an archive take this part of it. */
const HELD_PART_MAX = 0.5

/** Cluster-wide figures. */
export interface TenantStorage {
  /** Undefined without a quota. */
  readonly bytesMax: number | undefined
  /** Whether the oldest records make way for new ones at the quota. */
  readonly dropsOldest: boolean
  /** Whether the size limits of independent topics act on single records near the quota. */
  readonly hasExactSizes?: boolean
  readonly usedBytes: number
}

export interface QuotaDeps {
  readonly table: LogTable
  /** Undefined on a standalone node. */
  readonly cluster: () => EngineCluster | undefined
  readonly bytes: StoredBytes
  /** Undefined on a node without data. */
  readonly archives: () => Pick<Archiving, 'flush' | 'run'> | undefined
  readonly maintenance: Maintenance
  readonly retention: RetentionPlans
  readonly sharedPartitions: () => SharedPartitions
  readonly metricsOf: (storage: StorageType) => StripeMetrics
}

interface Quota extends TenantStorage {
  /** The tenant's size on this node at each recent report. */
  readonly sizes: readonly { readonly atMs: number; readonly bytes: number }[]
}

export class StorageQuotas {
  readonly #ports: EnginePorts
  readonly #deps: QuotaDeps
  /** The last report on each tenant, which stays in force while the tenant is not in use. */
  readonly #quotas = new Map<TenantId, Quota>()
  /** When each tenant's last early round began. */
  readonly #roundsAtMs = new Map<TenantId, number>()
  readonly #droppable = new WeakMap<Stripe, DroppableLog>()
  #isEnforcing = false

  constructor(ports: EnginePorts, deps: QuotaDeps) {
    this.#ports = ports
    this.#deps = deps
  }

  set(reports: ReadonlyMap<TenantId, TenantStorage>): void {
    const atMs = this.#ports.clock.monotonic()
    for (const [tenant, report] of reports) {
      const recent = this.#quotas.get(tenant)?.sizes.filter((size) => size.atMs > atMs - REPORT_LAG_MS) ?? []
      const sizes = report.bytesMax === undefined ? [] : [...recent, { atMs, bytes: this.#deps.bytes.totalOf(tenant) }]
      const { bytesMax, dropsOldest, hasExactSizes = false, usedBytes } = report
      this.#quotas.set(tenant, { bytesMax, dropsOldest, hasExactSizes, usedBytes, sizes })
    }
    if (this.#isEnforcing) return
    this.#isEnforcing = true
    this.#enforce([...reports.keys()]).then(() => {
      this.#isEnforcing = false
    }, this.#ports.crash)
  }

  isNearlyUsed(tenant: TenantId): boolean {
    return isNear(this.#quotas.get(tenant))
  }

  /** Whether exact size limits would free space in a tenant that is about to refuse messages. */
  needsExactSizes(tenant: TenantId): boolean {
    const { retention } = this.#deps
    const quota = this.#quotas.get(tenant)
    return isNear(quota) && quota?.dropsOldest === false && retention.hasSettings(tenant) && retention.of(tenant).hasOversizedTopic
  }

  /** This node's allowance for a tenant that drops its oldest records, less what its queues take. */
  async budgetOf(tenant: TenantId): Promise<SizeBudget | undefined> {
    const quota = this.#quotas.get(tenant)
    if (quota?.dropsOldest !== true) return undefined
    const size = this.#deps.bytes.totalOf(tenant)
    const allowance = allowanceOf(quota, size)
    if (allowance === undefined) return undefined
    const machines = this.#droppableStripes(tenant).map(({ machine }) => machine)
    const budget = await budgetOfLogs(machines, 'all', allowance)
    return { ...budget, maxBytes: Math.max(0, allowance - Math.max(0, size - budget.bytes)) }
  }

  forget(tenant: TenantId): void {
    this.#quotas.delete(tenant)
    this.#roundsAtMs.delete(tenant)
  }

  /**
   * The tenants that exceed their quota or, without one, an equal share of this node's data, each with its excess. A tenant that was never
   * reported may have a quota, and is not among them. Undefined if there is nobody to protect from another.
   */
  excessBytes(): ReadonlyMap<TenantId, number> | undefined {
    const { table, bytes } = this.#deps
    const sizes = Array.from(table.tenants(), (tenant) => ({ tenant, size: bytes.totalOf(tenant) })).filter(({ size }) => size > 0)
    const isUnlimited = (tenant: TenantId): boolean =>
      this.#quotas.has(tenant) ? this.#quotas.get(tenant)?.bytesMax === undefined : tenant === DEFAULT_TENANT
    if (sizes.length <= 1 && sizes.every(({ tenant }) => isUnlimited(tenant))) return undefined
    const share = sizes.reduce((sum, { size }) => sum + size, 0) / sizes.length
    const excess = sizes.map(({ tenant, size }) => {
      const quota = this.#quotas.get(tenant)
      return [tenant, quota === undefined ? 0 : size - (allowanceOf(quota, size) ?? share)] as const
    })
    return new Map(excess.filter(([, over]) => over > 0))
  }

  async #enforce(tenants: readonly TenantId[]): Promise<void> {
    const { table, cluster, maintenance, retention } = this.#deps
    for (const tenant of tenants) {
      const quota = this.#quotas.get(tenant)
      const { dropsOldest, hasExactSizes = false } = quota ?? {}
      if (retention.hasSettings(tenant)) retention.of(tenant).hasExactSizes = hasExactSizes && isNear(quota)
      if (!isNear(quota)) continue
      advanceMarks(table.replicasOf(tenant), cluster())
      this.#packIfHeld(tenant)
      await this.#retainIfDue(tenant)
      if (dropsOldest) await maintenance.step(() => this.#dropExcess(tenant))
    }
  }

  #packIfHeld(tenant: TenantId): void {
    const { table, bytes, archives } = this.#deps
    const quota = this.#quotas.get(tenant)
    const stripes = table.replicasOf(tenant)
    const heldBytes = stripes.reduce((sum, { machine }) => sum + (archiveUseOf(machine)?.heldBytes ?? 0), 0)
    const allowance = quota && allowanceOf(quota, bytes.totalOf(tenant))
    if (allowance !== undefined && heldBytes > allowance * HELD_PART_MAX) archives()?.flush(stripes)
  }

  async #retainIfDue(tenant: TenantId): Promise<void> {
    const { table, maintenance, retention, archives } = this.#deps
    const { clock } = this.#ports
    const logs = table.replicasOf(tenant).map(({ machine }) => machine.log)
    if (logs.length === 0 || clock.monotonic() < (this.#roundsAtMs.get(tenant) ?? Number.NEGATIVE_INFINITY) + EARLY_ROUNDS.intervalMs)
      return
    this.#roundsAtMs.set(tenant, clock.monotonic())
    await maintenance.step(async () => archives()?.run(expiryTime(clock), maintenance.isStopping, table.replicasOf(tenant)))
    await maintenance.retainOnly(logs, retention.of(tenant), expiryTime(clock))
  }

  async #dropExcess(tenant: TenantId): Promise<void> {
    const { bytes, maintenance } = this.#deps
    const quota = this.#quotas.get(tenant)
    if (quota?.dropsOldest !== true) return
    const size = bytes.totalOf(tenant)
    const logs = this.#droppableStripes(tenant).map((stripe) => this.#droppableOf(stripe))
    await dropOldest(logs, size - (allowanceOf(quota, size) ?? size), maintenance.isStopping)
  }

  #droppableStripes(tenant: TenantId): readonly Stripe[] {
    const { table, maintenance } = this.#deps
    const isDroppable = (log: LogId): boolean => maintenance.has(log) && !table.holdsQueues(log) && table.remote(log) === undefined
    return table.replicasOf(tenant).filter(({ machine }) => isDroppable(machine.log))
  }

  #droppableOf(stripe: Stripe): DroppableLog {
    const droppable = this.#droppable.get(stripe) ?? this.#createDroppable(stripe)
    this.#droppable.set(stripe, droppable)
    return droppable
  }

  #createDroppable(stripe: Stripe): DroppableLog {
    const { table, metricsOf, sharedPartitions } = this.#deps
    const { machine } = stripe
    const records = new OldestRecords(machine, metricsOf(machine.storage))
    const { partition, holdsPartitions } = table.describe(machine.log) ?? {}
    const chunks: DroppableLog['chunks'] = (from) => records.chunks(from)
    if (holdsPartitions) return { chunks, dropThrough: async (chunk) => sharedPartitions().dropThrough(machine.log, chunk) }
    if (partition === undefined) return records
    return {
      chunks,
      dropThrough: async (chunk, stopped) => {
        await records.dropThrough(chunk, stopped)
        // All nodes then report the same first offset. A trim would also hide the archived records.
        if (!stripe.leading || machine.archive.series.length > 0) return
        stripe.trim(machine.start).catch((error: Error) => {
          if (!isPlatformError(error)) this.#ports.crash(error)
        })
      },
    }
  }
}

const isNear = (quota: TenantStorage | undefined): boolean =>
  quota?.bytesMax !== undefined && quota.usedBytes >= quota.bytesMax * EARLY_ROUNDS.fromPart

/** The bytes that a tenant of this size may keep on this node. Undefined without a quota. */
function allowanceOf({ bytesMax, usedBytes, sizes }: Quota, size: number): number | undefined {
  const largest = sizes.reduce((most, { bytes }) => Math.max(most, bytes), size)
  return bytesMax === undefined || largest >= usedBytes ? bytesMax : (bytesMax * largest) / usedBytes
}
