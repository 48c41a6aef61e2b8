// SPDX-License-Identifier: Apache-2.0
// A Kafka partition gets its log with the first produce. To be aged, it needs one without records.
import type { Component } from '#base/component'
import { Topics } from '../../../src/protocol/kafka/topic/topics.ts'

/** For the default tenant's topics, through a broker's components. */
export async function createPartitionLogs(components: readonly Component[]): Promise<void> {
  const topics = components.find((component) => component instanceof Topics)
  if (topics === undefined) return
  await topics.upToDate()
  for (const topic of topics.all().filter(({ filter, isInternal }) => filter === undefined && !isInternal))
    for (let index = 0; index < topic.partitionCount; index++) await topics.createLog(topic, index)
}
