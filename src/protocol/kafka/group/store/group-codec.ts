// SPDX-License-Identifier: Apache-2.0
// The stored values of a group.
//
//   head    := version u8 | slot u8 | chunks u16 | first bytes of the members        members := JSON, bytes in base64
//   offsets := version u8 | array of (partition | offset | leader epoch | metadata | time) | [origin]
//   origin  := restored epoch i32 | array of log i32                                 -1 for none; 0.4.0 ignores and drops the origin
//
// Offsets are written as in Kafka's messages.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { int32, int64, list, string } from '../../codec/field.ts'
import { WireReader } from '../../codec/wire-reader.ts'
import { WireWriter } from '../../codec/wire-writer.ts'
import type { ClassicSnapshot } from '../core/classic-group.ts'
import type { MemberMetadata } from '../core/classic-member.ts'
import type { ConsumerSnapshot } from '../core/consumer-group.ts'
import type { OffsetBlock } from '../core/offset-table.ts'
import { listPartitions, partitionSetOf } from '../core/partition-set.ts'
import type { ShareSnapshot } from '../core/share-group.ts'

export interface StoredMembers {
  readonly snapshot: ClassicSnapshot | ConsumerSnapshot | ShareSnapshot
  /** Wall-clock time at which the last member left; 0 if the group has members or never had any. */
  readonly emptySinceMs: number
}

export interface Head {
  /** Which of the two chunk slots is current. */
  readonly slot: number
  readonly chunkCount: number
  readonly first: Buffer
}

const VERSION = 1
const HEAD_BYTES = 4
const OFFSETS = list({ partition: int32, offset: int64, leaderEpoch: int32, metadata: string, committedAtMs: int64 })
const LOGS = list({ log: int32 })
const NONE = -1

export const encodeHead = ({ slot, chunkCount, first }: Head): Buffer =>
  Buffer.concat([Buffer.of(VERSION, slot, chunkCount >> 8, chunkCount & 0xff), first])

export function decodeHead(value: Buffer): Head {
  checkVersion(value)
  return { slot: value.readUInt8(1), chunkCount: value.readUInt16BE(2), first: value.subarray(HEAD_BYTES) }
}

type StoredOffsets = Pick<OffsetBlock, 'offsets' | 'restoredEpoch'>

export function encodeOffsets({ offsets, restoredEpoch }: StoredOffsets): Buffer {
  const writer = new WireWriter()
  writer.int8(VERSION)
  OFFSETS.write(writer, offsets)
  writer.int32(restoredEpoch ?? NONE)
  LOGS.write(
    writer,
    offsets.map(({ log = NONE }) => ({ log })),
  )
  return Buffer.concat(writer.finish())
}

export function decodeOffsets(value: Buffer): StoredOffsets {
  checkVersion(value)
  const reader = new WireReader(value, 1)
  const offsets = OFFSETS.read(reader)
  if (reader.isAtEnd) return { offsets }
  const restoredEpoch = reader.int32()
  const logs = LOGS.read(reader)
  return {
    offsets: offsets.map((offset, at) => {
      const log = logs[at]?.log ?? NONE
      return log === NONE ? offset : { ...offset, log }
    }),
    ...(restoredEpoch !== NONE && { restoredEpoch }),
  }
}

export function encodeMembers({ snapshot, emptySinceMs }: StoredMembers): Buffer {
  if (snapshot.type === 'share') return Buffer.from(JSON.stringify({ emptySinceMs, group: snapshot }))
  const group = snapshot.type === 'classic' ? classicToJson(snapshot) : consumerToJson(snapshot)
  return Buffer.from(JSON.stringify({ emptySinceMs, group }))
}

export function decodeMembers(bytes: Buffer): StoredMembers {
  const { emptySinceMs, group } = parse(bytes)
  if (group.type === 'share') return { emptySinceMs, snapshot: group }
  return { emptySinceMs, snapshot: group.type === 'classic' ? classicOfJson(group) : consumerOfJson(group) }
}

type ClassicJson = ReturnType<typeof classicToJson>
type ConsumerJson = ReturnType<typeof consumerToJson>

function parse(bytes: Buffer): { readonly emptySinceMs: number; readonly group: ClassicJson | ConsumerJson | ShareSnapshot } {
  try {
    return JSON.parse(bytes.toString())
  } catch (cause) {
    throw new PlatformError(ERROR_CODES.dataDamaged, 'the stored members of a consumer group are corrupt', { cause })
  }
}

type Protocols = MemberMetadata['protocols']

const protocolsToJson = (protocols: Protocols) => [...protocols].map(([name, metadata]) => [name, metadata.toString('base64')] as const)

const protocolsOfJson = (json: ReturnType<typeof protocolsToJson>): Protocols =>
  new Map(json.map(([name, metadata]) => [name, Buffer.from(metadata, 'base64')]))

const classicToJson = (snapshot: ClassicSnapshot) => ({
  ...snapshot,
  members: snapshot.members.map(({ id, offer, assignment, epoch }) => ({
    id,
    epoch,
    offer: { ...offer, protocols: protocolsToJson(offer.protocols) },
    assignment: assignment.toString('base64'),
  })),
})

const classicOfJson = (json: ClassicJson): ClassicSnapshot => ({
  ...json,
  members: json.members.map(({ id, offer, assignment, epoch }) => ({
    id,
    epoch,
    offer: { ...offer, protocols: protocolsOfJson(offer.protocols) },
    assignment: Buffer.from(assignment, 'base64'),
  })),
})

const consumerToJson = (snapshot: ConsumerSnapshot) => ({
  ...snapshot,
  matches: snapshot.matches.map(({ regex, names }) => ({ regex, names })),
  members: snapshot.members.map(({ id, profile, epoch, previousEpoch, commitEpochMin, assigned, revoking, target }) => ({
    id,
    profile: { ...profile, classic: profile.classic && { ...profile.classic, protocols: protocolsToJson(profile.classic.protocols) } },
    epoch,
    previousEpoch,
    commitEpochMin,
    assigned: listPartitions(assigned),
    revoking: listPartitions(revoking),
    target: listPartitions(target),
  })),
})

const consumerOfJson = (json: ConsumerJson): ConsumerSnapshot => ({
  ...json,
  members: json.members.map(({ profile, ...member }) => ({
    ...member,
    profile: { ...profile, classic: profile.classic && { ...profile.classic, protocols: protocolsOfJson(profile.classic.protocols) } },
    assigned: partitionSetOf(member.assigned),
    revoking: partitionSetOf(member.revoking),
    target: partitionSetOf(member.target),
  })),
})

function checkVersion(value: Buffer): void {
  if (value[0] !== VERSION)
    throw new PlatformError(ERROR_CODES.dataVersion, `a consumer group is stored in format ${value[0]}; update this node`)
}
