// SPDX-License-Identifier: Apache-2.0
// Maps a message log to the directory of its Raft log.
import type { KvPair } from '#base/port/kv'
import { droppedLogOf, type LogKind } from '#engine'
import { SEGMENT_DIRECTORY, WAL_DIRECTORY } from '../compose/node.ts'
import { directoryOf } from '../wiring/independent-groups.ts'

/** A partition starts in the write-ahead log, unless it has Raft entries that its state may refer to. */
export function directoryOfLog(log: number, { storage, isStripe, isPartition }: LogKind, hasEntries = false): string {
  if (storage !== 'segment' || (isPartition && !hasEntries)) return WAL_DIRECTORY
  return isStripe ? SEGMENT_DIRECTORY : directoryOf(log)
}

/** See `UnpackOptions`. In a shared store, a replica's Raft log is dropped atomically and before its state. */
export function droppedDirectoryOf({ key }: KvPair): string | undefined {
  const log = droppedLogOf(key)
  return log === undefined ? undefined : directoryOf(log)
}
