// SPDX-License-Identifier: Apache-2.0
// The retention plan of each tenant. The cluster's limits apply to every tenant separately, and only once its topic settings are known,
// because those may allow more.
import type { FilterList } from '#base/collection/filter-list'
import type { LogId, StorageType } from '#contract/client/engine-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { RetentionLimits } from '../../log/maintenance/retention.ts'
import type { SegmentStore } from '../../log/maintenance/segment-retention.ts'
import type { TopicLimits } from '../../log/maintenance/topic-retention.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import { NO_LIMITS, type RetentionRound } from './maintenance.ts'
import { RetentionPlan, UNLIMITED } from './retention-plan.ts'

export class RetentionPlans implements RetentionRound {
  readonly #metricsOf: (storage: StorageType) => StripeMetrics
  readonly #plans = new Map<TenantId, RetentionPlan>()
  readonly #configured = new Set<TenantId>()
  #cluster: RetentionLimits

  /** `segments` are the files that the default tenant's stripes share. */
  constructor(cluster: RetentionLimits, metricsOf: (storage: StorageType) => StripeMetrics, segments: SegmentStore) {
    this.#metricsOf = metricsOf
    this.#cluster = cluster
    this.#plans.set(DEFAULT_TENANT, new RetentionPlan(UNLIMITED, metricsOf, segments))
  }

  of(tenant: TenantId): RetentionPlan {
    const plan = this.#plans.get(tenant) ?? new RetentionPlan(UNLIMITED, this.#metricsOf)
    this.#plans.set(tenant, plan)
    return plan
  }

  hasSettings(tenant: TenantId): boolean {
    return this.#configured.has(tenant)
  }

  topicLimitsOf(tenant: TenantId): FilterList<TopicLimits> {
    return this.#plans.get(tenant)?.topics ?? NO_LIMITS
  }

  setCluster(limits: RetentionLimits): void {
    this.#cluster = limits
    for (const tenant of this.#configured) this.of(tenant).setCluster(limits)
  }

  setTopics(tenant: TenantId, topics: readonly TopicLimits[]): void {
    const plan = this.of(tenant)
    this.#configured.add(tenant)
    plan.setTopics(topics)
    plan.setCluster(this.#cluster)
  }

  remove(log: LogId): void {
    for (const plan of this.#plans.values()) plan.remove(log)
  }

  /** For a tenant without logs. */
  forget(tenant: TenantId): void {
    this.#plans.delete(tenant)
    this.#configured.delete(tenant)
  }

  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    for (const plan of [...this.#plans.values()]) await plan.run(nowMs, stopped)
  }
}
