// SPDX-License-Identifier: Apache-2.0
// The retention plan of each tenant. The cluster's limits apply to every tenant separately, and only once its topic settings are known,
// because those may allow more.

import type { LogId } from '#contract/client/engine-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import { NO_LIMITS, type TopicLimits } from '../log/maintenance/topic-retention.ts'
import type { RetentionRound } from './maintenance.ts'
import { type RetentionDeps, RetentionPlan } from './retention-plan.ts'

export class RetentionPlans implements RetentionRound {
  readonly #deps: RetentionDeps
  readonly #plans = new Map<TenantId, RetentionPlan>()

  /** `segments` are the files that the default tenant's stripes share. */
  constructor(topics: TopicResolver, deps: RetentionDeps, segments: SegmentStore) {
    this.#deps = deps
    this.#plans.set(DEFAULT_TENANT, new RetentionPlan(deps, segments))
    this.setTopics(DEFAULT_TENANT, topics)
  }

  of(tenant: TenantId): RetentionPlan {
    const plan = this.#plans.get(tenant) ?? new RetentionPlan(this.#deps)
    this.#plans.set(tenant, plan)
    return plan
  }

  hasSettings(tenant: TenantId): boolean {
    return this.#plans.get(tenant)?.resolver !== undefined
  }

  topicLimitsOf(tenant: TenantId): TopicLimits {
    return this.#plans.get(tenant)?.topics ?? NO_LIMITS
  }

  /** The settings of the tenants that have any. */
  resolvers(): readonly (readonly [TenantId, TopicResolver])[] {
    return [...this.#plans].flatMap(([tenant, { resolver }]) => (resolver === undefined ? [] : [[tenant, resolver] as const]))
  }

  setTopics(tenant: TenantId, topics: TopicResolver): void {
    this.of(tenant).setTopics(topics)
  }

  remove(log: LogId): void {
    for (const plan of this.#plans.values()) plan.remove(log)
  }

  /** For a tenant without logs. */
  forget(tenant: TenantId): void {
    this.#plans.delete(tenant)
  }

  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    for (const plan of [...this.#plans.values()]) await plan.run(nowMs, stopped)
  }
}
