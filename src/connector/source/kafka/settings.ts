// SPDX-License-Identifier: Apache-2.0
// What a connector is told that consumes from a Kafka cluster.
import { z } from 'zod'
import { CLUSTER_SETTINGS, TOPIC_NAME } from '../../sink/kafka/kafka-client.ts'
import { TEMPLATE } from '../../sink/template.ts'

const { brokers, ...CONNECTION } = CLUSTER_SETTINGS.shape

export const KAFKA_SETTINGS = z.strictObject({
  brokers,
  // In place of the filter that all sources have: Kafka's topics have no levels.
  filter: z.union([TOPIC_NAME, z.array(TOPIC_NAME).min(1).max(100)]).describe('Which topics there: a name, or a list of them.'),
  group: z.string().min(1).max(249).optional().describe('Consumer group. By default made from the cluster and the name of the connector.'),
  start: z.enum(['earliest', 'latest']).default('earliest').describe('Where a topic is begun of which the group has no offsets.'),
  topic: TEMPLATE.prefault('${topic}').describe(
    'Topic here: orders/${properties.kafka.key}. Values of a message other than the topic hold no "/", "+" or "#".',
  ),
  original_topic: z
    .boolean()
    .default(false)
    .describe(
      '${topic} is the header mqtt.topic, which a connector of type kafka writes, where a record has it. Producers choose it freely.',
    ),
  payload: TEMPLATE.optional().describe('Payload here. By default the value as it is.'),
  retain: z
    .boolean()
    .default(false)
    .describe('Messages are published as retained ones. A record without a value removes the one there is.'),
  ...CONNECTION,
})
export type Settings = z.output<typeof KAFKA_SETTINGS>
