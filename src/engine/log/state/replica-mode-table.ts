// SPDX-License-Identifier: Apache-2.0
// The partial replicas of a log, which cache recent records and read older ones from a full replica. An unlisted replica is full.
// The table is replicated in the log itself, so every leader knows which replicas it may promote to voters.
//
//   row     := 'o' node u32 -> mode u8 | since entry u64 | from position u64
//   command := node u32 | mode u8 | since entry u64

import { readUint64, writeUint64 } from '#base/binary/bytes'
import type { KvPair, KvRange } from '#base/port/kv'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId, Position } from '#contract/client/engine-client'
import type { ReplicaMode } from '#raft'
import { corruptLog, keysOfKind, nodeKey, nodeOfKey } from '../store/key-layout.ts'
import { type ControlRecord, corruptEntry, encodeControl, readSafeInteger, requireLength } from './control-record.ts'
import type { CommandContext, ReplicatedTable, TableHost } from './replicated-table.ts'

const SET_MODE = 7
const SET_MODE_BYTES = 13
const ROW_BYTES = 17

/** The index is the stored code, so the order must not change. */
const MODES: readonly ReplicaMode[] = ['full', 'partial', 'backfilling']

export interface PartialReplica {
  readonly node: NodeId
  readonly mode: Exclude<ReplicaMode, 'full'>
  /** The index of the entry that set this state. */
  readonly since: number
  /** The end of the log at that entry. A backfilling replica stores all records from here on. */
  readonly from: Position
}

export interface ReplicaModeChange {
  readonly node: NodeId
  readonly mode: ReplicaMode
  /** For a change to 'full', the entry that started the backfill, so that a stale completion is ignored. Otherwise 0. */
  readonly since: number
}

export function encodeModeChange({ node, mode, since }: ReplicaModeChange): Buffer {
  const item = Buffer.allocUnsafe(SET_MODE_BYTES)
  item.writeUInt32BE(node)
  item[4] = MODES.indexOf(mode)
  writeUint64(item, since, 5)
  return encodeControl(SET_MODE, item)
}

export class ReplicaModeTable implements ReplicatedTable<PartialReplica, ReplicaModeChange> {
  static readonly keyKind = 'o'
  static readonly commandKinds = [SET_MODE]
  static readonly restore = 'never'
  readonly range: KvRange
  readonly #self: NodeId | undefined
  readonly #partial = new Map<NodeId, PartialReplica>()
  #own: PartialReplica | undefined

  constructor(log: LogId, { node }: Pick<TableHost, 'node'>) {
    this.range = keysOfKind(log, ReplicaModeTable.keyKind)
    this.#self = node
  }

  /** Undefined for a full replica. */
  get(node: NodeId): PartialReplica | undefined {
    return this.#partial.get(node)
  }

  /** This node's replica, if it is partial. */
  get own(): PartialReplica | undefined {
    return this.#own
  }

  get isEmpty(): boolean {
    return this.#partial.size === 0
  }

  /** By ascending node. */
  all(): readonly PartialReplica[] {
    return [...this.#partial.values()].sort((a, b) => a.node - b.node)
  }

  decodeRow({ key, value }: KvPair): PartialReplica {
    const node = nodeOfKey(key)
    const mode = MODES[value[0] ?? 0]
    if (value.length !== ROW_BYTES || mode === undefined || mode === 'full')
      throw corruptLog(`the replica state of node ${node} is malformed`)
    return { node, mode, since: readUint64(value, 1), from: readUint64(value, 9) }
  }

  load(replicas: readonly PartialReplica[]): void {
    this.#partial.clear()
    for (const replica of replicas) this.#partial.set(replica.node, replica)
    this.#findOwn()
  }

  decodeCommand({ items }: ControlRecord): ReplicaModeChange {
    requireLength(items, SET_MODE_BYTES)
    const mode = MODES[items.readUInt8(4)]
    if (mode === undefined) throw corruptEntry(`control record has unknown replica state ${items[4]}`)
    return { node: items.readUInt32BE(0), mode, since: readSafeInteger(items, 5) }
  }

  /** Replies whether the table changed. */
  applyCommand(change: ReplicaModeChange, context: CommandContext): readonly [boolean] {
    context.endsChunk = true
    if (context.isReplay || !this.change(change, context.index, context.end)) return [false]
    const partial = this.get(change.node)
    context.operations.push({ key: nodeKey(this.range, change.node), value: partial && encodeReplicaMode(partial) })
    return [true]
  }

  /** Applies the change in entry `index`, where the log ends at `end`. Returns false for a stale or redundant change. */
  change({ node, mode, since }: ReplicaModeChange, index: number, end: Position): boolean {
    const known = this.#partial.get(node)
    if (mode === 'full') {
      if (known?.mode !== 'backfilling' || known.since !== since) return false
      this.#partial.delete(node)
    } else {
      if (known?.mode === mode) return false
      this.#partial.set(node, { node, mode, since: index, from: end })
    }
    this.#findOwn()
    return true
  }

  #findOwn(): void {
    this.#own = this.#self === undefined ? undefined : this.#partial.get(this.#self)
  }
}

function encodeReplicaMode({ mode, since, from }: PartialReplica): Buffer {
  const bytes = Buffer.allocUnsafe(ROW_BYTES)
  bytes[0] = MODES.indexOf(mode)
  writeUint64(bytes, since, 1)
  writeUint64(bytes, from, 9)
  return bytes
}
