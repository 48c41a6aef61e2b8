// SPDX-License-Identifier: Apache-2.0
// One seed's cluster with Kafka clients.

import { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { type OperatedOptions, Operator, withPlan } from '../operation/operator.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import { scenarioIn } from '../scenario.ts'
import { withInstallation } from '../upgrade/installation.ts'
import { World } from '../world/world.ts'
import type { ClientContext } from './kafka-client.ts'
import { drawKafkaConfiguration, type KafkaConfiguration, withSharedPartitions } from './kafka-configuration.ts'
import { KafkaLedger } from './kafka-ledger.ts'
import { KafkaRun } from './kafka-run.ts'
import { KAFKA_SCENARIOS } from './kafka-scenarios.ts'

export class KafkaSimulation extends KafkaRun {
  static readonly scenarios = Object.keys(KAFKA_SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  readonly configuration: KafkaConfiguration

  constructor(options: OperatedOptions, hasSharedPartitions = false) {
    const { plan } = options
    const { log, context } = kafkaClusterOf(options, (installed) => (hasSharedPartitions ? withSharedPartitions(installed) : installed))
    super(context, { createOperator: plan && ((workload) => new Operator(context.cluster, plan, workload)) })
    this.world = context.world
    this.log = log
    this.configuration = context.configuration
  }
}

/** `adapt` has the last word on the configuration. */
export function kafkaClusterOf(
  { seed, scenario, recording = false, plan, ...options }: OperatedOptions,
  adapt: (installed: KafkaConfiguration) => KafkaConfiguration,
): { readonly log: LogCollector; readonly context: ClientContext } {
  const world = new World({ seed, recording })
  const plain = drawKafkaConfiguration(world.random.stream('kafka configuration'))
  const drawn = scenarioIn(KAFKA_SCENARIOS, scenario)?.(plain) ?? plain
  const configuration = adapt({ ...drawn, cluster: withPlan(withInstallation(drawn.cluster, world.random, options), plan) })
  const log = new LogCollector(world)
  const network = new SimNetwork(world, world.random.stream('network'), configuration.cluster.network)
  const probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
  const cluster = new BrokerCluster(world, configuration.cluster, network, log, probe)
  const random = world.random.stream('clients')
  return { log, context: { world, network, probe, cluster, configuration, random, ledger: new KafkaLedger(() => world.nowMs) } }
}

export class SharedKafkaSimulation extends KafkaSimulation {
  constructor(options: ConstructorParameters<typeof KafkaSimulation>[0]) {
    super(options, true)
  }
}
