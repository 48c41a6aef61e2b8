// SPDX-License-Identifier: Apache-2.0
// Sequence checks for idempotent producers on the leader. Compares each batch with the producer table and the batches in flight, and
// answers duplicates and out-of-order batches without storing them. A copied record is out of order unless it belongs at the log's end.

import type { Clock } from '#base/port/clock'
import type { AppendOutcome, Position } from '#contract/client/engine-client'
import { type PackedFields, sequenceAfter } from '#contract/record/packed-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { type ProducedBatch, type ProducerTable, producerFieldsOf } from '../state/producer-table.ts'
import { type BatchRange, encodeWritten, outcomeAt, type ProducerRejection, rangeOfRejection } from '../state/writer-table.ts'
import type { TransactionWriter } from '../transaction/transaction-writer.ts'
import { type Append, deferCallback, type ProposalWaiter } from './append.ts'
import { type AppendNumber, NOT_LEADER, type NumberedOutcome } from './append-number.ts'
import { MissingBatches } from './missing-batches.ts'
import type { NumberedAppends, NumberedCallback } from './numbered-appends.ts'

export interface ProducerAppendsDeps {
  readonly table: ProducerTable
  readonly transactions: Pick<TransactionWriter, 'check'>
  readonly numbered: NumberedAppends
  submit(data: Buffer, waiter: ProposalWaiter): void
  /** Reports `count` duplicate messages. */
  onDuplicates(count: number): void
}

interface InFlight extends ProducedBatch {
  readonly epoch: number
  readonly append: Append
}

/** 'next': propose the batch. 'early': an earlier batch awaits its retry. Otherwise a rejection, or the original of a duplicate. */
type Verdict = 'next' | 'early' | ProducerRejection | ProducedBatch | InFlight

export class ProducerAppends {
  readonly #deps: ProducerAppendsDeps
  readonly #missing: MissingBatches
  /** By producer, in the order in which they were proposed in this term. */
  readonly #inFlight = new Map<number, InFlight[]>()
  #term = 0

  constructor(clock: Clock, deps: ProducerAppendsDeps) {
    this.#deps = deps
    this.#missing = new MissingBatches(clock)
  }

  /** Starts a new term. Batches that were in flight are now in the table or lost. */
  startTerm(term: number): void {
    this.#term = term
    this.#inFlight.clear()
  }

  /** Returns false if the batch should be proposed, at `position`. Otherwise calls `done` asynchronously. */
  intercept(batch: RecordBatch, position: Position, done: NumberedCallback, number: AppendNumber | undefined): boolean {
    const fields = producerFieldsOf(batch)
    const verdict = fields !== undefined ? this.#classify(fields) : batch.isMisplacedAt(position) ? 'sequence' : 'next'
    if (verdict === 'next') return false
    if (verdict === 'early') this.#refuse(number, done, BUSY)
    else if (typeof verdict === 'string') this.#respond(rangeOfRejection(verdict), done, number)
    else {
      this.#deps.onDuplicates(verdict.count)
      if ('append' in verdict && number === undefined) verdict.append.follow(done)
      else this.#respond({ base: verdict.base, end: verdict.base + verdict.count }, done, number)
    }
    return true
  }

  onProposed(append: Append): void {
    const fields = producerFieldsOf(append.batch)
    if (fields === undefined) return
    const { producer, producerEpoch: epoch, firstSequence, count } = fields
    const inFlight = this.#inFlight.get(producer) ?? []
    inFlight.push({ epoch, firstSequence, count, base: append.base, append })
    this.#inFlight.set(producer, inFlight)
  }

  /** Called when a proposal has been committed or has failed. */
  onSettled(append: Append): void {
    const producer = producerFieldsOf(append.batch)?.producer
    if (producer === undefined) return
    const left = this.#inFlight.get(producer)?.filter((other) => other.append !== append) ?? []
    if (left.length === 0) this.#inFlight.delete(producer)
    else this.#inFlight.set(producer, left)
  }

  /** Called when the log refuses a batch with a retriable error. */
  onRefused(batch: RecordBatch): void {
    const fields = producerFieldsOf(batch)
    if (fields !== undefined) this.#missing.record(fields)
  }

  #classify(fields: PackedFields): Verdict {
    const verdict = this.#classifySequence(fields)
    const rejection = this.#deps.transactions.check(fields)
    if (rejection !== 'transaction-state') return rejection ?? verdict
    // A duplicate gets the offset of its original, even after its transaction has ended.
    if (typeof verdict !== 'string' || verdict === 'producer-epoch') return verdict
    this.#missing.record(fields)
    return rejection
  }

  #classifySequence(fields: PackedFields): Verdict {
    const { producer } = fields
    const overtakes = this.#missing.overtakes(fields)
    const stored = this.#deps.table.get(producer)
    const inFlight = this.#inFlight.get(producer) ?? []
    const epoch = inFlight.at(-1)?.epoch ?? stored?.epoch
    if (epoch === undefined) return overtakes ? 'early' : 'next'
    const batches = [...(stored?.epoch === epoch ? stored.batches : []), ...inFlight.filter((batch) => batch.epoch === epoch)]
    return classifySequence(fields, epoch, batches)
  }

  /**
   * In a cluster the response is first committed as an entry (D-804). That orders it after the original batch, proves that this
   * replica still leads and has a current table, and leaves no gap in the writer's numbers for the next leader.
   */
  #respond(place: BatchRange, done: NumberedCallback, number: AppendNumber | undefined): void {
    if (number === undefined) deferCallback(done, outcomeAt(place))
    else
      this.#deps.submit(encodeWritten({ ...number, ...place }), {
        term: this.#term,
        committed: () => done(outcomeAt(place)),
        failed: () => this.#refuse(number, done, NOT_LEADER),
      })
  }

  #refuse(number: AppendNumber | undefined, done: NumberedCallback, outcome: NumberedOutcome): void {
    if (number !== undefined) this.#deps.numbered.withdraw(number)
    deferCallback(done, outcome)
  }
}

/** Compares a batch with its producer's epoch and last batches, of which there is at least one. A duplicate gets its original. */
export function classifySequence<Batch extends ProducedBatch>(
  { producerEpoch, firstSequence, count }: PackedFields,
  epoch: number,
  batches: readonly Batch[],
): 'next' | 'sequence' | 'producer-epoch' | Batch {
  if (producerEpoch < epoch) return 'producer-epoch'
  if (producerEpoch > epoch) return firstSequence === 0 ? 'next' : 'sequence'
  const original = batches.find((batch) => batch.firstSequence === firstSequence && batch.count === count)
  const last = batches.at(-1) as Batch
  return original ?? (firstSequence === sequenceAfter(last.firstSequence, last.count) ? 'next' : 'sequence')
}

const BUSY: AppendOutcome = { kind: 'rejected', reason: 'busy' }
