// SPDX-License-Identifier: Apache-2.0
// Dependencies shared by the topic request handlers and admin routes.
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

/** Any broker can act as controller. All advertise the same one, so a client reads its own writes. */
export const controllerOf = (brokers: Brokers): number => brokers.pick('controller')
