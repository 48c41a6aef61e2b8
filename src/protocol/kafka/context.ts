// SPDX-License-Identifier: Apache-2.0
// Dependencies shared by a node's Kafka components.
import type { Compatibility } from '#base/compatibility/compatibility'
import type { Config } from '#base/config/schema'
import { replicatedBytesMax } from '#base/message-size'
import type { Ports } from '#base/port/ports'
import type { BrokerServices } from '#broker'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { ClusterRoster } from '#contract/client/cluster/cluster-roster'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { PlacementAdmin } from '#contract/client/cluster/placement-admin'
import type { KvClient, KvShards } from '#contract/client/kv-client'
import type { PartitionClient } from '#contract/client/partition-client'
import type { RangeQueueClient } from '#contract/client/range-queue-client'

export interface KafkaContext extends Pick<BrokerServices, 'shared' | 'managedSecurity' | 'users' | 'audit' | 'handOvers'> {
  /** The logger is scoped to Kafka. */
  readonly ports: Ports
  /** The current configuration. */
  readonly config: () => Config
  readonly partitions: PartitionClient
  readonly rangeQueues: RangeQueueClient
  /** Whether a client of another protocol subscribes to the topic, on any node. */
  readonly hasSubscribers: (topic: string) => boolean
  readonly kv: KvClient
  readonly kvShards: KvShards
  readonly tables: ClusterTables
  readonly compatibility: Compatibility
  readonly nodes: ClusterQueries
  /** Set in a tenant other than `default`, whose clients must not see or change the nodes. */
  readonly isConfined: boolean
  /** The node that started this process, if it is a worker. */
  readonly parent: number | undefined
  /** Undefined on a standalone node. */
  readonly liveness: ClusterLiveness | undefined
  /** Undefined on a standalone node. */
  readonly roster: ClusterRoster | undefined
  /** Undefined on a standalone node. */
  readonly placement: (() => PlacementAdmin) | undefined
}

/** The largest batch that the other nodes accept. */
export const batchBytesMaxOf = ({ liveness, config }: KafkaContext): number =>
  liveness === undefined ? Number.POSITIVE_INFINITY : replicatedBytesMax(config().mqtt.maxPacketSize)
