// SPDX-License-Identifier: Apache-2.0
// Which topics and logs write their payloads to an archive. Readers never ask: each record says where its payload is.

import type { LogDescription } from '#contract/client/engine-client'
import { externalArchiveOf } from '#contract/client/stripe-set'
import type { TopicResolver } from '#contract/topic/topic-resolver'

export class ExternalTopics {
  /** Undefined while no topic is external. */
  #topics: TopicResolver | undefined

  setTopics(topics: TopicResolver): void {
    this.#topics = topics.rows.some((row) => externalArchiveOf(row) !== undefined) ? topics : undefined
  }

  archiveOfTopic(topic: string): string | undefined {
    return this.#topics?.resolve(topic).externalArchive
  }

  /** The archive for a log's new records. A stripe's is fixed, while a partition or a dedicated log follows its topic's settings. */
  archiveOfLog({ tenant, archive, topic }: Pick<LogDescription, 'tenant' | 'archive' | 'topic'>): string | undefined {
    // The settings are the default tenant's.
    if (tenant !== undefined) return undefined
    return topic === undefined ? archive : this.archiveOfTopic(topic)
  }
}
