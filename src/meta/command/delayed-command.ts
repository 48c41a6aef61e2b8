// SPDX-License-Identifier: Apache-2.0
// Encoding and reply types of the delayed message commands.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DelayedKey, DelayedMessage, DelayedReceipt } from '#contract/client/delayed-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { encodeDelayedBody, encodeDelayedHead } from '../codec/delayed-codec.ts'
import { FieldReader } from '../codec/field-reader.ts'
import { FieldWriter } from '../codec/field-writer.ts'
import { COMMAND, type Command } from './command.ts'

const VERSION = 1

export interface PutCommand {
  readonly kind: 'put'
  readonly dueMs: number
  readonly receipt: DelayedReceipt | undefined
  /** The publisher's session epoch; 0 disables fencing. */
  readonly epoch: number
  /** Encoded; opaque to the state machine. */
  readonly head: Buffer
  readonly body: Buffer
}

export interface TakeCommand {
  readonly kind: 'take'
  readonly keys: readonly DelayedKey[]
}

export interface ReleaseCommand {
  readonly kind: 'release'
  readonly receipt: DelayedReceipt
}

export interface ForgetCommand {
  readonly kind: 'forget'
  readonly publishers: readonly number[]
}

type Operation = PutCommand | TakeCommand | ReleaseCommand | ForgetCommand | { readonly kind: 'eraseCounter' }

/** Receipts belong to session uids, which are unique across tenants, so `release` and `forget` ignore the tenant. */
export type DelayedCommand = Operation & { readonly tenant: TenantId }

/** Directs a delayed command to a tenant's tables. */
export function inTenant<Reply>(tenant: TenantId, command: Command<Reply>): Command<Reply> {
  if (tenant === DEFAULT_TENANT) return command
  const writer = new FieldWriter(VERSION, 16 + command.body.length).uint32(tenant).uint8(command.type).blob(command.body)
  return { type: COMMAND.tenantDelayed, body: writer.take() }
}

/** Deletes the id counter of a deleted tenant. */
export const eraseDelayedCounter = (tenant: TenantId): Command<undefined> =>
  inTenant(tenant, { type: COMMAND.eraseDelayedCounter, body: new FieldWriter(VERSION).take() })

export function putDelayed(message: DelayedMessage, dueMs: number, packetId: number | undefined): Command<DelayedKey> {
  const [head, body] = [encodeDelayedHead(message), encodeDelayedBody(message)]
  const writer = new FieldWriter(VERSION, 64 + head.length + body.length).uint64(dueMs).flag(packetId !== undefined)
  if (packetId !== undefined) writeReceipt(writer, { publisher: message.publisher, packetId })
  return { type: COMMAND.putDelayed, body: writer.blob(head).blob(body).take() }
}

/** The QoS 2 form of `putDelayed`. The reply is undefined if the publisher has already stored a message under a later epoch. */
export function putDelayedOnce(message: DelayedMessage, dueMs: number, packetId: number, epoch: number): Command<DelayedKey | undefined> {
  const [head, body] = [encodeDelayedHead(message), encodeDelayedBody(message)]
  const writer = writeReceipt(new FieldWriter(VERSION, 64 + head.length + body.length).uint64(dueMs), {
    publisher: message.publisher,
    packetId,
  })
  return { type: COMMAND.putDelayedOnce, body: writer.uint64(epoch).blob(head).blob(body).take() }
}

export function takeDelayed(keys: readonly DelayedKey[]): Command<readonly boolean[]> {
  const writer = new FieldWriter(VERSION).uint32(keys.length)
  for (const { dueMs, id } of keys) writer.uint64(dueMs).uint64(id)
  return { type: COMMAND.takeDelayed, body: writer.take() }
}

export const releaseDelayed = (receipt: DelayedReceipt): Command<undefined> => ({
  type: COMMAND.releaseDelayed,
  body: writeReceipt(new FieldWriter(VERSION), receipt).take(),
})

export function forgetDelayed(publishers: readonly number[]): Command<undefined> {
  const writer = new FieldWriter(VERSION).uint32(publishers.length)
  for (const publisher of publishers) writer.uint64(publisher)
  return { type: COMMAND.forgetDelayed, body: writer.take() }
}

export function decodeDelayedCommand(type: number, body: Buffer): DelayedCommand {
  if (type !== COMMAND.tenantDelayed) return { ...decodeOperation(type, body), tenant: DEFAULT_TENANT }
  const reader = new FieldReader(body, VERSION, 'a delayed command')
  const command = { tenant: reader.uint32(), ...decodeOperation(reader.uint8(), reader.blob()) }
  reader.end()
  return command
}

function decodeOperation(type: number, body: Buffer): Operation {
  const reader = new FieldReader(body, VERSION, 'a delayed command')
  const command = decodeFields(type, reader)
  reader.end()
  return command
}

function decodeFields(type: number, reader: FieldReader): Operation {
  switch (type) {
    case COMMAND.putDelayed: {
      const dueMs = reader.uint64()
      const receipt = reader.flag() ? readReceipt(reader) : undefined
      return { kind: 'put', dueMs, receipt, epoch: 0, head: reader.blob(), body: reader.blob() }
    }
    case COMMAND.putDelayedOnce: {
      const dueMs = reader.uint64()
      const receipt = readReceipt(reader)
      return { kind: 'put', dueMs, receipt, epoch: reader.uint64(), head: reader.blob(), body: reader.blob() }
    }
    case COMMAND.takeDelayed:
      return { kind: 'take', keys: Array.from({ length: reader.uint32() }, () => ({ dueMs: reader.uint64(), id: reader.uint64() })) }
    case COMMAND.releaseDelayed:
      return { kind: 'release', receipt: readReceipt(reader) }
    case COMMAND.forgetDelayed:
      return { kind: 'forget', publishers: Array.from({ length: reader.uint32() }, () => reader.uint64()) }
    case COMMAND.eraseDelayedCounter:
      return { kind: 'eraseCounter' }
    default:
      throw new PlatformError(ERROR_CODES.dataVersion, `a tenant's delayed command has the unknown type ${type}; run a newer program`)
  }
}

const writeReceipt = (writer: FieldWriter, { publisher, packetId }: DelayedReceipt): FieldWriter =>
  writer.uint64(publisher).uint16(packetId)

const readReceipt = (reader: FieldReader): DelayedReceipt => ({ publisher: reader.uint64(), packetId: reader.uint16() })
