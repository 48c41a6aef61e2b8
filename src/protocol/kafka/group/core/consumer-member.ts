// SPDX-License-Identifier: Apache-2.0
// Members of a KIP-848 consumer group and their heartbeats.
import { isSameList } from '#base/collection/same-list'
import type { KafkaError } from '../../codec/kafka-error.ts'
import { type MemberMetadata, protocolBytes } from './classic-member.ts'
import { type GroupLimits, MEMBER_BYTES } from './membership.ts'
import { NO_PARTITIONS, type PartitionSet } from './partition-set.ts'
import type { StoredMember } from './predecessor.ts'

/** Sentinel member epochs. -2 marks a static member that has left temporarily and keeps its target. */
export const EPOCH = Object.freeze({ joining: 0, leaving: -1, away: -2 })

export interface MemberProfile {
  readonly instanceId: string | null
  readonly rackId: string | null
  readonly clientId: string
  readonly host: string
  readonly rebalanceTimeoutMs: number
  /** Sorted, each once. */
  readonly topicNames: readonly string[]
  readonly regex: string | null
  readonly assignor: string | null
  /** Present for a member that speaks the classic protocol. */
  readonly classic?: Pick<MemberMetadata, 'sessionTimeoutMs' | 'protocols'> | undefined
}

export interface ConsumerMember extends StoredMember {
  readonly id: string
  profile: MemberProfile
  epoch: number
  /** Still accepted from a member that missed the response with its new epoch. */
  previousEpoch: number
  /** The epoch in which each partition of `assigned` and `revoking` was assigned. Not stored. */
  readonly assignmentEpochs: Map<string, number>
  /** The member has revoked nothing since this epoch. Stands in for the assignment epochs that a failover has lost. */
  commitEpochMin: number
  /** The current assignment. */
  assigned: PartitionSet
  /** Partitions pending revocation. */
  revoking: PartitionSet
  /** The target assignment at the group epoch. */
  target: PartitionSet
  /** Deadline for acknowledging `revoking`, or for the JoinGroup or SyncGroup that a classic member owes. Infinite if nothing is due. */
  respondsUntilMs: number
}

/** Null fields and a negative timeout mean unchanged. */
export interface ConsumerHeartbeat extends Omit<MemberProfile, 'topicNames' | 'classic'> {
  readonly memberId: string
  readonly epoch: number
  readonly topicNames: readonly string[] | null
  readonly owned: PartitionSet | null
  /** The topics matching the member's regex, if freshly resolved. */
  readonly matched: Matches | undefined
}

export interface Matches {
  readonly regex: string
  /** Sorted. */
  readonly names: readonly string[]
  /** The catalogue version that was matched against. */
  readonly version: number
}

export interface TopicCatalogue {
  /** Changes when topics are created, expanded or deleted. Never negative. */
  readonly version: number
  byName(name: string): { readonly id: string; readonly partitionCount: number; readonly filter?: string | undefined } | undefined
  /** The partitions of a view whose logs do not exist yet. */
  absentPartitions?(name: string): readonly number[]
  leaderEpoch?(): number
}

export interface HeartbeatRules extends GroupLimits {
  readonly sessionTimeoutMs: number
}

export interface HeartbeatResult {
  readonly error: KafkaError
  readonly epoch: number
  /** Undefined if unchanged. */
  readonly assignment: PartitionSet | undefined
  /** The member awaits partitions that others have yet to revoke. */
  readonly isWaiting: boolean
}

export const consumerMember = (id: string, profile: MemberProfile): ConsumerMember => ({
  id,
  profile,
  epoch: EPOCH.joining,
  previousEpoch: EPOCH.joining,
  assignmentEpochs: new Map(),
  commitEpochMin: 0,
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
  target: NO_PARTITIONS,
  expiresMs: 0,
  missedSinceMs: undefined,
  respondsUntilMs: Number.POSITIVE_INFINITY,
})

/** Applies a heartbeat to a profile. `before` is undefined on join. An empty regex ends the regex subscription. */
export function profileAfter(heartbeat: ConsumerHeartbeat, before: MemberProfile | undefined): MemberProfile {
  const { clientId, host, topicNames, rebalanceTimeoutMs } = heartbeat
  const regex = heartbeat.regex ?? before?.regex ?? null
  return {
    instanceId: before === undefined ? heartbeat.instanceId : before.instanceId,
    rackId: heartbeat.rackId ?? before?.rackId ?? null,
    clientId,
    host,
    rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? (before?.rebalanceTimeoutMs ?? 0) : rebalanceTimeoutMs,
    topicNames: topicNames === null ? (before?.topicNames ?? []) : [...new Set(topicNames)].sort(),
    regex: regex === '' ? null : regex,
    assignor: heartbeat.assignor ?? before?.assignor ?? null,
  }
}

export const isSameSubscription = (one: MemberProfile, other: MemberProfile): boolean =>
  one.regex === other.regex && one.assignor === other.assignor && isSameList(one.topicNames, other.topicNames)

export const bytesOfStrings = (texts: readonly (string | null)[]): number => texts.reduce((sum, text) => sum + (text?.length ?? 0) + 4, 0)

export const bytesOfProfile = ({ instanceId, rackId, clientId, regex, topicNames, classic }: MemberProfile): number =>
  MEMBER_BYTES +
  bytesOfStrings([instanceId, rackId, clientId, regex]) +
  bytesOfStrings(topicNames) +
  (classic === undefined ? 0 : protocolBytes(classic.protocols))
