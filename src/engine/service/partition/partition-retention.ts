// SPDX-License-Identifier: Apache-2.0
// Retention of one partition: drops the oldest chunks by age, size, trim or low disk space, then reclaims their files. Node and
// `[[topic]]` limits do not apply (D-812).
import { must } from '#base/assert'
import { isPlatformError } from '#base/error'
import type { Position } from '#contract/client/engine-client'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import type { PurgeGoal, RetentionHolds } from '../../log/maintenance/log-purger.ts'
import { Retention, type RetentionLimits } from '../../log/maintenance/retention.ts'
import type { SegmentStore } from '../../log/maintenance/segment-retention.ts'
import type { TimestampIndex } from '../../log/search/timestamp-index.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeStore } from '../../log/stripe-machine.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import type { RetentionRound } from '../maintenance/maintenance.ts'
import type { Purger } from '../maintenance/space-reclaimer.ts'

/** While retention is removing records, a file is rolled at this fraction of the log's size, which bounds the disk overhead. */
const ROLL_FRACTION = 1 / 4
const FILE_BYTES_MIN = 1024 * 1024

export interface PartitionRetentionDeps {
  readonly files: SegmentStore
  readonly times: TimestampIndex
  readonly metrics: StripeMetrics
  /** Everything is retained while the policy is undefined. */
  readonly policy: () => PartitionRetentionPolicy | undefined
}

export class PartitionRetention implements RetentionRound {
  readonly #stripe: Stripe
  readonly #store: StripeStore
  readonly #deps: PartitionRetentionDeps
  readonly #limits = { maxAgeMs: 0, maxBytes: 0 }
  readonly #retention: Retention
  /** Cached append time of the oldest chunk, valid for this start position. */
  #oldest: { readonly start: Position; readonly ms: number } | undefined
  /** The log's extent at the last completed round. */
  #seen: { readonly start: Position; readonly end: Position } | undefined
  /** Total bytes written when a file was last rolled. */
  #writtenAtClose = 0

  constructor(stripe: Stripe, deps: PartitionRetentionDeps) {
    this.#stripe = stripe
    this.#store = must(stripe.machine.stored, 'a partition with files is stored')
    this.#deps = deps
    this.#retention = new Retention(stripe.machine, this.#limits, deps.metrics)
  }

  get limits(): RetentionLimits {
    const { maxAgeMs = 0, maxBytes = 0 } = this.#deps.policy() ?? {}
    return { maxAgeMs, maxBytes }
  }

  /** Whether low disk space may drop records. Never for a compacted partition or one with unlimited retention. */
  get mayLose(): boolean {
    const policy = this.#deps.policy()
    return policy !== undefined && policy.compaction === undefined && (policy.maxAgeMs > 0 || policy.maxBytes > 0)
  }

  /** Every record that retention may remove is archived. */
  get isArchived(): boolean {
    const { archive, start } = this.#stripe.machine
    return archive.series.some(({ progress, from }) => progress.isOpen && from <= start)
  }

  /** Used by the disk space manager. Consumers are unknown, so unarchived records count as unread. */
  readonly purger: Purger = {
    oldestMs: async () =>
      (this.mayLose || this.isArchived) && !this.#stripe.machine.isPartial ? await this.#oldestMs() : Number.POSITIVE_INFINITY,
    run: async (_holds: RetentionHolds, { through, dropsHeld }: PurgeGoal) => {
      const { machine } = this.#stripe
      const { start } = machine
      if (!(dropsHeld && this.mayLose) && !this.isArchived) return { bytes: 0, lost: 0 }
      const isLoss = !this.isArchived
      await this.#store.writer.persist()
      const { storedBytes } = this.#store.writer
      Object.assign(this.#limits, { maxAgeMs: 0, maxBytes: 0 })
      await this.#retention.run(0, () => machine.isAbandoned, through)
      return { bytes: Math.max(0, storedBytes - this.#store.writer.storedBytes), lost: isLoss ? machine.start - start : 0 }
    },
  }

  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    const { machine } = this.#stripe
    Object.assign(this.#limits, this.limits)
    if (stopped() || machine.isAbandoned || !(await this.#isDue(nowMs))) return
    const { start: before, end } = machine
    await this.#retention.run(nowMs, stopped)
    if (machine.start > before) this.#replicateStart()
    await this.#deps.times.removeOld()
    await this.#rollFile(machine.start > (this.#seen?.start ?? 0) || machine.isPartial)
    await this.#deps.files.reclaim()
    this.#seen = { start: machine.start, end }
  }

  /** Avoids store reads for idle partitions, of which there may be thousands. */
  async #isDue(nowMs: number): Promise<boolean> {
    const { start, first, end, isPartial } = this.#stripe.machine
    const { maxAgeMs, maxBytes } = this.#limits
    if (this.#seen?.start !== start || this.#seen.end !== end || first > start || isPartial) return true
    if (maxBytes > 0 && this.#store.writer.storedBytes > maxBytes) return true
    return maxAgeMs > 0 && (await this.#oldestMs()) < nowMs - maxAgeMs
  }

  async #oldestMs(): Promise<number> {
    const { start, end } = this.#stripe.machine
    if (this.#oldest?.start === start) return this.#oldest.ms
    const [chunk] = await this.#store.log.chunks(start, end, 1)
    if (chunk !== undefined) this.#oldest = { start, ms: chunk.appendTimeMs }
    return chunk?.appendTimeMs ?? Number.POSITIVE_INFINITY
  }

  /** Replicates the new start, so that all nodes report the same first offset. Best effort: replicas also run their own retention. */
  #replicateStart(): void {
    const stripe = this.#stripe
    const { oldest, tables } = stripe.machine
    if (!stripe.leading || oldest <= tables.trim.position) return
    stripe.trim(oldest).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
    })
  }

  /**
   * Rolls the active file, because only closed files can be deleted. `hasDropped` means that records were removed since the last
   * round.
   */
  async #rollFile(hasDropped: boolean): Promise<void> {
    if (!hasDropped) return
    const { files } = this.#deps
    const { start, end, isPartial } = this.#stripe.machine
    const { bytes, freedBytes } = files.pressure()
    const isWorthIt = bytes + freedBytes - this.#writtenAtClose >= Math.max(FILE_BYTES_MIN, this.#store.writer.storedBytes * ROLL_FRACTION)
    if (!isWorthIt && (start < end || isPartial)) return
    this.#writtenAtClose = bytes + freedBytes
    await files.beginFile?.()
  }
}
