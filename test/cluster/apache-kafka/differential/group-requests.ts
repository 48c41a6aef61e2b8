// SPDX-License-Identifier: Apache-2.0
// The requests of the three group protocols, with defaults for the fields that a script does not care about.
import { encodeSubscription } from '../../../../src/protocol/kafka/group/core/consumer-protocol.ts'
import { request } from './raw-requests.ts'
import type { Request } from './wire.ts'

export const subscription = (name: string, ...topics: readonly string[]) => ({
  name,
  metadata: encodeSubscription(topics).toString('base64'),
})

export const findCoordinator = (key: string, keyType = 0): Request => request('FIND_COORDINATOR', 6, { keyType, coordinatorKeys: [key] })

export const joinGroup = (groupId: string, fields = {}, version = 9): Request =>
  request('JOIN_GROUP', version, {
    groupId,
    memberId: '',
    groupInstanceId: null,
    sessionTimeoutMs: 45_000,
    rebalanceTimeoutMs: 45_000,
    protocolType: 'consumer',
    protocols: [subscription('range', 'joined')],
    reason: null,
    ...fields,
  })

export const syncGroup = (groupId: string, memberId: string, generationId: number, fields = {}): Request =>
  request('SYNC_GROUP', 5, {
    groupId,
    memberId,
    generationId,
    groupInstanceId: null,
    protocolType: 'consumer',
    protocolName: 'range',
    assignments: [],
    ...fields,
  })

export const heartbeat = (groupId: string, memberId: string, generationId: number, groupInstanceId: string | null = null): Request =>
  request('HEARTBEAT', 4, { groupId, memberId, generationId, groupInstanceId })

export const leaveGroup = (groupId: string, memberId: string, groupInstanceId: string | null = null): Request =>
  request('LEAVE_GROUP', 5, { groupId, members: [{ memberId, groupInstanceId, reason: null }] })

export const describeGroup = (groupId: string, version = 6): Request =>
  request('DESCRIBE_GROUPS', version, { groups: [groupId], includeAuthorizedOperations: true })

export const deleteGroup = (groupId: string): Request => request('DELETE_GROUPS', 2, { groupsNames: [groupId] })

export const consumerHeartbeat = (groupId: string, memberId: string, memberEpoch: number | string, fields = {}): Request =>
  request('CONSUMER_GROUP_HEARTBEAT', 1, {
    groupId,
    memberId,
    memberEpoch,
    instanceId: null,
    rackId: null,
    rebalanceTimeoutMs: -1,
    subscribedTopicNames: null,
    subscribedTopicRegex: null,
    serverAssignor: null,
    topicPartitions: null,
    ...fields,
  })

export const consumerJoin = (groupId: string, memberId: string, subscribedTopicNames: readonly string[] | null, fields = {}): Request =>
  consumerHeartbeat(groupId, memberId, 0, { rebalanceTimeoutMs: 45_000, subscribedTopicNames, topicPartitions: [], ...fields })

export const describeConsumerGroup = (groupId: string): Request =>
  request('CONSUMER_GROUP_DESCRIBE', 1, { groupIds: [groupId], includeAuthorizedOperations: true })

export const offsetsOf = (name: string, partitionIndex: number, fields = {}) => [
  { name, partitions: [{ partitionIndex, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata: '', ...fields }] },
]

export const commitOffsets = (groupId: string, topics: readonly object[], fields = {}, version = 9): Request =>
  request('OFFSET_COMMIT', version, { groupId, generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null, topics, ...fields })

/** A null topic asks for all offsets. */
export const fetchOffsets = (groupId: string, name: string | null, fields = {}, requireStable = false): Request =>
  request('OFFSET_FETCH', 9, {
    groups: [
      { groupId, memberId: null, memberEpoch: -1, topics: name === null ? null : [{ name, partitionIndexes: [0, 1, 2] }], ...fields },
    ],
    requireStable,
  })

export const deleteOffset = (groupId: string, name: string, partitionIndex = 0): Request =>
  request('OFFSET_DELETE', 0, { groupId, topics: [{ name, partitions: [{ partitionIndex }] }] })

export const shareHeartbeat = (
  groupId: string,
  memberId: string,
  memberEpoch: number | string,
  subscribedTopicNames: readonly string[] | null = null,
): Request => request('SHARE_GROUP_HEARTBEAT', 1, { groupId, memberId, memberEpoch, rackId: null, subscribedTopicNames })

export const describeShareGroup = (groupId: string): Request =>
  request('SHARE_GROUP_DESCRIBE', 1, { groupIds: [groupId], includeAuthorizedOperations: true })

export interface Acknowledgement {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly acknowledgeTypes: readonly number[]
}

export const sharePartition = (topic: string, acknowledgementBatches: readonly Acknowledgement[] = [], partitionIndex = 0) => [
  { topicId: `<${topic}>`, partitions: [{ partitionIndex, acknowledgementBatches }] },
]

export const shareFetch = (groupId: string, memberId: string, shareSessionEpoch: number, topics: readonly object[], fields = {}): Request =>
  request('SHARE_FETCH', 2, {
    groupId,
    memberId,
    shareSessionEpoch,
    maxWaitMs: 500,
    minBytes: 1,
    maxBytes: 1_000_000,
    maxRecords: 100,
    batchSize: 100,
    shareAcquireMode: 1,
    isRenewAck: false,
    topics,
    forgottenTopicsData: [],
    ...fields,
  })

export const shareAcknowledge = (
  groupId: string,
  memberId: string,
  shareSessionEpoch: number,
  topics: readonly object[],
  isRenewAck = false,
) => request('SHARE_ACKNOWLEDGE', 2, { groupId, memberId, shareSessionEpoch, isRenewAck, topics })

/** A null topic asks for all offsets. */
export const describeShareOffsets = (groupId: string, topicName: string | null): Request =>
  request('DESCRIBE_SHARE_GROUP_OFFSETS', 1, {
    groups: [{ groupId, topics: topicName === null ? null : [{ topicName, partitions: [0] }] }],
  })

export const alterShareOffset = (groupId: string, topicName: string, startOffset: number, partitionIndex = 0): Request =>
  request('ALTER_SHARE_GROUP_OFFSETS', 0, { groupId, topics: [{ topicName, partitions: [{ partitionIndex, startOffset }] }] })

export const deleteShareOffsets = (groupId: string, topicName: string): Request =>
  request('DELETE_SHARE_GROUP_OFFSETS', 0, { groupId, topics: [{ topicName }] })

/** Share groups take UUIDs as member ids. */
export const shareMemberId = (number: number): string => Buffer.alloc(16, number).toString('base64url')
