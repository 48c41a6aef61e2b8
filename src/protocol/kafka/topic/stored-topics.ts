// SPDX-License-Identifier: Apache-2.0
// Reads the Kafka topics of a tenant that is not running.
import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { HeldChange } from '#contract/change/held-change'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { PartitionedTopic } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { describeHolds } from './held-configs.ts'
import { ConfigEffects } from './setting/config-effects.ts'
import { activeHold } from './setting/config-hold.ts'
import { partitionedTopicOf } from './setting/topic-settings.ts'
import { TopicTable } from './topic-table.ts'

interface StoredTopics {
  readonly partitioned: readonly PartitionedTopic[]
  heldChanges(resolver: TopicResolver): readonly HeldChange[]
}

export async function loadKafkaTopics(tables: ClusterTables, clock: Clock, config: Config): Promise<StoredTopics> {
  const table = new TopicTable(tables)
  await table.watch(() => undefined)
  const topics = Array.from(table.entries, ([name, entry]) => ({ ...entry, name, held: activeHold(clock, entry.held) }))
  return {
    partitioned: topics.map((topic) => partitionedTopicOf(topic, config)),
    heldChanges: (resolver) => describeHolds(topics, new ConfigEffects(config, resolver)),
  }
}
