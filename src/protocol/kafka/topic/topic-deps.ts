// SPDX-License-Identifier: Apache-2.0
// Dependencies shared by the topic request handlers and admin routes.
import type { Brokers } from '../cluster/brokers.ts'
import type { KafkaContext } from '../context.ts'
import type { Caller } from '../service.ts'
import { PartitionPlacements } from './partition-placements.ts'
import { GroupSettings } from './setting/group-settings.ts'
import { SettingDescriber } from './setting/setting-describer.ts'
import type { Topics } from './topics.ts'

export interface TopicDeps {
  readonly context: KafkaContext
  readonly topics: Topics
  readonly brokers: Brokers
  readonly places: PartitionPlacements
  readonly settings: SettingDescriber
  readonly groupSettings: GroupSettings
}

export const topicDepsOf = (context: KafkaContext, topics: Topics, brokers: Brokers): TopicDeps => ({
  context,
  topics,
  brokers,
  places: new PartitionPlacements(context, topics, brokers),
  settings: new SettingDescriber(context.config),
  groupSettings: new GroupSettings(context),
})

/** Any broker can act as controller. All advertise the same one, so a client reads its own writes. */
export const controllerOf = (brokers: Brokers, { listener }: Caller): number => brokers.withListener(listener).pick('controller')
