// SPDX-License-Identifier: Apache-2.0
// Puts the parts of the Kafka protocol together. Names every part and decides nothing.
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { TopicRow } from '#base/config/topic-table'
import type { ApiRoute } from '#contract/http/route'
import { kafkaConnectionRoutes } from './admin/kafka-connections-admin.ts'
import { kafkaGroupRoutes } from './admin/kafka-groups-admin.ts'
import { kafkaTopicRoutes } from './admin/kafka-topics-admin.ts'
import { LiveBrokers } from './cluster/live-brokers.ts'
import { composeRecords } from './compose-records.ts'
import { KafkaListener } from './connection/kafka-listener.ts'
import type { KafkaContext } from './context.ts'
import { composeGroups } from './group/compose-groups.ts'
import type { Service } from './service.ts'
import { topicServices } from './topic/request/topic-services.ts'
import { topicSideOf } from './topic/topic-side.ts'
import { Topics } from './topic/topics.ts'

export interface KafkaParts {
  /** In the order of their start, which is after that of the logs and of what the protocols share. */
  readonly components: readonly Component[]
  readonly routes: readonly ApiRoute[]
  /** The settings of MQTT topics that are in force: they say in which logs the messages of a view are. */
  setTopics(topics: readonly TopicRow[]): void
}

export function composeKafka(config: Config, given: Omit<KafkaContext, 'config'>): KafkaParts {
  let inForce = config
  const context: KafkaContext = { ...given, config: () => inForce }
  const settings: Component = {
    name: 'kafka settings',
    start: async () => {},
    stop: async () => {},
    reload: (next) => {
      inForce = next
    },
  }
  const brokers = new LiveBrokers(context)
  const topics = new Topics(context)
  const topicSide = topicSideOf(context, topics, brokers)
  const records = composeRecords(context, topics, brokers)
  const groups = composeGroups(context, topics, brokers, records)

  const services: Service[] = [...topicServices(topicSide), ...records.services, ...groups.services]
  const listener = new KafkaListener(context, brokers, services)

  return {
    components: [settings, topics, brokers, ...groups.components, listener],
    routes: [...kafkaTopicRoutes(topicSide), ...kafkaGroupRoutes(groups.directory), ...kafkaConnectionRoutes(context.nodes, listener)],
    setTopics: (rows) => topics.setMqttTopics(rows),
  }
}
