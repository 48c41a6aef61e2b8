// SPDX-License-Identifier: Apache-2.0
// Dependencies and helpers shared by the group request handlers.
import type { Counter } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import type { AnnounceReader } from '#messaging'
import type { Brokers } from '../../cluster/brokers.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import type { Caller } from '../../service.ts'
import type { KafkaTopics } from '../../topic/topic.ts'
import type { Access, Coordinator } from '../coordinator.ts'
import type { LoadedGroup } from '../loaded-group.ts'

export interface GroupDeps {
  readonly ports: Pick<Ports, 'clock' | 'random' | 'crash'>
  readonly coordinator: Coordinator
  readonly brokers: Brokers
  readonly topics: KafkaTopics
  readonly commits: Counter
  readonly announceReader: AnnounceReader
}

/** Why the caller cannot be a member of the group. Comes before any other check of a member's request. */
export function checkGroup({ permissions }: Caller, groupId: string): KafkaError | undefined {
  if (!permissions.may('read', 'group', groupId)) return KAFKA_ERROR.groupAuthorizationFailed
  return groupId === '' ? KAFKA_ERROR.invalidGroupId : undefined
}

/** A description of the members names their topics, so the caller must be allowed to describe all of them. */
export const mayDescribeTopics = ({ topics }: GroupDeps, { permissions }: Caller, names: Iterable<string>): boolean =>
  [...names].every((name) => permissions.can('describe', 'topic', name, topics.byName(name)?.filter))

/** Authorizes a member's request and loads its group. An unknown group yields UNKNOWN_MEMBER_ID, so the client rejoins. */
export function asMember<T>(
  { coordinator }: GroupDeps,
  { caller, groupId, access }: { readonly caller: Caller; readonly groupId: string; readonly access: Access },
  found: (group: LoadedGroup) => T | Promise<T>,
  refused: (error: KafkaError) => T,
): T | Promise<T> {
  const refusal = checkGroup(caller, groupId)
  if (refusal !== undefined) return refused(refusal)
  return coordinator.use(groupId, access, found, (error) => {
    logRejection(caller, groupId, error)
    return refused(error === KAFKA_ERROR.groupIdNotFound ? KAFKA_ERROR.unknownMemberId : error)
  })
}

const REASONS: ReadonlyMap<KafkaError, string> = new Map([
  [KAFKA_ERROR.policyViolation, 'a consumer group was not created: this node has kafka.groups_max of them'],
  [
    KAFKA_ERROR.groupMaxSizeReached,
    'a consumer group is full: see kafka.group_members_max, kafka.group_bytes_max and kafka.groups_memory_max',
  ],
  [KAFKA_ERROR.offsetMetadataTooLarge, 'an offset was not committed: its metadata is too large'],
  [KAFKA_ERROR.invalidCommitOffsetSize, 'an offset was not committed: the consumer groups of this node take kafka.groups_memory_max'],
  [
    KAFKA_ERROR.invalidSessionTimeout,
    'a consumer asks for a session timeout outside of kafka.session_timeout_min and kafka.session_timeout_max',
  ],
  [
    KAFKA_ERROR.inconsistentGroupProtocol,
    'a client cannot join a consumer group: it has no protocol or assignor in common with the members',
  ],
])

/** Logs rejections that an operator can act on, since most responses carry only a code. */
export function logRejection(caller: Caller, groupId: string, error: KafkaError): void {
  const reason = REASONS.get(error)
  if (reason !== undefined) caller.refused(reason, { group: groupId })
}

/** The address of a client as Kafka shows it. */
export const hostOfMember = ({ address }: Caller): string => `/${address}`

/** In the form of a UUID: some tools find the client id by cutting that off. */
export const randomId = ({ ports }: GroupDeps): string =>
  ports.random
    .bytes(16)
    .toString('hex')
    .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
