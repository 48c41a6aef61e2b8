// SPDX-License-Identifier: Apache-2.0
// Begins and ends transactions on a log's leader, and checks producers' batches against them (D-1200). The changes of one producer run
// one at a time, so each is validated against a table that reflects all earlier ones.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { TransactionMarker, TransactionOutcome, TransactionOwner } from '#contract/client/partition-client'
import type { PackedFields } from '#contract/record/packed-record'
import type { RecordBatch } from '#contract/record/record-batch'
import type { AppendDone } from '../append/append.ts'
import { encodeTransactionState, type TransactionTable } from './transaction-table.ts'

/** Per partition. Below the limit of producers, so that the producer table always has others to evict. */
const OPEN_TRANSACTIONS_MAX = 5_000

export type MarkerBuilder = (marker: TransactionMarker) => RecordBatch

interface LeaderLog {
  readonly leading: boolean
  append(batch: RecordBatch, done: AppendDone): void
  executeAsLeader(command: Buffer): Promise<unknown>
}

export class TransactionWriter {
  readonly #clock: Clock
  readonly #log: LeaderLog
  readonly #table: TransactionTable
  /** The change in flight, by producer. */
  readonly #changes = new Map<number, Promise<unknown>>()
  /** The producers whose marker is in flight. */
  readonly #ending = new Set<number>()

  constructor(clock: Clock, log: LeaderLog, table: TransactionTable) {
    this.#clock = clock
    this.#log = log
    this.#table = table
  }

  /** The reason to reject a producer's new batch, if any. */
  check({ producer, producerEpoch, transaction }: PackedFields): 'producer-epoch' | 'transaction-state' | undefined {
    const known = this.#table.get(producer)
    if (known !== undefined && producerEpoch < known.epoch) return 'producer-epoch'
    const isOpen = known?.isOpen === true && known.epoch === producerEpoch && !this.#ending.has(producer)
    return isOpen === (transaction !== undefined) ? undefined : 'transaction-state'
  }

  begin(owner: TransactionOwner, buildMarker: MarkerBuilder): Promise<TransactionOutcome> {
    return this.#change(owner, async () => {
      const { active } = this.#table
      const known = active.get(owner.producer)
      if (known === undefined && active.size + this.#changes.size - this.#ending.size >= OPEN_TRANSACTIONS_MAX) return 'limit'
      const isSame = known?.isOpen === true && known.epoch === owner.epoch && known.coordinatorEpoch === owner.coordinatorEpoch
      // The coordinator has forgotten the earlier transaction, whose records must not be committed with this one.
      if (known !== undefined && !isSame) await this.#close({ ...known, isCommit: false }, buildMarker)
      await this.#setState(owner, true, isSame ? known.sinceMs : undefined)
      return 'done'
    })
  }

  end(marker: TransactionMarker, buildMarker: MarkerBuilder): Promise<TransactionOutcome> {
    return this.#change(marker, async () => {
      const known = this.#table.active.get(marker.producer)
      // A restored log can lack the marker of an earlier transaction, which may have been aborted.
      if (known !== undefined && known.coordinatorEpoch < marker.coordinatorEpoch - 1)
        await this.#close({ ...known, isCommit: false }, buildMarker)
      await (this.#table.active.has(marker.producer) ? this.#close(marker, buildMarker) : this.#setState(marker, false))
      return 'done'
    })
  }

  async #change(
    { producer, epoch, coordinatorEpoch }: TransactionOwner,
    run: () => Promise<TransactionOutcome>,
  ): Promise<TransactionOutcome> {
    while (this.#changes.has(producer)) await Promise.allSettled([this.#changes.get(producer)])
    if (!this.#log.leading) throw new PlatformError(ERROR_CODES.notLeader, 'this node does not lead the partition')
    const known = this.#table.get(producer)
    if (known !== undefined && epoch < known.epoch) return 'producer-epoch'
    if (known?.epoch === epoch && coordinatorEpoch < known.coordinatorEpoch) return 'coordinator-epoch'
    const change = run().finally(() => this.#changes.delete(producer))
    this.#changes.set(producer, change)
    return await change
  }

  /** Proposes the tokens and the marker together, so that they share an fsync. If only one is committed, a retry adds the other. */
  async #close(marker: TransactionMarker, buildMarker: MarkerBuilder): Promise<void> {
    const { producer } = marker
    this.#ending.add(producer)
    const fenced = this.#setState(marker, false, this.#table.get(producer)?.sinceMs)
    const appended = new Promise<AppendOutcome>((resolve) => this.#log.append(buildMarker(marker), resolve))
    await Promise.allSettled([fenced, appended])
    this.#ending.delete(producer)
    await fenced
    if ((await appended).kind !== 'appended')
      throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the transaction marker may not have been stored; try again')
  }

  #setState(owner: TransactionOwner, isOpen: boolean, sinceMs = Math.floor(this.#clock.realtime())): Promise<unknown> {
    return this.#log.executeAsLeader(encodeTransactionState({ ...owner, isOpen, sinceMs }))
  }
}
