// SPDX-License-Identifier: Apache-2.0
// The scenarios of runs with Kafka clients.
import { fixedCluster } from '../cluster/broker/fixed-cluster.ts'
import type { KafkaConfiguration } from './kafka-configuration.ts'

export const KAFKA_SCENARIOS = {
  'members are evicted from their group during transactions': (drawn) => ({
    ...drawn,
    cluster: fixedCluster(drawn.cluster, 1),
    durationMs: 30_000,
    sparesNodes: true,
    fencing: 'generation',
    transactionTimeoutMs: 10_000,
    duplicateRatio: 0,
    applicationFaultRatio: 0.1,
  }),
  'classic transactions abort with batches on the way': (drawn) => ({
    ...drawn,
    cluster: fixedCluster(drawn.cluster, 1),
    durationMs: 30_000,
    fencing: 'transactional id',
    kip890Ratio: 0,
    applicationFaultRatio: 0,
  }),
} satisfies Record<string, (drawn: KafkaConfiguration) => KafkaConfiguration>
