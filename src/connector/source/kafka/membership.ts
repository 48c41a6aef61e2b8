// SPDX-License-Identifier: Apache-2.0
// One consumer group membership, which lasts until the first failure. An offset is committed once its record and all earlier ones are
// stored locally.

import type { Consumer, EachBatchPayload, KafkaMessage, TopicPartitionOffset } from 'kafkajs'
import { waitAtMost } from '#base/async/deadline'
import { LoopShare } from '#base/async/loop-share'
import { bridgeRouteOf } from '../../sink/kafka/cluster-settings.ts'
import { causeOf, classifyKafkaError, clusterIdOf, type KafkaClient, openClient } from '../../sink/kafka/kafka-client.ts'
import { HEADER, keyProperties, propertiesOf } from '../../sink/kafka/kafka-headers.ts'
import { type BridgeRoute, mayEnter, receivedFrom } from '../../sink/loop-detection.ts'
import { ReceivedMessage } from '../received-message.ts'
import type { Ingress, OpenIngress, SourceEnd, SourceServices } from '../source.ts'
import type { Settings } from './settings.ts'

/** Maximum records in flight. */
const WINDOW_RECORDS = 500
/** The session timeout, which bounds how long a dead node keeps its partitions. */
const SESSION_MS = 10_000
const FETCH_WAIT_MS = 500
const FETCH_BYTES_MAX = 4 * 1024 * 1024
/** Timeout for the final commit and for leaving the group. */
const LEAVE_MS = 2_000

/** The in-flight records. */
interface Window {
  waiting: number
  readonly settled: (isSafe: boolean) => void
}

export class Membership {
  readonly #settings: Settings
  readonly #topics: readonly string[]
  readonly #share: LoopShare
  readonly #services: SourceServices
  readonly #ingress: Ingress
  readonly #ended: Promise<SourceEnd>
  #resolve: (end: SourceEnd) => void = () => {}
  #isEnded = false
  #consumer: Consumer | undefined
  #window: Window | undefined
  #route: BridgeRoute

  constructor(settings: Settings, topics: readonly string[], services: SourceServices, open: OpenIngress) {
    this.#settings = settings
    this.#topics = topics
    this.#share = new LoopShare(services.clock)
    this.#services = services
    this.#route = bridgeRouteOf(settings, services.cluster)
    this.#ingress = open({ settled: (_tag, isSafe) => this.#settled(isSafe) })
    this.#ended = new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  async receive(): Promise<SourceEnd> {
    const joining = this.#join().catch((error: unknown) => this.#fail(error))
    const end = await this.#ended
    // kafkajs ignores a disconnect during the join, so the join must finish first.
    const leaving = joining.then(() => this.#consumer?.disconnect())
    await waitAtMost(this.#services.clock, LEAVE_MS, leaving)
    return end
  }

  close(): void {
    this.#end({ kind: 'retry', reason: 'the connector has stopped' })
  }

  async #join(): Promise<void> {
    const { name, cluster, dialer } = this.#services
    const { group: groupId = `robustmq-${cluster}-${name}`, start } = this.#settings
    const client = await openClient(this.#settings, name, dialer)
    provideCodecs(client, this.#services.decompress)
    // Records can only return to the remote cluster if it reads this one with Kafka too.
    const alias = await this.#services.kafkaClusterId()
    if (alias !== undefined) this.#route = { ...this.#route, alias, peer: await clusterIdOf(client) }
    const consumer = client.kafka.consumer({
      groupId,
      sessionTimeout: SESSION_MS,
      maxWaitTimeInMs: FETCH_WAIT_MS,
      maxBytes: FETCH_BYTES_MAX,
      allowAutoTopicCreation: false,
      retry: { retries: 3, restartOnFailure: async () => false },
    })
    this.#consumer = consumer
    consumer.on(consumer.events.CRASH, ({ payload }) => this.#fail(payload.error))
    consumer.on(consumer.events.FETCH, () => this.#isEnded || this.#ingress.reportHealthy())
    await consumer.connect()
    // Even with 'latest', an out-of-range offset or a new partition must reset to the earliest record.
    await consumer.subscribe({ topics: [...this.#topics], fromBeginning: true })
    const ends = start === 'latest' ? await endsOfNewTopics(client, groupId, this.#topics) : []
    if (this.#isEnded) return
    const running = consumer.run({ eachBatchAutoResolve: false, eachBatch: (batch) => this.#takeBatch(batch) })
    // They are committed before the first fetch.
    for (const end of ends) consumer.seek(end)
    await running
  }

  /** The client hands over one batch at a time, and commits what is resolved after each. */
  async #takeBatch({ batch, resolveOffset, heartbeat }: EachBatchPayload): Promise<void> {
    for (let at = 0; at < batch.messages.length && !this.#isEnded; at += WINDOW_RECORDS) {
      const records = batch.messages.slice(at, at + WINDOW_RECORDS)
      if (!(await this.#store(records.map((record) => this.#messageOf(batch, record))))) return
      resolveOffset((records.at(-1) as KafkaMessage).offset)
      await heartbeat()
    }
  }

  /** Resolves with false when the membership ended before all messages were stored. */
  async #store(messages: readonly ReceivedMessage[]): Promise<boolean> {
    const stored = new Promise<boolean>((settled) => {
      this.#window = { waiting: messages.length, settled }
    })
    for (const message of messages) {
      await (this.#ingress.throttled() ?? this.#share.enter())
      if (this.#isEnded) return false
      if (mayEnter(message.properties, this.#route)) this.#ingress.take(message, -1, 0)
      else {
        this.#ingress.skip()
        this.#settled(true)
      }
    }
    return await stored
  }

  #settled(isSafe: boolean): void {
    const window = this.#window
    if (!isSafe) this.#end({ kind: 'retry', reason: 'messages could not be stored here, and are read again' })
    else if (window !== undefined && --window.waiting === 0) window.settled(true)
  }

  #messageOf(
    { topic, partition }: EachBatchPayload['batch'],
    { key, value, headers = {}, offset, timestamp }: KafkaMessage,
  ): ReceivedMessage {
    const payload = value ?? Buffer.alloc(0)
    const place = [
      ['kafka.topic', topic],
      ['kafka.partition', String(partition)],
      ['kafka.offset', offset],
    ] as const
    const own = propertiesOf(headers, payload, [...keyProperties(key), ...place, ['kafka.timestamp', timestamp]])
    const properties = receivedFrom(own, this.#route)
    const original = this.#settings.original_topic ? properties.userProperties?.find(([name]) => name === HEADER.topic)?.[1] : undefined
    // Producers choose the time, and may give none, or one that is no date.
    const timeMs = /^\d{1,14}$/.test(timestamp) ? Number(timestamp) : this.#services.clock.realtime()
    return new ReceivedMessage(original ?? topic, payload, properties, { timeMs, qos: 1, retain: false, expirySeconds: undefined })
  }

  #fail(error: unknown): void {
    const isMissing = causeOf(error).type === 'UNKNOWN_TOPIC_OR_PARTITION'
    this.#end(isMissing ? { kind: 'retry', reason: `the cluster has no topic ${this.#topics.join(' or ')}` } : classifyKafkaError(error))
  }

  #end(end: SourceEnd): void {
    this.#isEnded = true
    this.#window?.settled(false)
    this.#resolve(end)
  }
}

/** kafkajs supports only gzip and does not limit the decompressed size. */
function provideCodecs({ library: { CompressionCodecs, CompressionTypes } }: KafkaClient, decompress: SourceServices['decompress']): void {
  const { GZIP, Snappy, LZ4, ZSTD } = CompressionTypes
  const { compress } = CompressionCodecs[GZIP]() as { readonly compress: unknown }
  for (const codec of [GZIP, Snappy, LZ4, ZSTD] as const)
    CompressionCodecs[codec] = () => ({
      ...(codec === GZIP && { compress }),
      decompress: async (bytes: Buffer) => decompress(codec, bytes),
    })
}

/** The end offsets of topics for which the group has no committed offset. */
async function endsOfNewTopics({ kafka }: KafkaClient, groupId: string, topics: readonly string[]): Promise<TopicPartitionOffset[]> {
  const admin = kafka.admin()
  try {
    await admin.connect()
    const ends: TopicPartitionOffset[] = []
    for (const { topic, partitions } of await admin.fetchOffsets({ groupId, topics: [...topics] })) {
      if (partitions.some(({ offset }) => offset !== '-1')) continue
      for (const { partition, high } of await admin.fetchTopicOffsets(topic)) ends.push({ topic, partition, offset: high })
    }
    return ends
  } finally {
    await admin.disconnect()
  }
}
