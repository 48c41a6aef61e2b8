// SPDX-License-Identifier: Apache-2.0
// One consumer group membership: publishes the records that the consumer delivers, and tells it when they are stored.

import { LoopShare } from '#base/async/loop-share'
import type { ConsumerListener, GroupConsumer, RemoteKafka, RemoteRecord } from '#contract/client/kafka-gateway'
import { bridgeRouteOf, remoteClusterOf } from '../../sink/kafka/cluster-settings.ts'
import { HEADER, keyProperties, propertiesOf } from '../../sink/kafka/kafka-headers.ts'
import { type BridgeRoute, mayEnter, receivedFrom } from '../../sink/loop-detection.ts'
import { ReceivedMessage } from '../received-message.ts'
import type { Ingress, OpenIngress, SourceEnd, SourceServices } from '../source.ts'
import type { Settings } from './settings.ts'

/** Producers choose the time, and may give none, or one that is no date. */
const TIME_MS_LIMIT = 1e14

/** The in-flight records. */
interface Window {
  waiting: number
  readonly settled: (isSafe: boolean) => void
}

export class Membership implements ConsumerListener {
  readonly #settings: Settings
  readonly #topics: readonly string[]
  readonly #share: LoopShare
  readonly #services: SourceServices
  readonly #ingress: Ingress
  readonly #remote: RemoteKafka
  #isEnded = false
  #consumer: GroupConsumer | undefined
  #window: Window | undefined
  #route: BridgeRoute
  #trouble: string | undefined

  constructor(settings: Settings, topics: readonly string[], services: SourceServices, open: OpenIngress) {
    this.#settings = settings
    this.#topics = topics
    this.#share = new LoopShare(services.clock)
    this.#services = services
    this.#route = bridgeRouteOf(settings, services.cluster)
    this.#ingress = open({ settled: (_tag, isSafe) => this.#settled(isSafe) })
    this.#remote = services.kafka.open(remoteClusterOf(settings, services.name))
  }

  async receive(): Promise<SourceEnd> {
    const { name, cluster, kafkaClusterId } = this.#services
    const { group = `robustmq-${cluster}-${name}`, start } = this.#settings
    try {
      // Records can only return to the remote cluster if it reads this one with Kafka too.
      const alias = await kafkaClusterId()
      const peer = await this.#remote.identify()
      if (peer.kind !== 'identified') return peer
      if (alias !== undefined) this.#route = { ...this.#route, alias, peer: peer.clusterId }
      this.#consumer = this.#remote.consume({ group, topics: this.#topics, start }, this)
      return await this.#consumer.ended
    } finally {
      this.#abandonWindow()
      this.#remote.close()
    }
  }

  close(): void {
    if (this.#consumer === undefined) this.#remote.close()
    else this.#consumer.close()
    this.#abandonWindow()
  }

  async store(records: readonly RemoteRecord[]): Promise<boolean> {
    const stored = new Promise<boolean>((settled) => {
      this.#window = { waiting: records.length, settled }
    })
    for (const record of records) {
      await (this.#ingress.throttled() ?? this.#share.enter())
      if (this.#isEnded) return false
      const message = this.#messageOf(record)
      if (mayEnter(message.properties, this.#route)) this.#ingress.take(message, -1, 0)
      else {
        this.#ingress.skip()
        this.#settled(true)
      }
    }
    return await stored
  }

  onProgress(lag: number | undefined, trouble: string | undefined): void {
    if (lag !== undefined) this.#services.reportBacklog(lag)
    if (trouble === undefined) this.#ingress.reportHealthy()
    else if (trouble !== this.#trouble) this.#services.reportTrouble({ kind: 'retry', reason: trouble })
    this.#trouble = trouble
  }

  #settled(isSafe: boolean): void {
    const window = this.#window
    if (!isSafe) this.#abandonWindow()
    else if (window !== undefined && --window.waiting === 0) window.settled(true)
  }

  /** Publishes no further record, since it would overtake one that is read again. */
  #abandonWindow(): void {
    this.#isEnded = true
    this.#window?.settled(false)
  }

  #messageOf({ topic, partition, offset, timeMs: timestamp, key, value, headers }: RemoteRecord): ReceivedMessage {
    const payload = value ?? Buffer.alloc(0)
    const origin = [
      ['kafka.topic', topic],
      ['kafka.partition', String(partition)],
      ['kafka.offset', String(offset)],
      ['kafka.timestamp', String(timestamp)],
    ] as const
    const properties = receivedFrom(propertiesOf(headers, payload, [...keyProperties(key), ...origin]), this.#route)
    const original = this.#settings.original_topic ? properties.userProperties?.find(([name]) => name === HEADER.topic)?.[1] : undefined
    const timeMs = timestamp >= 0 && timestamp < TIME_MS_LIMIT ? timestamp : this.#services.clock.realtime()
    return new ReceivedMessage(original ?? topic, payload, properties, { timeMs, qos: 1, retain: false, expirySeconds: undefined })
  }
}
