// SPDX-License-Identifier: Apache-2.0
// The interface shared by classic, consumer and share groups. Each step is passed the monotonic time.
import type { KafkaError } from '../../codec/kafka-error.ts'

/** Kafka's state names. The two rebalance states are classic only; 'Reconciling' is consumer protocol only. */
export type GroupState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Reconciling' | 'Stable'

/** 'consumer': the protocol of KIP-848, in which the coordinator assigns the partitions. */
export type GroupType = 'classic' | 'consumer' | 'share'

/** The identity a request claims. A non-member has an empty id and a negative generation. */
export interface Sender {
  readonly memberId: string
  /** The name that a static member keeps over its restarts. */
  readonly instanceId: string | null
  /** In the consumer protocol: the epoch of the member. */
  readonly generation: number
}

export interface GroupLimits {
  readonly membersMax: number
  /** Limit on `Membership.bytes`. */
  readonly bytesMax: number
}

export interface TopicPartitions {
  readonly name: string
  readonly partitions: readonly number[]
}

/** Estimated fixed memory overhead of a member. */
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
  /** Incremented by each step that must be persisted before responding. */
  readonly changes: number
  /** `tick` has nothing to do before this time. */
  readonly dueMs: number
  /** Returns the ids of the members that were removed for being late. */
  tick(nowMs: number): readonly string[]
  /** Removes a member at once. Tools name a static member by its instance id alone. */
  leave(leaver: Omit<Sender, 'generation'>, nowMs: number): KafkaError
  /** Why the sender may not commit offsets for these partition keys now; 0 when it may. */
  checkCommit(sender: Sender, nowMs: number, partitions: Iterable<string>): KafkaError
  /** Undefined if the members are not consumers or their subscriptions cannot be decoded. */
  subscribedTopics(): ReadonlySet<string> | undefined
  /** Fails pending requests with NOT_COORDINATOR when the group is unloaded. */
  abandon(): void
}
