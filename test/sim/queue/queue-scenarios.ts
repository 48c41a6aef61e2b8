// SPDX-License-Identifier: Apache-2.0
// The scenarios of runs with queues.
import { fixedCluster } from '../cluster/broker/fixed-cluster.ts'
import type { SimRandom } from '../world/random.ts'
import { FREE_BYTES, type QueueConfiguration } from './queue-configuration.ts'

export type QueueScenario = (drawn: QueueConfiguration, random: SimRandom) => QueueConfiguration

const KIB = 1024
const WEEK_MS = 7 * 24 * 3_600_000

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

/** Packs hold a message or two, and the consumers start late, so that they meet packs while the faults last. */
export const withArchives: QueueScenario = (drawn, random) => ({
  ...drawn,
  durationMs: 16_000,
  consumersFromMs: 7_000,
  bodyBytesMax: 2 * KIB,
  archives: {
    tables: [],
    sizes: {
      packBytes: random.pick([1, 2]) * KIB,
      packAgeMs: 1_000,
      deleteAfterMs: 100,
      segmentBytes: 8 * KIB,
      walBytes: 64 * KIB,
      tailBytes: 4 * KIB,
      cacheBytes: random.pick([0, 64]) * KIB,
      retentionMs: WEEK_MS,
      diskBytes: undefined,
    },
    backend: { delayMs: random.pick([1, 10, 60]), lossRatio: random.pick([0, 0.1]), lateRatio: random.pick([0, 0.1]), listLagMs: 500 },
    faults: {
      outagePeriodMs: random.pick([0, 5_000]) || undefined,
      deathRatio: random.pick([0, 0.01]),
      isolationRatio: random.pick([0, 0.02]),
    },
  },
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
  'backlogs move to archives and drain from there': withArchives,
} satisfies Record<string, QueueScenario>
