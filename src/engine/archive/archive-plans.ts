// SPDX-License-Identifier: Apache-2.0
// The archive plan of each tenant that runs on this node. A suspended tenant has none, because nothing keeps its settings current.
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { TopicPolicy } from '#contract/topic/topic-policy'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { ArchivePlan } from './archive-plan.ts'

interface Replica {
  readonly tenant: TenantId
}

export class ArchivePlans {
  readonly #plans = new Map<TenantId, ArchivePlan>()
  readonly #empty: ArchivePlan

  /** `topics` stand in for the default tenant's settings until the first `set`. */
  constructor(topics: TopicResolver) {
    this.#plans.set(DEFAULT_TENANT, new ArchivePlan(topics, true))
    this.#empty = new ArchivePlan(new TopicResolver(new TopicPolicy({ ...topics.policy.inputs, rows: [], archives: [] })), true)
  }

  /** No topic of any tenant has an archive. */
  get isEmpty(): boolean {
    return [...this.#plans.values()].every(({ isEmpty }) => isEmpty)
  }

  has(replica: Replica | undefined): boolean {
    return replica !== undefined && this.#plans.has(replica.tenant)
  }

  /** A replica without a plan gets one that selects nothing and has no age limit. */
  of(replica: Replica | undefined): ArchivePlan {
    return (replica && this.#plans.get(replica.tenant)) ?? this.#empty
  }

  set(tenant: TenantId, topics: TopicResolver): void {
    this.#plans.set(tenant, new ArchivePlan(topics))
  }

  delete(tenant: TenantId): void {
    this.#plans.delete(tenant)
  }
}
