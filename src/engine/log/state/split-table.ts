// SPDX-License-Identifier: Apache-2.0
// A stripe's part in splits. As a parent it has one seal per child, after which it stores no record of the child's topics. As a child it
// is activated once it has inherited the parent's fences and sequences.
//
//   row     := 'y' child index u32 -> modulus u64 | position u64 | append time u64 | Raft index u64      seal
//            | 'y' -> append time u64                                                                    activation
//   command := child index u64 | modulus u64 | append time u64                                           seal
//            | append time u64                                                                           activation
import { uint64Bytes } from '#base/binary/bytes'
import type { KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { corruptLog, decodeUint64, keysOfKind, PREFIX_BYTES } from '../store/key-layout.ts'
import { type ControlRecord, corruptEntry, encodeControl, readSafeInteger, requireLength } from './control-record.ts'
import type { CommandContext, ReplicatedTable } from './replicated-table.ts'

const SPLIT = 15

/** The topics whose hash leaves the remainder `child`, which is also the index of their stripe. */
export interface ChildRoute {
  readonly child: number
  readonly modulus: number
}

interface SealCommand extends ChildRoute {
  /** No earlier record of the log has a later append time. */
  readonly timeMs: number
}

export interface Seal extends SealCommand {
  /** The end of the log at the seal. */
  readonly position: Position
}

interface Activation {
  readonly timeMs: number
}

const encodeNumbers = (numbers: readonly number[]): Buffer => Buffer.concat(numbers.map(uint64Bytes))

export const encodeSeal = ({ child, modulus, timeMs }: SealCommand): Buffer => encodeControl(SPLIT, encodeNumbers([child, modulus, timeMs]))

export const encodeActivation = (timeMs: number): Buffer => encodeControl(SPLIT, uint64Bytes(timeMs))

export class SplitTable implements ReplicatedTable<Seal | Activation, SealCommand | Activation> {
  static readonly keyKind = 'y'
  static readonly commandKinds = [SPLIT]
  /** Seals guard against writers with old routes and qualify sequences. A restore from archives has neither. */
  static readonly restore = 'withRecords'
  readonly range: KvRange
  seals: readonly Seal[] = []
  /** The earliest append time of an activated child's records. */
  activatedAtMs: number | undefined

  constructor(log: LogId) {
    this.range = keysOfKind(log, SplitTable.keyKind)
  }

  sealOf(child: number): Seal | undefined {
    return this.seals.find((seal) => seal.child === child)
  }

  /** Whether a child with an index above `through` inherits the sequence at `position`. */
  isInheritedBeyond(position: Position, through: number): boolean {
    for (const seal of this.seals) if (position < seal.position && seal.child > through) return true
    return false
  }

  decodeRow({ key, value }: KvPair): Seal | Activation {
    if (key.length === PREFIX_BYTES) return { timeMs: decodeUint64(value) }
    if (key.length !== PREFIX_BYTES + 4 || value.length !== 32) throw corruptLog(`a seal has ${key.length} and ${value.length} bytes`)
    const field = (at: number): number => decodeUint64(value.subarray(8 * at, 8 * at + 8))
    return { child: key.readUInt32BE(PREFIX_BYTES), modulus: field(0), position: field(1), timeMs: field(2) }
  }

  load(rows: readonly (Seal | Activation)[]): void {
    this.seals = rows.filter((row) => 'child' in row)
    this.activatedAtMs = rows.find((row) => !('child' in row))?.timeMs
  }

  decodeCommand({ items }: ControlRecord): SealCommand | Activation {
    if (items.length === 8) return { timeMs: readSafeInteger(items, 0) }
    requireLength(items, 24)
    const seal = { child: readSafeInteger(items, 0), modulus: readSafeInteger(items, 8), timeMs: readSafeInteger(items, 16) }
    if (seal.child >= seal.modulus || seal.modulus >= 2 ** 32) throw corruptEntry('a seal names an impossible route')
    return seal
  }

  applyCommand(command: SealCommand | Activation, context: CommandContext): void {
    if ('child' in command) this.#seal(command, context)
    else if (this.activatedAtMs === undefined) {
      this.activatedAtMs = command.timeMs
      context.operations.push({ key: this.range.gte, value: uint64Bytes(command.timeMs) })
    }
  }

  #seal(command: SealCommand, { end, index, operations }: CommandContext): void {
    if (this.sealOf(command.child) !== undefined) return
    this.seals = [...this.seals, { ...command, position: end }]
    const key = Buffer.concat([this.range.gte], PREFIX_BYTES + 4)
    key.writeUInt32BE(command.child, PREFIX_BYTES)
    operations.push({ key, value: encodeNumbers([command.modulus, end, command.timeMs, index]) })
  }
}
