// SPDX-License-Identifier: Apache-2.0
// An external record's payload is in an intake object of an archive, and its payload field holds a pointer. All other fields stay, so
// deduplication, fences, transactions and indexes treat it like any record (D-2000).
//
//   pointer := archive u32 | owner 6 bytes | epoch u32 | stamp 10 bytes | offset u32 | length u32 | crc32c u32 | [tenant u32]
//
// A pointer is complete in itself, because readers regroup records, and a restored cluster has another owner. The default
// tenant's pointers omit the tenant.

import { assert } from '#base/assert'
import { crc32c } from '#base/binary/crc32c'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { AT, BATCH_HEADER_BYTES, versionOf } from './batch-header.ts'
import { isMarker } from './packed-record.ts'
import { ATTRIBUTE, ENTRY_SPARE_BYTES, RecordBatch, RecordCursor } from './record-batch.ts'
import { DEFAULT_TENANT, type TenantId, tenantFolderOf } from './tenant.ts'

export const POINTER_BYTES = 36
const TENANT_POINTER_BYTES = POINTER_BYTES + 4
export const OWNER_BYTES = 6
export const STAMP_BYTES = 10

const POINTER_AT = { archive: 0, owner: 4, epoch: 10, stamp: 14, offset: 24, length: 28, crc: 32, tenant: 36 } as const

/** An object with the payloads of one tenant that one broker received in one flush interval. */
export interface IntakeObject {
  /** See `archiveIdOf`. */
  readonly archive: number
  /** Identifies the cluster that wrote the object, in hex. */
  readonly owner: string
  readonly tenant: TenantId
  /** Objects are deleted by epoch. */
  readonly epoch: number
  /** Random, in hex. */
  readonly stamp: string
}

export interface Pointer {
  readonly object: IntakeObject
  readonly offset: number
  readonly length: number
  readonly crc: number
}

export const archiveIdOf = (archiveName: string): number => crc32c(Buffer.from(archiveName))

/** A listing has the default tenant's objects and then those of each other tenant, in the order of epochs. */
export const intakePrefixOf = (owner: string): string => `intake/${owner}/`

export const intakeEpochPrefixOf = ({ owner, tenant, epoch }: Pick<IntakeObject, 'owner' | 'tenant' | 'epoch'>): string =>
  `${intakePrefixOf(owner)}${tenantFolderOf(tenant)}${String(epoch).padStart(10, '0')}/`

export const intakeNameOf = (object: Omit<IntakeObject, 'archive'>): string => `${intakeEpochPrefixOf(object)}${object.stamp}`

const INTAKE_NAME = /^intake\/([\da-f]{12})(?:\/tenants\/([1-9]\d*))?\/(\d{10})\/([\da-f]{20})$/

/** Undefined for the name of anything else. */
export function parseIntakeName(name: string): Omit<IntakeObject, 'archive'> | undefined {
  const [, owner, tenant = DEFAULT_TENANT, epoch, stamp] = INTAKE_NAME.exec(name) ?? []
  return owner === undefined || stamp === undefined ? undefined : { owner, tenant: Number(tenant), epoch: Number(epoch), stamp }
}

/** Retained values and transaction markers stay in the log, because applying an entry never calls the store. */
const leavesLog = (record: RecordCursor): boolean => record.end > record.payloadStart && !record.retain && !isMarker(record.packed)

/** The payloads that `withPointers` replaces, in order. They are views of the batch. */
export function externalPayloadsOf(batch: RecordBatch): readonly Buffer[] {
  const payloads: Buffer[] = []
  const record = new RecordCursor()
  for (record.reset(batch); record.next(); ) if (leavesLog(record)) payloads.push(batch.bytes.subarray(record.payloadStart, record.end))
  return payloads
}

/** The batch with pointers to its `externalPayloadsOf`, which `object` holds back to back from `offset` on. */
export function withPointers(batch: RecordBatch, object: IntakeObject, offset: number): RecordBatch {
  assert(!batch.hasPointers, 'payloads leave a batch once')
  const template = Buffer.alloc(object.tenant === DEFAULT_TENANT ? POINTER_BYTES : TENANT_POINTER_BYTES)
  if (object.tenant !== DEFAULT_TENANT) template.writeUInt32BE(object.tenant, POINTER_AT.tenant)
  template.writeUInt32BE(object.archive, POINTER_AT.archive)
  template.write(object.owner, POINTER_AT.owner, OWNER_BYTES, 'hex')
  template.writeUInt32BE(object.epoch, POINTER_AT.epoch)
  template.write(object.stamp, POINTER_AT.stamp, STAMP_BYTES, 'hex')
  let next = offset
  const pointers = externalPayloadsOf(batch).map((payload) => {
    const pointer = Buffer.from(template)
    pointer.writeUInt32BE(next, POINTER_AT.offset)
    pointer.writeUInt32BE(payload.length, POINTER_AT.length)
    pointer.writeUInt32BE(crc32c(payload), POINTER_AT.crc)
    next += payload.length
    return pointer
  })
  return pointers.length === 0 ? batch : replacePayloads(batch, leavesLog, pointers, true)
}

const isExternal = ({ attributes }: RecordCursor): boolean => (attributes & ATTRIBUTE.external) !== 0

/** The pointer of the cursor's record; undefined if its payload is inline. */
export function pointerAt({ bytes }: RecordBatch, record: RecordCursor): Pointer | undefined {
  if (!isExternal(record)) return undefined
  const at = record.payloadStart
  const hasTenant = record.end - at === TENANT_POINTER_BYTES
  if (!hasTenant && record.end - at !== POINTER_BYTES)
    throw new PlatformError(ERROR_CODES.dataDamaged, 'an external record has no valid pointer')
  const object = {
    archive: bytes.readUInt32BE(at + POINTER_AT.archive),
    owner: bytes.toString('hex', at + POINTER_AT.owner, at + POINTER_AT.epoch),
    tenant: hasTenant ? bytes.readUInt32BE(at + POINTER_AT.tenant) : DEFAULT_TENANT,
    epoch: bytes.readUInt32BE(at + POINTER_AT.epoch),
    stamp: bytes.toString('hex', at + POINTER_AT.stamp, at + POINTER_AT.offset),
  }
  const read = (field: number): number => bytes.readUInt32BE(at + field)
  return { object, offset: read(POINTER_AT.offset), length: read(POINTER_AT.length), crc: read(POINTER_AT.crc) }
}

/** The size of the cursor's payload, wherever it is stored. */
export const payloadLengthAt = ({ bytes }: RecordBatch, record: RecordCursor): number =>
  isExternal(record) ? bytes.readUInt32BE(record.payloadStart + POINTER_AT.length) : record.end - record.payloadStart

export function pointersIn(batch: RecordBatch): readonly Pointer[] {
  const pointers: Pointer[] = []
  const record = new RecordCursor()
  for (record.reset(batch); batch.hasPointers && record.next(); ) {
    const pointer = pointerAt(batch, record)
    if (pointer !== undefined) pointers.push(pointer)
  }
  return pointers
}

/** The reverse of `withPointers`. The caller has checked each payload against its entry of `pointersIn`. */
export const withPayloads = (batch: RecordBatch, payloads: readonly Buffer[]): RecordBatch =>
  replacePayloads(batch, isExternal, payloads, false)

/** Keeps the positions, the flags and the leader's fields. The result is sealed. */
function replacePayloads(
  batch: RecordBatch,
  isReplaced: (record: RecordCursor) => boolean,
  payloads: readonly Buffer[],
  arePointers: boolean,
): RecordBatch {
  const source = batch.bytes
  const record = new RecordCursor()
  let length = payloads.reduce((sum, payload) => sum + payload.length, source.length)
  for (record.reset(batch); record.next(); ) if (isReplaced(record)) length -= record.end - record.payloadStart
  const bytes = Buffer.allocUnsafeSlow(length + ENTRY_SPARE_BYTES).subarray(0, length)
  let at = source.copy(bytes, 0, 0, BATCH_HEADER_BYTES)
  let replaced = 0
  for (record.reset(batch); record.next(); ) {
    const start = at
    const payload = isReplaced(record) ? payloads[replaced++] : undefined
    at += source.copy(bytes, at, record.start, payload === undefined ? record.end : record.payloadStart)
    if (payload === undefined) continue
    at += payload.copy(bytes, at)
    bytes.writeUInt32BE(at - start, start)
    bytes.writeUInt16BE(record.attributes ^ ATTRIBUTE.external, start + 6)
  }
  assert(replaced === payloads.length, 'there is one payload for each replaced record')
  source.copy(bytes, at, batch.recordsEnd)
  bytes.writeUInt32BE(length, AT.length)
  bytes.writeUInt32BE(at - BATCH_HEADER_BYTES, AT.recordsLength)
  const kept = (batch.hasPacked ? ATTRIBUTE.packed : 0) | (batch.hasMarks ? ATTRIBUTE.mark : 0)
  bytes[AT.version] = versionOf(kept | (arePointers ? ATTRIBUTE.external : 0))
  const result = new RecordBatch(bytes, batch.topics, ENTRY_SPARE_BYTES, false).seal()
  result.appendTimeoutMs = batch.appendTimeoutMs
  return result
}
