// SPDX-License-Identifier: Apache-2.0
// A member of a group of the consumer protocol, and what it sends and is answered.
import type { KafkaError } from '../../codec/kafka-error.ts'
import { type GroupLimits, MEMBER_BYTES } from './membership.ts'
import { NO_PARTITIONS, type PartitionSet } from './partition-set.ts'
import type { StoredMember } from './predecessor.ts'

/** Epochs with a meaning of their own. A static member that is away comes back, and its partitions wait for it. */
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
}

export interface ConsumerMember extends StoredMember {
  readonly id: string
  profile: MemberProfile
  epoch: number
  /** A member that has missed the answer with its epoch comes with this one. */
  previousEpoch: number
  /** It has given up no partition since this epoch, so what it commits in the name of this or a later one is its own. */
  commitEpochMin: number
  /** What it was told that it has. */
  assigned: PartitionSet
  /** What it was told to give up, and has not confirmed. */
  revoking: PartitionSet
  /** What it is to have in the epoch of the group. */
  target: PartitionSet
  /** Counts while `revoking` is not empty. */
  revokesUntilMs: number
}

/** Null, and a negative timeout: as in the last heartbeat. */
export interface ConsumerHeartbeat extends Omit<MemberProfile, 'topicNames'> {
  readonly memberId: string
  readonly epoch: number
  readonly topicNames: readonly string[] | null
  readonly owned: PartitionSet | null
  /** The topics that the regular expression of the member matches, when they were looked for anew. */
  readonly matched: Matches | undefined
}

export interface Matches {
  readonly regex: string
  /** Sorted. */
  readonly names: readonly string[]
  /** Of the catalogue in which they were looked for. */
  readonly version: number
}

export interface TopicCatalogue {
  /** Changes when topics come, grow or go. Never negative. */
  readonly version: number
  byName(name: string): { readonly id: string; readonly partitionCount: number } | undefined
}

export interface HeartbeatRules extends GroupLimits {
  readonly sessionTimeoutMs: number
}

export interface HeartbeatAnswer {
  readonly error: KafkaError
  readonly epoch: number
  /** Undefined when the member knows it. */
  readonly assignment: PartitionSet | undefined
  /** The member waits for partitions that others have still to give up. */
  readonly isWaiting: boolean
}

export const consumerMember = (id: string, profile: MemberProfile): ConsumerMember => ({
  id,
  profile,
  epoch: EPOCH.joining,
  previousEpoch: EPOCH.joining,
  commitEpochMin: 0,
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
  target: NO_PARTITIONS,
  expiresMs: 0,
  missedSinceMs: undefined,
  revokesUntilMs: 0,
})

/** `before`: undefined for a member that joins, which says everything anew. An empty expression ends the subscription by one. */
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

export const isSameList = (one: readonly string[], other: readonly string[]): boolean =>
  one === other || (one.length === other.length && one.every((name, at) => name === other[at]))

/** Whether the assignment of the group holds for both. */
export const subscribesAlike = (one: MemberProfile, other: MemberProfile): boolean =>
  one.regex === other.regex && one.assignor === other.assignor && isSameList(one.topicNames, other.topicNames)

export const bytesOfTexts = (texts: readonly (string | null)[]): number => texts.reduce((sum, text) => sum + (text?.length ?? 0) + 4, 0)

export const bytesOfProfile = ({ instanceId, rackId, clientId, regex, topicNames }: MemberProfile): number =>
  MEMBER_BYTES + bytesOfTexts([instanceId, rackId, clientId, regex]) + bytesOfTexts(topicNames)
