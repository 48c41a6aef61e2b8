// SPDX-License-Identifier: Apache-2.0
// Encoding and reply types of the retained message commands.
import { assert } from '#base/assert'
import type { RetainedWrite } from '#contract/client/meta-client'
import { FieldReader } from '../codec/field-reader.ts'
import { FieldWriter } from '../codec/field-writer.ts'
import type { ExpiryEntry } from '../codec/key.ts'
import { encodeBody } from '../codec/retained-codec.ts'
import { COMMAND, type Command } from './command.ts'

const VERSION = 2

export interface RetainCommand {
  readonly kind: 'retain'
  readonly tenant: string
  readonly nowMs: number
  readonly writes: readonly EncodedWrite[]
}

export interface EncodedWrite {
  readonly topic: string
  readonly log: number
  readonly position: number
  readonly appendTimeMs: number
  readonly isRepeated: boolean
  /** The message's expiry time in ms since 1970; 0 for none. */
  readonly expiryMs: number
  /** Encoded; undefined removes the value. */
  readonly body: Buffer | undefined
}

/** Deletes expired messages and tombstones, except those rewritten since the scan that found them. */
export interface CollectCommand {
  readonly kind: 'collect'
  readonly nowMs: number
  readonly dues: readonly ExpiryEntry[]
}

/** Deletes the messages or tombstones of a deleted tenant, and leaves no tombstones. */
export interface EraseCommand {
  readonly kind: 'erase'
  readonly tenant: string
  readonly topics: readonly { readonly topic: string }[]
}

export type RetainedCommand = RetainCommand | CollectCommand | EraseCommand

/** The totals of `default` in the group after the command. */
export interface RetainedReply {
  readonly count: number
  readonly bytes: number
}

export function retain(tenant: string, nowMs: number, writes: readonly RetainedWrite[]): Command<RetainedReply> {
  const writer = new FieldWriter(VERSION).text(tenant).uint64(nowMs).uint32(writes.length)
  for (const write of writes) {
    writer
      .text(write.topic)
      .uint32(write.log)
      .uint64(write.position)
      .uint64(write.appendTimeMs)
      .flag(write.isRepeated)
      .uint64(write.message?.expiryMs ?? 0)
    writer.optionalBlob(encodeBody(write))
  }
  return { type: COMMAND.retain, body: writer.take() }
}

export function collectRetained(nowMs: number, dues: readonly ExpiryEntry[]): Command<RetainedReply> {
  const writer = new FieldWriter(VERSION).uint64(nowMs).uint32(dues.length)
  for (const { dueMs, tenant, topic } of dues) writer.uint64(dueMs).text(tenant).text(topic)
  return { type: COMMAND.collectRetained, body: writer.take() }
}

export function eraseRetained(tenant: string, topics: EraseCommand['topics']): Command<RetainedReply> {
  const writer = new FieldWriter(VERSION).text(tenant).uint32(topics.length)
  for (const { topic } of topics) writer.text(topic)
  return { type: COMMAND.eraseRetained, body: writer.take() }
}

export function decodeRetainedCommand(type: number, body: Buffer): RetainedCommand {
  const reader = new FieldReader(body, VERSION, 'a retained command')
  const command = decodeFields(type, reader)
  reader.end()
  return command
}

function decodeFields(type: number, reader: FieldReader): RetainedCommand {
  if (type === COMMAND.retain) return decodeRetain(reader)
  if (type !== COMMAND.eraseRetained) return decodeCollect(type, reader)
  return { kind: 'erase', tenant: reader.text(), topics: reader.list(reader.uint32(), () => ({ topic: reader.text() })) }
}

function decodeRetain(reader: FieldReader): RetainCommand {
  const tenant = reader.text()
  const nowMs = reader.uint64()
  return { kind: 'retain', tenant, nowMs, writes: Array.from({ length: reader.uint32() }, () => decodeWrite(reader)) }
}

function decodeWrite(reader: FieldReader): EncodedWrite {
  const topic = reader.text()
  const log = reader.uint32()
  const position = reader.uint64()
  const appendTimeMs = reader.uint64()
  const isRepeated = reader.flag()
  return { topic, log, position, appendTimeMs, isRepeated, expiryMs: reader.uint64(), body: reader.optionalBlob() }
}

function decodeCollect(type: number, reader: FieldReader): CollectCommand {
  assert(type === COMMAND.collectRetained, 'only retained commands come here')
  const nowMs = reader.uint64()
  const dues = Array.from({ length: reader.uint32() }, () => ({ dueMs: reader.uint64(), tenant: reader.text(), topic: reader.text() }))
  return { kind: 'collect', nowMs, dues }
}
