// SPDX-License-Identifier: Apache-2.0
// The wire format of shared subscriptions between brokers. The broker with members opens a stream to the owner.
//
//   up   := kind u8 (1 call) | JSON                                             see MemberCall
//         | kind u8 (2 finished) | (group u32, log u32, position u64) *
//         | kind u8 (4 declined) | group u32 | dispatched                       records that their members may not read
//   down := kind u8 (1 reply) | JSON                                            see DispatchReply
//         | kind u8 (3 dispatched) | log u32 | count u32 | (member u32) * | record batch     one member per record
//
// The opening side assigns the group and membership numbers. Integers are big-endian. Call and field names are fixed by released
// versions: `seat` is a membership number, and `lasting` lists the records of persistent sessions.

import { readUint64, writeUint64 } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject, parseJson } from '#base/text/json'
import { arrayOf, isBoolean, isCount, isString, objectOf, optional, type Shape, tupleOf, unionOf } from '#base/text/json-shape'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatch } from '#contract/record/record-batch'
import type { HeldRecord, SessionEpoch, SessionHeldRecord } from '../held-record.ts'

export const SHARE_SERVICE = 'Share'
export const SHARE_METHOD = { dispatch: 'seats', holdings: 'holdings', reach: 'reach' } as const

const KIND = { json: 1, finished: 2, dispatched: 3, declined: 4 } as const
const FINISHED_BYTES = 16
const DISPATCHED_HEADER_BYTES = 9
const DECLINED_HEADER_BYTES = 5

/** A record in JSON: log, position, QoS. */
export type WireRecord = readonly [log: LogId, position: Position, qos: 1 | 2]

/** A QoS 2 record in JSON, with the persistent session that holds it. */
type WireSessionRecord = readonly [uid: number, log: LogId, position: Position]

export type MemberCall =
  /** The first call of each incarnation. `boot` is the caller's boot epoch. */
  | { readonly call: 'hello'; readonly boot: number }
  /**
   * The reply has `record`, or `refused` if the broker does not own the group. `unused` lists the groups that the caller has detached
   * from since its last join. Older versions omit it.
   */
  | { readonly call: 'join'; readonly id: number; readonly group: number; readonly name: string; readonly unused?: readonly number[] }
  /** The caller has reported all its members and records. */
  | { readonly call: 'settled'; readonly group: number }
  /** Releases the caller's pin on the group. */
  | { readonly call: 'part'; readonly group: number }
  /** Adds a connected member or updates its subscription. `held` lists its in-flight records. */
  | {
      readonly call: 'seat'
      readonly group: number
      readonly seat: number
      readonly uid: number
      /** Session epoch. Older versions omit it. */
      readonly epoch?: number
      readonly clientId: string
      readonly persistent: boolean
      readonly qos: number
      readonly window: number
      readonly held: readonly WireRecord[]
    }
  /** Stops dispatching to a member. Its records missing from `held` never reached the client. */
  | { readonly call: 'vacate'; readonly group: number; readonly seat: number; readonly held: readonly WireRecord[] }
  /** The next five map to `markOffline`, `leave`, `abandon`, `hold` and `left` of Dispatcher. */
  | { readonly call: 'seatAway'; readonly group: number; readonly uid: number; readonly qos: number }
  | { readonly call: 'leave'; readonly group: number; readonly uid: number }
  | { readonly call: 'giveUp'; readonly group: number; readonly records: readonly WireRecord[] }
  | {
      readonly call: 'hold'
      readonly group: number
      readonly uid: number
      readonly epoch?: number | undefined
      readonly records: readonly WireRecord[]
    }
  | { readonly call: 'left'; readonly group: number; readonly uid: number; readonly clientId: string }
  /** A session is resuming. The reply lists the `records` held for it. Older versions omit `epoch`. */
  | { readonly call: 'recall'; readonly id: number; readonly group: number; readonly uid: number; readonly epoch?: number }
  /** The reply follows once the group's cursors are committed. */
  | { readonly call: 'save'; readonly id: number; readonly group: number }

export interface DispatchReply {
  /** Correlation id; 0 in a notification that the group `lost` has moved. */
  readonly id: number
  readonly lost?: number
  readonly refused?: true
  /** Uid of the record of the group. */
  readonly record?: number
  /** With `record`: the owner understands `declined` frames. Release 0.4.0 omits it. */
  readonly takesDeclined?: true
  readonly records?: readonly WireRecord[]
}

/** Dispatched records, each addressed to one member. */
export interface DispatchedBatch {
  readonly log: LogId
  readonly batch: RecordBatch
  memberOf(record: number): number
}

/** A broker's report on one group, sent to its new owner. */
export interface WireHoldings {
  readonly uids: readonly number[]
  /** Older versions omit this. */
  readonly epochs?: readonly (readonly [uid: number, epoch: number])[]
  readonly held: readonly WireRecord[]
  readonly done: readonly WireRecord[]
  /** See `ClusterGroup.unsavedSessions`. Older versions omit this. */
  readonly unsaved?: readonly SessionEpoch[]
  /** See `ClusterGroup.sessionRecords`. Older versions omit this. */
  readonly lasting?: readonly WireSessionRecord[]
}

/** The reply to `holdings`. */
export interface HoldingsReply {
  readonly boot: number
  readonly groups: Readonly<Record<string, WireHoldings>>
}

const isRecords = arrayOf(tupleOf(isCount, isCount, isCount))
const MEMBER = { group: isCount, uid: isCount, epoch: optional(isCount) }

const isCall = unionOf<MemberCall['call']>('call', {
  hello: { boot: isCount },
  join: { id: isCount, group: isCount, name: isString, unused: optional(arrayOf(isCount)) },
  settled: { group: isCount },
  part: { group: isCount },
  seat: { ...MEMBER, seat: isCount, clientId: isString, persistent: isBoolean, qos: isCount, window: isCount, held: isRecords },
  vacate: { group: isCount, seat: isCount, held: isRecords },
  seatAway: { ...MEMBER, qos: isCount },
  leave: MEMBER,
  giveUp: { group: isCount, records: isRecords },
  hold: { ...MEMBER, records: isRecords },
  left: { ...MEMBER, clientId: isString },
  recall: { ...MEMBER, id: isCount },
  save: { id: isCount, group: isCount },
})

const isReply = objectOf({ id: isCount, lost: optional(isCount), record: optional(isCount), records: optional(isRecords) })

const isHoldings = objectOf({
  uids: arrayOf(isCount),
  epochs: optional(arrayOf(tupleOf(isCount, isCount))),
  held: isRecords,
  done: isRecords,
  unsaved: optional(arrayOf(objectOf({ uid: isCount, epoch: isCount }))),
  lasting: optional(isRecords),
})

const isNode = objectOf({ boot: isCount, groups: (groups) => isJsonObject(groups) && Object.values(groups).every(isHoldings) })

export const toWire = ({ log, position, qos }: HeldRecord): WireRecord => [log, position, qos]
export const fromWire = ([log, position, qos]: WireRecord): HeldRecord => ({ log, position, qos })
export const sessionRecordToWire = ({ uid, log, position }: SessionHeldRecord): WireSessionRecord => [uid, log, position]
export const sessionRecordFromWire = ([uid, log, position]: WireSessionRecord): SessionHeldRecord => ({ uid, log, position, qos: 2 })

export function encodeJson(message: MemberCall | DispatchReply): Buffer {
  const text = JSON.stringify(message)
  const frame = Buffer.allocUnsafe(1 + Buffer.byteLength(text))
  frame[0] = KIND.json
  frame.write(text, 1)
  return frame
}

export const decodeCall = (frame: Buffer): MemberCall => decodeJson(frame.subarray(1), isCall)
export const decodeReply = (frame: Buffer): DispatchReply => decodeJson(frame.subarray(1), isReply)
export const decodeHoldings = (reply: Buffer): HoldingsReply => decodeJson(reply, isNode)

/** Throws dataDamaged, which ends the stream or fails the call. */
function decodeJson<Message>(bytes: Buffer, shape: Shape): Message {
  const message = parseJson(bytes)
  if (!shape(message)) throw malformed()
  return message as Message
}

export const isJson = (frame: Buffer): boolean => frame[0] === KIND.json

/** `finished` is a flat list of (group, log, position) triples. */
export function encodeFinished(finished: readonly number[]): Buffer {
  const frame = Buffer.allocUnsafe(1 + (finished.length / 3) * FINISHED_BYTES)
  frame[0] = KIND.finished
  for (let from = 0, at = 1; from < finished.length; from += 3, at += FINISHED_BYTES) {
    frame.writeUInt32BE(finished[from] as number, at)
    frame.writeUInt32BE(finished[from + 1] as number, at + 4)
    writeUint64(frame, finished[from + 2] as number, at + 8)
  }
  return frame
}

/** Throws dataDamaged. */
export function decodeFinished(frame: Buffer, each: (group: number, log: LogId, position: Position) => void): void {
  if (frame[0] !== KIND.finished || (frame.length - 1) % FINISHED_BYTES !== 0) throw malformed()
  for (let at = 1; at < frame.length; at += FINISHED_BYTES)
    each(frame.readUInt32BE(at), frame.readUInt32BE(at + 4), readUint64(frame, at + 8))
}

export function encodeDispatched(log: LogId, memberNumbers: readonly number[], batch: RecordBatch): Buffer {
  const records = DISPATCHED_HEADER_BYTES + 4 * memberNumbers.length
  const frame = Buffer.allocUnsafe(records + batch.bytes.length)
  frame[0] = KIND.dispatched
  frame.writeUInt32BE(log, 1)
  frame.writeUInt32BE(memberNumbers.length, 5)
  for (let at = 0; at < memberNumbers.length; at++) frame.writeUInt32BE(memberNumbers[at] as number, DISPATCHED_HEADER_BYTES + 4 * at)
  batch.seal().bytes.copy(frame, records)
  return frame
}

/** Throws dataDamaged. */
export function decodeDispatched(frame: Buffer): DispatchedBatch {
  if (frame.length < DISPATCHED_HEADER_BYTES || frame[0] !== KIND.dispatched) throw malformed()
  const count = frame.readUInt32BE(5)
  const records = DISPATCHED_HEADER_BYTES + 4 * count
  if (records > frame.length) throw malformed()
  const batch = RecordBatch.parse(frame.subarray(records))
  if (batch.recordCount !== count) throw malformed()
  return { log: frame.readUInt32BE(1), batch, memberOf: (record) => frame.readUInt32BE(DISPATCHED_HEADER_BYTES + 4 * record) }
}

export const isDeclined = (frame: Buffer): boolean => frame[0] === KIND.declined

export function encodeDeclined(group: number, log: LogId, memberNumber: number, record: RecordBatch): Buffer {
  const header = Buffer.alloc(DECLINED_HEADER_BYTES, KIND.declined)
  header.writeUInt32BE(group, 1)
  return Buffer.concat([header, encodeDispatched(log, [memberNumber], record)])
}

/** Throws dataDamaged. */
export const decodeDeclined = (frame: Buffer): DispatchedBatch & { readonly group: number } => ({
  ...decodeDispatched(frame.subarray(DECLINED_HEADER_BYTES)),
  group: frame.readUInt32BE(1),
})

const malformed = (): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, 'a message about shared subscriptions is malformed')
