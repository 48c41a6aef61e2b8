// SPDX-License-Identifier: Apache-2.0
// How long the backlog of a reader lives, given the filters that it reads.
import { matches } from '#base/topic-filter'
import type { LogDescription } from '../client/engine-client.ts'
import type { PartitionedTopic } from './topic-policy.ts'
import type { TopicResolver } from './topic-resolver.ts'

/** The age at which retention takes the first of the matching messages in a log, although it is unread. Infinity if it takes none. */
export function shortestAgeIn(
  resolver: TopicResolver,
  { topic, partition, holdsPartitions }: LogDescription,
  filters: readonly string[],
  partitioned: () => readonly PartitionedTopic[],
): number {
  if (topic !== undefined) return resolver.unreadAge(topic, 'independent').value
  if (partition !== undefined || holdsPartitions) {
    const isInLog = ({ name, isShared }: PartitionedTopic): boolean =>
      partition === undefined ? isShared === true && filters.some((filter) => matches(filter, name)) : name === partition.topic
    const expiring = partitioned().filter((one) => one.expires && isInLog(one))
    return expiring.reduce((shortest, one) => Math.min(shortest, resolver.unreadAge(one.name, one).value), Number.POSITIVE_INFINITY)
  }
  const ages = resolver.regionsWithin(filters)?.map((region) => resolver.unreadAge(region, 'shared').value)
  return Math.min(
    ...(ages ?? [...(resolver.deletesAnyUnread ? [resolver.sharedLimit('maxAge').value] : []), ...resolver.valuesOf('maxAge')]),
  )
}
