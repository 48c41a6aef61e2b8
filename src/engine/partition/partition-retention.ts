// SPDX-License-Identifier: Apache-2.0
// Retention of one partition: drops the oldest chunks by age, size, trim or low disk space, then reclaims their files. Node and
// `[[topic]]` limits do not apply (D-812). An age that is only the node's default spares unread records.

import { must } from '#base/assert'
import { ageCutoff } from '#base/clock-correction'
import { isPlatformError } from '#base/error'
import type { Position } from '#contract/client/engine-client'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import type { PurgeGoal } from '../log/maintenance/log-purger.ts'
import { Retention, type RetentionLimits, UNLIMITED } from '../log/maintenance/retention.ts'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import { budgetOfLogs, type SizeBudget } from '../log/maintenance/size-budget.ts'
import type { UnreadRuns } from '../log/maintenance/unread-runs.ts'
import type { TimestampIndex } from '../log/search/timestamp-index.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeStore } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import type { RetentionRound } from '../maintenance/maintenance.ts'
import type { Purger } from '../maintenance/space-reclaimer.ts'
import { FRAMING_FACTOR_MAX, PayloadSizes } from './payload-sizes.ts'

/** While retention is removing records, a file is rolled at this fraction of the log's size, which bounds the disk overhead. */
const ROLL_FRACTION = 1 / 4
const FILE_BYTES_MIN = 1024 * 1024
const CHUNKS_STEP = 1000
/** The size limit that keeps no record. */
const KEEPS_NOTHING = 1
const NOWHERE = Number.POSITIVE_INFINITY

export interface PartitionRetentionDeps {
  readonly files: SegmentStore
  readonly times: TimestampIndex
  readonly metrics: StripeMetrics
  readonly unread: UnreadRuns
  /** Everything is retained while the policy is undefined. */
  readonly policy: () => PartitionRetentionPolicy | undefined
}

export class PartitionRetention implements RetentionRound {
  readonly #stripe: Stripe
  readonly #store: StripeStore
  readonly #deps: PartitionRetentionDeps
  readonly #limits = { maxAgeMs: 0, maxBytes: 0, keepsMaxBytes: false, keptFrom: NOWHERE, hasOwnAge: true, hasOwnSize: true }
  readonly #retention: Retention
  readonly #sizes: PayloadSizes
  /** The policy's size limit in stored bytes, as last measured. */
  #measured = { limit: 0, storedBytes: 0 }
  /** The oldest chunk's append time, size and location, cached for this start position. */
  #oldest: { readonly start: Position; readonly ms: number; readonly bytes: number; readonly isInline: boolean } | undefined
  /** The log's extent at the last completed round. */
  #seen = { start: 0, end: 0 }
  /** Total bytes written when a file was last rolled. */
  #writtenAtClose = 0

  constructor(stripe: Stripe, deps: PartitionRetentionDeps) {
    this.#stripe = stripe
    this.#store = must(stripe.machine.stored, 'a partition with files is stored')
    this.#deps = deps
    this.#retention = new Retention(stripe.machine, this.#limits, deps.metrics, deps.unread)
    this.#sizes = new PayloadSizes(stripe.machine, this.#store)
  }

  get limits(): RetentionLimits {
    const { maxAgeMs = 0, maxBytes = 0 } = this.#deps.policy() ?? {}
    return { maxAgeMs, maxBytes }
  }

  /** Undefined without a size limit. */
  async budget(): Promise<SizeBudget | undefined> {
    const { maxBytes } = this.limits
    if (maxBytes === 0) return undefined
    // The measurement has the framing of existing records only.
    const isFull = this.#measured.limit === maxBytes && this.#store.writer.storedBytes >= this.#measured.storedBytes
    const storedBytesMax = isFull ? this.#measured.storedBytes : maxBytes / (await this.#sizes.recentShare())
    return await budgetOfLogs([this.#stripe.machine], 'all', storedBytesMax)
  }

  /** Whether low disk space may drop records. Never for a compacted partition or one with unlimited retention. */
  get mayLose(): boolean {
    const policy = this.#deps.policy()
    if (policy === undefined || policy.keepsOnLowDisk === true) return false
    return policy.compaction === undefined && (policy.maxAgeMs > 0 || policy.maxBytes > 0)
  }

  /** Every record that retention may remove is archived. */
  get isArchived(): boolean {
    const { archive, start } = this.#stripe.machine
    return archive.series.some(({ progress, from }) => progress.isOpen && from <= start)
  }

  /**
   * The partition is compacted and has packs, but its newer tombstones are no longer archived. Removing one would bring its key back, so
   * followers wait for the leader, which trims the packs away together with the first unarchived record (D-1660).
   */
  get #outlivesArchive(): boolean {
    return this.#deps.policy()?.compaction !== undefined && this.#stripe.machine.archive.hasPacks && !this.isArchived
  }

  /** Records that exist only on the nodes stay until the packs before them are gone. Otherwise the partition would have a hole (D-2651). */
  get #keptFrom(): Position {
    const { archive } = this.#stripe.machine
    return archive.hasPacks && !this.#outlivesArchive ? archive.localOnlyFrom : NOWHERE
  }

  /** Whether the oldest records were in the key-value store when `purger.oldestMs` was last called. */
  get isOldestInline(): boolean {
    return this.#oldest?.isInline === true
  }

  /** Used by the disk space manager. Future consumers are unknown, so unarchived records count as wanted. */
  readonly purger: Purger = {
    oldestMs: async () =>
      (this.mayLose || this.isArchived) && !this.#stripe.machine.isPartial ? await this.#oldestMs() : Number.POSITIVE_INFINITY,
    run: async ({ through, bytes, dropsWanted }: PurgeGoal) => {
      const { machine } = this.#stripe
      const { start } = machine
      if (!(dropsWanted && this.mayLose) && !this.isArchived) return { bytes: 0, lost: 0 }
      const isLoss = !this.isArchived
      await this.#store.writer.persist()
      const { storedBytes } = this.#store.writer
      // A goal in bytes concerns the key-value store, and one in entries a file.
      const maxBytes = Number.isFinite(bytes) ? Math.max(1, storedBytes - (await this.#inlineBytes(bytes))) : 0
      Object.assign(this.#limits, { maxAgeMs: 0, maxBytes, keepsMaxBytes: false, keptFrom: NOWHERE })
      await this.#retention.run(0, () => machine.isAbandoned, maxBytes === 0 ? through : 0)
      await this.#store.writer.persist()
      return { bytes: Math.max(0, storedBytes - this.#store.writer.storedBytes), lost: isLoss ? machine.start - start : 0 }
    },
  }

  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    const { machine } = this.#stripe
    const isSuspended = this.#outlivesArchive ? !this.#stripe.leading : machine.start >= this.#keptFrom
    const limits = isSuspended ? UNLIMITED : this.limits
    if (stopped() || machine.isAbandoned || !(await this.#isDue(limits, nowMs))) return
    const { start: before, end } = machine
    await this.#removeBeyond(limits, nowMs, stopped)
    if (machine.start > before) this.#replicateStart()
    await this.#deps.times.removeOld()
    // The index lags one round behind, because a snapshot that is being taken may still start there.
    if (machine.aborted.mayOverlap(0))
      await machine.replacement.runExclusive(async () => {
        if (!machine.isAbandoned) await machine.aborted.removeBefore(Math.min(before, machine.start))
      })
    await this.#rollFile(machine.start > this.#seen.start || machine.isPartial)
    await this.#deps.files.reclaim()
    this.#seen = { start: machine.start, end }
  }

  async #removeBeyond({ maxAgeMs, maxBytes }: RetentionLimits, nowMs: number, stopped: () => boolean): Promise<void> {
    const { machine } = this.#stripe
    const { writer } = this.#store
    const keepsMaxBytes = maxBytes > KEEPS_NOTHING
    this.#limits.keptFrom = this.#keptFrom
    this.#limits.hasOwnAge = this.#deps.policy()?.sparesUnread !== true
    // The first step leaves little to measure, however far the log exceeds its limit.
    Object.assign(this.#limits, { maxAgeMs, maxBytes: keepsMaxBytes ? maxBytes * FRAMING_FACTOR_MAX : maxBytes, keepsMaxBytes })
    await this.#retention.run(nowMs, stopped)
    if (!keepsMaxBytes || writer.storedBytes <= maxBytes || stopped() || machine.isPartial || machine.isAbandoned) return
    this.#measured = { limit: maxBytes, storedBytes: await this.#sizes.storedBytesFor(maxBytes) }
    this.#limits.maxBytes = this.#measured.storedBytes
    await this.#retention.run(nowMs, stopped)
    await this.#oldestMs()
  }

  /** Avoids store reads and fsyncs for partitions with nothing to remove, of which there may be thousands. */
  async #isDue({ maxAgeMs, maxBytes }: RetentionLimits, nowMs: number): Promise<boolean> {
    const { start, first, end, isPartial, storesInline } = this.#stripe.machine
    if (this.#seen.start !== start || first > start || isPartial) return true
    // A round persists the state, which bounds the replay after a crash. The write-ahead log has its own bound.
    if (this.#seen.end !== end && !storesInline) return true
    if (maxBytes > 0 && (await this.#exceeds(maxBytes))) return true
    return maxAgeMs > 0 && (await this.#oldestMs()) < ageCutoff(this.#stripe.machine.clock, nowMs, maxAgeMs)
  }

  /** A log that has settled at its limit exceeds it by less than its oldest chunk. */
  async #exceeds(maxBytes: number): Promise<boolean> {
    const { storedBytes } = this.#store.writer
    if (storedBytes <= maxBytes || this.#measured.limit !== maxBytes) return storedBytes > maxBytes
    await this.#oldestMs()
    return storedBytes - (this.#oldest?.bytes ?? 0) >= this.#measured.storedBytes
  }

  async #oldestMs(): Promise<number> {
    const { start, end } = this.#stripe.machine
    if (this.#oldest?.start === start) return this.#oldest.ms
    const [chunk] = await this.#store.log.chunks(start, end, 1)
    if (chunk !== undefined) this.#oldest = { start, ms: chunk.appendTimeMs, bytes: chunk.bytes, isInline: chunk.extent?.count === 0 }
    return chunk?.appendTimeMs ?? Number.POSITIVE_INFINITY
  }

  /** The size of the inline chunks at the start of the log, counted until it reaches `wanted`. */
  async #inlineBytes(wanted: number): Promise<number> {
    let bytes = 0
    for (let from = this.#stripe.machine.start; ; ) {
      const chunks = await this.#store.log.chunks(from, this.#stripe.machine.end, CHUNKS_STEP)
      for (const chunk of chunks) {
        if (bytes >= wanted || chunk.extent?.count !== 0) return bytes
        bytes += chunk.bytes
        from = chunk.end
      }
      if (chunks.length < CHUNKS_STEP) return bytes
    }
  }

  /** Replicates the new start, so that all nodes report the same first offset. Best effort: replicas also run their own retention. */
  #replicateStart(): void {
    const stripe = this.#stripe
    const { archive, first, oldest, tables } = stripe.machine
    const start = this.#outlivesArchive && archive.series.every(({ progress }) => progress.end < first) ? first : oldest
    if (!stripe.leading || start <= tables.trim.position) return
    stripe.trim(start).catch((error: unknown) => {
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
