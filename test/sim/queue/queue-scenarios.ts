// SPDX-License-Identifier: Apache-2.0
// The scenarios of runs with queues.
import { fixedCluster } from '../cluster/broker/fixed-cluster.ts'
import { FREE_BYTES, type QueueConfiguration } from './queue-configuration.ts'

export type QueueScenario = (drawn: QueueConfiguration) => QueueConfiguration

/** Three queues forward a steady stream of dead letters, and keep almost no backlog of them. */
export const withSteadyDeadLetters: QueueScenario = (drawn) => ({
  ...drawn,
  bodyBytesMax: 100,
  ttlMs: 100,
  overflow: 'drop-head',
  consumed: ['work', 'work', 'dead'],
  hasLateRoute: false,
  hasWatcher: false,
})

/** All of them have disks of the kind 'alarm'. */
export const QUEUE_SCENARIOS = {
  'connections between nodes break under messages that expire at once': (drawn) => {
    const cluster = fixedCluster(drawn.cluster, 3, { reset: 300 })
    return { ...drawn, cluster: { ...cluster, rpc: { ...cluster.rpc, delayMsMean: 20, breakRatio: 0.02 } }, ttlMs: 0, bodyBytesMax: 100 }
  },
  'a consumer drains a queue on full disks': (drawn) => ({
    ...drawn,
    cluster: fixedCluster(drawn.cluster, Math.min(drawn.cluster.voters, 3)),
    durationMs: 3_000,
    drainsAtFreeBytes: FREE_BYTES.appendsPause,
  }),
} satisfies Record<string, QueueScenario>
