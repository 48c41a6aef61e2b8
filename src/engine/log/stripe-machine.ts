// SPDX-License-Identifier: Apache-2.0
// The replicated state of one log: its records, its topics and the sequences it remembers. Applying is synchronous; the store follows behind.

import { assert, must } from '#base/assert'
import { isBrokerNode } from '#base/broker-node'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvOperation } from '#base/port/kv'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogId, Position, StorageType } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import { BATCH_HEADER_BYTES, RecordBatch } from '#contract/record/record-batch'
import { CONFLICTING_ENTRY, type Entry, type InstalledSnapshot, type StateMachine, type StateSnapshot } from '#raft'
import type { AppendReserve } from './append/append.ts'
import { batchBytesOf, entryNumberOf } from './append/append-number.ts'
import type { ArchiveTable } from './archived/archive-table.ts'
import { RemovedRecords } from './care/removed-records.ts'
import { CatchUp, type ReadableLog } from './read/catch-up.ts'
import { FilterSet } from './read/filter-set.ts'
import { KeyReads } from './read/key-reads.ts'
import type { Unpacker } from './read/unpacker.ts'
import { EntryChain } from './replica/entry-chain.ts'
import { installLogSnapshot, LOG_SNAPSHOT_FORMAT, takeLogSnapshot, validateLogSnapshot } from './replica/log-snapshot.ts'
import { Replacement } from './replica/replacement.ts'
import { RETAINED_MARK } from './retained-mark.ts'
import { fleetingLog, RetainedView } from './retained-view.ts'
import { decodeControl, decodePositionCommand, isBatch } from './state/control-record.ts'
import type { CommandContext, SnapshotContent, WrittenEntry } from './state/replicated-table.ts'
import { TableSet, type Tables, type TableTypes } from './state/table-set.ts'
import type { ChunkWriter } from './store/chunk-builder.ts'
import { EntryBatches } from './store/entry-batches.ts'
import type { EntryCache } from './store/entry-cache.ts'
import { EntryRecords } from './store/entry-records.ts'
import { type BacklogBounds, StateWriter, type WriterSource } from './store/state-writer.ts'
import { StoredLog } from './store/stored-log.ts'
import { RunRecords, type StoredRecords } from './store/stored-records.ts'
import type { StripeMetrics } from './stripe-metrics.ts'
import { Tail, type TailBudget } from './tail.ts'
import type { Topic } from './topic/topic.ts'
import { TopicDictionary } from './topic/topic-dictionary.ts'

/** Bytes of retained records read again in one step after a restart. */
const READ_AGAIN_BYTES = 1024 * 1024

export type StripePorts = Pick<Ports, 'kv' | 'clock' | 'logger' | 'crash' | 'probe'>

/** Reply to the proposer of a batch that was written for another term than that of its entry: it is void, and nothing of it is stored. */
export const VOID = Symbol('void')

/** Told of every committed batch, in order, synchronously. */
export interface CommitListener {
  /** `writer`: the node that took the messages, in a log that several nodes write to. */
  onCommitted(log: LogId, batch: RecordBatch, writer?: NodeId): void
  /** This replica was given the state of the log: the records from `from` on that are in it were not told of, and are there to be read. */
  onSkipped?(log: LogId, from: Position): void
}

/** The side of a log that proposes. */
export interface Proposals {
  /** The batch whose bytes these are, when it was proposed here: it needs no parsing. */
  batchOf(data: Buffer): RecordBatch | undefined
  onLeader(term: number): void
  onFollower(): void
}

/** What all logs of a storage type share. */
export interface StripeShare {
  readonly ports: StripePorts
  readonly meta: Pick<MetaClient, 'retain'>
  readonly listener: CommitListener
  readonly metrics: StripeMetrics
  readonly budget: TailBudget
  readonly chunkBuilder: ChunkWriter
  readonly entryCache: EntryCache
  readonly unpacker: Unpacker
  readonly backlog: BacklogBounds
  /** False on a node without data: of a stored log it keeps the newest records, in memory, and the rest is read from other nodes. */
  readonly keepsRecords: boolean
  /** Undefined on a node without others. */
  readonly node?: NodeId | undefined
  readonly reserve?: AppendReserve | undefined
  /** Defaults to `TABLE_TYPES`. */
  readonly tableTypes?: TableTypes | undefined
}

/** The store of a log that is not only in memory. */
export interface StripeStore {
  readonly log: StoredLog
  readonly records: StoredRecords
  readonly dictionary: TopicDictionary
  readonly writer: StateWriter
  readonly removed: RemovedRecords
}

export class StripeMachine implements StateMachine, WriterSource, ReadableLog {
  readonly log: LogId
  readonly storage: StorageType
  readonly tables: Tables
  readonly tail: Tail
  readonly retained: RetainedView
  readonly catchUp: CatchUp
  readonly keyReads: KeyReads
  /** Undefined where nothing but the newest records is kept. */
  readonly stored: StripeStore | undefined
  /** Of a log of type segment: its records stay in the Raft log. */
  readonly entries: EntryBatches | undefined
  readonly replacement = new Replacement()
  /** Where this replica finds what the log remembers beside its records; undefined for a log that is only in memory, of which there is one replica. */
  readonly #storedLog: StoredLog | undefined
  readonly #kv: StripePorts['kv']
  readonly #proposals: Proposals
  readonly #listener: CommitListener
  readonly #metrics: StripeMetrics
  readonly #tableSet: TableSet
  readonly #chain = new EntryChain()
  #appliedIndex = 0
  /** What the log remembers beside its records is as of this entry, if that is not applied yet. */
  #tablesIndex = 0
  /** Position of the next record to be applied: everything before it is committed. */
  #end: Position = 0
  #start: Position = 0
  #missedBefore: Position = 0
  #neededFrom = 0
  #lastAppendTimeMs = 0
  #isAbandoned = false

  constructor(log: LogId, storage: StorageType, share: StripeShare, proposals: Proposals) {
    const { kv, clock, crash } = share.ports
    this.log = log
    this.storage = storage
    this.#kv = kv
    this.#proposals = proposals
    this.#listener = share.listener
    this.#metrics = share.metrics
    const isStored = storage !== 'memory' && share.keepsRecords
    const mayStoreTopic = (topic: string): boolean => isStored && (this.isPartial || this.stored?.dictionary.byName(topic) !== undefined)
    this.#tableSet = new TableSet(log, { node: share.node, isStored, mayStoreTopic }, share.tableTypes)
    this.tables = this.#tableSet.byName
    this.tail = new Tail(share.budget, 0, !isStored)
    this.entries = isStored && storage === 'segment' ? new EntryBatches(share.entryCache) : undefined
    this.#storedLog = storage === 'memory' ? undefined : new StoredLog(log, kv, storage === 'segment')
    if (isStored) {
      const stored = must(this.#storedLog, 'a log that is stored has tables')
      const start = (): Position => this.#start
      const dictionary = new TopicDictionary()
      const records =
        this.entries === undefined
          ? new RunRecords(stored, start)
          : new EntryRecords(stored, dictionary, this.entries, () => this.#neededFrom)
      const writer = new StateWriter(kv, clock, crash, stored.keys, share.chunkBuilder, dictionary, this, share.backlog)
      this.stored = { log: stored, records, dictionary, writer, removed: new RemovedRecords() }
    }
    this.catchUp = new CatchUp(this, share.metrics.plans, share.unpacker)
    this.keyReads = new KeyReads(this, this.catchUp)
    const viewed = storage === 'memory' ? fleetingLog(log, share.ports.clock.realtime()) : log
    this.retained = new RetainedView(viewed, share.meta, share.ports, (from, to) => this.#readAgain(from, to))
  }

  get archive(): ArchiveTable {
    return this.tables.archive
  }

  get end(): Position {
    return this.#end
  }

  /** When the last record was appended, as far as it is known. */
  get lastAppendTimeMs(): number {
    return this.#lastAppendTimeMs
  }

  /** Undefined while nobody has written but this node. */
  get tablesIndex(): number | undefined {
    return this.tables.writers.isEmpty && this.tables.holdings.isEmpty ? undefined : this.#tablesIndex
  }

  /** First position that retention has left. */
  get start(): Position {
    return this.#start
  }

  /** First position that can be read from the disks, here or on another node. */
  get first(): Position {
    return this.#storedLog === undefined ? this.tail.first : Math.max(this.#start, Math.min(this.tables.trim.position, this.#end))
  }

  /** First position that can be read, archives included. */
  get oldest(): Position {
    return Math.min(this.first, Math.max(this.archive.start, this.tables.trim.position))
  }

  /** What is before `heldFrom` is read from other nodes. */
  get isPartial(): boolean {
    return this.#storedLog !== undefined && (this.stored === undefined || this.tables.holdings.own !== undefined)
  }

  /** Of a replica that is partial: all records from here on can be read here. */
  get heldFrom(): Position {
    const { own } = this.tables.holdings
    return own?.holding === 'filling' ? Math.min(own.from, this.tail.first) : this.tail.first
  }

  requireHeld(from: Position): void {
    if (!this.isPartial || from >= this.heldFrom) return
    throw new PlatformError(ERROR_CODES.notReady, `this node does not keep the older records of log ${this.log}; another one does`)
  }

  get retainedUpTo(): Position {
    return this.retained.upTo(this.#end)
  }

  /** Replaces all that is in memory by what is stored. */
  async open(): Promise<number> {
    if (this.#storedLog === undefined) return 0
    const loaded = await this.#storedLog.load()
    if (loaded === undefined) return 0
    const { state, topics, lastAppendTimeMs } = loaded
    this.#tableSet.load(await this.#tableSet.read(this.#storedLog))
    this.stored?.dictionary.restore(state.nextTopicId, topics)
    this.#lastAppendTimeMs = lastAppendTimeMs
    this.stored?.writer.begin(state)
    this.tail.begin(state.end)
    if (this.stored === undefined) this.tail.storedTo(Number.POSITIVE_INFINITY)
    this.retained.begin(state.retainedUpTo, state.end)
    this.#chain.breakOff()
    this.#appliedIndex = state.appliedIndex
    this.#tablesIndex = state.tablesIndex ?? 0
    this.#end = state.end
    this.#start = state.start
    this.#missedBefore = state.missedBefore
    this.stored?.removed.begin(state.start)
    return state.appliedIndex
  }

  apply(entries: readonly Entry[]): readonly unknown[] | Promise<readonly unknown[]> {
    const replies = new Array<unknown>(entries.length)
    for (let at = 0; at < entries.length; at++) {
      replies[at] = this.#applyEntry(entries[at] as Entry)
      if (replies[at] === CONFLICTING_ENTRY) return replies.slice(0, at + 1)
    }
    const room = this.stored?.writer.room()
    return room === undefined ? replies : room.then(() => replies)
  }

  /** Only control records are forwarded: a batch gets its positions from the leader. */
  validateProposal(data: Buffer): void {
    const record = decodeControl(data)
    if (record.kind === RETAINED_MARK) decodePositionCommand(record)
    else this.#tableSet.validateCommand(record)
  }

  async persist(): Promise<number> {
    if (this.replacement.underWay !== undefined) await this.replacement.underWay
    return this.stored === undefined ? this.#appliedIndex : await this.stored.writer.persist()
  }

  async snapshot(to: NodeId): Promise<StateSnapshot> {
    const { log } = must(this.stored, 'a replica that leads has all records')
    await this.persist()
    return await takeLogSnapshot(this.#kv, log, this.#tableSet, this.#contentFor(to), () => this.#appliedIndex)
  }

  #contentFor(node: NodeId): SnapshotContent {
    if (isBrokerNode(node)) return 'tables'
    if (this.skipsAhead(node)) return 'names'
    return this.entries === undefined ? 'everything' : 'segment'
  }

  skipsAhead(node: NodeId): boolean {
    return isBrokerNode(node) || this.tables.holdings.get(node)?.holding === 'newest'
  }

  validateSnapshot(snapshot: InstalledSnapshot): AsyncIterable<Buffer> {
    this.#requireFormat(snapshot.formatVersion)
    return validateLogSnapshot(must(this.#storedLog, 'a log in memory has one replica'), this.#tableSet, snapshot)
  }

  #requireFormat(formatVersion: number): void {
    if (formatVersion !== LOG_SNAPSHOT_FORMAT)
      throw new PlatformError(
        ERROR_CODES.dataVersion,
        `log ${this.log}: snapshot of format ${formatVersion}; this version reads ${LOG_SNAPSHOT_FORMAT}`,
      )
  }

  async install({ index, formatVersion, chunks }: InstalledSnapshot): Promise<void> {
    const log = must(this.#storedLog, 'a log in memory has one replica')
    this.#requireFormat(formatVersion)
    const toldUpTo = this.#end
    await this.replacement.replace(async () => {
      // Nothing old is written after this.
      await this.stored?.writer.persist()
      await installLogSnapshot(this.#kv, log, chunks)
      assert((await this.open()) === index, 'a snapshot is of the index that it is announced with')
      this.catchUp.forget()
      if (this.entries !== undefined) this.releaseBefore(index + 1)
    })
    if (this.#end > toldUpTo) this.#listener.onSkipped?.(this.log, toldUpTo)
  }

  stateHash(index: number): number | undefined {
    return this.#chain.hashAt(index)
  }

  /** The log was removed: whatever a read that is under way finds, or fails to find, is of no account. */
  get isAbandoned(): boolean {
    return this.#isAbandoned
  }

  abandon(): void {
    this.#isAbandoned = true
    this.retained.stop()
  }

  /** Entries from here on are read, so the Raft log keeps them. */
  get neededFrom(): number {
    return this.entries === undefined || this.#isPassing() ? Number.POSITIVE_INFINITY : this.#neededFrom
  }

  /** Records that come are not kept. */
  #isPassing(): boolean {
    return this.tables.holdings.own?.holding === 'newest'
  }

  /** The entries before `index` hold no record that retention has left. */
  releaseBefore(index: number): void {
    assert(index <= this.#appliedIndex + 1, 'only what is applied is given up')
    this.#neededFrom = Math.max(this.#neededFrom, index)
  }

  onLeader(term: number): void {
    this.#proposals.onLeader(term)
    this.retained.lead(this.#end)
  }

  onFollower(): void {
    this.#proposals.onFollower()
    this.retained.follow(this.#end)
  }

  writeTables(entries: readonly WrittenEntry[], operations: KvOperation[]): void {
    this.#tableSet.write(entries, operations)
  }

  onStored(end: Position): void {
    this.tail.storedTo(end)
  }

  /** Records that somebody was owed may have been removed before it: a reader that comes from there is told. */
  get missedBefore(): Position {
    return this.#missedBefore
  }

  /** Gives up the records before `position`; takes effect durably with the next persist (L28). `missedBefore`: nobody was owed what lay between it and `position`. */
  raiseStart(position: Position, missedBefore = position): void {
    assert(position >= this.#start && position <= this.#end, 'the start of a log moves forward, and never past what is applied')
    this.#start = position
    this.#missedBefore = Math.max(this.#missedBefore, missedBefore)
  }

  /** Returns the reply. */
  #applyEntry(entry: Entry): unknown {
    assert(entry.index > this.#appliedIndex, 'an entry is applied once')
    const { kind, data } = entry
    const batch = kind === 'normal' && isBatch(data) ? (this.#proposals.batchOf(data) ?? RecordBatch.parse(batchBytesOf(data))) : undefined
    // A log in memory has no other replica whose history could differ.
    if (batch?.term === entry.term && batch.basePosition !== this.#end && this.#storedLog !== undefined) return CONFLICTING_ENTRY
    this.#appliedIndex = entry.index
    const reply = this.#applyContent(entry, batch)
    // While the tables are newer than the entries, a release finds other sequences than elsewhere.
    this.#chain.endEntry(entry.index, !this.tables.writers.isEmpty && entry.index >= this.#tablesIndex)
    return reply
  }

  #applyContent({ index, term, kind, data }: Entry, batch: RecordBatch | undefined): unknown {
    if (kind === 'normal' && batch === undefined) return this.#applyControl(index, data)
    // Its positions are those of the term for which it was written: it waited until another began.
    const isVoid = batch !== undefined && batch.term !== term
    if (batch === undefined || isVoid) this.stored?.writer.advance(index)
    else this.#applyBatch(index, data, batch)
    return isVoid ? VOID : undefined
  }

  #applyBatch(index: number, data: Buffer, batch: RecordBatch): void {
    const base = batch.basePosition
    assert(base === this.#end, 'positions of a log have no gap')
    const end = base + batch.recordCount
    this.#end = end
    this.#chain.add(data, 0, BATCH_HEADER_BYTES)
    this.#lastAppendTimeMs = batch.appendTimeMs
    const number = entryNumberOf(data, batch.bytes.length)
    const operations = this.#tableSet.applyBatch(batch, number)
    if (this.stored !== undefined) {
      const topics = this.#touch(this.stored.dictionary, batch, end - 1)
      this.tail.append(batch, base, end)
      this.stored.writer.enqueue({ index, end, batch, topics, operations, writer: number?.node, isPassing: this.#isPassing() })
    } else if (this.isPartial || batch.qosMax > 0) this.tail.append(batch, base, end)
    else this.tail.skip(end)
    this.#metrics.appendedRecords.add(batch.recordCount)
    this.#metrics.appendedBytes.add(batch.bytes.length)
    this.#listener.onCommitted(this.log, batch, number?.node)
    if (batch.hasRetained) this.retained.add(batch)
  }

  #touch(dictionary: TopicDictionary, batch: RecordBatch, last: Position): readonly Topic[] {
    const names = batch.topics
    const topics = new Array<Topic>(names.length)
    for (let at = 0; at < names.length; at++) topics[at] = dictionary.touch(names[at] as string, last)
    return topics
  }

  #applyControl(index: number, data: Buffer): unknown {
    const record = decodeControl(data)
    const end = this.#end
    const isReplay = index <= this.#tablesIndex
    const context: CommandContext = { index, end, isReplay, operations: [], deferredOperations: 0, endsChunk: false, digest: undefined }
    const { own } = this.tables.holdings
    let reply: unknown
    if (record.kind === RETAINED_MARK) this.retained.told(decodePositionCommand(record))
    else reply = this.#tableSet.applyCommand(record, context)
    if (this.tables.holdings.own !== own) this.#onHoldingChanged(index)
    const { operations, deferredOperations, endsChunk, digest } = context
    this.stored?.writer.enqueue({ index, end, batch: undefined, topics: [], operations, writer: undefined, deferredOperations, endsChunk })
    this.#chain.add(data)
    if (digest !== undefined) this.#chain.add(digest)
    return reply
  }

  /** A replica that becomes partial, or starts to backfill, discards its records. That invalidates the reads in flight. */
  #onHoldingChanged(index: number): void {
    const { own } = this.tables.holdings
    if (own !== undefined) this.replacement.count++
    if (own?.holding === 'filling') this.releaseBefore(index + 1)
  }

  /** Records of [from, to) for the retained view. What retention has removed was in it before. */
  async #readAgain(from: Position, to: Position): Promise<{ readonly batches: readonly RecordBatch[]; readonly next: Position }> {
    const { batches, next } = await this.catchUp.readMatching(new FilterSet('all'), from, READ_AGAIN_BYTES)
    return { batches, next: Math.min(next, to) }
  }
}
