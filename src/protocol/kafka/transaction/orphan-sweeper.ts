// SPDX-License-Identifier: Apache-2.0
// Aborts what a partition or a group holds for a transaction that no coordinator will end. A restore leaves such orphans, and so does a
// TxnOffsetCommit that its transaction's end overtakes.
import { PeriodicTask } from '#base/async/periodic-task'
import { Semaphore } from '#base/async/semaphore'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import type { Coordinator } from '../group/coordinator.ts'
import type { TransactionRef } from '../group/core/staged-offsets.ts'
import type { ClusterTransactions } from './cluster-transactions.ts'
import { abortInLog, endInGroup, refOf } from './participant-writer.ts'

interface SweeperContext {
  readonly ports: Pick<KafkaContext['ports'], 'clock' | 'logger'>
  readonly partitions: Pick<KafkaContext['partitions'], 'openTransactions' | 'endTransaction'>
}

/** Aborts a transaction in one local participant, and resolves with what that has discarded. */
type Abort = () => Promise<'records' | 'offsets' | undefined>

interface Held {
  readonly transaction: TransactionRef
  readonly aborts: Abort[]
}

const PAUSE_MS = 3_000
/** A transaction is checked in the second sweep that sees it, and then at this interval. */
const RECHECK_SWEEPS = 10
const CONCURRENCY = 16

export class OrphanSweeper implements Component {
  readonly name = 'kafka orphaned transactions'
  readonly #context: SweeperContext
  readonly #transactions: Pick<ClusterTransactions, 'idOf'>
  readonly #groups: Coordinator | undefined
  readonly #sweeps: PeriodicTask
  /** The sweeps to skip before the next check, by transaction. */
  readonly #skips = new Map<string, number>()

  constructor(context: SweeperContext, transactions: Pick<ClusterTransactions, 'idOf'>, groups: Coordinator | undefined) {
    this.#context = context
    this.#transactions = transactions
    this.#groups = groups
    const hasWork = (): boolean => this.#skips.size + (groups?.groups.size ?? 0) > 0 || context.partitions.openTransactions().length > 0
    this.#sweeps = new PeriodicTask(context.ports.clock, PAUSE_MS, () => this.#sweep(), hasWork)
  }

  async start(): Promise<void> {
    this.#sweeps.start()
  }

  async stop(): Promise<void> {
    this.#sweeps.stop()
  }

  async #sweep(): Promise<void> {
    const all = this.#held()
    for (const key of this.#skips.keys()) if (!all.has(key)) this.#skips.delete(key)
    const limit = new Semaphore(CONCURRENCY)
    const checks: Promise<string | undefined>[] = []
    for (const [key, { transaction }] of all) {
      const skips = this.#skips.get(key) ?? 1
      if (skips > 0) this.#skips.set(key, skips - 1)
      else checks.push(limit.run(async () => ((await this.#hasEnded(key, transaction)) ? key : undefined)))
    }
    const ended = (await Promise.all(checks)).filter((key) => key !== undefined)
    if (ended.length === 0) return
    // A coordinator ends a transaction only after its participants have, so one that ended normally during its check is gone by now.
    const remaining = this.#held()
    await Promise.all(ended.flatMap((key) => remaining.get(key) ?? []).map((orphan) => limit.run(() => this.#abort(orphan))))
  }

  async #hasEnded(key: string, transaction: TransactionRef): Promise<boolean> {
    if (!this.#sweeps.isRunning) return false
    const id = await this.#transactions.idOf(transaction)
    if (typeof id === 'string') this.#skips.set(key, RECHECK_SWEEPS)
    return id === KAFKA_ERROR.transactionalIdNotFound
  }

  async #abort({ transaction, aborts }: Held): Promise<void> {
    if (!this.#sweeps.isRunning) return
    const discarded = await Promise.all(aborts.map((abort) => abort().catch(ignoreFailure)))
    const partitions = discarded.filter((kind) => kind === 'records').length
    const groups = discarded.filter((kind) => kind === 'offsets').length
    if (partitions + groups === 0) return
    this.#context.ports.logger.log(
      'info',
      'aborted a hanging transaction and discarded its uncommitted records or offsets; committed data is not affected',
      { producerId: transaction.producer, partitions, groups },
    )
  }

  /** The open transactions of the partitions that this node leads and the groups that it coordinates. */
  #held(): ReadonlyMap<string, Held> {
    const { partitions } = this.#context
    const groups = this.#groups
    const all = new Map<string, Held>()
    const add = (transaction: TransactionRef, abort: Abort): void => {
      const key = `${transaction.producer}/${transaction.token}`
      const held = all.get(key) ?? { transaction, aborts: [] }
      held.aborts.push(abort)
      all.set(key, held)
    }
    for (const open of partitions.openTransactions())
      add(refOf(open), async () => ((await abortInLog(partitions, open)) === 'done' && open.first !== undefined ? 'records' : undefined))
    if (groups === undefined) return all
    for (const { id, staged } of groups.groups.values())
      for (const transaction of staged.transactions)
        add(transaction, async () => {
          const hasOffsets = staged.hasOffsets(transaction)
          return (await endInGroup(groups, id, transaction, false)) && hasOffsets ? 'offsets' : undefined
        })
    return all
  }
}
