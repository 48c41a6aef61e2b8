// SPDX-License-Identifier: Apache-2.0
// Tells someone who publishes to the name of a Kafka topic through another protocol how Kafka consumers can get the messages.
import { matches } from '#base/topic-filter'
import type { KafkaTopic, KafkaTopics } from '../topic.ts'

export interface ViewAdvice {
  readonly problem: string
  readonly remedy: string
}

/** Undefined unless `name` is that of a Kafka topic or view which lacks the MQTT topic of that name. */
export function viewAdviceOf(topics: Pick<KafkaTopics, 'byName' | 'all'>, name: string): ViewAdvice | undefined {
  const shows = ({ filter }: KafkaTopic): boolean => filter !== undefined && matches(filter, name)
  const topic = topics.byName(name)
  if (topic === undefined || shows(topic)) return undefined
  const view = topics.all().find(shows)
  const target = topic.filter === undefined ? 'the Kafka topic of that name' : `the Kafka view of that name, which shows '${topic.filter}'`
  return {
    problem: `Messages that other protocols or transforms publish to '${name}' do not enter ${target}.`,
    remedy:
      view === undefined
        ? `Kafka consumers need a view: robustmq ctl kafka-views create ${name}-mqtt ${name}`
        : `Kafka consumers get them from the view '${view.name}'.`,
  }
}
