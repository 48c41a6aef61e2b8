// SPDX-License-Identifier: Apache-2.0
// The sequences that each publisher has used and not yet released, for exactly-once publishing (MQTT QoS 2). A sequence at or beyond the
// log's committed end belongs to a proposal in flight: only the leader has it, and withdraws it if the proposal fails.
//
// A split's child inherits its parent's sequences. A sequence that several logs hold is released only by a release that covers them all,
// the oldest log last, so that a crash in between leaves it where every node finds it.
//
// Entries that are replayed after a snapshot change nothing. Applying them again would not be idempotent: a batch would add its
// sequence, and the release would be ignored because the table already has the publisher's later epoch.
//
//   row     := 's' publisher u64 sequence u32 -> position u64                 2^53 - 1 if inherited
//            | 's' publisher u64 -> epoch u64
//   command := (publisher u64 | sequence u32)*                  release, or retire
//            | (publisher u64 | sequence u32 | epoch u64)*      release with epochs
//            | publisher u64 *                                  forget
//            | 0 u8 (publisher u64 | sequence u32 | epoch u64 | through u32)*      release across a split
//            | 1 u8 (publisher u64 | sequence u32 | epoch u64)*                    inherit; a sequence, or an epoch other than 0
import { readUint64, uint64Bytes, writeUint64 } from '#base/binary/bytes'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { PACKET_ID_MAX, RETIRED_SEQUENCE } from '#contract/record/session'
import { corruptLog, decodeUint64, keysOfKind, PREFIX_BYTES } from '../store/key-layout.ts'
import { type ControlRecord, corruptEntry, encodeControl, readSafeInteger, requireLength } from './control-record.ts'
import type { CommandContext, ReplicatedTable, TableHost, WrittenEntry } from './replicated-table.ts'
import type { SplitTable } from './split-table.ts'
import { type PublisherSequence, StoredSequences, sequenceKey } from './stored-sequences.ts'

const RELEASE = 1
const FORGET = 2
const RELEASE_WITH_EPOCHS = 6
const SPLIT = 16
const SPLIT_RELEASE = 0
const SPLIT_INHERIT = 1
const RETIRE = 19

/** The position of a sequence whose record is in an ancestor. */
const INHERITED: Position = -1
const INHERITED_ON_DISK = Number.MAX_SAFE_INTEGER

export interface Release extends PublisherSequence {
  /** The epoch of the releasing connection; 0 when sessions cannot move between nodes. */
  readonly epoch: number
  /** Set if the caller releases the sequence in all related stripes up to this index. */
  readonly through?: number | undefined
}

/** Whether the sequence was known. 'shared': nothing was released, because stripes that the release does not cover hold it too. */
export type ReleaseOutcome = boolean | 'shared'

type Row = (PublisherSequence & { readonly position: Position }) | { readonly publisher: number; readonly epoch: number }
type Command =
  | { readonly kind: 'release'; readonly releases: readonly Release[] }
  | { readonly kind: 'inherit'; readonly rows: readonly Release[] }
  | { readonly kind: 'retire'; readonly packetIds: readonly PublisherSequence[] }
  | { readonly kind: 'forget'; readonly publishers: readonly number[] }

const ITEM_BYTES = { plain: 12, withEpoch: 20, withThrough: 24 } as const
/** Uids share their low remainders, so they are spread over pages through a prime. */
const PAGE_PRIME = 1_000_003

function encodeItems(releases: readonly Release[], itemBytes: number): Buffer {
  const items = Buffer.allocUnsafe(releases.length * itemBytes)
  let at = 0
  for (const { publisher, sequence, epoch, through = 0 } of releases) {
    writeUint64(items, publisher, at)
    items.writeUInt32BE(sequence, at + 8)
    if (itemBytes >= ITEM_BYTES.withEpoch) writeUint64(items, epoch, at + 12)
    if (itemBytes >= ITEM_BYTES.withThrough) items.writeUInt32BE(through, at + 20)
    at += itemBytes
  }
  return items
}

function decodeItems(items: Buffer, count: number, itemBytes: number): readonly Release[] {
  requireLength(items, count * itemBytes)
  const releases: Release[] = []
  for (let at = 0; at < items.length; at += itemBytes) {
    const epoch = itemBytes >= ITEM_BYTES.withEpoch ? readSafeInteger(items, at + 12) : 0
    const release = { publisher: readSafeInteger(items, at), sequence: items.readUInt32BE(at + 8), epoch }
    releases.push(itemBytes >= ITEM_BYTES.withThrough ? { ...release, through: items.readUInt32BE(at + 20) } : release)
  }
  return releases
}

export function encodeRelease(releases: readonly Release[]): Buffer {
  const count = releases.length
  if (releases.some(({ through }) => through !== undefined))
    return encodeControl(SPLIT, Buffer.concat([Buffer.of(SPLIT_RELEASE), encodeItems(releases, ITEM_BYTES.withThrough)]), count)
  const hasEpochs = releases.some(({ epoch }) => epoch !== 0)
  return encodeControl(
    hasEpochs ? RELEASE_WITH_EPOCHS : RELEASE,
    encodeItems(releases, ITEM_BYTES[hasEpochs ? 'withEpoch' : 'plain']),
    count,
  )
}

export const encodeRetire = (packetIds: readonly Release[]): Buffer =>
  encodeControl(RETIRE, encodeItems(packetIds, ITEM_BYTES.plain), packetIds.length)

export const encodeForget = (publishers: readonly number[]): Buffer =>
  encodeControl(FORGET, Buffer.concat(publishers.map(uint64Bytes)), publishers.length)

export class SequenceTable implements ReplicatedTable<Row, Command> {
  static readonly keyKind = 's'
  static readonly commandKinds = [RELEASE, FORGET, RELEASE_WITH_EPOCHS, SPLIT, RETIRE]
  static readonly restore = 'withRecords'
  readonly range: KvRange
  /** The split table of this table's log. */
  splits: Pick<SplitTable, 'isInheritedBeyond' | 'activatedAtMs'> | undefined
  readonly #isStored: boolean
  readonly #stored = new StoredSequences()
  /** Applied releases that no store write has covered yet, in entry order. */
  readonly #unwrittenReleases: { readonly index: number; readonly released: readonly PublisherSequence[] }[] = []
  readonly #cursor = new RecordCursor()
  readonly #publishers = new Map<number, Map<number, Position>>()
  /** The newest known connection epoch of each publisher that can move between nodes. */
  readonly #epochs = new Map<number, number>()
  #size = 0
  /** The end of the last replayed batch. */
  #replayedTo: Position = 0

  constructor(log: LogId, { isStored }: Pick<TableHost, 'isStored'>) {
    this.range = keysOfKind(log, SequenceTable.keyKind)
    this.#isStored = isStored
  }

  get size(): number {
    return this.#size
  }

  /** An upper bound. */
  get publisherCount(): number {
    return this.#publishers.size + this.#epochs.size
  }

  /** Position of the record that carries the sequence; negative if it is inherited, and undefined when it is unknown. */
  position(publisher: number, sequence: number): Position | undefined {
    return this.#publishers.get(publisher)?.get(sequence)
  }

  knows(publisher: number): boolean {
    return this.#publishers.has(publisher) || this.#epochs.has(publisher)
  }

  /** Whether the publisher has a newer connection, on which it has resent whatever was unacknowledged. */
  isStaleEpoch(publisher: number, epoch: number): boolean {
    return epoch !== 0 && epoch < (this.#epochs.get(publisher) ?? 0)
  }

  set(publisher: number, sequence: number, position: Position): void {
    let sequences = this.#publishers.get(publisher)
    if (sequences === undefined) {
      sequences = new Map()
      this.#publishers.set(publisher, sequences)
    }
    const before = sequences.size
    sequences.set(sequence, position)
    this.#size += sequences.size - before
  }

  /** Withdraws a sequence in flight, unless it has been given another position meanwhile. */
  withdraw(publisher: number, sequence: number, position: Position): void {
    if (this.position(publisher, sequence) === position) this.#remove(publisher, sequence)
  }

  /** Withdraws all sequences in flight. */
  withdrawAll(committedEnd: Position): void {
    for (const [publisher, sequences] of this.#publishers)
      for (const [sequence, position] of sequences) if (position >= committedEnd) this.#remove(publisher, sequence)
  }

  /** Committed sequences of a publisher, in the order of their records. */
  committed(publisher: number, committedEnd: Position): number[] {
    const sequences = this.#publishers.get(publisher)
    if (sequences === undefined) return []
    return [...sequences]
      .filter(([, position]) => position < committedEnd)
      .sort((a, b) => a[1] - b[1])
      .map(([sequence]) => sequence)
  }

  /** The command that gives a child one of `pages` shares of the epochs, and of the sequences before position `before`. */
  encodeInheritance(before: Position, page: number, pages: number): Buffer {
    const rows: Release[] = []
    const isOnPage = (publisher: number): boolean => (publisher % PAGE_PRIME) % pages === page
    for (const [publisher, epoch] of this.#epochs) if (isOnPage(publisher)) rows.push({ publisher, sequence: 0, epoch })
    for (const [publisher, sequences] of this.#publishers) {
      if (!isOnPage(publisher)) continue
      for (const [sequence, position] of sequences) if (position < before) rows.push({ publisher, sequence, epoch: 0 })
    }
    return encodeControl(SPLIT, Buffer.concat([Buffer.of(SPLIT_INHERIT), encodeItems(rows, ITEM_BYTES.withEpoch)]), rows.length)
  }

  /** Throws dataDamaged unless the record came from `encodeInheritance`. */
  requireInheritance(record: ControlRecord): void {
    if (record.kind !== SPLIT || this.decodeCommand(record).kind !== 'inherit') throw corruptEntry('expected inherited sequences')
  }

  decodeRow({ key, value }: KvPair): Row {
    const isEpoch = key.length === PREFIX_BYTES + 8
    if (!isEpoch && key.length !== PREFIX_BYTES + 12) throw corruptLog(`a sequence key has ${key.length} bytes`)
    const publisher = readUint64(key, PREFIX_BYTES)
    if (isEpoch) return { publisher, epoch: decodeUint64(value) }
    const position = decodeUint64(value)
    return { publisher, sequence: key.readUInt32BE(PREFIX_BYTES + 8), position: position === INHERITED_ON_DISK ? INHERITED : position }
  }

  load(rows: readonly Row[]): void {
    this.#publishers.clear()
    this.#epochs.clear()
    this.#size = 0
    this.#replayedTo = 0
    for (const row of rows) {
      if ('epoch' in row) this.#epochs.set(row.publisher, row.epoch)
      else this.set(row.publisher, row.sequence, row.position)
    }
    if (this.#isStored) this.#stored.restore(rows.filter((row) => 'sequence' in row))
  }

  decodeCommand({ kind, count, items }: ControlRecord): Command {
    if (kind === FORGET) {
      requireLength(items, count * 8)
      return { kind: 'forget', publishers: Array.from({ length: count }, (_, at) => readSafeInteger(items, at * 8)) }
    }
    if (kind === RETIRE) return { kind: 'retire', packetIds: decodeItems(items, count, ITEM_BYTES.plain) }
    if (kind !== SPLIT)
      return { kind: 'release', releases: decodeItems(items, count, ITEM_BYTES[kind === RELEASE ? 'plain' : 'withEpoch']) }
    if (items[0] === SPLIT_RELEASE) return { kind: 'release', releases: decodeItems(items.subarray(1), count, ITEM_BYTES.withThrough) }
    if (items[0] === SPLIT_INHERIT) return { kind: 'inherit', rows: decodeItems(items.subarray(1), count, ITEM_BYTES.withEpoch) }
    throw corruptEntry(`unknown sequence command ${items[0]}`)
  }

  /** The reply to a release says whether each sequence was known. */
  applyCommand(command: Command, context: CommandContext): readonly ReleaseOutcome[] | undefined {
    if (context.isReplay) return command.kind === 'release' ? command.releases.map((release) => this.#replay(release, context)) : undefined
    const released: PublisherSequence[] = []
    let reply: readonly ReleaseOutcome[] | undefined
    if (command.kind === 'release') {
      reply = command.releases.map((release) => this.#release(release, context, released))
      context.digest = Buffer.from(reply.map((outcome) => (outcome === 'shared' ? 2 : Number(outcome))))
    } else if (command.kind === 'inherit') this.#inherit(command.rows, context)
    else if (command.kind === 'retire') for (const packetId of command.packetIds) this.#retire(packetId, context, released)
    else for (const publisher of command.publishers) this.#forget(publisher, context, released)
    if (this.#isStored) this.#unwrittenReleases.push({ index: context.index, released })
    context.deferredOperations = released.length
    return reply
  }

  applyBatch(batch: RecordBatch, _number: unknown, isReplay: boolean): readonly KvOperation[] | undefined {
    if (isReplay) this.#replayedTo = batch.basePosition + batch.recordCount
    if (isReplay || !batch.hasSequences) return undefined
    const operations: KvOperation[] = []
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next()) {
      const { publisher, sequence, position, epoch } = cursor
      if (sequence >= 0) this.set(publisher, sequence, position)
      if (epoch !== 0) this.#raiseEpoch(publisher, epoch, operations)
    }
    return operations
  }

  /** Writes the net change of `entries`. The in-memory table cannot be used, because it includes later entries and proposals. */
  write(entries: readonly WrittenEntry[], operations: KvOperation[]): void {
    const cursor = this.#cursor
    let written = 0
    for (const { index, batch } of entries) {
      const next = this.#unwrittenReleases.at(written)
      if (next?.index === index) {
        for (const { publisher, sequence } of next.released) this.#stored.release(publisher, sequence)
        written++
      } else if (batch?.hasSequences && batch.basePosition >= this.#replayedTo) {
        cursor.reset(batch)
        while (cursor.next()) if (cursor.sequence >= 0) this.#stored.set(cursor.publisher, cursor.sequence, cursor.position)
      }
    }
    if (written > 0) this.#unwrittenReleases.splice(0, written)
    this.#stored.takeChanges(this.range, operations)
  }

  #inherit(rows: readonly Release[], { operations }: CommandContext): void {
    if (this.splits?.activatedAtMs !== undefined) return
    for (const { publisher, sequence, epoch } of rows) {
      if (epoch !== 0) this.#raiseEpoch(publisher, epoch, operations)
      else this.#insert(publisher, sequence, INHERITED, operations)
    }
  }

  #retire({ publisher, sequence }: PublisherSequence, { end, operations }: CommandContext, released: PublisherSequence[]): void {
    const position = this.position(publisher, sequence)
    if (position === undefined || position >= end || sequence > PACKET_ID_MAX) return
    released.push({ publisher, sequence })
    this.#remove(publisher, sequence)
    this.#insert(publisher, RETIRED_SEQUENCE + sequence, position, operations)
  }

  /** Adds a sequence that no record of this log carries. */
  #insert(publisher: number, sequence: number, position: Position, operations: KvOperation[]): void {
    this.set(publisher, sequence, position)
    if (!this.#isStored) return
    this.#stored.add(publisher, sequence)
    const value = uint64Bytes(position === INHERITED ? INHERITED_ON_DISK : position)
    operations.push({ key: sequenceKey(this.range, publisher, sequence), value })
  }

  #release(release: Release, context: CommandContext, released: PublisherSequence[]): ReleaseOutcome {
    const { publisher, sequence, epoch, through = 0 } = release
    const { end, operations } = context
    // The client may have reused the sequence on its newer connection.
    if (this.isStaleEpoch(publisher, epoch)) return false
    this.#raiseEpoch(publisher, epoch, operations)
    const position = this.position(publisher, sequence)
    // A sequence in flight stays, because the release was ordered before it.
    if (position === undefined || position >= end) return false
    if ((position === INHERITED && through === 0) || this.splits?.isInheritedBeyond(position, through) === true) return 'shared'
    released.push(release)
    this.#remove(publisher, sequence)
    return true
  }

  /** The outcome for a release's proposer. A sequence that has outlived the release is one that it did not cover. */
  #replay({ publisher, sequence, epoch }: Release, { end }: CommandContext): ReleaseOutcome {
    if (this.isStaleEpoch(publisher, epoch)) return false
    return (this.position(publisher, sequence) ?? end) < end ? 'shared' : true
  }

  #forget(publisher: number, { end, operations }: CommandContext, released: PublisherSequence[]): void {
    for (const sequence of this.committed(publisher, end)) {
      released.push({ publisher, sequence })
      this.#remove(publisher, sequence)
    }
    if (this.#epochs.delete(publisher)) operations.push({ key: this.#epochKey(publisher), value: undefined })
  }

  #raiseEpoch(publisher: number, epoch: number, operations: KvOperation[]): void {
    if (epoch <= (this.#epochs.get(publisher) ?? 0)) return
    this.#epochs.set(publisher, epoch)
    if (this.#isStored) operations.push({ key: this.#epochKey(publisher), value: uint64Bytes(epoch) })
  }

  #epochKey(publisher: number): Buffer {
    return sequenceKey(this.range, publisher, 0).subarray(0, PREFIX_BYTES + 8)
  }

  #remove(publisher: number, sequence: number): void {
    const sequences = this.#publishers.get(publisher)
    if (sequences === undefined || !sequences.delete(sequence)) return
    this.#size--
    if (sequences.size === 0) this.#publishers.delete(publisher)
  }
}
