// SPDX-License-Identifier: Apache-2.0
// Refreshes topic metadata for offset requests, so that a topic just created on another node is not reported as unknown.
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

/** Catches up if any partition is unknown. Resolves with false if that fails. */
export async function refreshTopics(deps: { readonly topics: KafkaTopics }, named: readonly NamedTopic[]): Promise<boolean> {
  try {
    if (!knowsAll(deps, named)) await deps.topics.upToDate()
    return true
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return false
  }
}
