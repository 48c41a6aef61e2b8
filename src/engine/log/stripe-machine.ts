// SPDX-License-Identifier: Apache-2.0
// The replicated state of one log: its records, its topics and the sequences it remembers. Applying is synchronous; the store follows behind.

import { assert, must } from '#base/assert'
import { uint64Bytes } from '#base/binary/bytes'
import { isBrokerNode } from '#base/broker-node'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvOperation } from '#base/port/kv'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogId, Position, StorageType } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import { BATCH_HEADER_BYTES, RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { CONFLICTING_ENTRY, type Entry, type InstalledSnapshot, type StateMachine, type StateSnapshot } from '#raft'
import type { AppendReserve } from './append/append.ts'
import { batchBytesOf, entryNumberOf } from './append/append-number.ts'
import { decodeControl, isBatch } from './append/control-record.ts'
import { ProducerTable } from './append/producer-table.ts'
import { SequenceTable } from './append/sequence-table.ts'
import { WriterTable } from './append/writer-table.ts'
import { ArchiveTable } from './archived/archive-table.ts'
import { isArchiveChange } from './archived/series.ts'
import { RemovedRecords } from './care/removed-records.ts'
import { Trim } from './care/trim.ts'
import { CatchUp, type ReadableLog } from './read/catch-up.ts'
import { FilterSet } from './read/filter-set.ts'
import { KeyReads } from './read/key-reads.ts'
import type { Unpacker } from './read/unpacker.ts'
import { EntryChain } from './replica/entry-chain.ts'
import { type HoldingChange, HoldingTable } from './replica/holding-table.ts'
import {
  installLogSnapshot,
  LOG_SNAPSHOT_FORMAT,
  type SnapshotContent,
  takeLogSnapshot,
  validateLogSnapshot,
} from './replica/log-snapshot.ts'
import { Replacement } from './replica/replacement.ts'
import { fleetingLog, RetainedView } from './retained-view.ts'
import type { ChunkWriter } from './store/chunk-builder.ts'
import { EntryBatches } from './store/entry-batches.ts'
import type { EntryCache } from './store/entry-cache.ts'
import { EntryRecords } from './store/entry-records.ts'
import { encodeHolding } from './store/key-layout.ts'
import { type BacklogBounds, StateWriter, type WriterSource } from './store/state-writer.ts'
import { StoredLog } from './store/stored-log.ts'
import { RunRecords, type StoredRecords } from './store/stored-records.ts'
import type { PublisherSequence } from './store/stored-sequences.ts'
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
  readonly sequences = new SequenceTable()
  readonly writers = new WriterTable()
  readonly producers = new ProducerTable()
  readonly holdings: HoldingTable
  readonly trim = new Trim()
  readonly archive: ArchiveTable
  /** Topics that an operator has removed on all replicas: their records before the position go with the next round of retention. */
  readonly doomed = new Map<string, Position>()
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
  readonly #tables: StoredLog | undefined
  readonly #kv: StripePorts['kv']
  readonly #proposals: Proposals
  readonly #listener: CommitListener
  readonly #metrics: StripeMetrics
  readonly #cursor = new RecordCursor()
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
    this.holdings = new HoldingTable(share.node)
    this.archive = new ArchiveTable(log)
    this.#kv = kv
    this.#proposals = proposals
    this.#listener = share.listener
    this.#metrics = share.metrics
    const isStored = storage !== 'memory' && share.keepsRecords
    this.tail = new Tail(share.budget, 0, !isStored)
    this.entries = isStored && storage === 'segment' ? new EntryBatches(share.entryCache) : undefined
    this.#tables = storage === 'memory' ? undefined : new StoredLog(log, kv, storage === 'segment')
    if (isStored) {
      const stored = must(this.#tables, 'a log that is stored has tables')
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

  get end(): Position {
    return this.#end
  }

  /** When the last record was appended, as far as it is known. */
  get lastAppendTimeMs(): number {
    return this.#lastAppendTimeMs
  }

  /** Undefined while nobody has written but this node. */
  get tablesIndex(): number | undefined {
    return this.writers.isEmpty && this.holdings.isEmpty ? undefined : this.#tablesIndex
  }

  /** First position that retention has left. */
  get start(): Position {
    return this.#start
  }

  /** First position that can be read from the disks, here or on another node. */
  get first(): Position {
    return this.#tables === undefined ? this.tail.first : Math.max(this.#start, Math.min(this.trim.position, this.#end))
  }

  /** First position that can be read, archives included. */
  get oldest(): Position {
    return Math.min(this.first, Math.max(this.archive.start, this.trim.position))
  }

  /** What is before `heldFrom` is read from other nodes. */
  get isPartial(): boolean {
    return this.#tables !== undefined && (this.stored === undefined || this.holdings.own !== undefined)
  }

  /** Of a replica that is partial: all records from here on can be read here. */
  get heldFrom(): Position {
    const { own } = this.holdings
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
    const loaded = await this.#tables?.load()
    if (loaded === undefined) return 0
    const { state, topics, sequences, epochs, writers, holdings, doomed, lastAppendTimeMs } = loaded
    this.stored?.dictionary.restore(state.nextTopicId, topics)
    this.sequences.clear()
    for (const { publisher, sequence, position } of sequences) this.sequences.set(publisher, sequence, position)
    for (const { publisher, epoch } of epochs) this.sequences.raiseEpoch(publisher, epoch)
    this.writers.restore(writers)
    this.producers.restore(loaded.producers)
    this.holdings.restore(holdings)
    this.trim.position = loaded.trim
    this.archive.restore(loaded.archive)
    this.doomed.clear()
    for (const [topic, end] of doomed) this.doomed.set(topic, end)
    this.#lastAppendTimeMs = lastAppendTimeMs
    this.stored?.writer.begin(state, sequences)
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
    const control = decodeControl(data)
    if (control.kind === 'archive' && !isArchiveChange(control.change))
      throw new PlatformError(ERROR_CODES.dataDamaged, `log ${this.log}: a change of its archives is malformed`)
  }

  async persist(): Promise<number> {
    if (this.replacement.underWay !== undefined) await this.replacement.underWay
    return this.stored === undefined ? this.#appliedIndex : await this.stored.writer.persist()
  }

  async snapshot(to: NodeId): Promise<StateSnapshot> {
    const { log } = must(this.stored, 'a replica that leads has all records')
    await this.persist()
    return await takeLogSnapshot(this.#kv, log, this.#contentFor(to), () => this.#appliedIndex)
  }

  #contentFor(node: NodeId): SnapshotContent {
    if (isBrokerNode(node)) return 'tables'
    if (this.skipsAhead(node)) return 'names'
    return this.entries === undefined ? 'everything' : 'segment'
  }

  skipsAhead(node: NodeId): boolean {
    return isBrokerNode(node) || this.holdings.get(node)?.holding === 'newest'
  }

  validateSnapshot(snapshot: InstalledSnapshot): AsyncIterable<Buffer> {
    this.#requireFormat(snapshot.formatVersion)
    return validateLogSnapshot(must(this.#tables, 'a log in memory has one replica'), snapshot)
  }

  #requireFormat(formatVersion: number): void {
    if (formatVersion !== LOG_SNAPSHOT_FORMAT)
      throw new PlatformError(
        ERROR_CODES.dataVersion,
        `log ${this.log}: snapshot of format ${formatVersion}; this version reads ${LOG_SNAPSHOT_FORMAT}`,
      )
  }

  async install({ index, formatVersion, chunks }: InstalledSnapshot): Promise<void> {
    const log = must(this.#tables, 'a log in memory has one replica')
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
    return this.holdings.own?.holding === 'newest'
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
    if (batch?.term === entry.term && batch.basePosition !== this.#end && this.#tables !== undefined) return CONFLICTING_ENTRY
    this.#appliedIndex = entry.index
    const reply = this.#applyContent(entry, batch)
    // While the tables are newer than the entries, a release finds other sequences than elsewhere.
    this.#chain.endEntry(entry.index, !this.writers.isEmpty && entry.index >= this.#tablesIndex)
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
    const noted = batch.hasPacked ? this.producers.note(batch, this.stored?.log.keys) : NOTHING
    const operations = batch.hasSequences ? this.#remember(batch) : noted
    const number = entryNumberOf(data, batch.bytes.length)
    if (number !== undefined) this.writers.note(number, base, end)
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

  /** Returns what is to be stored beside the sequences, which are found in the batch. */
  #remember(batch: RecordBatch): readonly KvOperation[] {
    const operations: KvOperation[] = []
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next()) {
      const { publisher, sequence, position, epoch } = cursor
      if (sequence >= 0) this.sequences.set(publisher, sequence, position)
      if (epoch !== 0) this.#raiseEpoch(publisher, epoch, operations)
    }
    return operations
  }

  #raiseEpoch(publisher: number, epoch: number, operations: KvOperation[]): void {
    if (!this.sequences.raiseEpoch(publisher, epoch) || this.stored === undefined) return
    operations.push({ key: this.stored.log.keys.epoch(publisher), value: uint64Bytes(epoch) })
  }

  /** Returns the reply: whether each sequence of a release, or the topic that is removed, was known. */
  #applyControl(index: number, data: Buffer): unknown {
    const control = decodeControl(data)
    const operations: KvOperation[] = []
    const released: PublisherSequence[] = []
    let reply: readonly boolean[] | undefined
    if (control.kind === 'release')
      reply = control.releases.map(({ publisher, sequence, epoch }) => {
        // The client has used the sequence again since.
        if (this.sequences.isLate(publisher, epoch)) return false
        this.#raiseEpoch(publisher, epoch, operations)
        return this.#release(publisher, sequence, released)
      })
    else if (control.kind === 'remove') reply = [this.#doom(control.topic, operations)]
    else if (control.kind === 'mark') this.retained.told(control.mark)
    else if (control.kind === 'trim') this.trim.raise(control.position, this.stored?.log.keys, operations)
    else if (control.kind === 'hold') reply = [this.#hold(index, control.change, operations)]
    else if (control.kind === 'archive') reply = [this.archive.apply(index, control.change, operations)]
    else if (control.kind === 'written') this.writers.note(control.written, control.written.base, control.written.end)
    else for (const publisher of control.publishers) this.#forget(publisher, released, operations)
    const writer = control.kind === 'written' ? control.written.node : undefined
    this.stored?.writer.enqueue({
      index,
      end: this.#end,
      batch: undefined,
      topics: [],
      operations,
      released,
      writer,
      isCut: control.kind === 'remove' || control.kind === 'hold',
    })
    this.#chain.add(data)
    // Which topics there are is for each replica to decide.
    if (control.kind === 'release') this.#chain.add(Buffer.from(control.releases.map((_, at) => Number(reply?.[at]))))
    return reply
  }

  /** Whether it changes what is known of that replica. Those that are filling, and those that are whole, lack nothing from now on. */
  #hold(index: number, change: HoldingChange, operations: KvOperation[]): boolean {
    // The table is newer than the entry.
    if (index <= this.#tablesIndex || !this.holdings.change(change, index, this.#end)) return false
    const { node } = change
    const partial = this.holdings.get(node)
    if (this.stored !== undefined) operations.push({ key: this.stored.log.keys.holding(node), value: partial && encodeHolding(partial) })
    if (partial === undefined || partial !== this.holdings.own) return true
    this.replacement.count++
    if (partial.holding === 'filling') this.releaseBefore(index + 1)
    return true
  }

  #doom(topic: string, operations: KvOperation[]): boolean {
    // One that lacks records may get some of the topic from another replica, which has not removed them yet.
    if (this.stored === undefined || (this.stored.dictionary.byName(topic) === undefined && !this.isPartial)) return false
    this.doomed.set(topic, this.#end)
    operations.push({ key: this.stored.log.keys.doomed(topic), value: uint64Bytes(this.#end) })
    return true
  }

  #forget(publisher: number, released: PublisherSequence[], operations: KvOperation[]): void {
    for (const sequence of this.sequences.committed(publisher, this.#end)) this.#release(publisher, sequence, released)
    if (this.sequences.forgetEpoch(publisher) && this.stored !== undefined)
      operations.push({ key: this.stored.log.keys.epoch(publisher), value: undefined })
  }

  /** False when the sequence was not known. */
  #release(publisher: number, sequence: number, released: PublisherSequence[]): boolean {
    if (!this.sequences.release(publisher, sequence, this.#end)) return false
    released.push({ publisher, sequence })
    return true
  }

  /** Records of [from, to) for the retained view. What retention has removed was in it before. */
  async #readAgain(from: Position, to: Position): Promise<{ readonly batches: readonly RecordBatch[]; readonly next: Position }> {
    const { batches, next } = await this.catchUp.readMatching(new FilterSet('all'), from, READ_AGAIN_BYTES)
    return { batches, next: Math.min(next, to) }
  }
}

const NOTHING: readonly KvOperation[] = []
