// SPDX-License-Identifier: Apache-2.0
// Settings of the Kafka source.
import * as z from 'zod'
import { CLUSTER_SETTINGS, TOPIC_NAME } from '../../sink/kafka/cluster-settings.ts'
import { PAYLOAD_TEMPLATE, TEMPLATE } from '../../sink/template.ts'

const { brokers, ...CONNECTION } = CLUSTER_SETTINGS.shape

export const KAFKA_SETTINGS = z.strictObject({
  brokers,
  // Overrides the common `filter`, because Kafka topics have no levels.
  filter: z.union([TOPIC_NAME, z.array(TOPIC_NAME).min(1).max(100)]).describe('Kafka topics: a name, or a list of them.'),
  group: z.string().min(1).max(249).optional().describe('Consumer group. By default made from the cluster and the name of the connector.'),
  start: z.enum(['earliest', 'latest']).default('earliest').describe('Where to start in a topic without committed offsets.'),
  topic: TEMPLATE.prefault('${topic}').describe(
    'Local topic: orders/${properties.kafka.key}. Values other than the topic must not contain "/", "+" or "#".',
  ),
  original_topic: z
    .boolean()
    .default(false)
    .describe(
      '${topic} is the header mqtt.topic, which a connector of type kafka writes, where a record has it. Producers choose it freely.',
    ),
  payload: PAYLOAD_TEMPLATE.optional().describe('Payload template. By default the value is unchanged.'),
  retain: z.boolean().default(false).describe('Messages are published as retained ones. A tombstone deletes the retained message.'),
  ...CONNECTION,
})
export type Settings = z.output<typeof KAFKA_SETTINGS>
