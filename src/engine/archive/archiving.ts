// SPDX-License-Identifier: Apache-2.0
// Coordinates archiving on a node that stores records. Jobs run independently per kind and archive, so a hung backend blocks nothing
// else.

import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { Random } from '#base/port/random'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecoveryPoints } from '#contract/client/kept-points'
import type { Archives } from '#contract/client/pack-store'
import { notWhileReadOnly, type Restoration } from '#contract/client/restoration'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { type EpochKv, IntakeEpochs } from '../external/intake-epochs.ts'
import { PackList } from '../log/archived/pack-list.ts'
import { isOfTopics } from '../log/archived/series.ts'
import type { Unpacker } from '../log/read/unpacker.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { ArchiveAccess, type IsListed } from './archive-access.ts'
import { type ArchiveContext, type ArchivedLogs, isExternal } from './archive-context.ts'
import { ArchiveOwner } from './archive-owner.ts'
import { ArchivePlans } from './archive-plans.ts'
import { type ArchiveReport, type LogTotals, oldestIn, registerArchiveGauges, reportArchives, totalsByLog } from './archive-report.ts'
import { Eraser } from './erase/eraser.ts'
import { PackRewriter } from './erase/pack-rewriter.ts'
import { IntakeLifecycle } from './intake/intake-lifecycle.ts'
import { type MarkedStores, MarkerKeeper } from './intake/marker-keeper.ts'
import { PackPayloads, type PayloadSource } from './intake/pack-payloads.ts'
import { holdsBytes, LocalCopies } from './local-copies.ts'
import { Adoption, type LogCatalogue } from './lost/adoption.ts'
import { LostLogs } from './lost/lost-logs.ts'
import { unlistInherited, unlistMissingRun } from './lost/missing-packs.ts'
import { PackReader } from './pack/pack-reader.ts'
import { parsePackName } from './pack-name.ts'
import { QueuePacking, type QueuePolicies } from './queue/queue-packing.ts'
import { ArchivedReads } from './read/archived-reads.ts'
import { ArchivedSearches } from './read/archived-searches.ts'
import { RunningOrigins } from './running-origins.ts'
import { SoleWriter } from './sole-writer.ts'
import { ArchiveVerifier } from './verify/archive-verifier.ts'
import { PackScheduler } from './write/pack-scheduler.ts'
import { Packer } from './write/packer.ts'
import { SeriesReconciler } from './write/series-reconciler.ts'
import { Sweeper } from './write/sweeper.ts'

const ROUND_MS = 500
const RETRY_DELAY_MS = 3_000
const PACKED_POLL_MS = 100
const BACKPRESSURE_WARNING = 'the disk of a node is nearly full, and an archive is behind: publishers wait until it has caught up'

export interface ArchiveOptions {
  readonly archives: Archives
  /** Aborts in-flight archive calls at shutdown. */
  readonly close: () => Promise<void>
  /** The meta service's key-value store. */
  readonly kv: EpochKv
  readonly clusterName: string
  readonly random: Random
  /** The length of an epoch of intake objects. */
  readonly intakeEpochMs: number
  /** Must fail when full instead of waiting for space. */
  readonly cacheDisk: Disk | undefined
  readonly cacheBytes: () => number
  readonly wholePacksBeforeMs: ArchiveContext['wholePacksBeforeMs']
  readonly restoration: Restoration
  readonly points: RecoveryPoints
  /** Nodes whose disks are nearly full. Absent on a standalone node. */
  readonly fullNodes?: () => readonly NodeId[]
}

export interface ArchivingDeps {
  readonly logs: ArchivedLogs
  /** The default tenant's settings until the first `setTopics`. */
  readonly topics: TopicResolver
  readonly catalogue: LogCatalogue
  readonly unpacker: Unpacker
  readonly metricsOf: (machine: StripeMachine) => StripeMetrics
  readonly payloads: PayloadSource
  readonly stores: MarkedStores
  readonly allowances: ArchiveContext['allowances']
  readonly cleanupOf: ArchiveContext['cleanupOf']
  readonly policyOf: ArchiveContext['policyOf']
  readonly queues: QueuePolicies
  /** Asks the catalogue which logs were removed. */
  readonly removedLogs: () => Promise<(log: LogId) => boolean>
  /** Resolves when this node has all that was committed to the catalogue and to the log. Rejects with notReady. */
  readonly catchUp: (log: LogId) => Promise<void>
  /** Reports that local records starting at `position` are unreadable. */
  readonly onCorruption: (log: LogId, position: Position) => void
}

export type ArchivingPorts = Pick<Ports, 'kv' | 'clock' | 'logger' | 'metrics' | 'probe' | 'crash'>

export class Archiving {
  readonly reads: ArchivedReads
  readonly searches: ArchivedSearches
  readonly writer: SoleWriter
  readonly origins: RunningOrigins
  readonly verifier: ArchiveVerifier
  readonly #ports: ArchivingPorts
  readonly #options: ArchiveOptions
  readonly #context: ArchiveContext
  readonly #packs: PackReader
  readonly #sweeper: Sweeper
  readonly #series: SeriesReconciler
  readonly #eraser: Eraser
  readonly #adoption: Adoption
  readonly #packing: PackScheduler
  readonly #queues: QueuePacking
  readonly #copies: LocalCopies
  readonly #payloads: PackPayloads
  readonly #markers: MarkerKeeper
  readonly #intake: IntakeLifecycle
  /** In-flight jobs by name. */
  readonly #jobs = new Map<string, Promise<void>>()
  readonly #retryAtMs = new Map<string, number>()
  readonly #plans: ArchivePlans
  #timer: Timer | undefined
  #isStarted = false
  #isStopping = false

  constructor(ports: ArchivingPorts, options: ArchiveOptions, deps: ArchivingDeps) {
    const { kv, clock, logger, probe, metrics } = ports
    const { archives, random, points } = options
    const owner = new ArchiveOwner(options.kv, random, options.clusterName)
    this.#ports = ports
    this.#options = options
    this.#plans = new ArchivePlans(deps.topics)
    const isMemoryOnly = (name: string): boolean => {
      const log = parsePackName(name)?.log ?? 0
      // An adopted pack names a log that is gone, and may be external. A queue reads its packs once, and has them for lack of disk.
      return deps.logs.get(log) === undefined || isExternal(this.#context, log) || deps.logs.describe(log)?.holdsQueues === true
    }
    this.#packs = new PackReader({ clock, logger, metrics, disk: options.cacheDisk }, options.cacheBytes, isMemoryOnly)
    const isListed: IsListed = async (log, series, pack) => {
      await deps.catchUp(log)
      const machine = deps.logs.get(log)?.machine
      return machine !== undefined && (await new PackList(kv, machine).has(series, pack))
    }
    const access = new ArchiveAccess(archives, clock, logger, () => this.#isStopping, isListed)
    const { allowances, policyOf, removedLogs, onCorruption, queues: policies } = deps
    const plan: ArchiveContext['plan'] = (log) => this.#plans.of(deps.logs.get(log)?.machine)
    const hasPlan: ArchiveContext['hasPlan'] = (log) => this.#plans.has(deps.logs.get(log)?.machine)
    const cleanupOf: ArchiveContext['cleanupOf'] = (log) => (hasPlan(log) ? deps.cleanupOf(log) : undefined)
    const rules = { allowances, cleanupOf, policyOf, wholePacksBeforeMs: options.wholePacksBeforeMs }
    const state = { plan, hasPlan, owner: () => owner.get(), isStopping: () => this.#isStopping }
    const context = { kv, clock, logger, random, probe, archives, access, packs: this.#packs, logs: deps.logs, ...rules, ...state }
    this.#context = context
    this.reads = new ArchivedReads(context, deps.unpacker)
    this.searches = new ArchivedSearches(context, this.reads)
    this.writer = new SoleWriter(context, options.kv)
    this.origins = new RunningOrigins(context, options.restoration)
    const lost = new LostLogs(options.kv)
    const startJob = (name: string, work: () => Promise<void>): void => this.#startJob(name, work)
    this.#adoption = new Adoption(context, {
      lost,
      catalogue: deps.catalogue,
      removedLogs,
      startJob,
      onReleased: () => this.#sweeper.listSoon(),
    })
    this.#sweeper = new Sweeper(context, { lost, writer: this.writer, points, removedLogs, catchUp: deps.catchUp })
    this.#series = new SeriesReconciler(context, this.#sweeper)
    this.#eraser = new Eraser(context, new PackRewriter(context, this.#series, this.#sweeper))
    this.#payloads = new PackPayloads(context, deps.payloads)
    this.verifier = new ArchiveVerifier(context, { points, removedLogs, payloads: this.#payloads, wake: () => this.#schedule(0) })
    this.#markers = new MarkerKeeper(context, deps.stores)
    const packer = new Packer(context, this.#sweeper, this.#payloads)
    this.#packing = new PackScheduler(context, packer, onCorruption)
    this.#queues = new QueuePacking(context, { policies, packer, scheduler: this.#packing, series: this.#series, startJob, onCorruption })
    this.#copies = new LocalCopies(context, deps.metricsOf)
    this.#intake = new IntakeLifecycle(context, {
      epochs: new IntakeEpochs(options.kv, owner),
      writer: this.writer,
      points,
      epochMs: options.intakeEpochMs,
      removedLogs,
      startJob,
      flush: (stripe, to) => this.#packing.flush(stripe, to),
    })
    const counts = {
      intake: this.#intake,
      written: packer.written,
      deleted: () => this.#sweeper.deleted,
      failures: () => access.failureCount,
    }
    registerArchiveGauges(metrics, clock, () => this.report(), counts)
  }

  /** The logs must be open. */
  async start(): Promise<void> {
    await this.#packs.start()
    this.#isStarted = true
    this.#holdAll()
    this.#schedule(0)
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    this.#timer?.cancel()
    await this.#options.close()
    await this.#packs.stop()
    await Promise.all([this.#packing.drain(), ...this.#jobs.values()])
  }

  /** Takes effect at once: records that these settings select are held until they are archived. */
  setTopics(tenant: TenantId, topics: TopicResolver): void {
    this.#plans.set(tenant, topics)
    this.#holdAll()
    this.#schedule(0)
  }

  /** For a tenant that has stopped. Its series stay as they are, and nothing in them expires. */
  dropTopics(tenant: TenantId): void {
    this.#plans.delete(tenant)
  }

  /** Call before a deleted tenant's logs are removed. Rejects while the meta service is unavailable. */
  forgetLostLogs(tenant: TenantId): Promise<void> {
    return this.#adoption.forgetTenant(tenant)
  }

  /** Packs the current records of those logs that this node leads, without waiting for `pack_age`. */
  flush(stripes: readonly Stripe[]): void {
    for (const stripe of stripes) this.#packing.flush(stripe, stripe.machine.end)
  }

  /** Whether reads of a log of topics go through `reads`: it has packs, or may get its first while it is read. */
  isArchived({ archive, stored }: StripeMachine): boolean {
    return stored !== undefined && (archive.series.some(isOfTopics) || archive.wanted.size > 0)
  }

  /** This cluster's object name prefix. Rejects while the meta service is unavailable. */
  owner(): Promise<string> {
    return this.#context.owner()
  }

  report(): readonly ArchiveReport[] {
    return reportArchives(this.#context, this.#packing, this.#payloads, this.#intake.pinnedEpochs)
  }

  totalsByLog(archive: string): readonly LogTotals[] {
    return totalsByLog(this.#context, archive)
  }

  /** Append time of the oldest record in an archive; undefined when it has none. */
  oldestMs(archive: string): Promise<number | undefined> {
    return oldestIn(this.#context, archive)
  }

  /** Whether a topic setting of `default` names the archive. */
  isNamedByDefaultTenant(archive: string): boolean {
    return this.#plans.of({ tenant: DEFAULT_TENANT }).selections(undefined).has(archive)
  }

  /** A hash that changes when a local log adds or removes a series of topics in the archive. Undefined while the archive has no series. */
  seriesMark(archive: string): number | undefined {
    let mark: number | undefined
    for (const { machine } of this.#context.logs.all)
      for (const series of machine.archive.series)
        if (series.archive === archive && isOfTopics(series))
          mark = (Math.imul(mark ?? 1, 1_000_003) + Math.imul(machine.log, 8191) + series.id) | 0
    return mark
  }

  warnings(): readonly string[] {
    const { access, archives, logs } = this.#context
    const conflicts = archives.all().flatMap(({ name }) => this.writer.conflictIn(name) ?? [])
    const failures = [
      ...conflicts,
      ...access.warnings(),
      ...this.verifier.warnings(),
      ...this.#payloads.warnings(),
      ...this.#markers.warnings(),
      ...this.#series.warnings(),
      ...this.#queues.warnings(),
      ...this.#adoption.warnings(),
    ]
    if (this.#plans.isEmpty) return failures
    const wanted = new Set(logs.all.flatMap(({ machine }) => [...machine.archive.wanted.keys()]))
    const unknown = [...wanted].filter((name) => archives.get(name) === undefined)
    return [
      ...unknown.map(
        (name) =>
          `topics name the archive '${name}', of which this node has no [[archive]] table: their messages stay on the local disk, or are refused if the topic is external`,
      ),
      ...(logs.all.some(({ leading, machine }) => leading && machine.archive.blocksAppends) ? [BACKPRESSURE_WARNING] : []),
      ...failures,
    ]
  }

  /**
   * Resolves with the local logs once all their current records are archived. Only locally led logs are flushed, so call this on all
   * nodes at once to cover leader changes. Rejects with notReady after `timeoutMs`; packing then continues.
   */
  async packNow(timeoutMs: number): Promise<readonly LogId[]> {
    const { clock, logs } = this.#context
    const { restoration } = this.#options
    if (restoration.isReadOnly) throw new PlatformError(ERROR_CODES.notReady, notWhileReadOnly(restoration, 'it changes no archive'))
    const deadlineMs = clock.monotonic() + timeoutMs
    const ends = logs.all.map((stripe) => [stripe, stripe.machine.end] as const)
    for (let left = ends; left.length > 0; left = left.filter(([stripe, end]) => !this.#isPacked(stripe, end))) {
      if (clock.monotonic() >= deadlineMs || this.#isStopping)
        throw new PlatformError(ERROR_CODES.notReady, this.warnings()[0] ?? this.#whyUnpacked(left))
      for (const [stripe, end] of left) this.#packing.flush(stripe, end)
      await sleep(clock, PACKED_POLL_MS)
    }
    return ends.flatMap(([{ machine }]) => (machine.isAbandoned ? [] : [machine.log]))
  }

  /** A tenant that may not write keeps nobody waiting. */
  #isPacked(stripe: Stripe, end: Position): boolean {
    const { archive, isAbandoned } = stripe.machine
    const isDone = (name: string): boolean => {
      const series = archive.openSeries(name)
      return series !== undefined && (series.progress.end >= end || this.#packing.isStopped(stripe, series))
    }
    return isAbandoned || [...archive.wanted.keys()].every(isDone)
  }

  #whyUnpacked(ends: readonly (readonly [Stripe, Position])[]): string {
    const [blocked] = ends.find(([{ machine }, end]) => machine.stableEnd < end) ?? []
    const topic = blocked && this.#context.logs.describe(blocked.machine.log)?.partition?.topic
    return topic === undefined
      ? `${ends.length} logs are still being packed`
      : `an open Kafka transaction in topic '${topic}' must end first; see robustmq ctl kafka-transactions list`
  }

  /**
   * Flushes the backlog and drops the cache when the disk is still `missingBytes` short after purging unneeded records. Resolves with
   * true if archiving the backlog will free enough, so that no needed record has to be dropped.
   */
  async relieveDiskPressure(missingBytes: number): Promise<boolean> {
    const held = this.#context.logs.all.filter(({ machine }) => this.isArchived(machine))
    if (held.length === 0 && !this.#context.logs.all.some(({ machine }) => machine.archive.hasPacks)) return false
    this.flush(held)
    await this.#packs.dropCache()
    const machines = held.map(({ machine }) => machine)
    return await holdsBytes(machines, missingBytes)
  }

  /** Evicts local copies, as the first step of a retention round. */
  async run(nowMs: number, stopped: () => boolean, stripes = this.#context.logs.all): Promise<void> {
    for (const { machine } of stripes) if (!stopped() && !machine.isAbandoned) await this.#copies.evict(machine, nowMs, stopped)
  }

  /** Hides the archived records of a deleted topic. False if the topic can have none. */
  async removeTopic(stripe: Stripe, topic: string): Promise<boolean> {
    const { machine } = stripe
    if (!machine.archive.includes(topic)) return false
    const isNamed = machine.archive.series.some(({ selection }) => selection.names(topic))
    const hide = (): Promise<boolean> => stripe.changeArchive({ kind: 'hide', topic, before: machine.end })
    const { end } = machine
    const isHidden = await hide()
    // This replica may have lagged. Now it has all that was acknowledged before the call.
    return ((machine.end > end && (await hide())) || isHidden) && isNamed
  }

  /** Must be called before retention or the disk space manager sees the log. */
  onLogOpened(stripe: Stripe): void {
    this.#series.hold(stripe)
    this.#adoption.onLogOpened(stripe)
  }

  /** Schedules deletion of the removed log's packs. */
  onLogRemoved({ archive, log, tenant }: StripeMachine): void {
    if (archive.series.length > 0 && !this.#isStopping) this.#startJob(`sweep log ${log}`, () => this.#sweeper.addLog(log, tenant))
  }

  /**
   * Drops, cluster-wide, the packs overlapping [from, to) that this node found missing or corrupt. A leader also gives up the lost
   * external payloads in that range. Resolves with the number of records lost.
   */
  async removeCorrupt(log: LogId, from: Position, to: Position): Promise<number> {
    const { access, logs } = this.#context
    const stripe = logs.get(log)
    let lost = stripe === undefined ? 0 : this.#payloads.discard(stripe.machine, from, to)
    if (stripe !== undefined) this.#packing.flush(stripe, Math.min(to, stripe.machine.tables.intake.end))
    for (const { series, pack } of access.damaged.filter((one) => one.log === log && one.pack.from < to && one.pack.to > from)) {
      if (stripe === undefined) continue
      if (await this.#series.dropPack(stripe, series.id, pack)) lost += pack.records
      // Readers stop at the first missing pack, so they have not reported those behind it.
      lost += await unlistMissingRun(this.#context, stripe, series, pack.to, (next) => next.from < to)
    }
    return lost
  }

  #holdAll(): void {
    for (const stripe of this.#context.logs.all) this.#series.hold(stripe)
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel()
    if (this.#isStarted && !this.#isStopping) this.#timer = this.#ports.clock.after(delayMs, () => this.#round())
  }

  /** A node without archives has no rounds. */
  #round(): void {
    const { logs, archives } = this.#context
    this.#holdAll()
    const archived = logs.all.filter(({ machine }) => this.isArchived(machine))
    const { isReadOnly, origins } = this.#options.restoration
    if (origins.length > 0)
      for (const archive of archives.all()) this.#startJob(`origins ${archive.name}`, () => this.origins.poll(archive))
    if (!isReadOnly) this.#startJobs(archived)
    if (archived.length > 0 || !this.#plans.isEmpty || archives.all().length > 0) this.#schedule(ROUND_MS)
  }

  #startJobs(archived: readonly Stripe[]): void {
    const { archives } = this.#context
    for (const stripe of archived) if (stripe.leading) this.#startJob(`log ${stripe.machine.log}`, () => this.#series.reconcile(stripe))
    this.#packing.poll(this.#options.fullNodes?.() ?? [])
    this.#queues.round()
    this.#intake.round()
    for (const one of this.#context.access.damaged)
      if (one.isMissing) this.#startJob(`unlist ${one.log} ${one.series.id}`, () => unlistInherited(this.#context, one))
    this.#startJob('verify', () => this.verifier.poll())
    this.#startJob('lost logs', () => this.#adoption.round(this.#intake.isCoordinator))
    for (const archive of archives.all()) {
      this.#startJob(`confirm ${archive.name}`, () => this.#confirm(archive.name))
      this.#startJob(`heartbeat ${archive.name}`, () => this.writer.poll(archive, this.#intake.isCoordinator))
      this.#startJob(`marker ${archive.name}`, () => this.#markers.poll(archive.name))
      this.#startJob(`erase ${archive.name}`, () => this.#eraser.run(archive))
      this.#startJob(`sweep ${archive.name}`, () => this.#sweeper.run(archive))
    }
  }

  /** A missing pack blocks only its own log. */
  async #confirm(archive: string): Promise<void> {
    let corruption: PlatformError | undefined
    for (const { machine } of this.#context.logs.all.filter((stripe) => stripe.machine.stored !== undefined))
      for (const series of machine.archive.series) {
        if (series.archive !== archive || series.confirmedTo >= series.progress.packedTo) continue
        try {
          await this.#copies.confirm(machine, series)
        } catch (error) {
          if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
          corruption = error
        }
      }
    if (corruption !== undefined) throw corruption
  }

  /** Starts a job unless it is already running or waiting for a retry. */
  #startJob(name: string, work: () => Promise<void>): void {
    const { clock, logger, crash } = this.#ports
    if (this.#jobs.has(name) || clock.monotonic() < (this.#retryAtMs.get(name) ?? 0)) return
    this.#retryAtMs.delete(name)
    const job = work().catch((error: unknown) => {
      if (!isPlatformError(error)) return crash(error as Error)
      this.#retryAtMs.set(name, clock.monotonic() + RETRY_DELAY_MS)
      logger.log('debug', 'archive job failed; will retry', { work: name, reason: error.message })
    })
    this.#jobs.set(name, job)
    void job.then(() => this.#jobs.delete(name))
  }
}
