// SPDX-License-Identifier: Apache-2.0
// Entries of a log that are not record batches: they change what the log remembers beside its records. They set values and never add to them.
//
//   control := magic u32 | version u8 | kind u8 | count u32 | item *
//   item    := publisher u64 sequence u32       kind 1, release
//            | publisher u64                    kind 2, forget
//            | node u32 boot u64 number u64 base position u64 end u64   kind 3, written: all records of a numbered batch were known, here, or it was rejected (writer-table.ts);
//                                                                       with the number 0, which no batch has, a fence: earlier boots of the node write no more
//            | position u64                     kind 4, mark: the retained values of all records before it are in the metadata
//            | publisher u64 sequence u32 epoch u64     kind 6, release on the connection of that epoch
//            | node u32 holding u8 since u64      kind 7, hold: what the replica of a node has of the records (holding-table.ts): 0 whole, 1 newest, 2 filling
//            | position u64                     kind 8, trim: the records before it are given up on all replicas
//            | JSON                             kind 9, archive: a change of what the log has in archives (archived/series.ts)
//            | UTF-8                            kind 5, remove: the topic of this name goes, with the records that it has now
//
// A record batch begins with a magic of its own, so an entry tells by its first four bytes what it is, and a batch needs no envelope.
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { BATCH_MAGIC } from '#contract/record/record-batch'
import { parseJson } from '../archived/archive-keys.ts'
import type { ArchiveChange } from '../archived/series.ts'
import { HOLDINGS, type HoldingChange } from '../replica/holding-table.ts'
import type { EntryNumber, Fence } from './append-number.ts'

const CONTROL_MAGIC = 0x524d5143 // 'RMQC'
const CONTROL_VERSION = 1
const HEADER_BYTES = 10
const KIND = { release: 1, forget: 2, written: 3, mark: 4, remove: 5, releaseOfEpoch: 6, hold: 7, trim: 8, archive: 9 } as const
const WRITTEN_BYTES = 36
const HOLD_BYTES = 13

export interface Release {
  readonly publisher: number
  readonly sequence: number
  /** Of the connection that lets go; 0 where a session has only one node to be connected to. */
  readonly epoch: number
}

export type ControlRecord =
  | { readonly kind: 'release'; readonly releases: readonly Release[] }
  | { readonly kind: 'forget'; readonly publishers: readonly number[] }
  | { readonly kind: 'written'; readonly written: Written }
  | { readonly kind: 'mark'; readonly mark: Position }
  | { readonly kind: 'trim'; readonly position: Position }
  | { readonly kind: 'remove'; readonly topic: string }
  | { readonly kind: 'archive'; readonly change: ArchiveChange }
  | { readonly kind: 'hold'; readonly change: HoldingChange }

/** A numbered batch of which nothing was stored again, and where its records are. */
export interface Written extends EntryNumber {
  readonly base: Position
  readonly end: Position
}

/** Whether an entry carries a record batch. */
export const isBatch = (data: Buffer): boolean => data.length >= 4 && data.readUInt32BE(0) === BATCH_MAGIC

export function encodeRelease(releases: readonly Release[]): Buffer {
  const hasEpochs = releases.some(({ epoch }) => epoch !== 0)
  const itemBytes = hasEpochs ? 20 : 12
  const bytes = header(hasEpochs ? KIND.releaseOfEpoch : KIND.release, releases.length, itemBytes)
  let at = HEADER_BYTES
  for (const { publisher, sequence, epoch } of releases) {
    writeUint64(bytes, publisher, at)
    bytes.writeUInt32BE(sequence, at + 8)
    if (hasEpochs) writeUint64(bytes, epoch, at + 12)
    at += itemBytes
  }
  return bytes
}

export function encodeForget(publishers: readonly number[]): Buffer {
  const bytes = header(KIND.forget, publishers.length, 8)
  let at = HEADER_BYTES
  for (const publisher of publishers) {
    writeUint64(bytes, publisher, at)
    at += 8
  }
  return bytes
}

export function encodeWritten({ node, boot, number, base, end }: Written): Buffer {
  const bytes = header(KIND.written, 1, WRITTEN_BYTES)
  bytes.writeUInt32BE(node, HEADER_BYTES)
  for (const [at, value] of [boot, number, base, end].entries()) writeUint64(bytes, value, HEADER_BYTES + 4 + 8 * at)
  return bytes
}

export const encodeFence = ({ node, boot }: Fence): Buffer => encodeWritten({ node, boot, number: 0, base: 0, end: 0 })

export const encodeMark = (mark: Position): Buffer => encodePosition(KIND.mark, mark)

export const encodeTrim = (position: Position): Buffer => encodePosition(KIND.trim, position)

function encodePosition(kind: number, position: Position): Buffer {
  const bytes = header(kind, 1, 8)
  writeUint64(bytes, position, HEADER_BYTES)
  return bytes
}

export function encodeHold({ node, holding, since }: HoldingChange): Buffer {
  const bytes = header(KIND.hold, 1, HOLD_BYTES)
  bytes.writeUInt32BE(node, HEADER_BYTES)
  bytes[HEADER_BYTES + 4] = HOLDINGS.indexOf(holding)
  writeUint64(bytes, since, HEADER_BYTES + 5)
  return bytes
}

export const encodeRemove = (topic: string): Buffer => Buffer.concat([header(KIND.remove, 1, 0), Buffer.from(topic)])

export const encodeArchiveChange = (change: ArchiveChange): Buffer =>
  Buffer.concat([header(KIND.archive, 1, 0), Buffer.from(JSON.stringify(change))])

function header(kind: number, count: number, itemBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + count * itemBytes)
  bytes.writeUInt32BE(CONTROL_MAGIC, 0)
  bytes[4] = CONTROL_VERSION
  bytes[5] = kind
  bytes.writeUInt32BE(count, 6)
  return bytes
}

/** Throws dataDamaged or dataVersion. */
export function decodeControl(bytes: Buffer): ControlRecord {
  if (bytes.length < HEADER_BYTES || bytes.readUInt32BE(0) !== CONTROL_MAGIC) throw damaged('neither a record batch nor a control record')
  if (bytes[4] !== CONTROL_VERSION)
    throw new PlatformError(
      ERROR_CODES.dataVersion,
      `log entry: control record of format ${bytes[4]}; this version reads ${CONTROL_VERSION}`,
    )
  const count = bytes.readUInt32BE(6)
  const kind = bytes[5]
  if (kind === KIND.release || kind === KIND.releaseOfEpoch) {
    const hasEpochs = kind === KIND.releaseOfEpoch
    const itemBytes = hasEpochs ? 20 : 12
    expectLength(bytes, count * itemBytes)
    const releases: Release[] = []
    for (let at = HEADER_BYTES; at < bytes.length; at += itemBytes) {
      const epoch = hasEpochs ? readNumber(bytes, at + 12) : 0
      releases.push({ publisher: readNumber(bytes, at), sequence: bytes.readUInt32BE(at + 8), epoch })
    }
    return { kind: 'release', releases }
  }
  if (kind === KIND.forget) {
    expectLength(bytes, count * 8)
    const publishers: number[] = []
    for (let at = HEADER_BYTES; at < bytes.length; at += 8) publishers.push(readNumber(bytes, at))
    return { kind: 'forget', publishers }
  }
  if (kind === KIND.remove) return { kind: 'remove', topic: bytes.toString('utf8', HEADER_BYTES) }
  if (kind === KIND.archive) return { kind: 'archive', change: parseJson(bytes.subarray(HEADER_BYTES)) }
  if (kind === KIND.mark || kind === KIND.trim) {
    expectLength(bytes, 8)
    const position = readNumber(bytes, HEADER_BYTES)
    return kind === KIND.mark ? { kind: 'mark', mark: position } : { kind: 'trim', position }
  }
  if (kind === KIND.written) {
    expectLength(bytes, WRITTEN_BYTES)
    const value = (at: number): number => readNumber(bytes, HEADER_BYTES + 4 + 8 * at)
    return {
      kind: 'written',
      written: { node: bytes.readUInt32BE(HEADER_BYTES), boot: value(0), number: value(1), base: value(2), end: value(3) },
    }
  }
  if (kind === KIND.hold) {
    expectLength(bytes, HOLD_BYTES)
    const holding = HOLDINGS[bytes[HEADER_BYTES + 4] as number]
    if (holding === undefined) throw damaged('a control record about a replica that has what this version does not know')
    return { kind: 'hold', change: { node: bytes.readUInt32BE(HEADER_BYTES), holding, since: readNumber(bytes, HEADER_BYTES + 5) } }
  }
  throw damaged(`a control record of kind ${kind}`)
}

function readNumber(bytes: Buffer, at: number): number {
  const value = readUint64(bytes, at)
  if (Number.isNaN(value)) throw damaged('a control record with an integer beyond 2^53')
  return value
}

function expectLength(bytes: Buffer, items: number): void {
  if (bytes.length !== HEADER_BYTES + items) throw damaged('a control record whose count is not that of its items')
}

const damaged = (what: string): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, `log entry: ${what}`)
