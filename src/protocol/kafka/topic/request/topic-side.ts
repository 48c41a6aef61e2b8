// SPDX-License-Identifier: Apache-2.0
// What the requests about topics are answered from.
import type { Brokers } from '../../cluster/brokers.ts'
import type { KafkaContext } from '../../context.ts'
import type { PartitionPlaces } from '../partition-places.ts'
import type { Topics } from '../topics.ts'

export interface TopicSide {
  readonly context: KafkaContext
  readonly topics: Topics
  readonly brokers: Brokers
  readonly places: PartitionPlaces
}

/** Every broker does what clients ask of the controller. All name the same one, so that a client finds its own changes where it asks next. */
export const controllerOf = (brokers: Brokers): number => brokers.pick('controller')
