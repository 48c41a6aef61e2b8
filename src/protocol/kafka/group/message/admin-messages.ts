// SPDX-License-Identifier: Apache-2.0
// Schemas of the APIs that list, describe and delete groups.
import { api } from '../../codec/api.ts'
import { array, bool, bytes, int8, int16, int32, list, nullableString, string, struct, uuid } from '../../codec/field.ts'
import { OPERATIONS_OMITTED } from '../../topic/request/operations.ts'

export const LIST_GROUPS = api(
  { name: 'ListGroups', key: 16, versions: [0, 5], flexibleFrom: 3 },
  { states: array(string).since(4, []), types: array(string).since(5, []) },
  {
    throttleMs: int32.since(1, 0),
    error: int16,
    groups: list({ groupId: string, protocolType: string, state: string.since(4, ''), type: string.since(5, '') }),
  },
)

export const DESCRIBE_GROUPS = api(
  { name: 'DescribeGroups', key: 15, versions: [0, 6], flexibleFrom: 5 },
  { groupIds: array(string), asksOperations: bool.since(3, false) },
  {
    throttleMs: int32.since(1, 0),
    groups: list({
      error: int16,
      message: nullableString.since(6, null),
      groupId: string,
      state: string.or(''),
      protocolType: string.or(''),
      protocolName: string.or(''),
      members: list({
        memberId: string,
        instanceId: nullableString.since(4, null),
        clientId: string,
        host: string,
        metadata: bytes,
        assignment: bytes,
      }).or([]),
      operations: int32.since(3, OPERATIONS_OMITTED),
    }),
  },
)

const ASSIGNMENT = struct({ topics: list({ topicId: uuid, name: string, partitions: array(int32) }) })
export const MEMBER_TYPE = Object.freeze({ unknown: -1, classic: 0, consumer: 1 })

export const CONSUMER_GROUP_DESCRIBE = api(
  { name: 'ConsumerGroupDescribe', key: 69, versions: [0, 1], flexibleFrom: 0 },
  { groupIds: array(string), asksOperations: bool.or(false) },
  {
    throttleMs: int32.or(0),
    groups: list({
      error: int16,
      message: nullableString.or(null),
      groupId: string,
      state: string.or(''),
      epoch: int32.or(0),
      assignmentEpoch: int32.or(0),
      assignor: string.or(''),
      members: list({
        memberId: string,
        instanceId: nullableString,
        rackId: nullableString,
        epoch: int32,
        clientId: string,
        host: string,
        topicNames: array(string),
        regex: nullableString,
        assignment: ASSIGNMENT,
        target: ASSIGNMENT,
        memberType: int8.since(1, MEMBER_TYPE.unknown),
      }).or([]),
      operations: int32.or(OPERATIONS_OMITTED),
    }),
  },
)

export const DELETE_GROUPS = api(
  { name: 'DeleteGroups', key: 42, versions: [0, 2], flexibleFrom: 2 },
  { groupIds: array(string) },
  { throttleMs: int32.or(0), results: list({ groupId: string, error: int16 }) },
)
