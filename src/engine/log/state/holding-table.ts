// SPDX-License-Identifier: Apache-2.0
// The partial replicas of a log, which cache recent records and read older ones from a full replica. An unlisted replica is full.
// The table is replicated in the log itself, so every leader knows which replicas it may promote to voters.
//
//   row     := 'o' node u32 -> holding u8 | since entry u64 | from position u64
//   command := node u32 | holding u8 | since entry u64

import { readUint64, writeUint64 } from '#base/binary/bytes'
import type { KvPair, KvRange } from '#base/port/kv'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId, Position } from '#contract/client/engine-client'
import { corruptLog, keysOfKind, nodeKey, nodeOfKey } from '../store/key-layout.ts'
import { type ControlRecord, corruptEntry, encodeControl, readSafeInteger, requireLength } from './control-record.ts'
import type { CommandContext, ReplicatedTable, TableHost } from './replicated-table.ts'

const HOLD = 7
const HOLD_BYTES = 13
const HOLDING_BYTES = 17

/**
 * Which records a replica has. 'whole': all. 'newest': recent ones, in memory. 'filling': it stores new records and backfills older
 * ones.
 */
export type Holding = 'whole' | 'newest' | 'filling'
/** The index is the stored code, so the order must not change. */
const HOLDINGS: readonly Holding[] = ['whole', 'newest', 'filling']

export interface PartialReplica {
  readonly node: NodeId
  readonly holding: Exclude<Holding, 'whole'>
  /** The index of the entry that set this state. */
  readonly since: number
  /** The end of the log at that entry. A backfilling replica stores all records from here on. */
  readonly from: Position
}

export interface HoldingChange {
  readonly node: NodeId
  readonly holding: Holding
  /** For a change to 'whole', the entry that started the backfill, so that a stale completion is ignored. Otherwise 0. */
  readonly since: number
}

export function encodeHold({ node, holding, since }: HoldingChange): Buffer {
  const item = Buffer.allocUnsafe(HOLD_BYTES)
  item.writeUInt32BE(node)
  item[4] = HOLDINGS.indexOf(holding)
  writeUint64(item, since, 5)
  return encodeControl(HOLD, item)
}

export class HoldingTable implements ReplicatedTable<PartialReplica, HoldingChange> {
  static readonly keyKind = 'o'
  static readonly commandKinds = [HOLD]
  static readonly restore = 'never'
  readonly range: KvRange
  readonly #self: NodeId | undefined
  readonly #partial = new Map<NodeId, PartialReplica>()
  #own: PartialReplica | undefined

  constructor(log: LogId, { node }: Pick<TableHost, 'node'>) {
    this.range = keysOfKind(log, HoldingTable.keyKind)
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
    const holding = HOLDINGS[value[0] ?? 0]
    if (value.length !== HOLDING_BYTES || holding === undefined || holding === 'whole')
      throw corruptLog(`the replica state of node ${node} is malformed`)
    return { node, holding, since: readUint64(value, 1), from: readUint64(value, 9) }
  }

  load(replicas: readonly PartialReplica[]): void {
    this.#partial.clear()
    for (const replica of replicas) this.#partial.set(replica.node, replica)
    this.#findOwn()
  }

  decodeCommand({ items }: ControlRecord): HoldingChange {
    requireLength(items, HOLD_BYTES)
    const holding = HOLDINGS[items.readUInt8(4)]
    if (holding === undefined) throw corruptEntry(`control record has unknown replica state ${items[4]}`)
    return { node: items.readUInt32BE(0), holding, since: readSafeInteger(items, 5) }
  }

  /** Replies whether the table changed. */
  applyCommand(change: HoldingChange, context: CommandContext): readonly [boolean] {
    context.endsChunk = true
    if (context.isReplay || !this.change(change, context.index, context.end)) return [false]
    const partial = this.get(change.node)
    context.operations.push({ key: nodeKey(this.range, change.node), value: partial && encodeHolding(partial) })
    return [true]
  }

  /** Applies the change in entry `index`, where the log ends at `end`. Returns false for a stale or redundant change. */
  change({ node, holding, since }: HoldingChange, index: number, end: Position): boolean {
    const known = this.#partial.get(node)
    if (holding === 'whole') {
      if (known?.holding !== 'filling' || known.since !== since) return false
      this.#partial.delete(node)
    } else {
      if (known?.holding === holding) return false
      this.#partial.set(node, { node, holding, since: index, from: end })
    }
    this.#findOwn()
    return true
  }

  #findOwn(): void {
    this.#own = this.#self === undefined ? undefined : this.#partial.get(this.#self)
  }
}

function encodeHolding({ holding, since, from }: PartialReplica): Buffer {
  const bytes = Buffer.allocUnsafe(HOLDING_BYTES)
  bytes[0] = HOLDINGS.indexOf(holding)
  writeUint64(bytes, since, 1)
  writeUint64(bytes, from, 9)
  return bytes
}
