// SPDX-License-Identifier: Apache-2.0
// What two brokers say to each other about shared groups. The one that has members opens the stream to the one that hands out.
//
//   up   := kind u8 (1 call) | JSON                                             as MemberCall says
//         | kind u8 (2 finished) | (group u32, log u32, position u64) *
//   down := kind u8 (1 answer) | JSON                                           as DeskAnswer says
//         | kind u8 (3 given) | log u32 | count u32 | (seat u32) * | record batch     a seat for each record
//
// Groups and seats have numbers that the one who opened the stream has given them. All integers are big-endian.

import { readUint64, writeUint64 } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject, parseJson } from '#base/text/json'
import { arrayOf, isBoolean, isCount, isString, objectOf, optional, type Shape, tupleOf, unionOf } from '#base/text/json-shape'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatch } from '#contract/record/record-batch'
import type { HeldRecord, LastingRecord, SessionEpoch } from '../held-record.ts'

export const SHARE_SERVICE = 'Share'
export const SHARE_METHOD = { seats: 'seats', holdings: 'holdings', reach: 'reach' } as const

const KIND = { json: 1, finished: 2, given: 3 } as const
const FINISHED_BYTES = 16
const GIVEN_HEADER_BYTES = 9

/** A record in JSON: log, position, QoS. */
export type ToldRecord = readonly [log: LogId, position: Position, qos: 1 | 2]

/** A record of QoS 2 in JSON, with the lasting session that has it. */
type ToldLasting = readonly [uid: number, log: LogId, position: Position]

export type MemberCall =
  /** The first one. `boot`: of the life of the broker that calls. */
  | { readonly call: 'hello'; readonly boot: number }
  /** Answered with `record`, or `refused` when the group is not handed out here. */
  | { readonly call: 'join'; readonly id: number; readonly group: number; readonly name: string }
  /** All that the broker has of the group has been told: what else it had is not there any more. */
  | { readonly call: 'settled'; readonly group: number }
  /** Nothing here concerns the group any more. */
  | { readonly call: 'part'; readonly group: number }
  /** A member is connected, or its subscription has changed. `held`: what it has of the group. */
  | {
      readonly call: 'seat'
      readonly group: number
      readonly seat: number
      readonly uid: number
      /** Of the session. Earlier versions do not tell it. */
      readonly epoch?: number
      readonly clientId: string
      readonly persistent: boolean
      readonly qos: number
      readonly window: number
      readonly held: readonly ToldRecord[]
    }
  /** Nothing more is sent to the seat. What it was given and is not in `held` has not reached its client. */
  | { readonly call: 'vacate'; readonly group: number; readonly seat: number; readonly held: readonly ToldRecord[] }
  /** These are as the methods of ShareGroup and ShareGroups of the same name. */
  | { readonly call: 'seatAway'; readonly group: number; readonly uid: number; readonly qos: number }
  | { readonly call: 'leave'; readonly group: number; readonly uid: number }
  | { readonly call: 'giveUp'; readonly group: number; readonly records: readonly ToldRecord[] }
  | {
      readonly call: 'hold'
      readonly group: number
      readonly uid: number
      readonly epoch?: number | undefined
      readonly records: readonly ToldRecord[]
    }
  | { readonly call: 'left'; readonly group: number; readonly uid: number; readonly clientId: string }
  /** A client is back. Answered with `records`: those that are still with it. Earlier versions do not tell the `epoch` of its session. */
  | { readonly call: 'recall'; readonly id: number; readonly group: number; readonly uid: number; readonly epoch?: number }
  /** Answered once it is committed how far the group has got. */
  | { readonly call: 'save'; readonly id: number; readonly group: number }

export interface DeskAnswer {
  /** Of the call; 0 when the group `lost` is not handed out here any more. */
  readonly id: number
  readonly lost?: number
  readonly refused?: true
  /** Uid of the record of the group. */
  readonly record?: number
  readonly records?: readonly ToldRecord[]
}

/** Records that were given to seats. */
export interface Given {
  readonly log: LogId
  readonly batch: RecordBatch
  seatOf(record: number): number
}

/** What a broker has of one group: told to the one that takes the group over. */
export interface ToldHoldings {
  readonly uids: readonly number[]
  /** Earlier versions do not tell them. */
  readonly epochs?: readonly (readonly [uid: number, epoch: number])[]
  readonly held: readonly ToldRecord[]
  readonly done: readonly ToldRecord[]
  /** As `ClusterGroup.unsavedSessions` says. Earlier versions do not tell them. */
  readonly unsaved?: readonly SessionEpoch[]
  /** As `ClusterGroup.lastingRecords` says. Earlier versions do not tell them. */
  readonly lasting?: readonly ToldLasting[]
}

/** The answer to the call `holdings`. */
export interface ToldNode {
  readonly boot: number
  readonly groups: Readonly<Record<string, ToldHoldings>>
}

const isRecords = arrayOf(tupleOf(isCount, isCount, isCount))
const MEMBER = { group: isCount, uid: isCount, epoch: optional(isCount) }

const isCall = unionOf<MemberCall['call']>('call', {
  hello: { boot: isCount },
  join: { id: isCount, group: isCount, name: isString },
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

const isAnswer = objectOf({ id: isCount, lost: optional(isCount), record: optional(isCount), records: optional(isRecords) })

const isHoldings = objectOf({
  uids: arrayOf(isCount),
  epochs: optional(arrayOf(tupleOf(isCount, isCount))),
  held: isRecords,
  done: isRecords,
  unsaved: optional(arrayOf(objectOf({ uid: isCount, epoch: isCount }))),
  lasting: optional(isRecords),
})

const isNode = objectOf({ boot: isCount, groups: (groups) => isJsonObject(groups) && Object.values(groups).every(isHoldings) })

export const tell = ({ log, position, qos }: HeldRecord): ToldRecord => [log, position, qos]
export const heard = ([log, position, qos]: ToldRecord): HeldRecord => ({ log, position, qos })
export const tellLasting = ({ uid, log, position }: LastingRecord): ToldLasting => [uid, log, position]
export const heardLasting = ([uid, log, position]: ToldLasting): LastingRecord => ({ uid, log, position, qos: 2 })

export function encodeJson(message: MemberCall | DeskAnswer): Buffer {
  const text = JSON.stringify(message)
  const frame = Buffer.allocUnsafe(1 + Buffer.byteLength(text))
  frame[0] = KIND.json
  frame.write(text, 1)
  return frame
}

export const decodeCall = (frame: Buffer): MemberCall => decodeJson(frame.subarray(1), isCall)
export const decodeAnswer = (frame: Buffer): DeskAnswer => decodeJson(frame.subarray(1), isAnswer)
export const decodeHoldings = (answer: Buffer): ToldNode => decodeJson(answer, isNode)

/** Throws dataDamaged, which ends the stream or fails the call. */
function decodeJson<Message>(bytes: Buffer, shape: Shape): Message {
  const message = parseJson(bytes)
  if (!shape(message)) throw damaged()
  return message as Message
}

export const isJson = (frame: Buffer): boolean => frame[0] === KIND.json

/** `finished`: group, log and position of each, one after the other. */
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
  if (frame[0] !== KIND.finished || (frame.length - 1) % FINISHED_BYTES !== 0) throw damaged()
  for (let at = 1; at < frame.length; at += FINISHED_BYTES)
    each(frame.readUInt32BE(at), frame.readUInt32BE(at + 4), readUint64(frame, at + 8))
}

export function encodeGiven(log: LogId, seats: readonly number[], batch: RecordBatch): Buffer {
  const records = GIVEN_HEADER_BYTES + 4 * seats.length
  const frame = Buffer.allocUnsafe(records + batch.bytes.length)
  frame[0] = KIND.given
  frame.writeUInt32BE(log, 1)
  frame.writeUInt32BE(seats.length, 5)
  for (let at = 0; at < seats.length; at++) frame.writeUInt32BE(seats[at] as number, GIVEN_HEADER_BYTES + 4 * at)
  batch.seal().bytes.copy(frame, records)
  return frame
}

/** Throws dataDamaged. */
export function decodeGiven(frame: Buffer): Given {
  if (frame.length < GIVEN_HEADER_BYTES || frame[0] !== KIND.given) throw damaged()
  const count = frame.readUInt32BE(5)
  const records = GIVEN_HEADER_BYTES + 4 * count
  if (records > frame.length) throw damaged()
  const batch = RecordBatch.parse(frame.subarray(records))
  if (batch.recordCount !== count) throw damaged()
  return { log: frame.readUInt32BE(1), batch, seatOf: (record) => frame.readUInt32BE(GIVEN_HEADER_BYTES + 4 * record) }
}

const damaged = (): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, 'a message about shared subscriptions is malformed')
