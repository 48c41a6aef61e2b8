// SPDX-License-Identifier: Apache-2.0
// What questions about topics are answered from, those of Kafka clients and those of operators.
import type { Brokers } from '../cluster/brokers.ts'
import type { KafkaContext } from '../context.ts'
import { PartitionPlaces } from './partition-places.ts'
import { ShownSettings } from './setting/shown-settings.ts'
import type { Topics } from './topics.ts'

export interface TopicSide {
  readonly context: KafkaContext
  readonly topics: Topics
  readonly brokers: Brokers
  readonly places: PartitionPlaces
  readonly settings: ShownSettings
}

export const topicSideOf = (context: KafkaContext, topics: Topics, brokers: Brokers): TopicSide => ({
  context,
  topics,
  brokers,
  places: new PartitionPlaces(context, topics, brokers),
  settings: new ShownSettings(context.config),
})

/** Every broker does what clients ask of the controller. All name the same one, so that a client finds its own changes where it asks next. */
export const controllerOf = (brokers: Brokers): number => brokers.pick('controller')
