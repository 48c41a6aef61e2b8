// SPDX-License-Identifier: Apache-2.0
// The replication factor of each log, which is its number of voters. All other nodes are learners.
import { FilterList } from '#base/collection/filter-list'
import type { LogDescription } from '#contract/client/engine-client'
import { STRIPE_REPLICAS } from '#contract/client/stripe-set'

/** Only the first entry that matches a topic applies. */
export interface TopicReplicas {
  readonly filter: string
  readonly replicas?: number | undefined
}

export class ReplicaCounts {
  defaultCount: number
  #topics: FilterList<TopicReplicas>

  constructor(defaultCount: number, topics: readonly TopicReplicas[]) {
    this.defaultCount = defaultCount
    this.#topics = new FilterList(topics)
  }

  setTopics(topics: readonly TopicReplicas[]): void {
    this.#topics = new FilterList(topics)
  }

  ofTopic(topic: string): number {
    return this.#topics.first(topic)?.replicas ?? this.defaultCount
  }

  /** A dedicated log follows its topic's setting, and a queue log the default. A stripe's factor is fixed. */
  ofLog({ topic, replicas, holdsQueues }: Pick<LogDescription, 'topic' | 'replicas' | 'holdsQueues'>): number {
    if (holdsQueues) return this.defaultCount
    return topic === undefined ? (replicas ?? STRIPE_REPLICAS) : this.ofTopic(topic)
  }
}
