// SPDX-License-Identifier: Apache-2.0
// The proposing side of one log: gives records their positions, drops those it has already (D14), and answers when they are committed.

import { assert, must } from '#base/assert'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { AppendOutcome, LogId, Position, StorageType } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { willSequenceOf } from '#contract/record/session'
import {
  Append,
  type AppendDone,
  type AppendOwner,
  type AppendReserve,
  later,
  type ProposalWaiter,
  type Proposer,
} from './append/append.ts'
import { type AppendNumber, type Fence, NOT_LEADER, numberedEntry } from './append/append-number.ts'
import { AppendsInFlight } from './append/appends-in-flight.ts'
import { ControlProposals } from './append/control-proposals.ts'
import { NumberedAppends, type NumberedDone } from './append/numbered-appends.ts'
import { ProducerAppends } from './append/producer-appends.ts'
import { WaitingAppends } from './append/waiting-appends.ts'
import { encodeArchiveChange } from './archived/archive-table.ts'
import type { ArchiveChange } from './archived/series.ts'
import { RETAINED_MARK, RetainedMark } from './retained-mark.ts'
import { encodePositionCommand } from './state/control-record.ts'
import type { PartialReplica } from './state/holding-table.ts'
import type { SequenceTable } from './state/sequence-table.ts'
import { encodeRemove } from './state/topic-deletion-table.ts'
import { encodeWritten, outcomeAt, type Place } from './state/writer-table.ts'
import type { EntryReader } from './store/entry-batches.ts'
import { type Proposals, StripeMachine, type StripePorts, type StripeShare, VOID } from './stripe-machine.ts'
import type { StripeMetrics } from './stripe-metrics.ts'

/** A batch that is refused for want of room comes again at once, so the refusal waits. */
const NO_ROOM_MS = 250

/** Why a log takes nothing: for good, or in the case of 'busy', for a while. */
type Closed = 'busy' | 'stopping' | 'removed'

export class Stripe implements Proposals, AppendOwner {
  readonly machine: StripeMachine
  readonly #ports: StripePorts
  readonly #metrics: StripeMetrics
  readonly #reserve: AppendReserve | undefined
  /** Seldom used, and there may be thousands of logs. */
  readonly #cursor = new RecordCursor()
  #proposer: Proposer | undefined
  #isShared = false
  #leading = false
  #closed: Closed | undefined
  /** Of a log that is being created: what came before it serves. */
  #waiting: WaitingAppends | undefined
  /** Told of each batch that waits. */
  #onWaiting: () => void = () => {}
  #term = 0
  /** Position of the next record to be proposed. */
  #assigned: Position = 0
  /** A failed proposal has left a hole behind it: nothing is proposed until what came after it has failed too. */
  #holed = false
  readonly #inFlight = new AppendsInFlight()
  /** Those of the term that this replica leads. */
  #inFlightOfTerm = 0
  readonly #numbered: NumberedAppends
  readonly #producers: ProducerAppends
  /** Of a log that other nodes have replicas of. */
  readonly #mark: RetainedMark
  /** Told when none is in flight any more. */
  #onDrained: () => void = () => {}
  #lastAppendTimeMs = 0
  readonly #control: ControlProposals
  #leadingWaiters: (() => void)[] = []

  constructor(log: LogId, storage: StorageType, share: StripeShare) {
    this.#ports = share.ports
    this.#metrics = share.metrics
    this.#reserve = share.reserve
    const submit = (data: Buffer, waiter: ProposalWaiter): void => this.#submit(data, waiter)
    this.#control = new ControlProposals(share.ports.clock, submit, () => this.#isShared)
    this.machine = new StripeMachine(log, storage, share, this)
    this.#numbered = new NumberedAppends(this.machine.tables.writers)
    const repeated = (count: number): void => {
      share.ports.probe.reached('engine.append.producer-duplicate')
      share.metrics.duplicates.add(count)
    }
    this.#producers = new ProducerAppends(share.ports.clock, {
      table: this.machine.tables.producers,
      numbered: this.#numbered,
      submit,
      repeated,
    })
    this.#mark = new RetainedMark(share.ports.clock, this.machine, (mark, failed) =>
      this.#control.propose(encodePositionCommand(RETAINED_MARK, mark), () => {}, failed),
    )
  }

  get leading(): boolean {
    return this.#leading
  }

  /** `entries`: those of a log of type segment, which reads its records from there. `isShared`: other nodes have replicas too. */
  connect(proposer: Proposer, entries?: EntryReader, isShared = false): void {
    assert(!this.#leading, 'a log is connected to its group before it is led')
    this.#proposer = proposer
    this.#isShared = isShared
    if (this.machine.entries !== undefined) this.machine.entries.connect(must(entries, 'a log of type segment is given its entries'))
  }

  /** Resolves when this replica leads, and so knows the true end of the log (L12). */
  whenLeading(): Promise<void> {
    if (this.#leading) return Promise.resolve()
    return new Promise((resolve) => this.#leadingWaiters.push(resolve))
  }

  /** The log is being created, and nothing is in it: what is appended waits until `serve`. `onWaiting` is told each time, once the batch is noted. */
  hold(onWaiting: () => void): void {
    this.#waiting = new WaitingAppends()
    this.#onWaiting = onWaiting
  }

  get isHeld(): boolean {
    return this.#waiting !== undefined
  }

  /** The log is there and led: what has waited goes first. */
  serve(): void {
    const waiting = this.#waiting?.take() ?? []
    this.#waiting = undefined
    for (const { batch, done } of waiting) this.append(batch, done)
  }

  /** The log could not be created: what has waited is rejected, and what comes next waits again. */
  giveUp(reason: 'busy' | 'stopping' | 'removed'): void {
    for (const { batch, done } of this.#waiting?.take() ?? []) this.#reject(batch, done, reason)
  }

  /** Refuses what comes from now on. */
  stop(): void {
    if (this.#isShared && this.#leading) this.#mark.write()
    this.#mark.rest()
    this.close('stopping')
    this.machine.retained.stop()
  }

  /** Refuses what comes from now on; what was accepted goes its way. */
  close(reason: Closed): void {
    this.#closed = reason
    this.giveUp(reason)
  }

  /** Resolves when all that was accepted has its outcome, retained values included. For a log that is closed. */
  async drained(): Promise<void> {
    if (this.#inFlight.all.length > 0)
      await new Promise<void>((resolve) => {
        this.#onDrained = resolve
      })
    await new Promise<void>((resolve) => this.machine.retained.whenSettled(this.machine.end, () => resolve()))
  }

  /** The batch that was proposed last, while it has no outcome. */
  get lastInFlight(): Pick<Append, 'follow'> | undefined {
    return this.#inFlight.all.at(-1)
  }

  /** The log was removed. */
  abandon(): void {
    this.close('removed')
    this.machine.abandon()
  }

  /** The group of a log that was removed has ended: resolves when the store is written to no more. */
  async ended(): Promise<void> {
    await this.machine.persist()
    this.machine.tail.abandon()
  }

  /** Takes back a `close` that was for a while. */
  reopen(): void {
    assert(this.#closed === 'busy', 'only what was closed for a while is opened again')
    this.#closed = undefined
  }

  append(batch: RecordBatch, done: AppendDone): void {
    const refusal = this.#refusal()
    if (refusal !== undefined) this.#reject(batch, done, refusal)
    else if (this.#waiting !== undefined) this.#wait(this.#waiting, batch, done)
    else this.#appendNew(batch, done as NumberedDone, undefined)
  }

  /**
   * Appends a batch that a node of the cluster sends, maybe not for the first time: what the log has already is answered like the first copy, once that is committed and its
   * retained values are in meta. `done` is called once, never before this has returned. What is refused was not stored and may be sent again.
   */
  appendNumbered(number: AppendNumber, batch: RecordBatch, done: NumberedDone): void {
    const isClosed = this.#closed === 'removed' || this.#closed === 'busy'
    if (isClosed) later(done, { kind: 'rejected', reason: this.#closed as Closed })
    else if (this.#refusal() !== undefined || this.isHeld) later(done, NOT_LEADER)
    else {
      const verdict = this.#numbered.judge(number)
      if ((verdict === 'next' || verdict === 'outOfOrder') && !this.#hasRoom(batch))
        this.#ports.clock.after(NO_ROOM_MS, () => done(NOT_LEADER))
      else if (verdict === 'next' && this.#mayBeReleased(number, batch)) later(done, NOT_LEADER)
      else if (verdict === 'next' && isLateForWill(batch, this.#cursor, this.machine.tables.sequences)) this.#reject(batch, done, 'busy')
      else if (verdict === 'next') this.#appendNew(batch, this.#numbered.begin(number, done).settle, number)
      else if (typeof verdict === 'string') later(done, { kind: 'refused', reason: verdict })
      else if (verdict.kind === 'inFlight') verdict.append.follow(done)
      else this.#answerStored(verdict.place, done)
    }
  }

  #hasRoom({ bytes }: RecordBatch): boolean {
    return !this.machine.archive.holdsAppends && this.#reserve?.takesNew(bytes.length) !== false
  }

  /**
   * A sequence of the batch is known here, and may have been released in an entry that other replicas have applied already, as a majority commits without the leader: then it is another
   * message that has the sequence now. The batch comes again in a moment.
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

  /** `number`: undefined for a batch of the only node that writes. Such a batch is never refused, only rejected. */
  #appendNew(batch: RecordBatch, done: NumberedDone, number: AppendNumber | undefined): void {
    if (batch.hasSequences) this.#appendOnce(batch, done, number)
    else if (!this.#producers.answers(batch, done, number)) this.#propose(batch, done, number)
  }

  #answerStored(place: Place, done: NumberedDone): void {
    this.#ports.probe.reached('engine.append.again')
    this.machine.retained.whenSettled(place.end, (retained) => later(done, retained === 'stored' ? outcomeAt(place) : { kind: 'unknown' }))
  }

  #reject(batch: RecordBatch, done: AppendDone, reason: Closed): void {
    this.#producers.missed(batch)
    later(done, { kind: 'rejected', reason })
  }

  #refusal(): Closed | undefined {
    if (this.#closed !== undefined) return this.#closed
    return (this.#leading && !this.#holed) || this.#waiting !== undefined ? undefined : 'busy'
  }

  #wait(waiting: WaitingAppends, batch: RecordBatch, done: AppendDone): void {
    if (waiting.add(batch, done)) this.#onWaiting()
    else this.#reject(batch, done, 'busy')
  }

  /**
   * Forgets a sequence; resolves once that is committed, with false when it was not known. Any replica may be asked. One that does not lead may not have applied the
   * message yet, so it leaves the answer to the log.
   */
  async release(publisher: number, sequence: number, epoch = 0): Promise<boolean> {
    if (this.isHeld) return false
    this.#requireOpen()
    const isKnown = this.machine.tables.sequences.position(publisher, sequence) !== undefined
    if (this.#leading && !isKnown) return false
    return (await this.#control.release(publisher, sequence, epoch)) || isKnown
  }

  /** Any replica may be asked. */
  async forget(publishers: readonly number[]): Promise<void> {
    if (this.isHeld) return
    this.#requireOpen()
    const known = this.#leading ? publishers.filter((publisher) => this.machine.tables.sequences.knows(publisher)) : publishers
    if (known.length > 0) await this.#control.forget(known)
  }

  /**
   * Removes a topic on all replicas, with the records that it has now: each does so in its next round of retention, or in `TopicRetention.removeTopic`. Resolves when that is
   * decided, with false when the log does not know the topic. Only of a log that other nodes have replicas of.
   */
  async removeTopic(topic: string): Promise<boolean> {
    const [isKnown] = await this.execute<[boolean]>(encodeRemove(topic))
    return isKnown
  }

  /** Proposes a table's command, from any replica, and resolves with the table's reply. Does not retry after a leader change. */
  async execute<Reply>(command: Buffer): Promise<Reply> {
    this.#requireOpen()
    return await new Promise((resolve, reject) => this.#control.propose(command, (reply) => resolve(reply as Reply), reject))
  }

  /** Gives up the records before a position on all replicas. Any replica may be asked; resolves when it holds here. */
  async trim(position: Position): Promise<void> {
    this.#requireOpen()
    await this.#control.trim(position)
  }

  /** Any replica may be asked. Resolves when this one has applied it, with whether it has changed anything. */
  async changeArchive(change: ArchiveChange): Promise<boolean> {
    this.#requireOpen()
    // Followers remove nothing after the mark: at its usual pace their disks would have to hold a minute of records beyond the last pack.
    if (change.kind === 'extend' && this.#isShared && this.#leading) this.#mark.write()
    const [hasChanged] = await this.execute<[boolean]>(encodeArchiveChange(change))
    return hasChanged
  }

  /** Says what the replica of a node is to keep from now on. Only where the log is led; resolves when this replica has applied it. */
  async setHolding(node: NodeId, holding: 'newest' | 'filling'): Promise<void> {
    this.#requireOpen(true)
    await this.#control.hold({ node, holding, since: 0 }, this.#term)
  }

  /** Resolves when no batch is proposed any more that these forbid. Only where the log is led: a follower may have applied a fence before the leader, which is the one to compare. */
  async fence(fences: readonly Fence[]): Promise<void> {
    this.#requireOpen(true)
    const missing = fences.filter(({ node, boot }) => (this.machine.tables.writers.get(node)?.boot ?? 0) < boot)
    await Promise.all(missing.map((fence) => this.#control.fence(fence, this.#term)))
  }

  /** This replica, which was filling, has all records now. */
  async tellWhole({ node, since }: PartialReplica): Promise<void> {
    this.#requireOpen()
    await this.#control.hold({ node, holding: 'whole', since })
  }

  batchOf(data: Buffer): RecordBatch | undefined {
    return this.#inFlight.find(data)?.batch
  }

  onLeader(term: number): void {
    this.#leading = true
    this.#holed = false
    this.#term = term
    this.#inFlightOfTerm = 0
    this.#numbered.clear()
    this.#producers.lead(term)
    this.#assigned = this.machine.end
    // Another leader's clock may have been ahead: the times of a log never fall.
    this.#lastAppendTimeMs = Math.max(this.#lastAppendTimeMs, this.machine.lastAppendTimeMs)
    if (this.#isShared && this.#closed === undefined) this.#mark.touch()
    for (const resolve of this.#leadingWaiters.splice(0)) resolve()
  }

  onFollower(): void {
    this.#leading = false
    this.#mark.rest()
    // The next leader gives their positions to others. What is committed after all is noted when it is applied.
    this.machine.tables.sequences.withdrawAll(this.machine.end)
  }

  appendCommitted(append: Append, reply: unknown): void {
    this.#landed(append)
    if (reply === VOID) {
      append.settle(append.number === undefined ? { kind: 'rejected', reason: 'busy' } : NOT_LEADER)
      return
    }
    if (this.#isShared && this.#closed === undefined) this.#mark.touch()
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
    this.#landed(append)
    if (this.#leading && append.term === this.#term) this.#giveBack(append)
    if (append.number !== undefined) this.#numbered.withdraw(append.number)
    if (error.code !== ERROR_CODES.tooLarge) this.#producers.missed(append.batch)
    queueMicrotask(() => append.settle(append.outcomeOf(error)))
  }

  #landed(append: Append): void {
    this.#inFlight.remove(append)
    this.#producers.landed(append)
    if (append.term === this.#term) this.#inFlightOfTerm--
    if (this.#inFlight.all.length === 0) this.#onDrained()
  }

  /** The positions of a failed proposal are free again. */
  #giveBack(append: Append): void {
    if (append.batch.hasSequences) this.#withdraw(append.batch)
    if (append.end === this.#assigned) this.#assigned = append.base
    else this.#holed = true
    if (this.#inFlightOfTerm > 0) return
    this.#assigned = this.machine.end
    this.#holed = false
  }

  #propose(given: RecordBatch, done: NumberedDone, number: AppendNumber | undefined): void {
    const { batch, data } = number === undefined ? { batch: given, data: given.bytes } : numberedEntry(given, number)
    const base = this.#assigned
    this.#lastAppendTimeMs = Math.max(this.#lastAppendTimeMs, this.#ports.clock.realtime())
    batch.stamp(base, this.#lastAppendTimeMs, this.#term)
    const append = new Append(this, batch, data, base, this.#term, this.#ports.clock.monotonic(), number, done)
    this.#assigned = append.end
    this.#inFlight.add(append)
    this.#inFlightOfTerm++
    this.#producers.proposed(append)
    this.#submit(data, append)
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

  /** Appends a batch without the records whose sequence is known. */
  #appendOnce(batch: RecordBatch, done: NumberedDone, number: AppendNumber | undefined): void {
    const originals = this.#claim(batch)
    if (originals.length === 0) {
      this.#propose(batch, done, number)
      return
    }
    this.#ports.probe.reached('engine.append.duplicate')
    this.#metrics.duplicates.add(originals.length)
    const base = this.#assigned
    const rest = withoutDuplicates(batch, base, this.machine.tables.sequences)
    this.#answerAll(rest, originals, base, done, number)
  }

  /**
   * Notes the sequences of a batch at the positions its records will get. Returns the positions of the records that others repeat. What comes late from an earlier
   * connection was sent again since: it counts as a repetition of the first record.
   */
  #claim(batch: RecordBatch): Position[] {
    const { sequences } = this.machine.tables
    const cursor = this.#cursor
    const originals: Position[] = []
    let next = this.#assigned
    cursor.reset(batch)
    while (cursor.next()) {
      const { publisher, sequence, epoch } = cursor
      const known =
        sequence < 0 ? undefined : (sequences.position(publisher, sequence) ?? (sequences.isLate(publisher, epoch) ? 0 : undefined))
      if (known !== undefined) originals.push(known)
      else {
        if (sequence >= 0) sequences.set(publisher, sequence, next)
        next++
      }
    }
    return originals
  }

  /** Proposes `rest`; answers once it and the originals of all duplicates are settled. */
  #answerAll(
    rest: RecordBatch | undefined,
    originals: readonly Position[],
    base: Position,
    done: NumberedDone,
    number: AppendNumber | undefined,
  ): void {
    const basePosition = rest === undefined ? must(originals[0], 'a batch without new records has duplicates') : base
    let outcome: AppendOutcome = { kind: 'appended', basePosition }
    let left = 1
    const settle: NumberedDone = (one) => {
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
    else if (number === undefined) later(settle, outcome)
    else {
      // Else a later leader would miss this number between its neighbours.
      const written = encodeWritten({ ...number, base: basePosition, end: Math.max(...originals) + 1 })
      this.#control.propose(
        written,
        () => settle(outcome),
        () => later(settle, { kind: 'unknown' }),
      )
    }
  }

  #withdraw(batch: RecordBatch): void {
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next())
      if (cursor.sequence >= 0) this.machine.tables.sequences.withdraw(cursor.publisher, cursor.sequence, cursor.position)
  }

  /** Throws notReady, stopping or notFound, and notLeader when this replica must lead and does not. Else another one is asked, if there is any. */
  #requireOpen(mustLead = !this.#isShared): void {
    if (this.#closed !== undefined) throw new PlatformError(CLOSED_CODES[this.#closed], `log ${this.machine.log} takes no writes`)
    if (mustLead && !this.#leading) throw new PlatformError(ERROR_CODES.notLeader, `log ${this.machine.log} is not led by this node`)
  }
}

const CLOSED_CODES = { busy: ERROR_CODES.notReady, stopping: ERROR_CODES.stopping, removed: ERROR_CODES.notFound } as const

/** Whether the batch has a record that must come before a will which the log has already, committed or on its way. */
function isLateForWill(batch: RecordBatch, cursor: RecordCursor, sequences: SequenceTable): boolean {
  if (!batch.hasBeforeWill) return false
  cursor.reset(batch)
  while (cursor.next()) {
    if ((cursor.attributes & ATTRIBUTE.beforeWill) === 0) continue
    if (sequences.position(cursor.publisher, willSequenceOf(cursor.epoch)) !== undefined) return true
  }
  return false
}

/** `sequences` has the new ones of the batch at the positions that their records get from `base` on. Undefined when all records are duplicates. */
function withoutDuplicates(batch: RecordBatch, base: Position, sequences: SequenceTable): RecordBatch | undefined {
  const cursor = new RecordCursor()
  const builder = new RecordBatchBuilder()
  builder.followsPassed = batch.followsPassed
  cursor.reset(batch)
  while (cursor.next()) {
    const index = builder.recordCount
    if (cursor.sequence >= 0 && sequences.position(cursor.publisher, cursor.sequence) !== base + index) continue
    const topic = builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch'))
    builder.copy(batch, cursor, topic, cursor.position - index)
  }
  return builder.recordCount === 0 ? undefined : builder.build()
}
