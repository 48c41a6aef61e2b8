// SPDX-License-Identifier: Apache-2.0
// Produces messages to a Kafka cluster with acks=all. The record id is sent as a header.

import * as z from 'zod'
import { BoundedMap } from '#base/collection/bounded-map'
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import type { OutgoingRecord, ProduceFailure, RemoteKafka } from '#contract/client/kafka-gateway'
import { type BridgeRoute, hasMarks, markLeaving, mayLeave } from '../loop-detection.ts'
import { encodeEach, RecordError, SKIP } from '../record-error.ts'
import { utf8Text } from '../scalar.ts'
import { type Sink, type SinkRecord, type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'
import { fillTemplate, PAYLOAD_TEMPLATE, TEMPLATE, textOf } from '../template.ts'
import { payloadFor, requiredText } from '../template-bytes.ts'
import { bridgeRouteOf, CLUSTER_SECRETS, CLUSTER_SETTINGS, remoteClusterOf } from './cluster-settings.ts'
import { type Header, headersOf } from './kafka-headers.ts'

const { brokers, ...CONNECTION } = CLUSTER_SETTINGS.shape
const SCHEMA = z.strictObject({
  brokers,
  topic: TEMPLATE.refine(({ texts }) => KAFKA_TOPIC_NAME.test(texts.join('x')), 'a Kafka topic has letters, digits, ".", "_" and "-"')
    .prefault('mqtt')
    .describe('Topic in Kafka: readings, or mqtt.${topic.0}.'),
  // Overrides the common `key` setting, so that lanes and partitions order by the same key.
  key: TEMPLATE.optional().describe('Key of the record. Messages with one key keep their order. By default their topic.'),
  payload: PAYLOAD_TEMPLATE.optional().describe('Value of the record. By default the payload as it is.'),
  headers: z.record(z.string().min(1), TEMPLATE).default({}).describe('Further headers: { site = "${topic.1}" }.'),
  compression: z.enum(['none', 'gzip']).default('none').describe('Compression of record batches.'),
  ...CONNECTION,
})
type Settings = z.output<typeof SCHEMA>

/** Half of the batch that Kafka takes by default. A larger record is sent alone, so that its refusal touches no other. */
const REQUEST_BYTES_MAX = 512 * 1024
const RECORD_OVERHEAD_BYTES = 32
/** A topic that is created at its first use is unknown for a moment. */
const CREATION_MS = 10_000
const UNKNOWN_TOPICS_MAX = 10_000

/** A record with its index in the batch. */
type Numbered = OutgoingRecord & { readonly index: number }

class KafkaSink implements Sink {
  readonly #settings: Settings
  readonly #services: SinkServices
  readonly #remote: RemoteKafka
  #alias: { readonly id: string | undefined } | undefined
  /** The remote cluster's id, if it was asked for since the last failure. */
  #peer: { readonly id: string | undefined } | undefined
  /** By topic: since when its requests have failed with UNKNOWN_TOPIC_OR_PARTITION. */
  readonly #unknownSinceMs = new BoundedMap<string, number>(UNKNOWN_TOPICS_MAX)

  constructor(settings: Settings, services: SinkServices) {
    this.#settings = settings
    this.#services = services
    this.#remote = services.kafka.open(remoteClusterOf(settings, services.name))
  }

  async reach(): Promise<WriteOutcome> {
    const peer = await this.#remote.identify()
    if (peer.kind !== 'identified') return peer
    this.#peer = { id: peer.clusterId }
    return { kind: 'done' }
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const { cluster, kafkaClusterId } = this.#services
    this.#alias ??= { id: await kafkaClusterId() }
    if (this.#peer === undefined && records.some(({ properties }) => hasMarks(properties))) {
      const reached = await this.reach()
      if (reached.kind !== 'done') return reached
    }
    const route = { ...bridgeRouteOf(this.#settings, cluster), alias: this.#alias.id, peer: this.#peer?.id }
    const { encoded, refused } = encodeEach(records, (record) =>
      mayLeave(record.properties, route) ? kafkaRecordOf(this.#settings, record, route) : SKIP,
    )
    const leaving = encoded.map(({ index, value }) => ({ index, ...value }))
    for (const request of requestsOf(leaving)) {
      const outcome = await this.#send(request)
      const { index } = request[0] as Numbered
      if (outcome.kind === 'refused' && request.length === 1) refused.push({ index, reason: outcome.reason })
      else if (outcome.kind === 'retry' && index > 0)
        return { ...outcome, taken: { count: index, refused: refused.filter((one) => one.index < index) } }
      else if (outcome.kind !== 'done') return outcome
    }
    return { kind: 'done', refused }
  }

  async close(): Promise<void> {
    this.#remote.close()
  }

  async #send(records: readonly OutgoingRecord[]): Promise<WriteOutcome> {
    const topics = [...new Set(records.map(({ topic }) => topic))]
    const failure = await this.#remote.produce(records, this.#settings.compression)
    if (failure === undefined) {
      for (const topic of topics) this.#unknownSinceMs.delete(topic)
      return { kind: 'done' }
    }
    // Another cluster may come back at the same address.
    if (failure.kind !== 'record') this.#peer = undefined
    return this.#outcomeOf(failure, topics)
  }

  #outcomeOf({ kind, reason }: ProduceFailure, topics: readonly string[]): WriteOutcome {
    // When records choose their topic, one unusable topic must not block the others.
    const unusable = this.#settings.topic.places.length > 0 ? 'suspect' : 'blocked'
    switch (kind) {
      case 'record':
        return { kind: 'refused', reason }
      case 'topic':
        return { kind: unusable, reason }
      case 'unknown-topic':
        return {
          kind: this.#unknownForMs(topics) < CREATION_MS ? 'retry' : unusable,
          reason: `the cluster lacks a topic, and does not create it: ${topics.join(' or ')}`,
        }
      case 'unexplained':
        return { kind: 'suspect', reason }
      default:
        return { kind, reason }
    }
  }

  /** Records a failure for `topics`, and returns the longest time for which one of them has failed. */
  #unknownForMs(topics: readonly string[]): number {
    const nowMs = this.#services.clock.monotonic()
    let earliestMs = nowMs
    for (const topic of topics) {
      const sinceMs = this.#unknownSinceMs.get(topic) ?? nowMs
      this.#unknownSinceMs.set(topic, sinceMs)
      earliestMs = Math.min(earliestMs, sinceMs)
    }
    return nowMs - earliestMs
  }
}

/** Throws a RecordError when a template cannot be filled. */
function kafkaRecordOf({ topic, key, payload, headers }: Settings, record: SinkRecord, route: BridgeRoute): OutgoingRecord {
  const name = fillTemplate(topic, record, requiredText)
  // Kafka's own topics begin with two underscores.
  if (!KAFKA_TOPIC_NAME.test(name) || (name.startsWith('__') && topic.places.length > 0))
    throw new RecordError(`'${name}' is not a valid Kafka topic`)
  const value = payloadFor(payload, record)
  const further = Object.entries(headers).map(([header, template]): Header => [header, fillTemplate(template, record, utf8Text)])
  const passedOn = markLeaving(record.properties, route).filter(([header]) => !Object.hasOwn(headers, header))
  return {
    topic: name,
    key: Buffer.from(key === undefined ? record.topic : fillTemplate(key, record, utf8Text)),
    value: record.retain && record.payload.length === 0 ? null : value,
    headers: headersOf(record, [...passedOn, ...further]),
    timeMs: record.timeMs,
  }
}

function requestsOf(records: readonly Numbered[]): readonly (readonly Numbered[])[] {
  const requests: Numbered[][] = []
  let freeBytes = 0
  for (const record of records) {
    const { key, value, headers } = record
    const bytes = headers.reduce(
      (sum, [name, text]) => sum + name.length + text.length,
      RECORD_OVERHEAD_BYTES + key.length + (value?.length ?? 0),
    )
    if (bytes > freeBytes) {
      requests.push([])
      freeBytes = REQUEST_BYTES_MAX
    }
    requests.at(-1)?.push(record)
    freeBytes -= bytes
  }
  return requests
}

export const KAFKA_SINK = sinkType({
  type: 'kafka',
  summary: 'Produces messages to a topic of a Kafka cluster.',
  schema: SCHEMA,
  secrets: CLUSTER_SECRETS,
  batch: () => ({ records: 500, waitMs: 50 }),
  open: (settings, services) => new KafkaSink(settings, services),
  preview: (settings, record) => {
    const { topic, key, value, headers } = kafkaRecordOf(settings, record, bridgeRouteOf(settings, ''))
    return { topic, key: key.toString(), value: value?.toString() ?? null, headers: headers.map(([name, text]) => [name, textOf(text)]) }
  },
})
