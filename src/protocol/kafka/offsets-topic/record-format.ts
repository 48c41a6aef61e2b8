// SPDX-License-Identifier: Apache-2.0
// The keys and values of __consumer_offsets, in versions of Kafka's formats that old monitors read too.
import { bytes, type Field, int16, int32, int64, list, nullableString, string, struct } from '../codec/field.ts'
import { WireWriter } from '../codec/wire-writer.ts'
import { type CommittedOffset, shownEpochOf } from '../group/core/offset-table.ts'
import type { AnyGroup } from '../group/loaded-group.ts'
import { assignorOf, memberViews } from '../group/member-views.ts'
import type { KafkaTopics } from '../topic/topic.ts'

/** A committed offset, or the group's encoded members in base64. Travels between nodes as JSON. */
export type GroupRow =
  | { readonly topic: string; readonly partition: number; readonly committed: CommittedOffset }
  | { readonly members: string }

export const OFFSET_KEY = struct({ version: int16.or(1), group: string, topic: string, partition: int32 })
export const OFFSET_VALUE = struct({ version: int16.or(3), offset: int64, leaderEpoch: int32, metadata: string, committedAtMs: int64 })
const MEMBERS_KEY = struct({ version: int16.or(2), group: string })
/** Has what DescribeGroups reports, which excludes the leader and the timeouts. */
const MEMBERS_VALUE = struct({
  version: int16.or(1),
  protocolType: string,
  generation: int32,
  assignor: nullableString,
  leader: nullableString.or(null),
  members: list({
    memberId: string,
    clientId: string,
    host: string,
    rebalanceTimeoutMs: int32.or(-1),
    sessionTimeoutMs: int32.or(-1),
    metadata: bytes,
    assignment: bytes,
  }),
})

export function membersRow(topics: KafkaTopics, group: AnyGroup): GroupRow {
  const { protocolType, generation } = group
  const value = { protocolType, generation, assignor: assignorOf(group) || null, members: memberViews(topics, group) }
  return { members: encode(MEMBERS_VALUE, value).toString('base64') }
}

export const encodeKey = (group: string, row: GroupRow): Buffer =>
  'members' in row ? encode(MEMBERS_KEY, { group }) : encode(OFFSET_KEY, { group, ...row })

export const encodeValue = (row: GroupRow): Buffer =>
  'members' in row
    ? Buffer.from(row.members, 'base64')
    : encode(OFFSET_VALUE, { ...row.committed, leaderEpoch: shownEpochOf(row.committed) })

function encode<Read, Written>(field: Field<Read, Written>, value: NoInfer<Written>): Buffer {
  const writer = new WireWriter()
  field.write(writer, value)
  return Buffer.concat(writer.finish())
}
