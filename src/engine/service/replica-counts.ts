// SPDX-License-Identifier: Apache-2.0
// How many nodes vote in which log of a cluster. All others have a copy too, which follows.
import { FilterList } from '#base/collection/filter-list'
import type { LogDescription } from '#contract/client/engine-client'

/** Of the stripes that are there from the beginning. Topics that are to have another number share stripes that come when they are needed. */
export const STRIPE_REPLICAS = 3

/** Of several that match a topic, the first decides alone. */
export interface TopicReplicas {
  readonly filter: string
  readonly replicas?: number | undefined
}

export class ReplicaCounts {
  readonly #usual: number
  #topics: FilterList<TopicReplicas>

  constructor(usual: number, topics: readonly TopicReplicas[]) {
    this.#usual = usual
    this.#topics = new FilterList(topics)
  }

  setTopics(topics: readonly TopicReplicas[]): void {
    this.#topics = new FilterList(topics)
  }

  ofTopic(topic: string): number {
    return this.#topics.first(topic)?.replicas ?? this.#usual
  }

  /** A log of one topic follows the settings of that; a stripe has its number for good. */
  ofLog({ topic, replicas }: Pick<LogDescription, 'topic' | 'replicas'>): number {
    return topic === undefined ? (replicas ?? STRIPE_REPLICAS) : this.ofTopic(topic)
  }
}
