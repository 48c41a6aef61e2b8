// SPDX-License-Identifier: Apache-2.0
// The deliberate differences from Apache Kafka. The table in docs/protocols/kafka-compatibility.md has the same rows.

export interface AcceptedDifference {
  /** Named by the steps that show the difference. */
  readonly id: string
  /** The test that must see the difference. Absent if the Java client and one Kafka node cannot show it. */
  readonly area?: string
  readonly request: string
  readonly kafka: string
  readonly robustmq: string
  readonly reason: string
}

export const ACCEPTED_DIFFERENCES: readonly AcceptedDifference[] = [
  {
    id: 'unsupported',
    area: 'data',
    request: 'ApiVersions',
    kafka: 'Lists more requests, versions and features',
    robustmq: 'Lists the [supported requests](#supported-requests)',
    reason: 'Clients choose among the listed versions',
  },
  {
    id: 'internal-topics',
    area: 'data',
    request: '`__transaction_state`, `__share_group_state`',
    kafka: 'Exist',
    robustmq: 'Do not exist',
    reason: 'Transactions and share groups are not stored in topics',
  },
  {
    id: 'replicas',
    area: 'data',
    request: 'A topic with more replicas than brokers, or on an unknown broker',
    kafka: 'Is refused',
    robustmq: 'Is created, and placed by the cluster',
    reason: 'Applications that ask for three replicas also run on one node',
  },
  {
    id: 'min-insync',
    area: 'data',
    request: 'A `min.insync.replicas` above the quorum',
    kafka: 'Is accepted, and may fail the writes',
    robustmq: 'Is refused',
    reason: 'A write waits for a quorum and no more',
  },
  {
    id: 'broker-configs',
    area: 'data',
    request: 'Broker configs',
    kafka: 'Can be altered, and include cluster-wide overrides',
    robustmq: 'Are read-only, and show the values in force',
    reason: 'They come from the configuration file',
  },
  {
    id: 'further-configs',
    area: 'data',
    request: 'Topic configs',
    kafka: 'Lack the three that Kafka 4 removed',
    robustmq: 'Include those three, and `robustmq.model`',
    reason: 'Kafka 3 tools still send them',
  },
  {
    id: 'limits',
    area: 'data',
    request: 'Default limits',
    kafka:
      'Batches of 1,048,588 bytes and at most a segment, segments from 1 MiB, timestamps up to an hour ahead, transaction timeouts of 15 minutes',
    robustmq: 'Batches of 1,025 KiB, any segment size, any timestamp, timeouts of an hour, transactional ids of 1,024 bytes',
    reason: 'Segments and timestamps do not govern retention, and Flink asks for an hour',
  },
  {
    id: 'compression',
    area: 'data',
    request: '`compression.type` of a topic; compaction',
    kafka: 'Recompresses; keeps the codec',
    robustmq: "Keeps the producer's codec and warns; rewrites batches with gzip",
    reason: 'Consumers read every codec, and batches are stored as sent',
  },
  {
    id: 'retention',
    area: 'data',
    request: 'Retention',
    kafka: 'Counts from the timestamps, and deletes whole segments',
    robustmq: 'Counts from the arrival, and deletes in small steps',
    reason: "A producer's wrong clock deletes nothing",
  },
  {
    id: 'offset-lookup',
    area: 'data',
    request: 'ListOffsets',
    kafka: 'Can return a deleted offset, or a transaction marker for a time',
    robustmq: 'Returns no deleted offset, and only records for a time',
    reason: 'A consumer can read what it seeks to',
  },
  {
    id: 'foreign-epoch',
    area: 'data',
    request: 'OffsetForLeaderEpoch with a future epoch',
    kafka: 'Knows no such epoch',
    robustmq: 'Returns the end of the log',
    reason: 'Offsets that were copied from another cluster stay valid',
  },
  {
    id: 'duplicate',
    area: 'data',
    request: 'A repeated batch of an idempotent producer',
    kafka: 'Gets its highest timestamp as the append time',
    robustmq: 'Gets no append time, unless the topic has `LogAppendTime`',
    reason: "The producer keeps reporting each record's own timestamp",
  },
  {
    id: 'overdue-commit',
    area: 'data',
    request: 'A commit after the transaction timed out',
    kafka: '`INVALID_TXN_STATE`',
    robustmq: '`PRODUCER_FENCED`',
    reason: 'Kafka Streams recovers from being fenced',
  },
  {
    id: 'repeated-commit',
    request: 'A classic EndTxn that repeats a commit of KIP-890',
    kafka: '`PRODUCER_FENCED`',
    robustmq: 'Succeeds',
    reason: 'A recovering Flink job would report a data loss',
  },
  {
    id: 'operator-abort',
    area: 'data',
    request: '`kafka-transactions.sh abort`',
    kafka: 'Aborts in one partition',
    robustmq: 'Aborts the whole transaction',
    reason: 'The other partitions could still commit',
  },
  {
    id: 'malformed',
    area: 'data',
    request: 'Malformed requests, such as an undecodable batch or a partition named twice',
    kafka: 'Some get `UNKNOWN_SERVER_ERROR`, or are tolerated',
    robustmq: 'Some get a specific error, or are tolerated',
    reason: 'Correct clients do not send them',
  },
  {
    id: 'non-leader',
    request: 'A request to a broker that is not the leader',
    kafka: '`NOT_LEADER_OR_FOLLOWER`',
    robustmq: 'Succeeds',
    reason: 'Clients need not wait for elections',
  },
  {
    id: 'leader-epochs',
    request: 'Leader epochs',
    kafka: 'Change with every election',
    robustmq:
      'Change [only with a restore](kafka.md#leader-epochs). Copy offsets from Kafka without their epochs, or the Java client ignores the metadata',
    reason: 'Raft never truncates a committed record',
  },
  {
    id: 'reassignment',
    request: 'Reassignment',
    kafka: 'Takes any number of replicas',
    robustmq: 'Takes 1, 3 or 5, or all engines',
    reason: 'A partition is a Raft group',
  },
]
