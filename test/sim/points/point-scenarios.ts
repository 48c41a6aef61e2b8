// SPDX-License-Identifier: Apache-2.0
// The scenarios of runs with continuous backup. None has random faults.
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { onOneCalmNode } from '../external/external-scenarios.ts'
import { ExternalSimulation } from '../external/external-simulation.ts'
import { KafkaSimulation } from '../kafka/kafka-simulation.ts'
import type { Workload } from '../operation/operation-simulation.ts'
import type { OperationName } from '../operation/operations.ts'
import { withArchives } from '../queue/queue-scenarios.ts'
import { QueueSimulation } from '../queue/queue-simulation.ts'
import type { PointConfiguration } from './point-configuration.ts'

export interface PointScenario {
  readonly workload: Workload
  /** One node, or a cluster. */
  readonly backup: 'image' | 'collected'
  /** The operations beside the restore. */
  readonly others: readonly OperationName[]
  configure(drawn: PointConfiguration): PointConfiguration
  readonly adapt?: (drawn: BrokerConfiguration) => BrokerConfiguration
}

const keeping = (drawn: PointConfiguration, keep: number): PointConfiguration => ({
  ...drawn,
  backup: { ...drawn.backup, interval: 1_000, keep },
})

export const POINT_SCENARIOS = {
  'logs are cut long after the metadata while transactions commit': {
    workload: ['kafka', (options) => new KafkaSimulation(options)],
    adapt: (drawn) => ({ ...drawn, network: { ...drawn.network, delayMs: 15 } }),
    backup: 'collected',
    others: [],
    configure: (drawn) => ({ ...keeping(drawn, 12_000), faults: { ...drawn.faults, slowCutRatio: 0.8, shortagePeriodMs: 0 } }),
  },
  'an external topic is deleted while points refer to its objects': {
    workload: ['external', (options) => new ExternalSimulation(options, onOneCalmNode)],
    backup: 'image',
    others: ['deleteTopic'],
    configure: (drawn) => ({ ...keeping(drawn, 12_000), restoresLate: true }),
  },
  'objects of the newest point are lost and corrupted': {
    workload: ['queues', (options) => new QueueSimulation(options)],
    backup: 'image',
    others: [],
    configure: (drawn) => ({
      ...keeping(drawn, 60_000),
      backend: { ...drawn.backend, delayMs: 1 },
      faults: { ...drawn.faults, shortagePeriodMs: 0, damagePeriodMs: 2_000 },
      restoresLate: true,
    }),
  },
  'queues are consumed while points refer to their packs': {
    workload: ['queues', (options) => new QueueSimulation(options, withArchives)],
    backup: 'image',
    others: [],
    configure: (drawn) => ({ ...keeping(drawn, 12_000), restoresLate: true }),
  },
  'points expire within seconds': {
    workload: ['queues', (options) => new QueueSimulation(options)],
    backup: 'image',
    others: [],
    configure: (drawn) => ({ ...keeping(drawn, 2_000), backend: { ...drawn.backend, delayMs: 40 } }),
  },
} satisfies Record<string, PointScenario>
