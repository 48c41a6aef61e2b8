// SPDX-License-Identifier: Apache-2.0
// The proposing side of one log: assigns positions, drops duplicate records, and responds once a batch is committed.

import { assert, must } from '#base/assert'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { AppendOutcome, LogId, Position, StorageType } from '#contract/client/engine-client'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { willSequenceOf } from '#contract/record/session'
import {
  Append,
  type AppendDone,
  type AppendOwner,
  type AppendReserve,
  deferCallback,
  type ProposalWaiter,
  type Proposer,
} from './append/append.ts'
import { type AppendNumber, type Fence, NOT_LEADER, numberedEntry } from './append/append-number.ts'
import { AppendsInFlight } from './append/appends-in-flight.ts'
import { ControlProposals } from './append/control-proposals.ts'
import { findDuplicates, withoutDuplicates } from './append/duplicates.ts'
import { MOVED, MovedTopics } from './append/moved-topics.ts'
import { NumberedAppends, type NumberedCallback } from './append/numbered-appends.ts'
import { type EpochPins, PinGate } from './append/pin-gate.ts'
import { ProducerAppends } from './append/producer-appends.ts'
import { WaitingAppends } from './append/waiting-appends.ts'
import { encodeArchiveChange } from './archived/archive-table.ts'
import type { ArchiveChange } from './archived/series.ts'
import { RETAINED_MARK, RetainedMark } from './retained-mark.ts'
import { encodePositionCommand } from './state/control-record.ts'
import { encodeIntakeChange, type IntakeChange } from './state/intake-table.ts'
import type { PartialReplica } from './state/replica-mode-table.ts'
import type { ReleaseOutcome, SequenceTable } from './state/sequence-table.ts'
import { type ChildRoute, encodeSeal } from './state/split-table.ts'
import { encodeRemove } from './state/topic-deletion-table.ts'
import { type BatchRange, encodeWritten, outcomeAt } from './state/writer-table.ts'
import type { EntryReader } from './store/entry-batches.ts'
import { type Proposals, type StripeDeps, StripeMachine, type StripePorts, VOID } from './stripe-machine.ts'
import type { StripeMetrics } from './stripe-metrics.ts'
import { TransactionWriter } from './transaction/transaction-writer.ts'

/** Delays a refusal for lack of disk space or during an adoption, because the writer retries immediately. */
const REFUSAL_DELAY_MS = 250

/** Why a log accepts no writes. Only 'busy' is temporary. */
type CloseReason = 'busy' | 'stopping' | 'removed'

export class Stripe implements Proposals, AppendOwner {
  readonly machine: StripeMachine
  readonly transactions: TransactionWriter
  readonly moved: MovedTopics
  /** Called after `leading` has changed. */
  onLeadershipChanged: (() => void) | undefined
  readonly #ports: StripePorts
  readonly #metrics: StripeMetrics
  readonly #reserve: AppendReserve | undefined
  readonly #cursor = new RecordCursor()
  #proposer: Proposer | undefined
  #isReplicated = false
  #leading = false
  #closed: CloseReason | undefined
  /** Batches that arrived while the log is being created. */
  #waiting: WaitingAppends | undefined
  #onWaiting: () => void = () => {}
  #term = 0
  /** Position of the next record to be proposed. */
  #assigned: Position = 0
  /** A failed proposal left a gap in the positions. Nothing is proposed until the later proposals have failed too. */
  #hasGap = false
  /** `startAt` is moving the end, so no position can be assigned. */
  #isStarting = false
  readonly #inFlight = new AppendsInFlight()
  /** The number of appends in flight that were proposed in the current term. */
  #inFlightOfTerm = 0
  readonly #numbered: NumberedAppends
  readonly #producers: ProducerAppends
  readonly #pins: PinGate
  /** Used only when the log is replicated. */
  readonly #mark: RetainedMark
  /** Called when the last append in flight has settled. */
  #onDrained: () => void = () => {}
  #lastAppendTimeMs = 0
  readonly #control: ControlProposals
  #leadingWaiters: (() => void)[] = []

  constructor(log: LogId, storage: StorageType, deps: StripeDeps, pins?: EpochPins) {
    this.#ports = deps.ports
    this.#metrics = deps.metrics
    this.#reserve = deps.reserve
    const submit = (data: Buffer, waiter: ProposalWaiter): void => this.#submit(data, waiter)
    this.#control = new ControlProposals(deps.ports.clock, submit, () => this.#isReplicated)
    this.machine = new StripeMachine(log, storage, deps, this)
    this.#numbered = new NumberedAppends(this.machine.tables.writers)
    this.moved = new MovedTopics(this.machine.tables.splits)
    const onDuplicates = (count: number): void => {
      deps.ports.probe.reached('engine.append.producer-duplicate')
      deps.metrics.duplicates.add(count)
    }
    this.transactions = new TransactionWriter(deps.ports.clock, this, this.machine.tables.transactions)
    this.#producers = new ProducerAppends(deps.ports.clock, {
      table: this.machine.tables.producers,
      transactions: this.transactions,
      numbered: this.#numbered,
      submit,
      onDuplicates,
    })
    const append = (batch: RecordBatch, done: AppendDone): void => this.append(batch, done)
    const onRefused = (batch: RecordBatch): void => this.#producers.onRefused(batch)
    this.#pins = new PinGate(deps.ports, { log, table: this.machine.tables.intake, append, onRefused }, pins)
    this.#mark = new RetainedMark(deps.ports.clock, this.machine, (mark, failed) =>
      this.#control.propose(encodePositionCommand(RETAINED_MARK, mark), () => {}, failed),
    )
  }

  get leading(): boolean {
    return this.#leading
  }

  /** Attaches the log to its Raft group. A segment log needs `entries` to read its records. */
  connect(proposer: Proposer, entries?: EntryReader, isReplicated = false): void {
    assert(!this.#leading, 'a log is connected to its group before it is led')
    this.#proposer = proposer
    this.#isReplicated = isReplicated
    if (this.machine.entries !== undefined) this.machine.entries.connect(must(entries, 'a log of type segment is given its entries'))
  }

  /** Resolves when this replica leads, and therefore knows the true end of the log. */
  whenLeading(): Promise<void> {
    if (this.#leading) return Promise.resolve()
    return new Promise((resolve) => this.#leadingWaiters.push(resolve))
  }

  /** Queues appends until `serve`, while the log is being created. Calls `onWaiting` after queuing each batch. */
  hold(onWaiting: () => void): void {
    this.#waiting = new WaitingAppends()
    this.#onWaiting = onWaiting
  }

  get isHeld(): boolean {
    return this.#waiting !== undefined
  }

  /** Appends the queued batches, once the log exists and has a leader. */
  serve(): void {
    const waiting = this.#waiting?.take() ?? []
    this.#waiting = undefined
    for (const { batch, done } of waiting) this.append(batch, done)
  }

  /** Rejects the queued batches when the log could not be created. Later batches are queued again. */
  rejectWaiting(reason: 'busy' | 'stopping' | 'removed'): void {
    for (const { batch, done } of this.#waiting?.take() ?? []) this.#reject(batch, done, reason)
  }

  /** Closes the log for shutdown. A leader first proposes its retained mark. */
  stop(): void {
    if (this.#isReplicated && this.#leading) this.#mark.write()
    this.#mark.pause()
    this.close('stopping')
    this.machine.retained.stop()
  }

  /** Refuses new writes. Appends in flight continue. */
  close(reason: CloseReason): void {
    this.#closed = reason
    this.rejectWaiting(reason)
  }

  /** After `close`, resolves when all accepted appends have settled, including their retained messages. */
  async drained(): Promise<void> {
    if (this.#inFlight.all.length > 0)
      await new Promise<void>((resolve) => {
        this.#onDrained = resolve
      })
    await new Promise<void>((resolve) => this.machine.retained.whenSettled(this.machine.end, () => resolve()))
  }

  /** The most recent append in flight. */
  get lastInFlight(): Pick<Append, 'follow'> | undefined {
    return this.#inFlight.all.at(-1)
  }

  /** Call when the log or this replica is deleted. */
  abandon(): void {
    this.close('removed')
    this.#mark.pause()
    this.machine.abandon()
  }

  /** Call after a deleted log's Raft group has stopped. Resolves when the last store write has finished; no other can follow. */
  async ended(): Promise<void> {
    await this.machine.persist()
    await this.machine.revokeStore()
    this.machine.tail.abandon()
    this.machine.stored?.dictionary.release()
  }

  /** Reverts `close('busy')`. */
  reopen(): void {
    assert(this.#closed === 'busy', 'only a temporarily closed log is reopened')
    this.#closed = undefined
  }

  append(batch: RecordBatch, done: AppendDone): void {
    const refusal = this.#refusal()
    if (refusal !== undefined) this.#reject(batch, done, refusal)
    else if (this.#waiting !== undefined) this.#wait(this.#waiting, batch, done)
    else if (this.moved.rejectsUnnumbered(batch)) deferCallback(done, MOVED)
    else if (!this.#pins.intercept(batch, done)) this.#appendNew(batch, done as NumberedCallback, undefined)
  }

  /**
   * Appends a batch from a cluster node. A retry gets the outcome of the original, once that is committed and its retained messages
   * are in the metadata. `done` is called once, asynchronously. A refused batch was not stored and may be resent.
   */
  appendNumbered(number: AppendNumber, batch: RecordBatch, done: NumberedCallback): void {
    const isClosed = this.#closed === 'removed' || this.#closed === 'busy'
    if (isClosed) deferCallback(done, { kind: 'rejected', reason: this.#closed as CloseReason })
    else if (this.#refusal() !== undefined || this.isHeld) deferCallback(done, NOT_LEADER)
    else {
      const verdict = this.#numbered.classify(number)
      const isNew = verdict === 'next' || verdict === 'outOfOrder'
      const admission = isNew ? this.#pins.check(batch) : 'admitted'
      // The writer resends a refused batch and its successors in order.
      if (verdict === 'next' && this.moved.hasMoved(batch)) deferCallback(done, MOVED)
      else if (verdict === 'next' && this.moved.isMoving(batch)) deferCallback(done, NOT_LEADER)
      else if (admission === 'unpinned') this.#pins.pin(batch, () => done(NOT_LEADER))
      else if (admission === 'late' && verdict === 'next') this.#reject(batch, done, 'busy')
      else if (isNew && (this.machine.archive.awaitsAdoption || !this.#hasDiskSpace(batch)))
        this.#ports.clock.after(REFUSAL_DELAY_MS, () => done(NOT_LEADER))
      else if (verdict === 'next' && this.#mayBeReleased(number, batch)) deferCallback(done, NOT_LEADER)
      else if (verdict === 'next' && isLateForWill(batch, this.#cursor, this.machine.tables.sequences)) this.#reject(batch, done, 'busy')
      else if (verdict === 'next') this.#appendNew(batch, this.#numbered.start(number, done).settle, number)
      else if (typeof verdict === 'string') deferCallback(done, { kind: 'refused', reason: verdict })
      else if (verdict.kind === 'inFlight') verdict.append.addWaiter(done)
      else this.#respondToRetry(verdict.place, done)
    }
  }

  #hasDiskSpace({ bytes }: RecordBatch): boolean {
    return !this.machine.archive.blocksAppends && this.#reserve?.tryReserve(bytes.length) !== false
  }

  /**
   * Whether an apparent duplicate may be a new message. A quorum can commit without the leader, so other replicas may already have
   * applied a release after which the client reused the sequence. The writer retries such a batch shortly.
   */
  #mayBeReleased(number: AppendNumber, batch: RecordBatch): boolean {
    if (!batch.hasSequences) return false
    const { sequences } = this.machine.tables
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next()) {
      if (cursor.sequence < 0 || sequences.position(cursor.publisher, cursor.sequence) === undefined) continue
      return this.#numbered.isEarly(number, must(this.#proposer, 'a log that leads is connected').status())
    }
    return false
  }

  /** `number` is undefined on a standalone node, where a batch can be rejected but never refused. */
  #appendNew(batch: RecordBatch, done: NumberedCallback, number: AppendNumber | undefined): void {
    if (batch.hasSequences || batch.hasMarks) this.#appendDeduplicated(batch, done, number)
    else if (!this.#producers.intercept(batch, this.#assigned, done, number)) this.#propose(batch, done, number)
  }

  #respondToRetry(range: BatchRange, done: NumberedCallback): void {
    this.#ports.probe.reached('engine.append.again')
    this.machine.retained.whenSettled(range.end, (retained) =>
      deferCallback(done, retained === 'stored' ? outcomeAt(range) : { kind: 'unknown' }),
    )
  }

  #reject(batch: RecordBatch, done: AppendDone, reason: CloseReason): void {
    this.#producers.onRefused(batch)
    deferCallback(done, { kind: 'rejected', reason })
  }

  #refusal(): CloseReason | undefined {
    if (this.#closed !== undefined) return this.#closed
    return (this.#leading && !this.#hasGap && !this.#isStarting) || this.#waiting !== undefined ? undefined : 'busy'
  }

  #wait(waiting: WaitingAppends, batch: RecordBatch, done: AppendDone): void {
    if (waiting.add(batch, done)) this.#onWaiting()
    else this.#reject(batch, done, 'busy')
  }

  /**
   * Releases a sequence, from any replica. Resolves after the commit, with whether the sequence was known. A follower always proposes,
   * because it may not have applied the message yet.
   */
  async release(publisher: number, sequence: number, epoch = 0, through?: number): Promise<ReleaseOutcome> {
    if (this.isHeld) return false
    this.#requireOpen()
    const isKnown = this.machine.tables.sequences.position(publisher, sequence) !== undefined
    if (this.#leading && !isKnown) return false
    return (await this.#control.release(publisher, sequence, epoch, through)) || isKnown
  }

  /** Drops all sequences of these publishers. Works on any replica. */
  async forget(publishers: readonly number[]): Promise<void> {
    if (this.isHeld) return
    this.#requireOpen()
    const known = this.#leading ? publishers.filter((publisher) => this.machine.tables.sequences.knows(publisher)) : publishers
    if (known.length > 0) await this.#control.forget(known)
  }

  /**
   * Deletes a topic and its current records from a replicated log. Each replica removes them in its next retention round, or in
   * `TopicRetention.removeTopic`. Resolves after the commit.
   */
  async removeTopic(topic: string): Promise<void> {
    await this.execute(encodeRemove(topic))
  }

  /** Proposes a table's command, from any replica, and resolves with the table's reply. Does not retry after a leader change. */
  async execute<Reply>(command: Buffer): Promise<Reply> {
    this.#requireOpen()
    return await new Promise((resolve, reject) => this.#control.propose(command, (reply) => resolve(reply as Reply), reject))
  }

  /** Like `execute`, but the command is committed in this leader's term or not at all. Rejects with notLeader on a follower. */
  async executeAsLeader(command: Buffer): Promise<unknown> {
    this.#requireOpen(true)
    return await new Promise((resolve, failed) =>
      this.#submit(command, { committed: (_index, reply) => resolve(reply), failed, term: this.#term }),
    )
  }

  /** Deletes the records before `position` on all replicas. Works on any replica, and resolves when applied locally. */
  async trim(position: Position): Promise<void> {
    this.#requireOpen()
    await this.#control.trim(position)
  }

  /** Makes a log that has never had a record start at `position`. Leader only; resolves when applied locally. */
  async startAt(position: Position): Promise<void> {
    this.#requireOpen(true)
    if (this.#refusal() !== undefined || this.machine.archive.awaitsAdoption)
      throw new PlatformError(ERROR_CODES.notReady, `log ${this.machine.log} is not accepting writes`)
    if (this.#assigned > 0) return
    this.#isStarting = true
    try {
      await this.executeAsLeader(encodeArchiveChange({ kind: 'resume', end: position, nextSeries: 0 }))
    } finally {
      this.#isStarting = false
    }
  }

  /** Works on any replica. Resolves when applied locally, with whether the table changed. */
  async changeArchive(change: ArchiveChange): Promise<boolean> {
    this.#requireOpen()
    // Followers remove nothing beyond the retained mark. At its usual interval, they would keep a minute of archived records on disk.
    if (change.kind === 'extend' && this.#isReplicated && this.#leading) this.#mark.write()
    const [hasChanged] = await this.execute<[boolean]>(encodeArchiveChange(change))
    return hasChanged
  }

  /** Leader only. Resolves when applied locally. No batch of an epoch is proposed after the command that closes it. */
  async changeIntake(change: IntakeChange): Promise<void> {
    if (change.kind === 'close') this.#pins.refuseBefore(change.before)
    await this.executeAsLeader(encodeIntakeChange(change))
  }

  /** Stops storing the topics of a split's child. Leader only; resolves when applied locally. */
  async seal(route: ChildRoute): Promise<void> {
    this.#requireOpen(true)
    this.moved.beginSeal(route)
    await this.executeAsLeader(encodeSeal({ ...route, timeMs: Math.ceil(this.#nextAppendTime()) }))
  }

  /** Makes a node's replica partial, or starts its backfill. Leader only; resolves when applied locally. */
  async setReplicaMode(node: NodeId, mode: 'partial' | 'backfilling'): Promise<void> {
    this.#requireOpen(true)
    await this.#control.setReplicaMode({ node, mode, since: 0 }, this.#term)
  }

  /** Resolves when no fenced batch can be proposed any more. Leader only: a follower may apply a fence before the leader enforces it. */
  async fence(fences: readonly Fence[]): Promise<void> {
    this.#requireOpen(true)
    const missing = fences.filter(({ node, boot }) => (this.machine.tables.writers.get(node)?.boot ?? 0) < boot)
    await Promise.all(missing.map((fence) => this.#control.fence(fence, this.#term)))
  }

  /** Reports that this replica has completed its backfill. */
  async completeBackfill({ node, since }: PartialReplica): Promise<void> {
    this.#requireOpen()
    await this.#control.setReplicaMode({ node, mode: 'full', since })
  }

  batchOf(data: Buffer): RecordBatch | undefined {
    return this.#inFlight.find(data)?.batch
  }

  onLeader(term: number): void {
    this.#leading = true
    this.#hasGap = false
    this.#term = term
    this.#inFlightOfTerm = 0
    this.#numbered.clear()
    this.#producers.startTerm(term)
    this.#pins.startTerm()
    this.moved.startTerm()
    this.#assigned = this.machine.end
    // Append times must never decrease, even if the previous leader's clock was ahead.
    this.#lastAppendTimeMs = Math.max(this.#lastAppendTimeMs, this.machine.lastAppendTimeMs)
    if (this.#isReplicated && this.#closed === undefined) this.#mark.schedule()
    for (const resolve of this.#leadingWaiters.splice(0)) resolve()
    this.onLeadershipChanged?.()
  }

  onFollower(): void {
    this.#leading = false
    this.#mark.pause()
    // The next leader reassigns the positions in flight. Sequences that do get committed are recorded again when applied.
    this.machine.tables.sequences.withdrawAll(this.machine.end)
    this.onLeadershipChanged?.()
  }

  onResumed(): void {
    this.#assigned = this.machine.end
  }

  appendCommitted(append: Append, reply: unknown): void {
    this.#onSettled(append)
    if (reply === VOID) {
      append.settle(append.number === undefined ? { kind: 'rejected', reason: 'busy' } : NOT_LEADER)
      return
    }
    if (this.#isReplicated && this.#closed === undefined) this.#mark.schedule()
    this.#metrics.appendSeconds.observe((this.#ports.clock.monotonic() - append.proposedAtMs) / 1000)
    this.#metrics.batchRecords.observe(append.batch.recordCount)
    this.#metrics.batchBytes.observe(append.batch.bytes.length)
    const outcome: AppendOutcome = { kind: 'appended', basePosition: append.base }
    if (!append.batch.hasRetained) {
      append.settle(outcome)
      return
    }
    this.machine.retained.whenSettled(append.end, (retained) => append.settle(retained === 'stored' ? outcome : { kind: 'unknown' }))
  }

  appendFailed(append: Append, error: PlatformError): void {
    this.#onSettled(append)
    if (this.#leading && append.term === this.#term) this.#freePositions(append)
    if (append.number !== undefined) this.#numbered.withdraw(append.number)
    if (error.code !== ERROR_CODES.tooLarge) this.#producers.onRefused(append.batch)
    queueMicrotask(() => append.settle(append.outcomeOf(error)))
  }

  #onSettled(append: Append): void {
    this.#inFlight.remove(append)
    this.#producers.onSettled(append)
    if (append.term === this.#term) this.#inFlightOfTerm--
    if (this.#inFlight.all.length === 0) this.#onDrained()
  }

  /** Frees the positions of a failed proposal. */
  #freePositions(append: Append): void {
    if (append.batch.hasSequences) this.#withdraw(append.batch)
    if (append.end === this.#assigned) this.#assigned = append.base
    else this.#hasGap = true
    if (this.#inFlightOfTerm > 0) return
    this.#assigned = this.machine.end
    this.#hasGap = false
  }

  #propose(given: RecordBatch, done: NumberedCallback, number: AppendNumber | undefined): void {
    const { batch, data } = number === undefined ? { batch: given, data: given.bytes } : numberedEntry(given, number)
    const base = this.#assigned
    batch.stamp(base, this.#nextAppendTime(), this.#term)
    const append = new Append(this, batch, data, base, this.#term, this.#ports.clock.monotonic(), number, done)
    this.#assigned = append.end
    this.#inFlight.add(append)
    this.#inFlightOfTerm++
    this.#producers.onProposed(append)
    this.#submit(data, append)
  }

  /** A split's child continues after its parent's append times, by which retained messages and searches are ordered across logs. */
  #nextAppendTime(): number {
    const { activatedAtMs = 0 } = this.machine.tables.splits
    this.#lastAppendTimeMs = Math.max(this.#lastAppendTimeMs, activatedAtMs, this.#ports.clock.realtime())
    return this.#lastAppendTimeMs
  }

  #submit(data: Buffer, waiter: ProposalWaiter): void {
    const proposer = must(this.#proposer, 'a log is connected to its group before it is used')
    try {
      proposer.propose(data, waiter)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      waiter.failed(error)
    }
  }

  /** Appends a batch without the records whose sequence or origin mark is known. */
  #appendDeduplicated(batch: RecordBatch, done: NumberedCallback, number: AppendNumber | undefined): void {
    const { tables, end: committedEnd } = this.machine
    const duplicates = findDuplicates(batch, { tables, committedEnd, assigned: this.#assigned, inFlight: this.#currentAppends })
    const { originals } = duplicates
    if (originals.length === 0) {
      this.#propose(batch, done, number)
      return
    }
    this.#ports.probe.reached('engine.append.duplicate')
    this.#metrics.duplicates.add(originals.length)
    this.#proposeRemainder(withoutDuplicates(batch, duplicates), originals, this.#assigned, done, number)
  }

  readonly #currentAppends = (): readonly Append[] => this.#inFlight.all.filter(({ term }) => term === this.#term)

  /** Proposes `rest`; answers once it and the originals of all duplicates are settled. */
  #proposeRemainder(
    rest: RecordBatch | undefined,
    originals: readonly Position[],
    base: Position,
    done: NumberedCallback,
    number: AppendNumber | undefined,
  ): void {
    const basePosition = rest === undefined ? must(originals[0], 'a batch without new records has duplicates') : base
    let outcome: AppendOutcome = { kind: 'appended', basePosition }
    let left = 1
    const settle: NumberedCallback = (one) => {
      if (one.kind !== 'appended') outcome = { kind: 'unknown' }
      if (--left === 0) done(outcome)
    }
    for (const append of this.#inFlight.all) {
      if (append.term !== this.#term || !originals.some((position) => position >= append.base && position < append.end)) continue
      left++
      append.follow(settle)
    }
    const committed = originals.filter((position) => position < this.machine.end)
    if (committed.length > 0) {
      left++
      const last = Math.max(...committed)
      this.machine.retained.whenSettled(last + 1, (retained) => settle(retained === 'stored' ? outcome : { kind: 'unknown' }))
    }
    if (rest !== undefined) this.#propose(rest, settle, number)
    else if (number === undefined) deferCallback(settle, outcome)
    else {
      // Record the number, or a later leader would see a gap in the writer's numbers.
      const written = encodeWritten({ ...number, base: basePosition, end: Math.max(...originals) + 1 })
      this.#control.propose(
        written,
        () => settle(outcome),
        () => deferCallback(settle, { kind: 'unknown' }),
      )
    }
  }

  #withdraw(batch: RecordBatch): void {
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next())
      if (cursor.sequence >= 0) this.machine.tables.sequences.withdraw(cursor.publisher, cursor.sequence, cursor.position)
  }

  /** Throws notReady, stopping or notFound for a closed log, and notLeader when `mustLead` is not met. */
  #requireOpen(mustLead = !this.#isReplicated): void {
    if (this.#closed !== undefined) throw new PlatformError(CLOSED_CODES[this.#closed], `log ${this.machine.log} is not accepting writes`)
    if (mustLead && !this.#leading) throw new PlatformError(ERROR_CODES.notLeader, `log ${this.machine.log} is not led by this node`)
  }
}

const CLOSED_CODES = { busy: ERROR_CODES.notReady, stopping: ERROR_CODES.stopping, removed: ERROR_CODES.notFound } as const

/**
 * Whether the batch has a message that must precede a will message which is already committed or in flight. This happens when a client
 * reconnects to another node, which publishes its will, while a slow, unfenced node still holds the message (D-466).
 */
function isLateForWill(batch: RecordBatch, cursor: RecordCursor, sequences: SequenceTable): boolean {
  if (!batch.hasBeforeWill) return false
  cursor.reset(batch)
  while (cursor.next()) {
    if ((cursor.attributes & ATTRIBUTE.beforeWill) === 0) continue
    if (sequences.position(cursor.publisher, willSequenceOf(cursor.epoch)) !== undefined) return true
  }
  return false
}
