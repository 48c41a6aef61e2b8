// SPDX-License-Identifier: Apache-2.0
// The configured redundancy of each log: its number of voters, and whether a sole voter is also the only copy.

import { isInternalTopic } from '#base/topic-filter'
import type { Redundancy } from '#contract/client/cluster/log-catalogue'
import type { LogDescription } from '#contract/client/engine-client'
import { STRIPE_REPLICAS } from '#contract/client/stripe-set'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { mayHaveOneCopy } from '#contract/topic/one-copy'
import type { TopicResolver } from '#contract/topic/topic-resolver'

export class ReplicaCounts {
  readonly #topics = new Map<TenantId, TopicResolver>()
  #ofDefaultTenant: TopicResolver

  constructor(topics: TopicResolver) {
    this.#ofDefaultTenant = topics
    this.setTopics(topics)
  }

  get defaultCount(): number {
    return this.#ofDefaultTenant.defaults.replicas
  }

  /** Undefined forgets the tenant, whose topics then have the defaults. */
  setTopics(topics: TopicResolver | undefined, tenant = DEFAULT_TENANT): void {
    if (topics === undefined) this.#topics.delete(tenant)
    else this.#topics.set(tenant, topics)
    this.#ofDefaultTenant = this.#topics.get(DEFAULT_TENANT) ?? this.#ofDefaultTenant
  }

  /** `chosen` is the replica count that a partition was created with. Internal topics, such as AMQP streams, never have one copy. */
  ofTopic(topic: string, chosen?: number, tenant = DEFAULT_TENANT): Redundancy {
    const { replicas, copies } = (this.#topics.get(tenant)?.resolve(topic) ?? this.#ofDefaultTenant.policy.unmatched).redundancy(chosen)
    return { replicas, copies: isInternalTopic(topic) ? undefined : copies }
  }

  /** Whether messages that match the filter may be in a log with one copy, under the current settings or earlier ones. */
  mayHaveOneCopy(tenant: TenantId, filter: string): boolean {
    const topics = this.#topics.get(tenant)
    return !isInternalTopic(filter) && (topics === undefined || mayHaveOneCopy(topics, filter))
  }

  /** A dedicated log follows its topic's settings, and a queue log the default replica count. A stripe's redundancy is fixed. */
  ofLog(log: Pick<LogDescription, 'tenant' | 'topic' | 'replicas' | 'copies' | 'holdsQueues'>, chosen?: number): Redundancy {
    if (log.holdsQueues) return { replicas: this.defaultCount }
    return log.topic === undefined
      ? { replicas: log.replicas ?? STRIPE_REPLICAS, copies: log.copies }
      : this.ofTopic(log.topic, chosen, log.tenant)
  }
}
