// SPDX-License-Identifier: Apache-2.0
// What a connector needs from the Kafka protocol: a consumer and a producer for another cluster.
import type { SocketAddress } from '#base/port/source-client'
import type { Obstacle } from './amqp-gateway.ts'

export interface BrokerAddress {
  readonly host: string
  readonly port: number
}

export interface SaslCredentials {
  readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
  readonly username: string
  readonly password: string
}

export interface RemoteCluster {
  /** The bootstrap brokers. */
  readonly brokers: readonly BrokerAddress[]
  readonly tls: SocketAddress['tls']
  readonly login: SaslCredentials | undefined
  readonly clientId: string
  /** The request timeout. */
  readonly timeoutMs: number
}

export interface RemoteRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** -1 if the producer gave none. */
  readonly timeMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly (readonly [name: string, value: Buffer | null])[]
}

export interface GroupSubscription {
  readonly group: string
  readonly topics: readonly string[]
  /** Where to start in a topic for which the group has no offsets. New partitions and offsets out of range start at the earliest record. */
  readonly start: 'earliest' | 'latest'
}

export interface ConsumerListener {
  /** Takes committed records in each partition's order, one call at a time. Their offsets are committed if it resolves with true. */
  store(records: readonly RemoteRecord[]): Promise<boolean>
  /** `lag` counts the offsets that remain in the assigned partitions, once known. `trouble` says why one of them cannot be read now. */
  onProgress(lag: number | undefined, trouble: string | undefined): void
}

export interface GroupConsumer {
  /** Resolves once the consumer has committed its offsets and left the group, or has given up on that. */
  readonly ended: Promise<Obstacle>
  close(): void
}

export interface OutgoingRecord {
  readonly topic: string
  /** Selects the partition, as in the Java client. */
  readonly key: Buffer
  /** Null removes the key from a compacted topic. */
  readonly value: Buffer | null
  readonly headers: readonly (readonly [name: string, value: Buffer | string])[]
  readonly timeMs: number
}

/** Other records of the same call may have been written. */
export interface ProduceFailure {
  /**
   * - 'record': the cluster refuses one of the records
   * - 'topic': it refuses one of the topics
   * - 'unknown-topic': it lacks one of the topics, but may be creating it
   * - 'unexplained': an error that is not known to be transient
   */
  readonly kind: Obstacle['kind'] | 'record' | 'topic' | 'unknown-topic' | 'unexplained'
  readonly reason: string
}

/** A client of one cluster. It connects on first use, and again after a failure. */
export interface RemoteKafka {
  /** Asks the cluster for its id, which also checks the connection. */
  identify(): Promise<{ readonly kind: 'identified'; readonly clusterId: string | undefined } | Obstacle>
  /** Resolves when all in-sync replicas have the records, or with a failure. */
  produce(records: readonly OutgoingRecord[], compression: 'none' | 'gzip'): Promise<ProduceFailure | undefined>
  /** Joins a consumer group. The listener is never called before this returns. */
  consume(subscription: GroupSubscription, listener: ConsumerListener): GroupConsumer
  close(): void
}

export interface KafkaGateway {
  open(cluster: RemoteCluster): RemoteKafka
}
