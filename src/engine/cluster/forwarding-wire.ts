// SPDX-License-Identifier: Apache-2.0
// Wire format for forwarding unstored messages. The subscribing node opens the stream.
//
//   wants    := kind u8 (1 adds, 2 drops) | change u32 | filter *
//             | probing
//   filter   := [0 u16 | tenant u32] | length u16 | UTF-8                                      the default tenant is omitted
//   passes   := kind u8 (3 wanted) | change u32                                                the filters up to this change are known
//             | kind u8 (4 batch) | log u32 | record batch
//             | probing
//   probing  := kind u8 (5 probe) | number u48                                                 since cluster version 5; each side counts its own
//             | kind u8 (6 echo) | number u48                                                  answers the probes up to this one
//   syncing  := kind u8 (7 sync) | number u48 | log u32                                        from the forwarding node; feature `willBarrier`
//             | kind u8 (8 synced) | number u48 | log u32                                      what that stored log had by then is delivered
//
// The forwarding node queues its probes and echoes behind earlier batches. The subscribing node echoes a probe after committing those
// batches. A change number wraps around, and its confirmation repeats it. Integers are big-endian.

import { type Gathered, withHeaderSpace } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { qualified, unqualified } from '../log/tenant-name.ts'

const KIND = { adds: 1, drops: 2, wanted: 3, batch: 4, probe: 5, echo: 6, sync: 7, synced: 8 } as const
const HEADER_BYTES = 5
const TENANT_BYTES = 6
const PROBE_NUMBER_BYTES = 6
const SYNCING_BYTES = 11

export interface FilterChange {
  readonly kind: 'adds' | 'drops'
  readonly change: number
  /** Qualified. */
  readonly filters: readonly string[]
}

export interface Probing {
  readonly kind: 'probe' | 'echo'
  readonly number: number
}

export interface Syncing {
  readonly kind: 'sync' | 'synced'
  readonly number: number
  readonly log: LogId
}

export type ForwarderFrame =
  | Probing
  | Syncing
  | { readonly kind: 'wanted'; readonly change: number }
  | { readonly kind: 'batch'; readonly log: LogId; readonly batch: RecordBatch }

export function encodeChange({ kind, change, filters }: FilterChange): Buffer {
  const named = filters.map(unqualified)
  const sizeOf = ({ tenant, name }: (typeof named)[number]): number =>
    (tenant === DEFAULT_TENANT ? 0 : TENANT_BYTES) + 2 + Buffer.byteLength(name)
  const bytes = Buffer.allocUnsafe(named.reduce((sum, filter) => sum + sizeOf(filter), HEADER_BYTES))
  let at = writeHeader(bytes, KIND[kind], change >>> 0)
  for (const { tenant, name: filter } of named) {
    if (tenant !== DEFAULT_TENANT) at = bytes.writeUInt32BE(tenant, bytes.writeUInt16BE(0, at))
    const length = bytes.write(filter, at + 2)
    bytes.writeUInt16BE(length, at)
    at += 2 + length
  }
  return bytes
}

/** Throws dataDamaged. */
export const decodeSubscriberFrame = (frame: Buffer): FilterChange | Probing | Syncing =>
  decodeProbing(frame) ?? decodeSyncing(frame) ?? decodeChange(frame)

function decodeChange(frame: Buffer): FilterChange {
  const kind = frame[0] === KIND.adds ? 'adds' : 'drops'
  if (frame.length < HEADER_BYTES || (frame[0] !== KIND.adds && frame[0] !== KIND.drops)) throw malformed()
  const filters: string[] = []
  for (let at = HEADER_BYTES; at < frame.length; ) {
    const hasTenant = at + TENANT_BYTES < frame.length && frame.readUInt16BE(at) === 0
    const tenant = hasTenant ? frame.readUInt32BE(at + 2) : DEFAULT_TENANT
    if (hasTenant) at += TENANT_BYTES
    const end = at + 2 <= frame.length ? at + 2 + frame.readUInt16BE(at) : Number.POSITIVE_INFINITY
    if (end > frame.length) throw malformed()
    filters.push(qualified(tenant, frame.toString('utf8', at + 2, end)))
    at = end
  }
  return { kind, change: frame.readUInt32BE(1), filters }
}

export function encodeConfirmation(change: number): Buffer {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES)
  writeHeader(bytes, KIND.wanted, change)
  return bytes
}

/** The full number of a confirmed change, which is at most `lastSent`. */
export const confirmedChange = (wrapped: number, lastSent: number): number => lastSent - ((lastSent - wrapped) >>> 0)

export function encodeProbing(kind: Probing['kind'], number: number): Buffer {
  const bytes = Buffer.allocUnsafe(1 + PROBE_NUMBER_BYTES)
  bytes[0] = KIND[kind]
  bytes.writeUIntBE(number, 1, PROBE_NUMBER_BYTES)
  return bytes
}

/** Undefined for a frame of another kind. */
function decodeProbing(frame: Buffer): Probing | undefined {
  if (frame.length !== 1 + PROBE_NUMBER_BYTES || (frame[0] !== KIND.probe && frame[0] !== KIND.echo)) return undefined
  return { kind: frame[0] === KIND.probe ? 'probe' : 'echo', number: frame.readUIntBE(1, PROBE_NUMBER_BYTES) }
}

export function encodeSyncing({ kind, number, log }: Syncing): Buffer {
  const bytes = Buffer.allocUnsafe(SYNCING_BYTES)
  bytes[0] = KIND[kind]
  bytes.writeUInt32BE(log, bytes.writeUIntBE(number, 1, PROBE_NUMBER_BYTES))
  return bytes
}

/** Undefined for a frame of another kind. */
function decodeSyncing(frame: Buffer): Syncing | undefined {
  if (frame.length !== SYNCING_BYTES || (frame[0] !== KIND.sync && frame[0] !== KIND.synced)) return undefined
  const kind = frame[0] === KIND.sync ? 'sync' : 'synced'
  return { kind, number: frame.readUIntBE(1, PROBE_NUMBER_BYTES), log: frame.readUInt32BE(1 + PROBE_NUMBER_BYTES) }
}

export function encodeBatch(log: LogId, batch: RecordBatch): Gathered {
  const writer = withHeaderSpace(HEADER_BYTES, batch.seal().bytes)
  writeHeader(writer.small, KIND.batch, log)
  return writer.finish()
}

/** A QoS 0 batch is a view of the frame; others are copied, because their log retains them. Throws dataDamaged and dataVersion. */
export function decodeForwarderFrame(frame: Buffer): ForwarderFrame {
  const probing = decodeProbing(frame) ?? decodeSyncing(frame)
  if (probing !== undefined) return probing
  if (frame.length < HEADER_BYTES) throw malformed()
  const number = frame.readUInt32BE(1)
  if (frame[0] === KIND.wanted) return { kind: 'wanted', change: number }
  if (frame[0] !== KIND.batch) throw malformed()
  const batch = RecordBatch.parseForAppend(frame.subarray(HEADER_BYTES))
  return { kind: 'batch', log: number, batch: batch.qosMax > 0 ? batch.copy() : batch }
}

function writeHeader(bytes: Buffer, kind: number, number: number): number {
  bytes[0] = kind
  bytes.writeUInt32BE(number, 1)
  return HEADER_BYTES
}

const malformed = (): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, 'malformed forwarding frame')
