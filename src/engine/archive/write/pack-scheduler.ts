// SPDX-License-Identifier: Apache-2.0
// Schedules packs for the logs of topics that this node leads. Archives are written independently, so a hung one blocks no other.

import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Archive } from '#contract/client/pack-store'
import { isOfTopics, type Series } from '../../log/archived/series.ts'
import type { Stripe } from '../../log/stripe.ts'
import { type ArchiveContext, externalRetentionOf, isExternal } from '../archive-context.ts'
import { Backlog } from './backlog.ts'
import { PackWaves } from './pack-waves.ts'
import type { Packer } from './packer.ts'

/** Lower bound on the pack age when a short `keep_local` or low disk space reduces it. */
const AGE_MS_MIN = 5_000
/** Upper bound on the pack age of external records, whose intake objects stay until they are packed. */
const EXTERNAL_AGE_MS_MAX = 300_000
/** While a replica is low on disk space, a backlog of this age blocks appends. */
const OVERDUE_MS = 2 * AGE_MS_MIN
/** How often a series advances over records that it excludes. Each advance costs a Raft entry. */
const ADVANCE_MS = 10_000

/** An open series of a log that is led here. */
interface Work {
  readonly stripe: Stripe
  readonly series: Series
  backlog: Backlog
  /** The log's replacement count when the backlog scan started. */
  replacements: number
  /** Monotonic. */
  extendedAtMs: number
  /** The series is being scanned, queued or packed. */
  isBusy: boolean
  /** Records before this position are packed immediately. */
  urgentTo: Position
  /** A node that stores the log is low on disk space. */
  isDiskLow: boolean
}

const isScheduled = (series: Series): boolean => series.progress.isOpen && isOfTopics(series)

export class PackScheduler {
  readonly #context: ArchiveContext
  readonly #packer: Packer
  readonly #onCorruption: (log: LogId, position: Position) => void
  readonly #works = new Map<Series, Work>()
  /** By archive. */
  readonly #waves = new Map<string, PackWaves>()
  readonly #inFlight = new Set<Promise<void>>()

  /** `onCorruption` reports unreadable local records. */
  constructor(context: ArchiveContext, packer: Packer, onCorruption: (log: LogId, position: Position) => void) {
    this.#context = context
    this.#packer = packer
    this.#onCorruption = onCorruption
  }

  /**
   * Append time of the oldest unarchived record, or the start of the open transaction that holds it back. Undefined without a backlog, on a
   * follower, or while the series is stopped.
   */
  waitingSinceMs(series: Series): number | undefined {
    const work = this.#works.get(series)
    if (work === undefined || this.isStopped(work.stripe, series)) return undefined
    return work.backlog.first?.timeMs ?? work.stripe.machine.tables.transactions.unstableSinceMs
  }

  /**
   * Whether the log's tenant may add no pack to a series. External records are packed all the same: they are in the store already, and
   * their pins would keep the intake objects of all tenants.
   */
  isStopped({ machine }: Stripe, { archive, progress }: Series): boolean {
    return progress.end >= machine.tables.intake.end && this.#context.allowances.refusalOf(machine.tenant, archive) !== undefined
  }

  /** Unarchived bytes, capped at about one pack. */
  waitingBytes(series: Series): number {
    return this.#works.get(series)?.backlog.bytes ?? 0
  }

  /** Packs the records before `to` immediately, if this node leads the log. */
  flush(stripe: Stripe, to: Position): void {
    for (const series of stripe.leading ? stripe.machine.archive.series : []) {
      if (!isScheduled(series)) continue
      const work = this.#workOf(stripe, series)
      work.urgentTo = Math.max(work.urgentTo, to)
    }
  }

  /** Starts due work in the background. `fullNodes` are low on disk space. */
  poll(fullNodes: readonly NodeId[]): void {
    const current = new Set<Series>()
    for (const stripe of this.#context.logs.all) {
      const { archive, tables, storedStableEnd } = stripe.machine
      const isDiskLow = fullNodes.some((node) => tables.replicaModes.get(node)?.mode !== 'partial')
      archive.blocksAppends = isDiskLow && archive.series.some((series) => this.#isOverdue(stripe, series))
      if (!stripe.leading) continue
      for (const series of archive.series) {
        if (!isScheduled(series)) continue
        current.add(series)
        const work = this.#workOf(stripe, series)
        work.isDiskLow = isDiskLow
        if (!work.isBusy && series.progress.end < storedStableEnd) this.#start(work)
      }
    }
    for (const [series, { isBusy }] of this.#works) if (!isBusy && !current.has(series)) this.#works.delete(series)
  }

  /** Runs the work for a pack that is scheduled elsewhere, within the archive's limit on memory. */
  inTurn(archive: string, pack: () => Promise<boolean>): Promise<boolean> {
    return this.#wavesOf(archive).alone(pack)
  }

  /** Waits for in-flight work at shutdown. */
  async drain(): Promise<void> {
    await Promise.all(this.#inFlight)
  }

  /** A follower does not know the backlog's age and assumes it is overdue, so that no appends slip through when it becomes leader. */
  #isOverdue({ machine, leading }: Stripe, series: Series): boolean {
    const { end } = series.progress
    if (!isScheduled(series) || end >= machine.storedStableEnd) return false
    if (!leading) return true
    const backlog = this.#works.get(series)?.backlog
    if (backlog?.from !== end || backlog.to === end) return machine.archive.blocksAppends
    return backlog.first !== undefined && this.#context.clock.realtime() - backlog.first.timeMs >= OVERDUE_MS
  }

  #workOf(stripe: Stripe, series: Series): Work {
    const { machine } = stripe
    const work = this.#works.get(series) ?? {
      stripe,
      series,
      backlog: new Backlog(machine, series),
      replacements: machine.replacement.count,
      extendedAtMs: this.#context.clock.monotonic(),
      isBusy: false,
      urgentTo: 0,
      isDiskLow: false,
    }
    this.#works.set(series, work)
    return work
  }

  #wavesOf(archive: string): PackWaves {
    const waves = this.#waves.get(archive) ?? new PackWaves()
    this.#waves.set(archive, waves)
    return waves
  }

  #start(work: Work): void {
    work.isBusy = true
    const inFlight = this.#catchUp(work)
      .catch((error: unknown) => this.#failed(work, error))
      .finally(() => {
        work.isBusy = false
        this.#inFlight.delete(inFlight)
      })
    this.#inFlight.add(inFlight)
  }

  /** The next poll retries. */
  #failed({ stripe, series, backlog }: Work, error: unknown): void {
    const { log, isAbandoned } = stripe.machine
    if (isAbandoned) return
    if (!isPlatformError(error)) throw error
    if (error.code === ERROR_CODES.dataDamaged) this.#onCorruption(log, backlog.first?.position ?? backlog.to)
    this.#context.logger.log('debug', 'packing failed; will retry', { log, archive: series.archive, reason: error.message })
  }

  async #catchUp(work: Work): Promise<void> {
    const { archives, clock, isStopping } = this.#context
    const { stripe, series } = work
    const { machine } = stripe
    const stopped = (): boolean => isStopping() || !stripe.leading || machine.isAbandoned || !series.progress.isOpen
    for (let archive = archives.get(series.archive); archive !== undefined && !stopped(); archive = archives.get(series.archive)) {
      if (work.backlog.from !== series.progress.end || work.replacements !== machine.replacement.count)
        work.backlog = new Backlog(machine, series)
      work.replacements = machine.replacement.count
      await work.backlog.update(archive.packBytes, stopped)
      if (stopped() || work.replacements !== machine.replacement.count || !(await this.#extend(work, archive))) return
      work.extendedAtMs = clock.monotonic()
    }
  }

  #packAgeMs({ stripe: { machine }, isDiskLow }: Work, archive: Archive): number {
    const context = this.#context
    let ageMs = isDiskLow ? 0 : context.plan(machine.log).shortestLocalAgeMs(archive.name)
    if (isExternal(context, machine.log))
      ageMs = Math.min(ageMs, EXTERNAL_AGE_MS_MAX, externalRetentionOf(context, machine.log)?.maxAgeMs || ageMs)
    return Math.min(archive.packAgeMs, Math.max(AGE_MS_MIN, ageMs))
  }

  /** Whether the series has grown. */
  async #extend(work: Work, archive: Archive): Promise<boolean> {
    const { clock } = this.#context
    const { stripe, series, backlog } = work
    const { from, first, to } = backlog
    const isUrgent = from < work.urgentTo
    // First advance over excluded records, which needs no archive access.
    const clearTo = first?.position ?? to
    const shouldAdvance = isUrgent || backlog.scannedBytes >= archive.packBytes || clock.monotonic() - work.extendedAtMs >= ADVANCE_MS
    if (clearTo > from && shouldAdvance) return await stripe.changeArchive({ kind: 'extend', series: series.id, from, to: clearTo })
    if (first === undefined || this.isStopped(stripe, series)) return false
    if (!isUrgent && !backlog.isFull(archive.packBytes) && clock.realtime() - first.timeMs < this.#packAgeMs(work, archive)) return false
    const waves = this.#wavesOf(archive.name)
    const pack = async (): Promise<boolean> =>
      series.progress.end !== from ||
      (!this.isStopped(stripe, series) && (await this.#packer.pack(stripe, series, { from: first.position, to }, 2 * archive.packBytes)))
    return await (first.position < stripe.machine.tables.intake.end ? waves.together(backlog.bytes, pack) : waves.alone(pack))
  }
}
