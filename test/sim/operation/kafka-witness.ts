// SPDX-License-Identifier: Apache-2.0
// What a Kafka client remembers of a lost cluster. The restored one must not assign its producer id again, and must begin a leader epoch.
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { INIT_PRODUCER_ID } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { KafkaConnection } from '../kafka/kafka-connection.ts'
import { RestoreViolation } from './violation.ts'

/** Above the ports of the workloads. */
const PORT_OFFSET = 42_000
const TOPIC = 'witness'

/** A field is undefined if its request has failed. */
interface Observation {
  readonly producer: number | undefined
  readonly epoch: number | undefined
}

export function withKafka(drawn: BrokerConfiguration): BrokerConfiguration {
  if (drawn.kafkaPortOffset !== undefined) return drawn
  return {
    ...drawn,
    kafkaPortOffset: PORT_OFFSET,
    adjust: (plain) => {
      const config = drawn.adjust?.(plain) ?? plain
      return config.roles.includes('broker') ? { ...config, kafka: { ...config.kafka, port: config.mqtt.tcpPort + PORT_OFFSET } } : config
    },
  }
}

/** Tries each request once, so a run in which one fails checks less. The probes count the comparisons. */
export class KafkaWitness {
  readonly #cluster: BrokerCluster
  #before: Observation | undefined
  #isRestored = false

  constructor(cluster: BrokerCluster) {
    this.#cluster = cluster
  }

  async createTopic(): Promise<void> {
    const connection = this.#connect()
    await connection.send({ api: CREATE_TOPICS, version: 5, body: { topics: [{ name: TOPIC, partitionCount: 1, settings: [] }] } })
    connection.close()
  }

  async observe(): Promise<void> {
    const observation = await this.#ask()
    if (!this.#isRestored) this.#before = observation
  }

  onRestore(): void {
    this.#isRestored = true
  }

  async verify(): Promise<void> {
    const before = this.#before
    const { producer, epoch } = await this.#ask()
    if (producer !== undefined && before?.producer !== undefined) {
      if (producer === before.producer) throw new RestoreViolation('producer id', `${producer} is assigned again`)
      this.#cluster.probe.reached('operation.restore.new-producer-id')
    }
    if (epoch !== undefined && before?.epoch !== undefined) {
      if (epoch <= before.epoch) throw new RestoreViolation('leader epoch', `${epoch} follows ${before.epoch}`)
      this.#cluster.probe.reached('operation.restore.new-leader-epoch')
    }
  }

  async #ask(): Promise<Observation> {
    const connection = this.#connect()
    const [assigned, metadata] = await Promise.all([
      connection.send({ api: INIT_PRODUCER_ID, version: 4, body: { transactionalId: null, transactionTimeoutMs: 0 } }),
      connection.send({ api: METADATA, version: 9, body: { topics: [{ name: TOPIC }], allowsCreation: false } }),
    ])
    connection.close()
    const partition = metadata?.topics[0]?.partitions[0]
    return {
      producer: assigned?.error === KAFKA_ERROR.none ? assigned.producer : undefined,
      epoch: partition?.error === KAFKA_ERROR.none ? partition.leaderEpoch : undefined,
    }
  }

  #connect(): KafkaConnection {
    const cluster = this.#cluster
    return new KafkaConnection(cluster, TOPIC, cluster.portFor(TOPIC) + (cluster.configuration.kafkaPortOffset ?? PORT_OFFSET))
  }
}
