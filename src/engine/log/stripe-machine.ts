// SPDX-License-Identifier: Apache-2.0
// The Raft state machine of one log: its records, topics and replicated tables. Entries are applied synchronously in memory, and
// written to the store in the background (store/state-writer.ts).

import { assert, must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { KvOperation } from '#base/port/kv'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogId, Position, StorageType } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import { BATCH_HEADER_BYTES, RecordBatch } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import { CONFLICTING_ENTRY, type Entry, type InstalledSnapshot, ReplicaKv, type StateMachine, type StateSnapshot } from '#raft'
import type { AppendReserve } from './append/append.ts'
import { batchBytesOf, entryNumberOf } from './append/append-number.ts'
import type { ArchiveTable } from './archived/archive-table.ts'
import { RemovedRecords } from './maintenance/removed-records.ts'
import { CatchUpReader, type ReadableLog } from './read/catch-up-reader.ts'
import { type ChunkPageBudget, ChunkPages } from './read/chunk-pages.ts'
import { FilterSet } from './read/filter-set.ts'
import { KeyReads } from './read/key-reads.ts'
import type { Unpacker } from './read/unpacker.ts'
import { AppliedHash } from './replica/applied-hash.ts'
import { installLogSnapshot, LOG_SNAPSHOT_FORMAT, takeLogSnapshot, validateLogSnapshot } from './replica/log-snapshot.ts'
import { Replacement } from './replica/replacement.ts'
import { RETAINED_MARK } from './retained-mark.ts'
import { ephemeralLogId, RetainedView } from './retained-view.ts'
import { decodeControl, decodePositionCommand, isBatch } from './state/control-record.ts'
import type { CommandContext, SnapshotContent, WrittenEntry } from './state/replicated-table.ts'
import { TableSet, type Tables, type TableTypes } from './state/table-set.ts'
import { EntryBatches } from './store/entry-batches.ts'
import type { EntryCache } from './store/entry-cache.ts'
import { EntryRecords } from './store/entry-records.ts'
import { KeptPrefix } from './store/kept-prefix.ts'
import { type BacklogBounds, type ChunkBuilders, StateWriter, staggered, type WriterSource } from './store/state-writer.ts'
import { StoredLog } from './store/stored-log.ts'
import { RunRecords, type StoredRecords } from './store/stored-records.ts'
import type { StripeMetrics } from './stripe-metrics.ts'
import { Tail, type TailBudget } from './tail.ts'
import type { TopicRow } from './topic/topic.ts'
import type { TopicBudget } from './topic/topic-budget.ts'
import { TopicDictionary } from './topic/topic-dictionary.ts'
import { AbortedIndex } from './transaction/aborted-index.ts'

/** Bytes read per step when retained messages are replayed. */
const REPLAY_BYTES = 1024 * 1024

export type StripePorts = Pick<Ports, 'kv' | 'clock' | 'logger' | 'crash' | 'probe'>

/** The reply for a batch that was stamped in another term than its entry's. Such a batch is void and stores nothing. */
export const VOID = Symbol('void')

/** Receives every committed batch, synchronously and in order. */
export interface CommitListener {
  /**
   * `writer` is the node that received the messages; undefined in a standalone log. `heldFrom` is set for a batch that subscribers must
   * not get directly, because it is part of a transaction or follows an open one. It is the last stable offset before the batch.
   */
  onCommitted(log: LogId, batch: RecordBatch, writer?: NodeId, heldFrom?: Position): void
  /** A snapshot was installed. Its records from `from` on bypassed `onCommitted` and must be read from the log. */
  onSkipped?(log: LogId, from: Position): void
}

/** The proposing side of a log, as the state machine sees it. */
export interface Proposals {
  /** Returns the batch if this replica proposed `data`, which saves parsing it. */
  batchOf(data: Buffer): RecordBatch | undefined
  onLeader(term: number): void
  onFollower(): void
  /** The end of the log has moved without a batch. */
  onResumed?(): void
}

/** The dependencies that all logs of a storage type share. */
export interface StripeDeps extends ChunkBuilders {
  readonly ports: StripePorts
  readonly meta: Pick<MetaClient, 'retain'>
  readonly listener: CommitListener
  readonly metrics: StripeMetrics
  readonly budget: TailBudget
  readonly topicBudget: TopicBudget
  readonly entryCache: EntryCache
  readonly pageBudget: ChunkPageBudget
  readonly unpacker: Unpacker
  readonly backlog: BacklogBounds
  /** False on a broker-only node, which caches recent records and reads older ones remotely. */
  readonly keepsRecords: boolean
  /** Undefined on a standalone node. */
  readonly node: NodeId | undefined
  readonly reserve: AppendReserve | undefined
  readonly tableTypes: TableTypes
  readonly tenant: TenantId
  /** Throws notReady while a new replica must not copy the log's records. */
  readonly requireCopyable: (log: LogId) => void
}

/** The components of a replica that writes to the store. */
export interface StripeStore {
  readonly log: StoredLog
  readonly pages: ChunkPages
  readonly records: StoredRecords
  readonly dictionary: TopicDictionary
  readonly writer: StateWriter
  readonly removed: RemovedRecords
  readonly prefix: KeptPrefix
}

export class StripeMachine implements StateMachine, WriterSource, ReadableLog {
  readonly log: LogId
  readonly tenant: TenantId
  readonly storage: StorageType
  /** For the ages of the log's records. */
  readonly clock: Pick<StripePorts['clock'], 'realtime' | 'expiry'>
  readonly tables: Tables
  readonly tail: Tail
  readonly retained: RetainedView
  readonly catchUp: CatchUpReader
  readonly keyReads: KeyReads
  readonly aborted: AbortedIndex
  /** Undefined for an in-memory log and on a broker-only node. */
  readonly stored: StripeStore | undefined
  /** Only for a segment log, whose records stay in the Raft log. */
  readonly entries: EntryBatches | undefined
  readonly replacement = new Replacement()
  /** Also set on a broker-only node, which loads its tables from a snapshot. Undefined for an in-memory log. */
  readonly #storedLog: StoredLog | undefined
  /** Every write to the log's keys goes through here. */
  readonly #kv: ReplicaKv
  readonly #proposals: Proposals
  readonly #listener: CommitListener
  readonly #metrics: StripeMetrics
  readonly #requireCopyable: StripeDeps['requireCopyable']
  readonly #tableSet: TableSet
  readonly #hash = new AppliedHash()
  #appliedIndex = 0
  /** After a snapshot, the tables can be ahead of the applied index, up to this entry. */
  #tablesIndex = 0
  /** Position of the next record to be applied: everything before it is committed. */
  #end: Position = 0
  #start: Position = 0
  #missedBefore: Position = 0
  #neededFrom = 0
  #lastAppendTimeMs = 0
  #isAbandoned = false

  constructor(log: LogId, storage: StorageType, deps: StripeDeps, proposals: Proposals) {
    const { clock, crash } = deps.ports
    const kv = new ReplicaKv(deps.ports.kv)
    this.log = log
    this.tenant = deps.tenant
    this.clock = clock
    this.storage = storage
    this.#kv = kv
    this.#proposals = proposals
    this.#listener = deps.listener
    this.#metrics = deps.metrics
    this.#requireCopyable = deps.requireCopyable
    const isStored = storage !== 'memory' && deps.keepsRecords
    this.#tableSet = new TableSet(log, { node: deps.node, isStored }, deps.tableTypes)
    this.tables = this.#tableSet.byName
    this.tables.producers.pinned = this.tables.transactions.active
    this.tables.sequences.splits = this.tables.splits
    this.tail = new Tail(deps.budget, 0, !isStored)
    this.entries = isStored && storage === 'segment' ? new EntryBatches(deps.entryCache) : undefined
    this.#storedLog = storage === 'memory' ? undefined : new StoredLog(log, kv, storage === 'segment')
    if (isStored) {
      const stored = must(this.#storedLog, 'a stored log has a store')
      const start = (): Position => this.#start
      const dictionary = new TopicDictionary(stored, deps.topicBudget)
      const records =
        this.entries === undefined
          ? new RunRecords(stored, start)
          : new EntryRecords(stored, dictionary, this.entries, () => this.#neededFrom)
      const writer = new StateWriter(kv, clock, crash, stored.keys, deps, dictionary, this, staggered(deps.backlog, log))
      const pages = new ChunkPages(stored, () => writer.rewrites, deps.pageBudget)
      const prefix = new KeptPrefix(stored, start)
      this.stored = { log: stored, pages, records, dictionary, writer, removed: new RemovedRecords(), prefix }
    }
    this.aborted = new AbortedIndex(kv, this.tables.transactions, this.tail, this.stored?.writer)
    this.catchUp = new CatchUpReader(this, deps.metrics.plans, deps.unpacker)
    this.keyReads = new KeyReads(this, this.catchUp)
    const retainedLogId = storage === 'memory' ? ephemeralLogId(log, deps.ports.clock.realtime()) : log
    this.retained = new RetainedView(retainedLogId, deps.meta, deps.ports, (from, to) => this.#readForReplay(from, to))
  }

  get archive(): ArchiveTable {
    return this.tables.archive
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get end(): Position {
    return this.#end
  }

  /** The last stable offset: the first record of the oldest open transaction, or the end. */
  get stableEnd(): Position {
    return this.tables.transactions.stableEnd(this.#end)
  }

  /** The end of the records that may be archived or compacted. */
  get storedStableEnd(): Position {
    return Math.min(this.tail.storedEnd, this.stableEnd)
  }

  /** Records from this position on must not be removed: they wait for their archives, or point to intake objects that are not packed. */
  get unarchivedFrom(): Position {
    return Math.min(this.archive.unarchivedFrom, this.tables.intake.unreleasedFrom)
  }

  /** The last append time; a lower bound after a restart. */
  get lastAppendTimeMs(): number {
    return this.#lastAppendTimeMs
  }

  /** Undefined in a standalone log, which keeps the older state format unless it came from a snapshot. */
  get tablesIndex(): number | undefined {
    const { writers, replicaModes } = this.tables
    return this.#tablesIndex === 0 && writers.isEmpty && replicaModes.isEmpty ? undefined : this.#tablesIndex
  }

  /** First position that retention has left. */
  get start(): Position {
    return this.#start
  }

  /** First position that can be read from the disks, here or on another node. */
  get first(): Position {
    return Math.max(this.#storedLog === undefined ? this.tail.first : this.#start, Math.min(this.tables.trim.position, this.#end))
  }

  /** First position that can be read, archives included. */
  get oldest(): Position {
    const { archive, transactions, trim } = this.tables
    return Math.min(this.first, Math.max(archive.start(transactions.abortedTo), trim.position))
  }

  /** Whether this replica or its archives still have records before the trim position. */
  get hasTrimmedRecords(): boolean {
    const { archive, transactions, trim } = this.tables
    return Math.min(this.#start, archive.start(transactions.abortedTo)) < trim.position
  }

  /** Whether records before `localFrom` must be read from other nodes. */
  get isPartial(): boolean {
    return this.#storedLog !== undefined && (this.stored === undefined || this.tables.replicaModes.own !== undefined)
  }

  /** The position from which a partial replica can serve reads locally. */
  get localFrom(): Position {
    if (this.stored === undefined) return Math.max(this.tail.first, this.tables.transactions.abortedTo)
    const { own } = this.tables.replicaModes
    return own?.mode === 'backfilling' ? Math.min(own.from, this.tail.first) : this.tail.first
  }

  requireLocal(from: Position): void {
    if (!this.isPartial || from >= this.localFrom) return
    throw new PlatformError(ERROR_CODES.notReady, `this node does not keep the older records of log ${this.log}; another one does`)
  }

  get retainedUpTo(): Position {
    return this.retained.upTo(this.#end)
  }

  get pendingDeletions(): ReadonlyMap<string, Position> {
    return this.tables.topicDeletions.pending
  }

  /** Queries the dictionary once it has the topics of everything applied so far. Undefined for a log without a store. */
  async readTopics<Result>(query: (dictionary: TopicDictionary) => Promise<Result>): Promise<Result | undefined> {
    const { stored } = this
    if (stored === undefined) return undefined
    return await this.replacement.read(async () => {
      if (this.#isAbandoned) return undefined
      await stored.writer.flush()
      return await query(stored.dictionary)
    })
  }

  findTopic(name: string): Promise<TopicRow | undefined> {
    return this.readTopics((dictionary) => dictionary.find(name))
  }

  /** Loads the stored state, replacing what is in memory. Resolves with the applied index. */
  async open(): Promise<number> {
    if (this.#storedLog === undefined) return 0
    const loaded = await this.#storedLog.load()
    if (loaded === undefined) return 0
    const { state, lastAppendTimeMs } = loaded
    await this.stored?.prefix.load(state)
    const topics = await this.stored?.dictionary.load(state)
    this.#tableSet.load(await this.#tableSet.read(this.#storedLog))
    if (topics !== undefined) this.stored?.dictionary.restore(state, topics)
    this.#lastAppendTimeMs = lastAppendTimeMs
    this.stored?.writer.restore(state)
    this.tail.reset(state.end)
    if (this.stored === undefined) this.tail.storedTo(Number.POSITIVE_INFINITY)
    this.retained.restore(state.retainedUpTo, state.end)
    this.#hash.reset()
    this.#appliedIndex = state.appliedIndex
    this.#tablesIndex = state.tablesIndex ?? 0
    this.#end = state.end
    this.#start = state.start
    this.#missedBefore = state.missedBefore
    this.stored?.removed.startAt(this.stored.prefix.end)
    return state.appliedIndex
  }

  apply(entries: readonly Entry[]): readonly unknown[] | Promise<readonly unknown[]> {
    const replies = new Array<unknown>(entries.length)
    for (let at = 0; at < entries.length; at++) {
      replies[at] = this.#applyEntry(entries[at] as Entry)
      if (replies[at] === CONFLICTING_ENTRY) return replies.slice(0, at + 1)
    }
    const backpressure = this.stored?.writer.backpressure()
    return backpressure === undefined ? replies : backpressure.then(() => replies)
  }

  /** Only control records are forwarded: a batch gets its positions from the leader. */
  validateProposal(data: Buffer): void {
    const record = decodeControl(data)
    if (record.kind === RETAINED_MARK) decodePositionCommand(record)
    else this.#tableSet.validateCommand(record)
  }

  async persist(): Promise<number> {
    if (this.replacement.inProgress !== undefined) await this.replacement.inProgress
    return this.stored === undefined ? this.#appliedIndex : await this.stored.writer.persist()
  }

  async snapshot(to: NodeId): Promise<StateSnapshot> {
    const { log } = must(this.stored, 'a replica that leads has all records')
    await this.persist()
    const content = this.#contentFor(to)
    if (content === 'everything' || content === 'segment') this.#requireCopyable(this.log)
    return await takeLogSnapshot(this.#kv, log, this.#tableSet, content)
  }

  #contentFor(node: NodeId): SnapshotContent {
    if (isBrokerNode(node)) return 'tables'
    if (this.skipsAhead(node)) return 'names'
    return this.entries === undefined ? 'everything' : 'segment'
  }

  skipsAhead(node: NodeId): boolean {
    return isBrokerNode(node) || this.tables.replicaModes.get(node)?.mode === 'partial'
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
    const { end, stableEnd } = this
    await this.replacement.replace(async () => {
      // Drain the write queue, so that no old write lands on the new state.
      await this.stored?.writer.persist()
      await installLogSnapshot(this.#kv, log, chunks)
      assert((await this.open()) === index, 'a snapshot has its announced index')
      this.catchUp.clearCache()
      if (this.entries !== undefined) this.releaseBefore(index + 1)
    })
    if (this.#end > end || this.stableEnd > stableEnd) this.#listener.onSkipped?.(this.log, stableEnd)
  }

  stateHash(index: number): number | undefined {
    return this.#hash.hashAt(index)
  }

  /** The log was deleted. The results and errors of reads in flight are discarded. */
  get isAbandoned(): boolean {
    return this.#isAbandoned
  }

  abandon(): void {
    this.#isAbandoned = true
    this.retained.stop()
  }

  /** Ends the access of a deleted replica to the store. Resolves when its last write has finished. */
  revokeStore(): Promise<void> {
    return this.#kv.revoke()
  }

  /** Whether new records of this segment log are copied to the store, because its Raft log is in the write-ahead log (D-1060). */
  get storesInline(): boolean {
    return this.entries?.isProvisional === true
  }

  get storesReferences(): boolean {
    return this.entries !== undefined && !this.storesInline
  }

  /** Raft must keep the entries from this index on, because they hold the log's records. */
  get neededFrom(): number {
    return this.entries === undefined || this.storesInline || this.#skipsRecords() ? Number.POSITIVE_INFINITY : this.#neededFrom
  }

  /** True for a log with queued messages, whose space is freed by settlements. */
  get freesSpaceByEntries(): boolean {
    return this.tables.queues.queues.size > 0
  }

  get storeBytes(): number {
    return (this.entries === undefined || this.storesInline ? this.stored?.writer.totalBytes : this.stored?.prefix.bytes) ?? 0
  }

  #skipsRecords(): boolean {
    return this.tables.replicaModes.own?.mode === 'partial'
  }

  /** Lets Raft compact the entries before `index`, which hold no remaining record. */
  releaseBefore(index: number): void {
    assert(index <= this.#appliedIndex + 1, 'only applied entries are released')
    this.#neededFrom = Math.max(this.#neededFrom, index)
  }

  onLeader(term: number): void {
    // A log that was recovered in the middle of a replay never gets the remaining entries, and new ones take their indexes.
    this.#tablesIndex = Math.min(this.#tablesIndex, this.#appliedIndex)
    this.#proposals.onLeader(term)
    this.retained.onLeader(this.#end)
  }

  onFollower(): void {
    this.#proposals.onFollower()
    this.retained.onFollower(this.#end)
  }

  writeTables(entries: readonly WrittenEntry[], operations: KvOperation[]): void {
    this.#tableSet.write(entries, operations)
  }

  onStored(end: Position): void {
    this.tail.storedTo(end)
  }

  /** Records that a consumer still needed may have been removed before this position. Readers from there are notified of the loss. */
  get missedBefore(): Position {
    return this.#missedBefore
  }

  /** Drops the records before `position`, durably with the next persist. No consumer needed those from `missedBefore` on. */
  raiseStart(position: Position, missedBefore = position): void {
    assert(position >= this.#start && position <= this.#end, 'the start of a log moves forward, and never past what is applied')
    this.#start = position
    this.#missedBefore = Math.max(this.#missedBefore, missedBefore)
  }

  /** Returns the reply to the proposer. */
  #applyEntry(entry: Entry): unknown {
    assert(entry.index > this.#appliedIndex, 'an entry is applied once')
    const { kind, data } = entry
    const batch = kind === 'normal' && isBatch(data) ? (this.#proposals.batchOf(data) ?? RecordBatch.parse(batchBytesOf(data))) : undefined
    // A log in memory has no other replica whose history could differ.
    if (batch?.term === entry.term && batch.basePosition !== this.#end && this.#storedLog !== undefined) return CONFLICTING_ENTRY
    this.#appliedIndex = entry.index
    const reply = this.#applyContent(entry, batch)
    // While the tables are ahead of the entries, a release can have another result than on other replicas, so nothing is compared.
    this.#hash.endEntry(entry.index, !this.tables.writers.isEmpty && entry.index >= this.#tablesIndex)
    return reply
  }

  #applyContent({ index, term, kind, data }: Entry, batch: RecordBatch | undefined): unknown {
    if (kind === 'normal' && batch === undefined) return this.#applyControl(index, data)
    // The batch got its positions in an earlier term, and they may have been reassigned since.
    const isVoid = batch !== undefined && batch.term !== term
    if (batch === undefined || isVoid) this.stored?.writer.advance(index)
    else this.#applyBatch(index, data, batch)
    return isVoid ? VOID : undefined
  }

  #applyBatch(index: number, data: Buffer, batch: RecordBatch): void {
    const base = batch.basePosition
    assert(base === this.#end, 'positions of a log have no gap')
    const end = base + batch.recordCount
    const { stableEnd } = this
    this.#end = end
    this.#hash.add(data, 0, BATCH_HEADER_BYTES)
    this.#lastAppendTimeMs = batch.appendTimeMs
    const number = entryNumberOf(data, batch.bytes.length)
    const operations = this.#tableSet.applyBatch(batch, number, index <= this.#tablesIndex)
    if (this.stored !== undefined) {
      this.tail.append(batch, base, end, number?.node)
      this.stored.writer.enqueue({ index, end, batch, operations, writer: number?.node, skipsRecords: this.#skipsRecords() })
    } else if (this.isPartial || batch.qosMax > 0) this.tail.append(batch, base, end)
    else this.tail.skip(end)
    this.#metrics.appendedRecords.add(batch.recordCount)
    this.#metrics.appendedBytes.add(batch.bytes.length)
    this.#listener.onCommitted(this.log, batch, number?.node, stableEnd < base || batch.isTransactional ? stableEnd : undefined)
    if (batch.hasRetained) this.retained.add(batch)
  }

  #applyControl(index: number, data: Buffer): unknown {
    const record = decodeControl(data)
    const end = this.#end
    const isReplay = index <= this.#tablesIndex
    const context: CommandContext = { index, end, isReplay, operations: [], deferredOperations: 0, endsChunk: false, digest: undefined }
    const { own } = this.tables.replicaModes
    let reply: unknown
    if (record.kind === RETAINED_MARK) this.retained.applyMark(decodePositionCommand(record))
    else reply = this.#tableSet.applyCommand(record, context)
    if (this.tables.replicaModes.own !== own) this.#onReplicaModeChanged(index)
    const { operations, deferredOperations, endsChunk, digest, resumeAt } = context
    this.stored?.writer.enqueue({
      index,
      end: resumeAt ?? end,
      batch: undefined,
      operations,
      writer: undefined,
      deferredOperations,
      endsChunk,
    })
    if (resumeAt !== undefined) this.#resumeAt(resumeAt)
    this.#hash.add(data)
    if (digest !== undefined) this.#hash.add(digest)
    return reply
  }

  #resumeAt(position: Position): void {
    this.#start = this.#end = position
    this.tail.skip(position)
    this.retained.applyMark(position)
    this.stored?.removed.startAt(position)
    this.#proposals.onResumed?.()
    this.#listener.onSkipped?.(this.log, 0)
  }

  /** A replica that becomes partial, or starts to backfill, discards its records. That invalidates the reads in flight. */
  #onReplicaModeChanged(index: number): void {
    const { own } = this.tables.replicaModes
    if (own !== undefined) this.replacement.count++
    if (own?.mode === 'backfilling') this.releaseBefore(index + 1)
  }

  /** Reads [from, to) for the retained view. Retention only removes records that the view already has. */
  async #readForReplay(from: Position, to: Position): Promise<{ readonly batches: readonly RecordBatch[]; readonly next: Position }> {
    const { batches, next } = await this.catchUp.readMatching(new FilterSet('all'), from, REPLAY_BYTES)
    return { batches, next: Math.min(next, to) }
  }
}
