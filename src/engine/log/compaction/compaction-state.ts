// SPDX-License-Identifier: Apache-2.0
// The compaction progress of one replica. It describes local records, so snapshots omit it and a backfill resets it.
//
//   value := clean to u64 | clean bytes u64 | (first position u64 | end position u64 | time u64)*
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import type { Position } from '#contract/client/engine-client'
import { corruptLog } from '../store/key-layout.ts'

/** A range [first, end) with tombstones or abort markers. The messages that they delete were removed by `sinceMs`. */
export interface Tombstones {
  readonly first: Position
  readonly end: Position
  readonly sinceMs: number
}

export interface CompactionState {
  /** No key occurs twice before this position. */
  readonly cleanTo: Position
  /** The size of the log before `cleanTo`. */
  readonly cleanBytes: number
  /** Ascending, and all before `cleanTo`. */
  readonly tombstones: readonly Tombstones[]
}

export const NEVER_COMPACTED: CompactionState = Object.freeze({ cleanTo: 0, cleanBytes: 0, tombstones: [] })

const HEAD_BYTES = 16
const TOMBSTONES_BYTES = 24

export const encodeCompactionState = ({ cleanTo, cleanBytes, tombstones }: CompactionState): Buffer =>
  Buffer.concat([cleanTo, cleanBytes, ...tombstones.flatMap(({ first, end, sinceMs }) => [first, end, sinceMs])].map(uint64Bytes))

/** Throws dataDamaged. */
export function decodeCompactionState(value: Buffer): CompactionState {
  if (value.length < HEAD_BYTES || (value.length - HEAD_BYTES) % TOMBSTONES_BYTES !== 0)
    throw corruptLog(`the state of its compaction has ${value.length} bytes`)
  const tombstones: Tombstones[] = []
  for (let at = HEAD_BYTES; at < value.length; at += TOMBSTONES_BYTES)
    tombstones.push({ first: readUint64(value, at), end: readUint64(value, at + 8), sinceMs: readUint64(value, at + 16) })
  return { cleanTo: readUint64(value, 0), cleanBytes: readUint64(value, 8), tombstones }
}
