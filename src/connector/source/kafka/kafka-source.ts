// SPDX-License-Identifier: Apache-2.0
// Consumes Kafka topics and publishes locally. Together with a 'kafka' sink it forms a bidirectional bridge.
import { bridgeRouteOf, CLUSTER_SECRETS } from '../../sink/kafka/cluster-settings.ts'
import { markEntering } from '../../sink/loop-detection.ts'
import { payloadFor } from '../../sink/template-bytes.ts'
import { destinationFor, topicFor } from '../../sink/topic-name.ts'
import { ReceivedMessage } from '../received-message.ts'
import { type Source, sourceType } from '../source.ts'
import { Membership } from './membership.ts'
import { KAFKA_SETTINGS } from './settings.ts'

const MIRROR_ADVICE =
  'Kafka consumers will not see the copy, because a kafka-source publishes MQTT messages. To copy Kafka topics with their partitions and offsets, use type=kafka-mirror.'

const emptyMessageOf = (topic: string): ReceivedMessage =>
  new ReceivedMessage(topic, Buffer.alloc(0), {}, { timeMs: 0, qos: 1, retain: false, expirySeconds: undefined })

export const KAFKA_SOURCE = sourceType({
  type: 'kafka-source',
  summary: 'Consumes topics of a Kafka cluster and publishes here.',
  schema: KAFKA_SETTINGS,
  secrets: CLUSTER_SECRETS,
  notices: ({ topic }, names, adviceOf) => {
    const advice = names.flatMap((name) => adviceOf(destinationFor(topic, emptyMessageOf(name))))
    return advice.length === 0 ? [] : [MIRROR_ADVICE, ...advice]
  },
  open: (settings, topics, services): Source => {
    let membership: Membership | undefined
    return {
      receive: (open) => {
        membership = new Membership(settings, topics, services, open)
        return membership.receive()
      },
      close: () => membership?.close(),
    }
  },
  destinationOf: ({ topic }, message) => destinationFor(topic, message),
  publishedAs: (settings, message, cluster) => ({
    topic: topicFor(settings.topic, message),
    payload: message.payload.length === 0 ? message.payload : payloadFor(settings.payload, message),
    qos: 1,
    retain: settings.retain,
    properties: { ...message.properties, userProperties: markEntering(message.properties, bridgeRouteOf(settings, cluster)) },
  }),
})
