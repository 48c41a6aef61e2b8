// SPDX-License-Identifier: Apache-2.0
// The requests about topics, their settings and the cluster.
import type { Brokers } from '../../cluster/brokers.ts'
import type { KafkaContext } from '../../context.ts'
import type { Service } from '../../service.ts'
import { PartitionPlaces } from '../partition-places.ts'
import type { Topics } from '../topics.ts'
import { metadataService } from './metadata.ts'

export function topicServices(context: KafkaContext, topics: Topics, brokers: Brokers): readonly Service[] {
  const side = { context, topics, brokers, places: new PartitionPlaces(context, topics, brokers) }
  return [metadataService(side)]
}
