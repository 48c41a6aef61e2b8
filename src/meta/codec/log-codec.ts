// SPDX-License-Identifier: Apache-2.0
// Storage format of an independent log's catalogue entry. The storage type and topic are in the key.
//
//   log         := 1-u8 id-u32 created-at-ms-u64                      on a standalone node
//                | 2-u8 id-u32 created-at-ms-u64 replication          in a cluster
//   replication := replicas-u8 voters learners                        since format 9, the top bit of replicas means one copy
//   voters, learners := count-u8 node-u32*
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogReplication } from '#contract/client/cluster/log-catalogue'
import type { StorageType } from '#contract/client/engine-client'
import { FieldReader } from './field-reader.ts'
import { FieldWriter } from './field-writer.ts'

const STANDALONE = 1
const REPLICATED = 2
const ONE_COPY = 0x80

/** Numbers are part of the format: append only. */
const STORAGE_NUMBER: Readonly<Record<StorageType, number>> = { memory: 1, rocksdb: 2, segment: 3 }
const STORAGES: ReadonlyMap<number, StorageType> = new Map([
  [STORAGE_NUMBER.memory, 'memory'],
  [STORAGE_NUMBER.rocksdb, 'rocksdb'],
  [STORAGE_NUMBER.segment, 'segment'],
])

export interface StoredCatalogueLog {
  readonly id: number
  readonly createdAtMs: number
  readonly replication?: LogReplication
}

export const storageNumber = (storage: StorageType): number => must(STORAGE_NUMBER[storage], 'every storage type has a number')

/** Throws dataVersion. */
export function storageOf(number: number): StorageType {
  const storage = STORAGES.get(number)
  if (storage === undefined)
    throw new PlatformError(
      ERROR_CODES.dataVersion,
      `a log has storage type ${number}, which this version does not know; run a newer program`,
    )
  return storage
}

export function encodeCatalogueLog({ id, createdAtMs, replication }: StoredCatalogueLog): Buffer {
  const writer = new FieldWriter(replication === undefined ? STANDALONE : REPLICATED, 64).uint32(id).uint64(createdAtMs)
  if (replication !== undefined) writeReplication(writer, replication)
  return writer.take()
}

export function decodeCatalogueLog(bytes: Buffer): StoredCatalogueLog {
  const isReplicated = bytes[0] === REPLICATED
  const reader = new FieldReader(bytes, isReplicated ? REPLICATED : STANDALONE, 'a stored log of the catalogue')
  const log = { id: reader.uint32(), createdAtMs: reader.uint64(), ...(isReplicated && { replication: readReplication(reader) }) }
  reader.end()
  return log
}

export function writeReplication(writer: FieldWriter, { replicas, copies, voters, learners }: LogReplication): FieldWriter {
  writer.uint8(copies === 1 ? replicas | ONE_COPY : replicas)
  for (const nodes of [voters, learners]) {
    writer.uint8(nodes.length)
    for (const node of nodes) writer.uint32(node)
  }
  return writer
}

export function readReplication(reader: FieldReader): LogReplication {
  const nodes = (): readonly number[] => Array.from({ length: reader.uint8() }, () => reader.uint32())
  const counts = reader.uint8()
  return { replicas: counts & ~ONE_COPY, ...((counts & ONE_COPY) !== 0 && { copies: 1 }), voters: nodes(), learners: nodes() }
}
