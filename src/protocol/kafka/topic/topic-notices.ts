// SPDX-License-Identifier: Apache-2.0
// Warns in the node's log when a client runs into a difference from Apache Kafka that no response can report.
import type { Logger } from '#base/port/logger'
import type { Messaging } from '#messaging'
import type { Caller } from '../service.ts'
import type { KafkaTopic, KafkaTopics } from './topic.ts'
import { viewAdviceOf } from './view/view-advice.ts'

/** A change replaces the topic's object, so a notice appears once per version of a topic. */
function oncePerTopic(message: string): (caller: Pick<Caller, 'refused'>, topic: KafkaTopic) => void {
  const noted = new WeakSet<KafkaTopic>()
  return (caller, topic) => {
    if (noted.has(topic)) return
    noted.add(topic)
    caller.refused(message, { topic: topic.name })
  }
}

export const noteViewLag = oncePerTopic(
  "Kafka's tools overstate the lag of a view, whose offsets have gaps; robustmq ctl kafka-groups counts the messages",
)

export const noteArrivalRetention = oncePerTopic(
  "a Kafka producer's timestamps are further from the present than retention.ms, which counts from a message's arrival, unlike in Kafka",
)

/** Warns when another protocol publishes to the name of a Kafka topic, whichever of the two came first. */
export class StrayPublishes {
  readonly #logger: Logger
  readonly #topics: Pick<KafkaTopics, 'byName' | 'all'>
  readonly #router: Messaging['router']
  readonly #noted = new WeakSet<KafkaTopic>()

  constructor(logger: Logger, topics: Pick<KafkaTopics, 'byName' | 'all'>, router: Messaging['router']) {
    this.#logger = logger
    this.#topics = topics
    this.#router = router
    router.onRouted = (name) => this.#note(name)
  }

  onCreated(name: string): void {
    if (this.#router.wasPublishedTo(name)) this.#note(name)
  }

  #note(name: string): void {
    const topic = this.#topics.byName(name)
    // The relay of a memory topic routes its records by this name too.
    if (topic === undefined || this.#noted.has(topic) || (topic.isInMemory && this.#router.isForcedDurable(name))) return
    this.#noted.add(topic)
    const advice = viewAdviceOf(this.#topics, name)
    if (advice !== undefined) this.#logger.log('warn', 'published messages do not reach the consumers of a Kafka topic', { ...advice })
  }
}
