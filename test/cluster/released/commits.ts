// SPDX-License-Identifier: Apache-2.0
// The released versions. Every later version must read their data, which released-versions.test.ts checks.
import { releaseOf, UNVERSIONED } from '#base/compatibility/releases'
import type { Release } from '#base/compatibility/table'

export interface ReleasedCommit {
  /** The full commit hash. */
  readonly commit: string
  /** Why the release's data must stay readable. */
  readonly reason: string
  /** A later row has the final state of the same format, so only the full tier opens this one. */
  readonly isIntermediate?: boolean
  /** Whether the release stores Kafka data. */
  readonly hasKafka?: boolean
  /** Whether the release supports archives. */
  readonly hasArchives?: boolean
  /** Whether the release stores AMQP queues and streams. */
  readonly hasAmqp?: boolean
  /** Whether the release stores Kafka transactions, share groups, ACLs and quotas. */
  readonly hasTransactions?: boolean
  /** Whether the release stores RocketMQ transactions and groups, and the other state of format 8. */
  readonly hasRocketmq?: boolean
  /** Whether the release stores tenants, and the other state that completes format 9. */
  readonly hasTenants?: boolean
  /** The version of a cluster that the release creates. Absent up to 0.2.0. */
  readonly clusterVersion?: number
}

export const SECOND_RELEASE = 'd2c4ba7c878b0e01dd574e4f6b5163b1f9b70e08'
export const THIRD_RELEASE = 'ccdd0363c38abe6368208a442bbb30f29331fc2f'
export const RELEASE_0_2_0 = '58700186ec9d88dc9186ed8c69bf9bca1a063378'
export const RELEASE_0_3_0 = '276ccf0290266f54822e8126a1957992086f06e3'
export const RELEASE_0_4_0 = '3699940e2dfd265cb8f9378917bb88b2321bf2e1'

/** A cluster on this release is upgraded to today's program node by node, and can be rolled back to it. */
export const PREVIOUS_RELEASE = RELEASE_0_4_0

/** Add a row for each release and each new format, and remove none: a user may skip any number of versions. */
export const RELEASED_COMMITS: readonly ReleasedCommit[] = [
  {
    commit: 'ef0abee52cf8341986c27b409a229de313509539',
    reason: 'Format 1: the first release. Until then formats could change without notice.',
  },
  {
    commit: 'c2d138a05675c4ba82395fe4b4cadf9564b621e4',
    reason: 'The first with packed records, partitions, Kafka topics and consumer groups.',
    isIntermediate: true,
    hasKafka: true,
  },
  {
    commit: '9cbb32d7ba5a6e1af5c6192c7238a92646e52d4c',
    reason: 'The first with archives: their packs, and what logs know of them.',
    isIntermediate: true,
    hasKafka: true,
    hasArchives: true,
  },
  {
    commit: SECOND_RELEASE,
    reason: 'Format 2: the second release.',
    hasKafka: true,
    hasArchives: true,
  },
  {
    commit: '7a12ec7534bd741f11351ea17c47774e365f9b8f',
    reason: 'Format 3: recorded roles, the cluster identity and disk evidence, rejoins and assigned engine ids.',
    hasKafka: true,
    hasArchives: true,
  },
  {
    commit: 'd69d329643a62d611722bd5a3ef872f7d048066a',
    reason: 'Format 4: the history of connector record ids, Mosquitto and bcrypt password hashes, and draft-04 schemas.',
    hasKafka: true,
    hasArchives: true,
  },
  {
    commit: '536731e725ac0b0a9ba293b4a96b49a4f880d702',
    reason: 'Format 5: replica placement, session and topic indexes, partitions in the write-ahead log, and sharded Kafka groups.',
    hasKafka: true,
    hasArchives: true,
  },
  {
    commit: '5a0d51d8c8c21d8a75033def7f94de16ce8539b2',
    reason: 'Format 6: queue logs, the AMQP topology, streams, and parked members of shared subscriptions.',
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
  },
  {
    commit: 'b2407e7ab3ba97798f0fdbf24a18a820787fdbab',
    reason: 'Format 7: Kafka transactions, share groups, ACLs and quotas.',
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
  },
  {
    commit: '36fddab1f6132f54ad8ff68a3f36624df2a66dca',
    reason: 'Format 8: RocketMQ transactions and groups, publisher identities, salted digests and the chart history.',
    isIntermediate: true,
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
  },
  {
    commit: THIRD_RELEASE,
    reason: 'Format 8: the third release.',
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
  },
  {
    commit: 'd8669682d628849bf8d80edd296ce1e9302d8bf5',
    reason: 'Format 9: agreed settings, clock checkpoints, lanes of dead letters and parked FIFO backlogs.',
    isIntermediate: true,
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
  },
  {
    commit: '54edf37f9a244ae8e42a9ed52d02cb951ce6cd19',
    reason: 'Format 9: policies, permissions, leader epochs, stripe sets, external records and memory sessions.',
    isIntermediate: true,
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
  },
  {
    commit: 'd4c1b87cddeb833bb4683166240f2b56e7986bca',
    reason: 'Format 9: tenants, split groups and stripes, shared partitions, audit entries and origin marks.',
    isIntermediate: true,
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
    hasTenants: true,
  },
  {
    commit: '468f401527e30b50c3944b93bf3ea80383020e74',
    reason: 'Format 9, shortly before 0.2.0.',
    isIntermediate: true,
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
    hasTenants: true,
  },
  {
    commit: RELEASE_0_2_0,
    reason: 'Format 9: release 0.2.0.',
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
    hasTenants: true,
  },
  {
    commit: 'bf331cb0524819b297e8e575246eeff9864f796a',
    reason: 'Format 10, shortly before 0.3.0.',
    isIntermediate: true,
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
    hasTenants: true,
    clusterVersion: 11,
  },
  {
    commit: RELEASE_0_3_0,
    reason: 'Format 10: release 0.3.0.',
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
    hasTenants: true,
    clusterVersion: 11,
  },
  {
    commit: '446f780ae45009fe7011587ed16da759e27e8ae3',
    reason: 'Format 11, shortly before 0.4.0.',
    isIntermediate: true,
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
    hasTenants: true,
    clusterVersion: 12,
  },
  {
    commit: RELEASE_0_4_0,
    reason: 'Format 11: release 0.4.0.',
    hasKafka: true,
    hasArchives: true,
    hasAmqp: true,
    hasTransactions: true,
    hasRocketmq: true,
    hasTenants: true,
    clusterVersion: 12,
  },
]

/** The row of the compatibility table whose version a cluster of this commit has. */
export const releaseAt = (commit: string): Release =>
  releaseOf(RELEASED_COMMITS.find((row) => row.commit === commit)?.clusterVersion ?? UNVERSIONED)
