// SPDX-License-Identifier: Apache-2.0
// The seeded configuration of a run with Kafka clients.
import type { Config } from '#base/config/schema'
import { type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { drawWorkloadCluster, HEARTBEAT_MS } from '../cluster/broker/workload-run.ts'
import type { SimRandom } from '../world/random.ts'

/** A node's Kafka port is this far above its MQTT port. */
export const KAFKA_PORT_OFFSET = 30_000
/** Partitions per topic. */
export const PARTITIONS: readonly number[] = [0, 1]
const KIB = 1024

export interface KafkaConfiguration {
  readonly cluster: BrokerConfiguration
  readonly durationMs: number
  readonly valueBytesMax: number
  /** What stops a zombie: the transactional id that it shares with its successor, or its consumer group's generation (KIP-447). */
  readonly fencing: 'transactional id' | 'generation'
  /** The share of application instances that use KIP-890 rather than the classic protocol. */
  readonly kip890Ratio: number
  readonly transactionTimeoutMs: number
  /** The share of requests of which a copy arrives later, on another connection. */
  readonly duplicateRatio: number
  /** The probability that an application crashes or pauses before a step of a transaction. */
  readonly applicationFaultRatio: number
  /** No broker crashes and no partition is disturbed, except by the cluster's own faults. */
  readonly sparesNodes?: boolean
  /** Packs leave out aborted batches, so offsets may have gaps. */
  readonly readsPacks?: boolean
  /** The input topic has shared partitions, and other such topics are trimmed and deleted beside it. */
  readonly hasSharedPartitions?: boolean
}

export function drawKafkaConfiguration(random: SimRandom): KafkaConfiguration {
  const cluster = drawCluster(random.stream('cluster'))
  return {
    cluster,
    // A single node is cheap enough to run through many rebalances and timeouts.
    durationMs: cluster.voters === 1 ? 30_000 : 8_000,
    valueBytesMax: random.pick([20, 20, KIB]),
    fencing: random.pick(['transactional id', 'generation'] as const),
    kip890Ratio: random.pick([0, 0.5, 1]),
    transactionTimeoutMs: random.pick([2_000, 10_000]),
    duplicateRatio: random.pick([0, 0.1, 0.4]),
    applicationFaultRatio: random.pick([0.02, 0.1]),
  }
}

/** Retention runs often, so that replicas clean up after a restart or a backfill within a run. */
export const withSharedPartitions = ({ cluster, ...rest }: KafkaConfiguration): KafkaConfiguration => ({
  ...rest,
  cluster: { ...cluster, settings: withSettings(cluster.settings, ['engine.retention.check_interval=1s']) },
  hasSharedPartitions: true,
})

function drawCluster(random: SimRandom): BrokerConfiguration {
  const drawn = drawWorkloadCluster(random)
  const sizes = { segmentBytes: random.pick([8, 512]) * KIB, tailBytes: random.pick([4, 4096]) * KIB }
  return {
    ...drawn,
    // A transaction takes many round trips, so slower clients would finish too few.
    network: { ...drawn.network, delayMs: Math.min(drawn.network.delayMs, 5) },
    settings: withSettings(drawn.settings, ['engine.stripes=1', 'engine.default_replicas=3']),
    kafkaPortOffset: KAFKA_PORT_OFFSET,
    adjust: (config): Config => ({
      ...config,
      engine: { ...config.engine, ...sizes },
      meta: { ...config.meta, heartbeatInterval: HEARTBEAT_MS },
      kafka: config.roles.includes('broker') ? { ...config.kafka, port: config.mqtt.tcpPort + KAFKA_PORT_OFFSET } : config.kafka,
    }),
  }
}
