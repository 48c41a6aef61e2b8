// SPDX-License-Identifier: Apache-2.0
// Schemas of FindCoordinator and the group membership APIs.
import { api } from '../../codec/api.ts'
import {
  array,
  bool,
  bytes,
  int8,
  int16,
  int32,
  list,
  nullableArray,
  nullableList,
  nullableString,
  nullableStruct,
  string,
  uuid,
} from '../../codec/field.ts'

export const FIND_COORDINATOR = api(
  { name: 'FindCoordinator', key: 10, versions: [0, 6], flexibleFrom: 3 },
  { key: string.until(3, ''), keyType: int8.since(1, 0), keys: array(string).since(4, []) },
  {
    throttleMs: int32.since(1, 0),
    error: int16.until(3, 0),
    message: nullableString.between(1, 3, null),
    nodeId: int32.until(3, -1),
    host: string.until(3, ''),
    port: int32.until(3, -1),
    coordinators: list({ key: string, nodeId: int32, host: string, port: int32, error: int16, message: nullableString }).since(4, []),
  },
)

export const JOIN_GROUP = api(
  { name: 'JoinGroup', key: 11, versions: [0, 9], flexibleFrom: 6 },
  {
    groupId: string,
    sessionTimeoutMs: int32,
    rebalanceTimeoutMs: int32.since(1, -1),
    memberId: string,
    instanceId: nullableString.since(5, null),
    protocolType: string,
    protocols: list({ name: string, metadata: bytes }),
    reason: nullableString.since(8, null),
  },
  {
    throttleMs: int32.since(2, 0),
    error: int16,
    generation: int32,
    protocolType: nullableString.since(7, null),
    // May be null from version 7 on.
    protocolName: nullableString,
    leader: string,
    skipsAssignment: bool.since(9, false),
    memberId: string,
    members: list({ memberId: string, instanceId: nullableString.since(5, null), metadata: bytes }),
  },
)

export const SYNC_GROUP = api(
  { name: 'SyncGroup', key: 14, versions: [0, 5], flexibleFrom: 4 },
  {
    groupId: string,
    generation: int32,
    memberId: string,
    instanceId: nullableString.since(3, null),
    protocolType: nullableString.since(5, null),
    protocolName: nullableString.since(5, null),
    assignments: list({ memberId: string, assignment: bytes }),
  },
  {
    throttleMs: int32.since(1, 0),
    error: int16,
    protocolType: nullableString.since(5, null),
    protocolName: nullableString.since(5, null),
    assignment: bytes,
  },
)

export const HEARTBEAT = api(
  { name: 'Heartbeat', key: 12, versions: [0, 4], flexibleFrom: 4 },
  { groupId: string, generation: int32, memberId: string, instanceId: nullableString.since(3, null) },
  { throttleMs: int32.since(1, 0), error: int16 },
)

export const LEAVE_GROUP = api(
  { name: 'LeaveGroup', key: 13, versions: [0, 5], flexibleFrom: 4 },
  {
    groupId: string,
    memberId: string.until(2, ''),
    members: list({ memberId: string, instanceId: nullableString, reason: nullableString.since(5, null) }).since(3, []),
  },
  {
    throttleMs: int32.since(1, 0),
    error: int16,
    members: list({ memberId: string, instanceId: nullableString, error: int16 }).since(3, []),
  },
)

const TOPIC_PARTITIONS = { topicId: uuid, partitions: array(int32) }

/** In the request, null and -1 say that nothing has changed since the last heartbeat. */
export const CONSUMER_GROUP_HEARTBEAT = api(
  { name: 'ConsumerGroupHeartbeat', key: 68, versions: [0, 1], flexibleFrom: 0 },
  {
    groupId: string,
    memberId: string,
    epoch: int32,
    instanceId: nullableString.or(null),
    rackId: nullableString.or(null),
    rebalanceTimeoutMs: int32.or(-1),
    topicNames: nullableArray(string).or(null),
    regex: nullableString.since(1, null),
    assignor: nullableString.or(null),
    owned: nullableList(TOPIC_PARTITIONS).or(null),
  },
  {
    throttleMs: int32.or(0),
    error: int16,
    message: nullableString.or(null),
    memberId: nullableString.or(null),
    epoch: int32.or(0),
    heartbeatIntervalMs: int32.or(0),
    assignment: nullableStruct({ topics: list(TOPIC_PARTITIONS) }).or(null),
  },
)
