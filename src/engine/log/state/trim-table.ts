// SPDX-License-Identifier: Apache-2.0
// The trim position, before which the log's records are deleted on all replicas. It can be anywhere, even inside a packed record, whereas
// a replica's start is a chunk boundary. Readers are cut off immediately; retention later removes the chunks that end before it.
//
//   row     := 'b' -> position u64
//   command := position u64
import { uint64Bytes } from '#base/binary/bytes'
import type { KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { decodeUint64, keysOfKind } from '../store/key-layout.ts'
import { type ControlRecord, decodePositionCommand, encodePositionCommand } from './control-record.ts'
import type { CommandContext, ReplicatedTable } from './replicated-table.ts'

const TRIM = 8

export const encodeTrim = (position: Position): Buffer => encodePositionCommand(TRIM, position)

export class TrimTable implements ReplicatedTable<Position, Position> {
  static readonly keyKind = 'b'
  static readonly commandKinds = [TRIM]
  static readonly restore = 'always'
  readonly range: KvRange
  /** Never decreases. Can exceed the end of a replica that is replaying entries after a snapshot. */
  position: Position = 0

  constructor(log: LogId) {
    this.range = keysOfKind(log, TrimTable.keyKind)
  }

  decodeRow({ value }: KvPair): Position {
    return decodeUint64(value)
  }

  load([position = 0]: readonly Position[]): void {
    this.position = position
  }

  decodeCommand(record: ControlRecord): Position {
    return decodePositionCommand(record)
  }

  applyCommand(position: Position, { operations }: CommandContext): void {
    if (position <= this.position) return
    this.position = position
    operations.push({ key: this.range.gte, value: uint64Bytes(position) })
  }
}
