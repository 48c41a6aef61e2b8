// SPDX-License-Identifier: Apache-2.0
// Catalogue names of partitions. They start with a wildcard, so no MQTT topic can be routed to a partition (D-810).
//
//   name := '#' topic id '/' index '/' topic
import type { PartitionName } from '#contract/client/engine-client'

export const nameOfPartition = ({ topicId, index, topic }: PartitionName): string => `#${topicId}/${index}/${topic}`

/** Undefined for the name of a topic or of a stripe. */
export function partitionNamed(name: string): PartitionName | undefined {
  const [, topicId, index, topic] = /^#([0-9a-f]{32})\/(\d+)\/(.+)$/.exec(name) ?? []
  return topicId === undefined || topic === undefined ? undefined : { topic, topicId, index: Number(index) }
}
