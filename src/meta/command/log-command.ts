// SPDX-License-Identifier: Apache-2.0
// Encoding and reply types of the commands on the catalogue of independent logs.
//
//   create := 1-u8 id-u32 storage-u8 topic now-ms-u64
//   remove := 1-u8 id-u32 storage-u8 topic
//   enter  := 1-u8 first-id-u32 storage-u8 topic now-ms-u64 replication         the id is assigned on apply
import type { CataloguedLog, LogCreation, LogEntry } from '#contract/client/cluster/log-catalogue'
import { FieldReader } from '../codec/field-reader.ts'
import { FieldWriter } from '../codec/field-writer.ts'
import { readReplication, storageNumber, storageOf, writeReplication } from '../codec/log-codec.ts'
import { COMMAND, type Command } from './command.ts'

const VERSION = 1

export interface CreateLogCommand extends CataloguedLog {
  readonly kind: 'create'
}

export interface RemoveLogCommand extends Omit<CataloguedLog, 'createdAtMs'> {
  readonly kind: 'remove'
}

export interface EnterLogCommand extends LogEntry {
  readonly kind: 'enter'
}

export type LogCommand = CreateLogCommand | RemoveLogCommand | EnterLogCommand

export const createLog = ({ id, storage, topic, createdAtMs }: CataloguedLog): Command<LogCreation> => ({
  type: COMMAND.createLog,
  body: new FieldWriter(VERSION).uint32(id).uint8(storageNumber(storage)).text(topic).uint64(createdAtMs).take(),
})

export const removeLog = ({ id, storage, topic }: CataloguedLog): Command<undefined> => ({
  type: COMMAND.removeLog,
  body: new FieldWriter(VERSION).uint32(id).uint8(storageNumber(storage)).text(topic).take(),
})

/** Creates the topic's log unless it exists. The reply is the log's id. */
export const enterLog = ({ firstId, storage, topic, createdAtMs, replication }: LogEntry): Command<number> => ({
  type: COMMAND.enterLog,
  body: writeReplication(
    new FieldWriter(VERSION).uint32(firstId).uint8(storageNumber(storage)).text(topic).uint64(createdAtMs),
    replication,
  ).take(),
})

export function decodeLogCommand(type: number, body: Buffer): LogCommand {
  const reader = new FieldReader(body, VERSION, 'a command on the catalogue of logs')
  const id = reader.uint32()
  const log = { storage: storageOf(reader.uint8()), topic: reader.text() }
  const command = decodeFields(type, id, log, reader)
  reader.end()
  return command
}

function decodeFields(type: number, id: number, log: Pick<LogEntry, 'storage' | 'topic'>, reader: FieldReader): LogCommand {
  if (type === COMMAND.removeLog) return { kind: 'remove', id, ...log }
  const createdAtMs = reader.uint64()
  if (type === COMMAND.createLog) return { kind: 'create', id, ...log, createdAtMs }
  return { kind: 'enter', firstId: id, ...log, createdAtMs, replication: readReplication(reader) }
}
