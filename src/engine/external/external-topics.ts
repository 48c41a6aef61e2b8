// SPDX-License-Identifier: Apache-2.0
// Which topics and logs write their payloads to an archive. Readers never ask: each record says where its payload is.

import type { LogDescription } from '#contract/client/engine-client'
import { externalArchiveOf } from '#contract/client/stripe-set'
import type { TenantId } from '#contract/record/tenant'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { tenantOf } from '../log/tenant-name.ts'

export class ExternalTopics {
  /** The settings of the tenants that have external topics. */
  readonly #topics = new Map<TenantId, TopicResolver>()

  setTopics(tenant: TenantId, topics: TopicResolver): void {
    if (topics.rows.some((row) => externalArchiveOf(row) !== undefined)) this.#topics.set(tenant, topics)
    else this.forget(tenant)
  }

  forget(tenant: TenantId): void {
    this.#topics.delete(tenant)
  }

  /** The archive for a log's new records. A stripe's is fixed, while a partition or a dedicated log follows its topic's settings. */
  archiveOfLog(log: Pick<LogDescription, 'tenant' | 'archive' | 'topic'>): string | undefined {
    return log.topic === undefined ? log.archive : this.#topics.get(tenantOf(log))?.resolve(log.topic).externalArchive
  }
}
