// SPDX-License-Identifier: Apache-2.0
// The seeded configuration of a run with share groups and RocketMQ groups.
import type { Config } from '#base/config/schema'
import type { ProtocolFactory } from '#broker'
import { PROTOCOLS } from '../../../roles/compose/messaging.ts'
// A node imports this module when it starts. Reading it from disk then would take real time.
import '../../../src/protocol/rocketmq/server.ts'
import { withSettings } from '../cluster/broker/broker-configuration.ts'
import { drawKafkaConfiguration, type KafkaConfiguration } from '../kafka/kafka-configuration.ts'
import { type OperationPlan, withPlan } from '../operation/operator.ts'
import { serveSimulatedGrpc } from '../port/grpc.ts'
import type { SimRandom } from '../world/random.ts'

/** A node's RocketMQ port is this far above its MQTT port. */
export const ROCKETMQ_PORT_OFFSET = 15_000
/** The lock duration, invisible duration and consume timeout. */
export const LEASE_MS = 2_000

/** What a consumer does when it meets a poison job. */
export type Failure = 'crash' | 'timeout' | 'release'

export interface GroupConfiguration extends KafkaConfiguration {
  readonly attemptsMax: number
  readonly failure: Failure
  /** The rounds of jobs before the faults. */
  readonly calmRounds: number
  /** The brokers from which a share consumer fetches at once. */
  readonly brokersPerConsumer: number
  /** The messages that one message group gets at once. From 155 on, the queue parks the group. */
  readonly burst: number
  /** Operations move the RocketMQ topic to other logs, between which its message groups have no order. */
  readonly movesTopics?: boolean
}

export const withGrpc =
  (factory: ProtocolFactory): ProtocolFactory =>
  (services) =>
    factory({ ...services, ports: { ...services.ports, loadGrpc: async () => serveSimulatedGrpc } })

const withRocketmq = (config: Config): Config =>
  config.roles.includes('broker')
    ? { ...config, rocketmq: { ...config.rocketmq, port: config.mqtt.tcpPort + ROCKETMQ_PORT_OFFSET } }
    : config

export function withGroupPlan(drawn: GroupConfiguration, plan: OperationPlan | undefined): GroupConfiguration {
  if (plan === undefined) return drawn
  const settings = withSettings(drawn.cluster.settings, ['rocketmq.plain_without_tls=true'])
  const movesTopics = plan.operations.some((name) => name === 'split' || name === 'changeStorage')
  return { ...drawn, cluster: withPlan({ ...drawn.cluster, settings }, plan), movesTopics }
}

export function drawGroupConfiguration(random: SimRandom): GroupConfiguration {
  const kafka = drawKafkaConfiguration(random.stream('kafka'))
  const { cluster } = kafka
  return {
    ...kafka,
    cluster: {
      ...cluster,
      // A stalled response can cost a job an attempt, which the rounds without faults do not tolerate.
      network: { ...cluster.network, stallRatio: 0 },
      protocols: PROTOCOLS.map(withGrpc),
      adjust: (config) => withRocketmq(cluster.adjust?.(config) ?? config),
    },
    durationMs: 8_000,
    calmRounds: 1,
    attemptsMax: random.pick([1, 2, 2, 3, 5]),
    failure: random.pick(['crash', 'crash', 'timeout', 'release'] as const),
    brokersPerConsumer: random.pick([1, 2]),
    burst: random.pick([0, 0, 170]),
  }
}
