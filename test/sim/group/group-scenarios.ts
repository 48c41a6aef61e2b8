// SPDX-License-Identifier: Apache-2.0
// The scenarios of runs with groups. Every delivery is a last attempt, so a good job is lost if it shares a poll with a poison one.
import { fixedCluster } from '../cluster/broker/fixed-cluster.ts'
import type { GroupConfiguration } from './group-configuration.ts'

const lastAttempts =
  (voters: number, brokersPerConsumer: number) =>
  (drawn: GroupConfiguration): GroupConfiguration => ({
    ...drawn,
    cluster: fixedCluster(drawn.cluster, voters),
    brokersPerConsumer,
    attemptsMax: 1,
    failure: 'crash',
    burst: 0,
    calmRounds: 6,
    durationMs: 0,
  })

export const GROUP_SCENARIOS = {
  'consumers of one broker crash on poison jobs': lastAttempts(1, 1),
  'consumers of two brokers crash on poison jobs': lastAttempts(3, 2),
}
