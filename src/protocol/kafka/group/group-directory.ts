// SPDX-License-Identifier: Apache-2.0
// The cluster-wide admin interface to consumer groups. All values are JSON-serializable, as they travel between nodes.

import type { KafkaTopic } from '../topic/topic.ts'
import type { GroupState, GroupType, TopicPartitions } from './core/membership.ts'

export interface GroupSummary {
  readonly name: string
  readonly state: GroupState
  readonly type: GroupType
  /** 'consumer', 'connect', …; empty for a group that only has offsets. */
  readonly protocolType: string
  readonly coordinator: number
  readonly memberCount: number
  /** Topics with committed offsets or subscribed members, sorted. */
  readonly topics: readonly string[]
  /** Consumer lag, summed over all partitions. */
  readonly lag: number
  readonly isLagEstimated?: true | undefined
}

export interface GroupPage {
  /** Sorted by name. */
  readonly groups: readonly GroupSummary[]
  /** Cursor of the next page; undefined on the last. */
  readonly next: string | undefined
  /** Groups on all pages. */
  readonly total: number
  /** Nodes that did not answer: the groups that they coordinate are not here. */
  readonly missing: readonly number[]
}

export interface GroupMember {
  readonly memberId: string
  readonly instanceId: string | undefined
  readonly clientId: string
  readonly address: string
  /** Empty while a classic group rebalances, and for members that are no consumers. */
  readonly assignment: readonly TopicPartitions[]
}

/** A partition that has a committed offset, or is assigned to a member. */
export interface GroupOffset {
  readonly topic: string
  readonly partition: number
  /** Undefined when nothing is committed; then `committedAtMs` is too, and `lag` is an estimate. */
  readonly offset: number | undefined
  readonly committedAtMs: number | undefined
  readonly end: number
  readonly lag: number | undefined
  readonly isLagEstimated?: true | undefined
  readonly memberId: string | undefined
}

export interface GroupDescription extends GroupSummary {
  readonly generation: number
  /** Empty while there is none. */
  readonly assignor: string
  readonly members: readonly GroupMember[]
  /** By topic and partition. */
  readonly offsets: readonly GroupOffset[]
}

/** One member, found by its client id. */
export interface Membership {
  readonly group: string
  readonly address: string
  /** Undefined while a classic group rebalances. */
  readonly topics: readonly string[] | undefined
  readonly assignment: readonly TopicPartitions[]
}

/** Out-of-range offsets are clamped. `timeMs` selects the first message at or after that time. */
export type ResetTarget = 'earliest' | 'latest' | { readonly offset: number } | { readonly timeMs: number }

export interface OffsetReset {
  /** Undefined: all topics for which the group has offsets. */
  readonly topic?: string | undefined
  /** Partitions of `topic`; undefined for all. */
  readonly partitions?: readonly number[] | undefined
  readonly to: ResetTarget
}

/** A group's position in a topic that is being copied. */
export interface CopiedOffsets {
  readonly topic: Pick<KafkaTopic, 'name' | 'id'>
  /** The offsets are those from which a share group continues. */
  readonly isShare: boolean
  readonly offsets: readonly { readonly partition: number; readonly offset: number; readonly metadata: string }[]
}

/** Single-group calls reject with notFound for an unknown group, and with a retriable code during coordinator failover. */
export interface GroupDirectory {
  /** `topic`: only the groups that have offsets of it, or subscribe to it. */
  page(after: string | undefined, limit: number, topic?: string): Promise<GroupPage>
  /** The consumers with this client id, in all groups. */
  membershipsOf(clientId: string): Promise<{ readonly memberships: readonly Membership[]; readonly isComplete: boolean }>
  describe(name: string): Promise<GroupDescription>
  /** Creates the group if a topic is named. Resolves with the offsets that were set. Rejects with conflict while the group has members, with notFound for an unknown topic or partition. */
  resetOffsets(name: string, reset: OffsetReset): Promise<readonly GroupOffset[]>
  /** How many unconsumed messages `resetOffsets` would skip, in a group that exists. */
  countSkipped(name: string, reset: OffsetReset): Promise<number>
  /**
   * Sets offsets in an unfinished topic, and creates the group if needed. Rejects with conflict for a group of the other type, for a
   * finished topic, and while the group has members that can see the topic. An offset that a consumer has committed here only advances.
   */
  copyOffsets(name: string, copied: CopiedOffsets): Promise<void>
  /** Deletes the group and its offsets. Rejects with conflict while it has members. */
  delete(name: string): Promise<void>
}
