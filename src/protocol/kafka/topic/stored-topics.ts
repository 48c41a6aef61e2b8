// SPDX-License-Identifier: Apache-2.0
// Reads a tenant's Kafka topics without running the protocol.
import type { Config } from '#base/config/schema'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { PartitionedTopic } from '#contract/topic/topic-policy'
import { partitionedTopicOf } from './setting/topic-settings.ts'
import { TopicTable } from './topic-table.ts'

export async function loadKafkaTopics(tables: ClusterTables, config: Config): Promise<readonly PartitionedTopic[]> {
  const table = new TopicTable(tables)
  await table.watch(() => undefined)
  return Array.from(table.entries, ([name, entry]) => partitionedTopicOf({ ...entry, name }, config))
}
