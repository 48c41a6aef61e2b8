// SPDX-License-Identifier: Apache-2.0
// This node's replica of a log of shared partitions: its appends and reads, and its retention and cleaning, which run in the background.
import { CoalescedCall } from '#base/async/coalesced-call'
import type { LoopShare } from '#base/async/loop-share'
import { isPlatformError, messageOf } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { Position } from '#contract/client/engine-client'
import type { RetentionLookup } from '#contract/client/partition-client'
import { Retention, UNLIMITED } from '../../log/maintenance/retention.ts'
import type { SizeBudget } from '../../log/maintenance/size-budget.ts'
import { SharedAppends } from '../../log/shared/shared-appends.ts'
import { SharedCleaner } from '../../log/shared/shared-cleaner.ts'
import { SharedReads } from '../../log/shared/shared-reads.ts'
import { SharedRetention, type SharedRetentionDeps } from '../../log/shared/shared-retention.ts'
import { type Chunk, keysOfLog } from '../../log/store/key-layout.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import type { RetentionRound } from '../../maintenance/maintenance.ts'

/** The store is compacted once deleted topics have left this many bytes, and at least this fraction of what remains. */
const COMPACTION = { bytesMin: 4 * 1024 * 1024, fractionMin: 0.5 } as const

export interface SharedReplicaDeps {
  readonly ports: Pick<Ports, 'kv' | 'logger' | 'crash'>
  readonly metrics: StripeMetrics
  readonly share: LoopShare
  readonly policyOf: RetentionLookup
  readonly survey: SharedRetentionDeps['survey']
  readonly onGrown: (topicId?: string, index?: number) => void
  readonly onCorrupt: (position: Position) => void
}

export class SharedReplica implements RetentionRound {
  readonly stripe: Stripe
  readonly appends: SharedAppends
  readonly reads: SharedReads
  readonly #ports: SharedReplicaDeps['ports']
  readonly #cleaner: SharedCleaner
  readonly #retention: SharedRetention
  /** Drops the records of a partial replica, and the names of topics without records. */
  readonly #logRetention: Retention
  readonly #cleanings = new CoalescedCall(() => this.#inBackground(() => this.#clean()))
  #retaining: Promise<void> | undefined
  #dropping: Promise<void> | undefined
  /** Expired producers are swept once per retention round. */
  #isSweepDue = false
  #isStopped = false

  constructor(stripe: Stripe, { ports, metrics, share, policyOf, survey, onGrown, onCorrupt }: SharedReplicaDeps) {
    const { machine } = stripe
    this.stripe = stripe
    this.#ports = ports
    this.appends = new SharedAppends(stripe, (count) => metrics.duplicates.add(count))
    this.reads = new SharedReads(machine, onCorrupt)
    this.#cleaner = new SharedCleaner(machine, metrics)
    this.#retention = new SharedRetention(stripe, { reads: this.reads, policyOf, share, survey })
    this.#logRetention = new Retention(machine, UNLIMITED, metrics)
    machine.tables.sharedPartitions.listener = { onGrown, onGarbage: () => void this.#cleanings.join() }
  }

  /** Does not wait for the partitions' retention, which needs a quorum and would hold up that of other logs. */
  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    this.#retaining ??= this.#inBackground(() => this.#retain(nowMs)).then(() => {
      this.#retaining = undefined
    })
    this.#isSweepDue = true
    void this.#cleanings.join()
    await this.#logRetention.run(nowMs, stopped)
  }

  /** Starts to delete the oldest records, if this replica leads and is not doing so already. */
  dropThrough(chunk: Chunk): void {
    if (!this.stripe.leading) return
    this.#dropping ??= this.#inBackground(() => this.#retention.dropThrough(chunk, this.#stopped)).then(() => {
      this.#dropping = undefined
    })
  }

  budgetsOf(topic: string): Promise<readonly SizeBudget[]> {
    return this.#retention.budgetsOf(topic)
  }

  /** Resolves when nothing more is written to the store. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#cleanings.join()
  }

  readonly #stopped = (): boolean => this.#isStopped

  async #retain(nowMs: number): Promise<void> {
    if (this.stripe.leading) await this.#retention.run(nowMs, this.#stopped)
  }

  async #clean(): Promise<void> {
    const cleaner = this.#cleaner
    const { log, stored } = this.stripe.machine
    await cleaner.clean(this.#stopped)
    if (this.#isSweepDue) await cleaner.expireProducers(this.#stopped)
    this.#isSweepDue = false
    const bytesMin = Math.max(COMPACTION.bytesMin, COMPACTION.fractionMin * (stored?.writer.storedBytes ?? 0))
    if (cleaner.deletedBytes < bytesMin || this.#isStopped) return
    cleaner.deletedBytes = 0
    await this.#ports.kv.compact?.(keysOfLog(log))
  }

  /** The next retention round repeats work that has failed. */
  async #inBackground(work: () => Promise<void>): Promise<void> {
    try {
      if (!this.#isStopped) await work()
    } catch (error) {
      if (!isPlatformError(error)) this.#ports.crash(error as Error)
      const fields = { log: this.stripe.machine.log, reason: messageOf(error) }
      if (!this.#isStopped) this.#ports.logger.log('warn', 'the retention of shared partitions is postponed', fields)
    }
  }
}
