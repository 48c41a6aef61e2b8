// SPDX-License-Identifier: Apache-2.0
// Applies the replica modes that leaders assign to this node: a partial replica drops its older records, and one that is becoming full
// backfills them.

import { PeriodicTask } from '#base/async/periodic-task'
import { sleep } from '#base/async/sleep'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { LogId } from '#contract/client/engine-client'
import type { AppendReserve } from '../log/append/append.ts'
import { Backfill, type FullReplica } from '../log/replica/backfill.ts'
import type { PartialReplica } from '../log/state/replica-mode-table.ts'
import type { Stripe } from '../log/stripe.ts'

const ROUND_MS = 1_000
/** How often a partial replica refreshes the log's start position. */
const START_REFRESH_MS = 60_000

/** Moves a segment log's Raft log: to retained files if readers use its entries, otherwise to files that are reclaimed promptly. */
export type RelocateLog = (log: LogId, isRead: boolean) => Promise<void>

export class ReplicaReconciler {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #logs: { readonly all: readonly Stripe[] }
  readonly #source: FullReplica
  readonly #relocate: RelocateLog
  readonly #bytesPerSecond: () => number
  readonly #reserve: AppendReserve | undefined
  readonly #backfills = new WeakMap<Stripe, Backfill>()
  readonly #startsKnownMs = new WeakMap<Stripe, number>()
  readonly #shrinkRounds: PeriodicTask
  readonly #backfillRounds: PeriodicTask
  #isStopping = false

  constructor(
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
    logs: { readonly all: readonly Stripe[] },
    source: FullReplica,
    relocate: RelocateLog,
    bytesPerSecond: () => number,
    reserve: AppendReserve | undefined,
  ) {
    this.#clock = clock
    this.#logger = logger
    this.#logs = logs
    this.#source = source
    this.#relocate = relocate
    this.#bytesPerSecond = bytesPerSecond
    this.#reserve = reserve
    this.#shrinkRounds = new PeriodicTask(clock, ROUND_MS, () => this.#each('partial', (stripe) => this.#shrink(stripe)))
    this.#backfillRounds = new PeriodicTask(clock, ROUND_MS, () => this.#each('backfilling', (stripe, own) => this.#backfill(stripe, own)))
  }

  start(): void {
    this.#shrinkRounds.start()
    this.#backfillRounds.start()
  }

  /** Work in flight stops before its next step. */
  stop(): void {
    this.#isStopping = true
    this.#shrinkRounds.stop()
    this.#backfillRounds.stop()
  }

  /** Processes the logs sequentially. */
  async #each(mode: PartialReplica['mode'], work: (stripe: Stripe, own: PartialReplica) => Promise<void>): Promise<void> {
    for (const stripe of this.#logs.all) {
      const { own } = stripe.machine.tables.replicaModes
      if (own?.mode !== mode || this.#isStopping || stripe.machine.isAbandoned) continue
      try {
        await work(stripe, own)
      } catch (error) {
        // No other replica responded; the next round retries.
        if (!isPlatformError(error)) throw error
        this.#logger.log('debug', 'replica mode change failed; will retry', { log: stripe.machine.log, reason: messageOf(error) })
      }
    }
  }

  /** The next retention round removes the records. */
  async #shrink(stripe: Stripe): Promise<void> {
    const { machine } = stripe
    if (machine.entries !== undefined) await this.#relocate(machine.log, false)
    const nowMs = this.#clock.monotonic()
    if (nowMs - (this.#startsKnownMs.get(stripe) ?? 0) < START_REFRESH_MS) return
    this.#startsKnownMs.set(stripe, nowMs)
    const start = await this.#source.positionAt(machine.log, 0)
    if (!this.#isStopping && machine.tables.replicaModes.own?.mode === 'partial' && start > machine.start && start <= machine.end)
      machine.raiseStart(start)
  }

  async #backfill(stripe: Stripe, own: PartialReplica): Promise<void> {
    const { machine } = stripe
    const { log } = machine
    if (machine.entries !== undefined) await this.#relocate(log, true)
    const backfill = this.#backfills.get(stripe) ?? new Backfill(machine)
    this.#backfills.set(stripe, backfill)
    let bytes = 0
    let pageBytes = 0
    while (!this.#isStopping && machine.tables.replicaModes.own === own && !machine.isAbandoned) {
      // A page is accounted for once its size is known. Without space, the next round continues.
      if (this.#reserve?.tryReserve(pageBytes) === false) return
      const startedMs = this.#clock.monotonic()
      const step = await backfill.step(this.#source)
      if (step === 'early') return
      if (step === 'full') {
        await stripe.completeBackfill(own)
        this.#logger.log('info', 'a replica has all records of its log', { log, bytes })
        return
      }
      bytes += step
      pageBytes = step
      const aheadMs = (step / this.#bytesPerSecond()) * 1000 - (this.#clock.monotonic() - startedMs)
      if (aheadMs > 0) await sleep(this.#clock, aheadMs)
    }
  }
}
