// SPDX-License-Identifier: Apache-2.0
// Members of a classic group, their join and sync messages, and protocol selection.
import type { KafkaError } from '../../codec/kafka-error.ts'
import { MEMBER_BYTES, type Sender } from './membership.ts'
import type { StoredMember } from './predecessor.ts'

export const NO_BYTES = Buffer.alloc(0)

/** The metadata a member sends with each JoinGroup. */
export interface MemberMetadata {
  readonly instanceId: string | null
  readonly clientId: string
  readonly host: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  /** Metadata by the name of the protocol, the preferred one first. */
  readonly protocols: ReadonlyMap<string, Buffer>
}

export interface Join {
  /** Empty when the client has none. */
  readonly memberId: string
  /** The id that a client without one gets. */
  readonly freshId: string
  readonly protocolType: string
  readonly offer: MemberMetadata
  /** Since version 4 a client first gets its id and then rejoins, so a retried join creates no second member (KIP-394). */
  readonly learnsIdFirst: boolean
  /** From version 9 on a leader can be told that the assignment stands. */
  readonly canSkipAssignment: boolean
}

export interface JoinResult {
  readonly error: KafkaError
  readonly memberId: string
  readonly generation: number
  readonly protocolType: string | null
  readonly protocolName: string | null
  readonly leader: string
  readonly skipsAssignment: boolean
  /** For the leader only. */
  readonly members: readonly { readonly memberId: string; readonly instanceId: string | null; readonly metadata: Buffer }[]
}

export interface Sync extends Sender {
  readonly protocolType: string | null
  readonly protocolName: string | null
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Buffer }[]
}

export interface SyncResult {
  readonly error: KafkaError
  readonly protocolType: string | null
  readonly protocolName: string | null
  readonly assignment: Buffer
}

export interface ClassicMember extends StoredMember {
  readonly id: string
  offer: MemberMetadata
  assignment: Buffer
  /** The member has not completed a join yet. */
  isNew: boolean
  /** The member has not sent SyncGroup in this generation. */
  isSyncPending: boolean
  /** The last generation whose beginning has made a commit or heartbeat of the member fail. */
  overtakenBy: number | undefined
  /** For a member of a downgraded consumer group: its epoch there, which counts as its generation until the next one begins. */
  epoch: number | undefined
  /** Session deadline; suspended while a join or sync is pending. */
  expiresMs: number
  joining: ((answer: JoinResult) => void) | undefined
  syncing: ((answer: SyncResult) => void) | undefined
}

export const classicMember = (id: string, offer: MemberMetadata, nowMs: number): ClassicMember => ({
  id,
  offer,
  assignment: NO_BYTES,
  isNew: true,
  isSyncPending: false,
  overtakenBy: undefined,
  epoch: undefined,
  expiresMs: nowMs + offer.sessionTimeoutMs,
  missedSinceMs: undefined,
  joining: undefined,
  syncing: undefined,
})

export const joinError = (error: KafkaError, memberId: string): JoinResult => ({
  error,
  memberId,
  generation: -1,
  protocolType: null,
  protocolName: null,
  leader: '',
  skipsAssignment: false,
  members: [],
})

export const syncError = (error: KafkaError): SyncResult => ({ error, protocolType: null, protocolName: null, assignment: NO_BYTES })

export const isWaiting = ({ joining, syncing }: ClassicMember): boolean => joining !== undefined || syncing !== undefined

/** Fails the member's pending JoinGroup and SyncGroup. */
export function failPending(member: ClassicMember, error: KafkaError): void {
  member.joining?.(joinError(error, member.id))
  member.syncing?.(syncError(error))
  member.joining = member.syncing = undefined
}

export const metadataBytes = ({ instanceId, clientId, protocols }: MemberMetadata): number =>
  MEMBER_BYTES + 2 * (clientId.length + (instanceId?.length ?? 0)) + protocolBytes(protocols)

export function protocolBytes(protocols: MemberMetadata['protocols']): number {
  let bytes = 0
  for (const [name, metadata] of protocols) bytes += name.length + metadata.length
  return bytes
}

/** Whether all `others` speak one of the protocols of `offer`. */
export const hasCommonProtocol = (offer: MemberMetadata, others: readonly Pick<MemberMetadata, 'protocols'>[]): boolean =>
  [...offer.protocols.keys()].some((name) => others.every(({ protocols }) => protocols.has(name)))

export function offersSameProtocols(one: MemberMetadata, other: MemberMetadata): boolean {
  const others = [...other.protocols]
  return (
    one.protocols.size === others.length &&
    [...one.protocols].every(([name, metadata], at) => others[at]?.[0] === name && others[at][1].equals(metadata))
  )
}

/** Each member votes for the first of its protocols that all speak. Undefined when they have none in common. */
export function electProtocol(offers: readonly MemberMetadata[]): string | undefined {
  const common = [...(offers[0]?.protocols.keys() ?? [])].filter((name) => offers.every(({ protocols }) => protocols.has(name)))
  const votes = new Map(common.map((name) => [name, 0]))
  for (const { protocols } of offers) {
    const choice = [...protocols.keys()].find((name) => votes.has(name))
    if (choice !== undefined) votes.set(choice, (votes.get(choice) ?? 0) + 1)
  }
  return [...votes].sort((one, other) => other[1] - one[1])[0]?.[0]
}
