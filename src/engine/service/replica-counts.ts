// SPDX-License-Identifier: Apache-2.0
// The configured redundancy of each log: its number of voters, and whether a sole voter is also the only copy.

import { FilterList } from '#base/collection/filter-list'
import { isInternalTopic } from '#base/topic-filter'
import type { Redundancy } from '#contract/client/cluster/log-catalogue'
import type { LogDescription } from '#contract/client/engine-client'
import { copiesFor, STRIPE_REPLICAS } from '#contract/client/stripe-set'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'

/** Only the first entry that matches a topic applies. */
export interface TopicReplicas {
  readonly filter: string
  readonly replicas?: number | undefined
  readonly copies?: number | undefined
}

export class ReplicaCounts {
  defaultCount: number
  defaultCopies: number
  readonly #topics = new Map<TenantId, FilterList<TopicReplicas>>()

  constructor(defaultCount: number, topics: readonly TopicReplicas[], defaultCopies = STRIPE_REPLICAS) {
    this.defaultCount = defaultCount
    this.defaultCopies = defaultCopies
    this.setTopics(topics)
  }

  setTopics(topics: readonly TopicReplicas[], tenant = DEFAULT_TENANT): void {
    if (topics.length === 0) this.#topics.delete(tenant)
    else this.#topics.set(tenant, new FilterList(topics))
  }

  /** `chosen` is the replica count that a partition was created with. Internal topics, such as AMQP streams, never have one copy. */
  ofTopic(topic: string, chosen?: number, tenant = DEFAULT_TENANT): Redundancy {
    const own = this.#topics.get(tenant)?.first(topic)
    const replicas = chosen ?? own?.replicas ?? this.defaultCount
    return { replicas, copies: isInternalTopic(topic) ? undefined : copiesFor(replicas, own?.copies ?? this.defaultCopies) }
  }

  /** A dedicated log follows its topic's settings, and a queue log the default replica count. A stripe's redundancy is fixed. */
  ofLog(log: Pick<LogDescription, 'tenant' | 'topic' | 'replicas' | 'copies' | 'holdsQueues'>, chosen?: number): Redundancy {
    if (log.holdsQueues) return { replicas: this.defaultCount }
    return log.topic === undefined
      ? { replicas: log.replicas ?? STRIPE_REPLICAS, copies: log.copies }
      : this.ofTopic(log.topic, chosen, log.tenant)
  }
}
