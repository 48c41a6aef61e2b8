// SPDX-License-Identifier: Apache-2.0
// The kept prefix of a stripe: the range that the default limits have passed, and that has only records of long-lived topics and unread
// records left (maintenance/prefix-thinning.ts). None of them is in the Raft log. The rows only save work: without them, the prefix is
// rebuilt.
//
//   prefix   := end u64 | bytes u64 | [unread bytes u64]
//   progress := basis u64 | (age u64 | position u64)*
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { FilterSet } from '../read/filter-set.ts'
import { type Chunk, corruptLog, type StoredState } from './key-layout.ts'
import type { StoredLog } from './stored-log.ts'

/** The ages of the topics in a tenant's stripes. Immutable. A topic is long-lived if its age is above the default. */
export interface TopicAges {
  readonly defaultMs: number
  readonly hasLongLived: boolean
  /** Every age at which a local record may be due, the longest first. */
  readonly allMs: readonly number[]
  /** Equal for equal settings, also after a restart. */
  readonly basis: string
  ageMs(topic: string): number
  /** Whether the default limits spare every matching topic, at least while a durable reader needs it. */
  areSpared(filters: FilterSet): boolean
}

/** For each age, the position before which the records of that age are removed. Valid for the settings that hash to `basis`. */
export interface ExpiryProgress {
  readonly basis: number
  readonly expiredTo: Map<number, Position>
}

/** What prevents retention from following the ages: records go early, or cannot be relocated. */
export type PrefixProblem = 'size' | 'disk' | 'unreadable'

export class KeptPrefix {
  /** Set by the retention plan, for stripes only. */
  ages: TopicAges | undefined
  /** The prefix's own size limit has passed the records before this position. */
  limitedTo: Position = 0
  /** The default limits have stopped at an owed record after the prefix, in any kind of log. */
  isFollowedByUnread = false
  onProblem: (problem: PrefixProblem, topic: string) => void = () => {}
  readonly #log: StoredLog
  readonly #start: () => Position
  #end: Position = 0
  #bytes = 0
  #unreadBytes = 0
  /** The sweep in progress, and the unread bytes before its position. */
  #sweep = { next: 0 as Position, bytes: 0 }
  #progress: ExpiryProgress | undefined

  constructor(log: StoredLog, start: () => Position) {
    this.#log = log
    this.#start = start
  }

  get isEmpty(): boolean {
    return this.#end <= this.#start()
  }

  /** The start of the log if the prefix is empty. */
  get end(): Position {
    return Math.max(this.#end, this.#start())
  }

  get bytes(): number {
    return this.isEmpty ? 0 : this.#bytes
  }

  /** The part of `bytes` that stays only for its readers. Exact after a sweep, and too high in between. */
  get unreadBytes(): number {
    return Math.min(this.#unreadBytes, this.bytes)
  }

  get sweptTo(): Position {
    return this.#sweep.next
  }

  /** Undefined while the default limits may simply cut off the start of the log. */
  get activeAges(): TopicAges | undefined {
    return this.ages?.hasLongLived || !this.isEmpty ? this.ages : undefined
  }

  isLongLived(topic: string): boolean {
    const ages = this.activeAges
    return ages !== undefined && ages.ageMs(topic) > ages.defaultMs
  }

  /** Rejects with dataDamaged. */
  async load({ start, missedBefore, storedBytes }: StoredState): Promise<void> {
    const { keys } = this.#log
    // Thinning raises `missedBefore`, so most logs need no read.
    const [prefix, progress] = missedBefore > start ? await this.#log.values([keys.keptPrefix, keys.prefixProgress]) : []
    const [end = 0, bytes = 0, unreadBytes = 0] = decodeIntegers(prefix)
    const [basis, ...pairs] = decodeIntegers(progress)
    const expiredTo = new Map<number, Position>()
    for (let at = 1; at < pairs.length; at += 2) expiredTo.set(pairs[at - 1] as number, pairs[at] as Position)
    this.#end = end
    // Release 0.2.0 removes records without updating the row.
    this.#bytes = Math.min(bytes, storedBytes)
    this.#resetUnread(unreadBytes)
    this.#progress = basis === undefined ? undefined : { basis, expiredTo }
  }

  /** Takes in the next chunk, of which `bytes` are left. Like the methods below, adds operations to the write that changes the chunks. */
  extend({ end }: Chunk, bytes: number, operations: KvOperation[]): void {
    if (this.isEmpty) this.#resetUnread(0)
    this.#bytes = this.bytes + bytes
    this.#end = end
    this.#save(operations)
  }

  /** Accounts for bytes that are removed from any chunk of the log. */
  shrink({ base }: Chunk, bytes: number, operations: KvOperation[]): void {
    if (base >= this.#end) return
    this.#bytes = Math.max(0, this.#bytes - bytes)
    this.#save(operations)
  }

  /** Accounts for records of a chunk that begin to stay only for their readers. */
  addUnread({ base }: Chunk, bytes: number, operations: KvOperation[]): void {
    this.#unreadBytes += bytes
    if (base < this.#sweep.next) this.#sweep.bytes += bytes
    this.#save(operations)
  }

  /** The sweep has left this many unread bytes in a chunk. */
  passChunk({ end }: Chunk, bytes: number): void {
    this.#sweep = { next: end, bytes: this.#sweep.bytes + bytes }
  }

  endSweep(operations: KvOperation[]): void {
    const hasChanged = this.#sweep.bytes !== this.#unreadBytes
    this.#unreadBytes = this.#sweep.bytes
    this.#sweep = { next: 0, bytes: 0 }
    if (hasChanged) this.#save(operations)
  }

  clear(): readonly KvOperation[] {
    this.#end = this.#bytes = 0
    this.#resetUnread(0)
    this.#progress = undefined
    return [this.#log.keys.keptPrefix, this.#log.keys.prefixProgress].map((key) => ({ key, value: undefined }))
  }

  /** Starts over if the basis has changed. */
  progressFor(basis: number): ExpiryProgress {
    if (this.#progress?.basis !== basis) this.#progress = { basis, expiredTo: new Map() }
    return this.#progress
  }

  rowOf({ basis, expiredTo }: ExpiryProgress): KvOperation {
    return { key: this.#log.keys.prefixProgress, value: encodeIntegers([basis, ...[...expiredTo].flat()]) }
  }

  #resetUnread(bytes: number): void {
    this.#unreadBytes = bytes
    this.#sweep = { next: 0, bytes: 0 }
    this.limitedTo = 0
  }

  #save(operations: KvOperation[]): void {
    const unread = this.#unreadBytes > 0 ? [this.#unreadBytes] : []
    operations.push({ key: this.#log.keys.keptPrefix, value: encodeIntegers([this.#end, this.#bytes, ...unread]) })
  }
}

export const prefixEndOf = (row: Buffer): Position => decodeIntegers(row)[0] ?? 0

const encodeIntegers = (integers: readonly number[]): Buffer => Buffer.concat(integers.map((integer) => uint64Bytes(integer)))

function decodeIntegers(row: Buffer | undefined): readonly number[] {
  if (row === undefined) return []
  if (row.length % 8 !== 0) throw corruptLog(`a row of the kept prefix has ${row.length} bytes`)
  return Array.from({ length: row.length / 8 }, (_, at) => readUint64(row, 8 * at))
}
