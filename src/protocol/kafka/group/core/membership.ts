// SPDX-License-Identifier: Apache-2.0
// What the two protocols of groups have in common. Times are monotonic, and are given with each step.
import type { KafkaError } from '../../codec/kafka-error.ts'

/** As Kafka's tools spell them. Only the classic protocol has the two of a rebalance, only the consumer protocol 'Reconciling'. */
export type GroupState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Reconciling' | 'Stable'

/** 'consumer': the protocol of KIP-848, in which the coordinator assigns the partitions. */
export type GroupType = 'classic' | 'consumer'

/** Who a request says that it comes from. A client that is no member has an empty id and a negative generation. */
export interface Sender {
  readonly memberId: string
  /** The name that a static member keeps over its restarts. */
  readonly instanceId: string | null
  /** In the consumer protocol: the epoch of the member. */
  readonly generation: number
}

export interface GroupLimits {
  readonly membersMax: number
  /** What `bytes` may grow to. */
  readonly bytesMax: number
}

export interface TopicPartitions {
  readonly name: string
  readonly partitions: readonly number[]
}

/** About what a member takes besides the texts and bytes that it has sent. */
export const MEMBER_BYTES = 256

export interface Membership {
  readonly type: GroupType
  readonly state: GroupState
  /** Empty for a group that never had a member. */
  readonly protocolType: string
  /** Raised by each rebalance. */
  readonly generation: number
  readonly size: number
  readonly bytes: number
  /** Raised by each step that must be stored before its answer leaves. */
  readonly changes: number
  /** `tick` has nothing to do before this time. */
  readonly dueMs: number
  /** Returns the ids of the members that were removed for being late. */
  tick(nowMs: number): readonly string[]
  /** Removes a member at once. Tools name a static member by its instance id alone. */
  leave(leaver: Omit<Sender, 'generation'>, nowMs: number): KafkaError
  /** Why the sender may not commit offsets now; 0 when it may. */
  checkCommit(sender: Sender, nowMs: number): KafkaError
  /** Undefined when the members are no consumers, or their subscriptions can't be read. */
  subscribedTopics(): ReadonlySet<string> | undefined
  /** This node gives the group up: requests that wait are told to look for the coordinator. */
  abandon(): void
}
