// SPDX-License-Identifier: Apache-2.0
// The topics that a request about offsets names. One that was just created through another node must not be taken for missing.
import { isPlatformError } from '#base/error'
import { hasPartition, type KafkaTopics } from '../../topic/topic.ts'

interface NamedTopic {
  readonly name: string
  readonly partitions: readonly (number | { readonly index: number })[]
}

export const knowsAll = ({ topics }: { readonly topics: KafkaTopics }, named: readonly NamedTopic[]): boolean =>
  named.every(({ name, partitions }) => {
    const topic = topics.byName(name)
    return partitions.every((partition) => hasPartition(topic, typeof partition === 'number' ? partition : partition.index))
  })

/** Resolves with true when those of the partitions that this node does not know do not exist, with false when it cannot tell. */
export async function learnTopics(side: { readonly topics: KafkaTopics }, named: readonly NamedTopic[]): Promise<boolean> {
  try {
    if (!knowsAll(side, named)) await side.topics.upToDate()
    return true
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return false
  }
}
