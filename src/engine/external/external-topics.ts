// SPDX-License-Identifier: Apache-2.0
// Which topics and logs write their payloads to an archive. Readers never ask: each record says where its payload is.
import { FilterList } from '#base/collection/filter-list'
import type { LogDescription } from '#contract/client/engine-client'
import { externalArchiveOf, type TopicStorage } from '#contract/client/stripe-set'

export class ExternalTopics {
  /** Undefined while no topic is external. */
  #topics: FilterList<TopicStorage> | undefined

  /** Only the first table that matches a topic applies. */
  setTopics(topics: readonly TopicStorage[]): void {
    this.#topics = topics.some((row) => externalArchiveOf(row) !== undefined) ? new FilterList(topics) : undefined
  }

  archiveOfTopic(topic: string): string | undefined {
    return externalArchiveOf(this.#topics?.first(topic))
  }

  /** The archive for a log's new records. A stripe's is fixed, while a partition or a dedicated log follows its topic's settings. */
  archiveOfLog({ tenant, archive, topic }: Pick<LogDescription, 'tenant' | 'archive' | 'topic'>): string | undefined {
    // The settings are the default tenant's.
    if (tenant !== undefined) return undefined
    return topic === undefined ? archive : this.archiveOfTopic(topic)
  }
}
