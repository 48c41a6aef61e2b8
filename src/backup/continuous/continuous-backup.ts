// SPDX-License-Identifier: Apache-2.0
// Schedules continuous backup, and reports on it. Every engine runs this, and one of them is the writer. Points, bases, verification
// and pruning are separate jobs, so that a long one delays no other.
import { type Alarms, summarize } from '#base/alarms'
import { waitAtMost } from '#base/async/deadline'
import { PeriodicTask } from '#base/async/periodic-task'
import { Semaphore } from '#base/async/semaphore'
import { ageOf } from '#base/clock-correction'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { formatDuration } from '#base/config/text/duration'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { expiryTime } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { Archive, Archives } from '#contract/client/pack-store'
import { notWhileReadOnly, type Restoration } from '#contract/client/restoration'
import { RetriedJob } from '../retried-job.ts'
import { BackupObjects, type StoredManifest } from './object-names.ts'
import { type BaseLane, type PointSource, PointWriter, type WriterPorts } from './point-writer.ts'
import { isOpen, type Mark, markOf } from './verify/marks.ts'

export interface ContinuousSource extends PointSource {
  readonly archives: Archives
  readonly restoration: Pick<Restoration, 'isTrial' | 'isReadOnly'>
  /** Whether this node is the one that writes points now. */
  readonly isWriter: () => boolean
  /** This cluster's object name prefix. */
  readonly owner: () => Promise<string>
  readonly mayDelete: (archive: Archive) => Promise<boolean>
}

export interface BackupStatus {
  /** 'waiting': for the end of an upgrade or a trial. 'starting': there is no complete point yet. */
  readonly state: 'off' | 'waiting' | 'starting' | 'ok' | 'failing'
  readonly problem?: string | undefined
  readonly settings: Config['backup']
  readonly isWriter: boolean
  readonly newestMs?: number | undefined
  readonly oldestMs?: number | undefined
  /** Only the writer counts them. */
  readonly damagedPoints?: number | undefined
  /** Why points are marked. */
  readonly damage?: string | undefined
}

export interface ListedPoint extends StoredManifest {
  /** Why it cannot be restored. */
  readonly problem?: string | undefined
}

type JobName = 'points' | BaseLane | 'verifying' | 'pruning'

const ROUND_MS = 1_000
const POLL_MS = 5_000
const MISSED_POINTS_MAX = 3
/** Pruning runs this many times in each `keep`, but not more often than points. */
const PRUNINGS_PER_KEEP = 100
/** Verification runs with every point, and at least this often, unless its listing is large. */
const VERIFYING_MS = 60_000
/** How long a point waits for a verification. */
const VERIFYING_WAIT_MS = 20_000
const BACKOFF = { initialMs: 1_000, maxMs: 30_000 }
const FAILURES: Readonly<Record<JobName, string>> = {
  points: 'no recovery point could be written',
  required: 'data could not be copied to the backup',
  renewal: 'an outdated copy in the backup could not be renewed',
  verifying: 'the recovery points could not be verified',
  pruning: 'old recovery points could not be deleted',
}
const LATE_ERASURE = 'continuous backup is on; archives now keep deleted and expired messages until no recovery point lists them'
const UNENCRYPTED =
  'backups hold all messages and password hashes, and the node does not encrypt them; restrict access to the archive, and encrypt its storage'

export class ContinuousBackup implements Component {
  readonly name = 'continuous backup'
  readonly #ports: WriterPorts & Pick<Ports, 'crash'>
  readonly #source: ContinuousSource
  readonly #rounds: PeriodicTask
  readonly #jobs: Readonly<Record<JobName, RetriedJob>>
  /** Verification would take what pruning deletes for a loss. */
  readonly #storeWalks = new Semaphore(1)
  #config: Config
  #writer: PointWriter | undefined
  /** Monotonic. Infinite until the node has started. */
  #startedMs = Number.POSITIVE_INFINITY
  #polledMs = 0
  #prunedMs = 0
  #verifiedMs = 0
  /** Monotonic. Undefined unless a point is being written. */
  #pointSinceMs: number | undefined
  #lastPointTookMs = 0
  #isStopping = false

  constructor(ports: WriterPorts & Pick<Ports, 'crash' | 'metrics'>, config: Config, source: ContinuousSource) {
    this.#ports = ports
    this.#config = config
    this.#source = source
    this.#rounds = new PeriodicTask(
      ports.clock,
      ROUND_MS,
      async () => this.#round(),
      () => this.#hasWork(),
    )
    const jobOf = (name: JobName): RetriedJob =>
      new RetriedJob(ports, {
        backoff: BACKOFF,
        isStopping: () => this.#isStopping,
        onFailing: (reason) => ports.logger.log(this.#mayWrite ? 'warn' : 'debug', `${FAILURES[name]}; trying again`, { reason }),
      })
    this.#jobs = {
      points: jobOf('points'),
      required: jobOf('required'),
      renewal: jobOf('renewal'),
      verifying: jobOf('verifying'),
      pruning: jobOf('pruning'),
    }
    ports.metrics.gauge(
      'robustmq_backup_age_seconds',
      'Age of the newest complete recovery point, or the time without one; 0 while continuous backup is off.',
      () => (this.#isOn && this.#obstacle === undefined ? this.#ageMs / 1000 : 0),
    )
  }

  async start(): Promise<void> {
    this.#startedMs = this.#ports.clock.monotonic()
    this.reload(this.#config)
  }

  /** A node that has never had backups has no timer. */
  reload(config: Config): void {
    this.#config = config
    const isNeeded = this.#isOn || this.#source.state.kept !== undefined
    if (isNeeded && this.#isRunning && !this.#rounds.isRunning) this.#rounds.start()
  }

  /** Does not wait for a slow store: the next writer continues from the last accepted manifest. */
  async stop(): Promise<void> {
    this.#isStopping = true
    this.#rounds.stop()
  }

  status(): BackupStatus {
    const { row } = this.#source.state
    const common = { settings: this.#config.backup, isWriter: this.#mayWrite, newestMs: row?.newest?.completedMs, oldestMs: row?.oldestMs }
    if (!this.#isOn) return { ...common, state: 'off' }
    if (this.#obstacle !== undefined) return { ...common, state: 'waiting', problem: this.#obstacle }
    const failures = [...this.#unrestorable(), ...this.#failures()]
    const problem = failures[0] ?? summarize(this.#delays()) ?? this.#missingPoints()
    const marks = row?.marks?.filter(({ last = row.kept.first }) => last >= row.kept.first) ?? []
    const damage = {
      damage: summarize([...new Set(marks.map((mark) => mark.problem))]),
      damagedPoints: this.#activeWriter?.verifier.damagedPoints,
    }
    const found = { ...common, problem, ...(marks.length > 0 && damage) }
    if (row?.newest === undefined) return { ...found, state: failures.length > 0 ? 'failing' : 'starting' }
    return { ...found, state: failures.length > 0 || this.#isOverdue ? 'failing' : 'ok' }
  }

  warnings(): readonly string[] {
    if (!this.#isOn || !this.#isRunning || this.#source.restoration.isTrial) return []
    return this.#obstacle === undefined ? [...this.#unrestorable(), ...this.#failures()].slice(0, 1) : [this.#obstacle]
  }

  reportAlarms(alarms: Alarms): void {
    const isWatched = this.#isOn && this.#isRunning && this.#obstacle === undefined
    alarms.report('backup', isWatched ? (this.#unrestorable()[0] ?? (this.#isOverdue ? this.#describeDelay() : undefined)) : undefined)
  }

  /** Writes a point with everything acknowledged before the call. Undefined on all nodes but the writer. Rejects with notReady. */
  async writeNow(): Promise<StoredManifest | undefined> {
    if (!this.#mayWrite) return undefined
    await this.#jobs.points.run(() => this.#openWriter())
    const unverified = this.#activeWriter && (await this.#verifyNow(this.#activeWriter))
    let point: StoredManifest | undefined
    const reason = await this.#jobs.points.run(async () => {
      point = await (await this.#openWriter()).writePoint()
    })
    if (reason !== undefined) throw new PlatformError(ERROR_CODES.notReady, `${FAILURES.points}: ${reason}`)
    const [problem = unverified && `a point was written, but ${FAILURES.verifying}: ${unverified}`] = this.#unrestorable()
    if (problem !== undefined) throw new PlatformError(ERROR_CODES.notReady, problem)
    return point
  }

  /** The oldest first. Rejects with the store's error. */
  async points(): Promise<readonly ListedPoint[]> {
    const points = await new BackupObjects(this.#archive().store, await this.#source.owner()).points()
    return points.map((point) => ({ ...point, problem: markOf(this.#source.state.row?.marks, point.number)?.problem }))
  }

  get #activeWriter(): PointWriter | undefined {
    return this.#writer?.isActive === true ? this.#writer : undefined
  }

  /** An open mark also counts before it has a point, because it will have the next. */
  get #newestMark(): Mark | undefined {
    const { marks, newest } = this.#source.state.row ?? {}
    return marks?.find(isOpen) ?? (newest && markOf(marks, newest.number))
  }

  #unrestorable(): readonly string[] {
    const mark = this.#newestMark
    if (mark === undefined) return []
    const next = mark.log === undefined ? '; what it lacks is being copied again' : ''
    return [`the newest recovery point cannot be restored, nor can others that robustmq ctl backups list marks: ${mark.problem}${next}`]
  }

  #missingPoints(): string | undefined {
    const { missing } = this.#source.state.row ?? {}
    const range = missing && `from ${formatRfc3339(missing.fromMs)} until ${formatRfc3339(missing.beforeMs)}`
    return range && `the recovery points ${range} are missing from the archive, although they have not expired`
  }

  get #isOn(): boolean {
    return this.#config.backup.archive !== ''
  }

  get #isRunning(): boolean {
    return this.#startedMs !== Number.POSITIVE_INFINITY && !this.#isStopping
  }

  get #obstacle(): string | undefined {
    const { restoration } = this.#source
    if (restoration.isTrial) return 'a trial copy writes no backups'
    return restoration.isReadOnly ? notWhileReadOnly(restoration, 'it writes no backups') : undefined
  }

  get #mayWrite(): boolean {
    return this.#isOn && this.#isRunning && this.#obstacle === undefined && this.#source.isWriter()
  }

  get #ageMs(): number {
    const { clock } = this.#ports
    const { newest, sinceMs } = this.#source.state.row ?? {}
    const fromMs = newest?.completedMs ?? sinceMs
    return Math.max(0, fromMs === undefined ? clock.monotonic() - this.#startedMs : ageOf(clock, clock.realtime(), fromMs))
  }

  get #isOverdue(): boolean {
    return this.#ageMs > MISSED_POINTS_MAX * this.#config.backup.interval
  }

  #describeDelay(): string {
    const age = formatDuration(1000 * Math.floor(this.#ageMs / 1000))
    const cause = this.status().problem ?? 'see robustmq ctl backups status, and that every engine has the [backup] section'
    return `there has been no complete recovery point for ${age}: ${cause}`
  }

  #failures(): readonly string[] {
    if (!this.#mayWrite) return []
    const ofJobs = Object.entries(this.#jobs).flatMap(([name, { failure }]) =>
      failure === undefined ? [] : `${FAILURES[name as JobName]}: ${failure.reason}`,
    )
    const reason = this.#activeWriter?.verifier.archiveFailure
    return reason === undefined ? ofJobs : [...ofJobs, `the archived messages of the recovery points could not be verified: ${reason}`]
  }

  #delays(): readonly string[] {
    const { missingBases = 0, lacking = [] } = this.#activeWriter ?? {}
    if (missingBases > 0) return [`${missingBases} raft groups are still being copied`]
    if (lacking.length > 0 || !this.#mayWrite) return lacking.map((log) => `${log} is unavailable`)
    const { archive, interval } = this.#config.backup
    const nowMs = this.#ports.clock.monotonic()
    const tookMs = Math.max(this.#lastPointTookMs, nowMs - (this.#pointSinceMs ?? nowMs))
    return tookMs > interval ? [`a point takes longer than backup.interval: archive '${archive}' or the cluster is slow`] : []
  }

  #archive(): Archive {
    const { archive: name } = this.#config.backup
    const archive = this.#source.archives.get(name)
    if (archive === undefined)
      throw new PlatformError(ERROR_CODES.configInvalid, `this node has no usable [[archive]] table named '${name}'`)
    return archive
  }

  #hasWork(): boolean {
    if (!this.#mayWrite) return this.#hasLapsed()
    return this.#jobs.points.isReady && (this.#isPointDue() || this.#ports.clock.monotonic() - this.#polledMs >= POLL_MS)
  }

  #isPointDue(): boolean {
    const { state } = this.#source
    const { beganMs = Number.NEGATIVE_INFINITY } = state.row ?? {}
    const { backup } = this.#config
    if (this.#activeWriter?.hasDiscarded === true && this.#activeWriter.lacking.length === 0) return true
    return !state.isCurrent(backup) || Math.abs(this.#ports.clock.realtime() - beganMs) >= backup.interval - ROUND_MS / 2
  }

  /** Points stay restorable for `keep` after backups were turned off. Archives then erase at their usual pace again. */
  #hasLapsed(): boolean {
    const { clock } = this.#ports
    const { state, isWriter } = this.#source
    const { row } = state
    if (this.#isOn || row === undefined || row.isEnded || !isWriter()) return false
    return ageOf(clock, expiryTime(clock), row.beganMs ?? row.sinceMs) > state.keepMs
  }

  #round(): void {
    const { points } = this.#jobs
    if (!points.isReady) return
    if (this.#mayWrite) void points.run(() => this.#step())
    else if (this.#hasLapsed()) void points.run(() => this.#source.state.update((row) => ({ ...row, isEnded: true })))
  }

  async #step(): Promise<void> {
    const { clock } = this.#ports
    const writer = await this.#openWriter()
    try {
      // Polling comes first, so that it goes on while points fail.
      if (clock.monotonic() - this.#polledMs >= POLL_MS) {
        this.#polledMs = clock.monotonic()
        await writer.poll()
      }
      if (this.#isPointDue()) await this.#writePoint(writer)
    } finally {
      this.#startBases(writer, 'required')
      this.#startBases(writer, 'renewal')
      this.#startVerifying(writer)
      this.#startPruning(writer)
    }
  }

  async #writePoint(writer: PointWriter): Promise<void> {
    const { clock } = this.#ports
    const sinceMs = clock.monotonic()
    this.#pointSinceMs = sinceMs
    try {
      await writer.writePoint()
    } finally {
      this.#pointSinceMs = undefined
      this.#lastPointTookMs = clock.monotonic() - sinceMs
    }
  }

  #startBases(writer: PointWriter, lane: BaseLane): void {
    const job = this.#jobs[lane]
    if (!job.isReady || !writer.isActive) return
    if (writer.dueBases(lane).length > 0) void job.run(() => writer.writeBases(lane, job.failure?.count ?? 0))
    else job.failure = undefined
  }

  #startVerifying(writer: PointWriter): void {
    const { verifying } = this.#jobs
    const pauseMs = Math.max(Math.min(this.#config.backup.interval, VERIFYING_MS) - ROUND_MS / 2, writer.verifier.pauseMs)
    const isDue = verifying.failure !== undefined || this.#ports.clock.monotonic() - this.#verifiedMs >= pauseMs
    if (verifying.isReady && writer.isActive && isDue) void this.#verify(writer, false)
  }

  /** Resolves with the reason of a failure. */
  async #verifyNow(writer: PointWriter): Promise<string | undefined> {
    let failure: string | undefined
    const verifying = this.#verify(writer, true).then((reason) => (failure = reason))
    await waitAtMost(this.#ports.clock, VERIFYING_WAIT_MS, verifying)
    return failure
  }

  async #verify(writer: PointWriter, isUrgent: boolean): Promise<string | undefined> {
    const reason = await this.#jobs.verifying.run(() => this.#storeWalks.run(() => writer.verifier.run(isUrgent)))
    if (!isUrgent) this.#verifiedMs = this.#ports.clock.monotonic()
    return reason
  }

  #startPruning(writer: PointWriter): void {
    // The expired points may be the only ones that restore.
    if (this.#newestMark !== undefined && this.#newestMark.log === undefined) return
    const nowMs = this.#ports.clock.monotonic()
    const { pruning } = this.#jobs
    const periodMs = Math.max(this.#config.backup.interval, this.#source.state.keepMs / PRUNINGS_PER_KEEP)
    if (!pruning.isReady || !writer.isActive || (pruning.failure === undefined && nowMs - this.#prunedMs < periodMs)) return
    this.#prunedMs = nowMs
    void pruning.run(() => this.#storeWalks.run(() => writer.prune()))
  }

  /** Stores the settings first, because archives keep what points list only from then on. */
  async #openWriter(): Promise<PointWriter> {
    const { logger } = this.#ports
    const { state, archives, owner, mayDelete } = this.#source
    const { backup } = this.#config
    const { name, store, isEncrypted } = this.#archive()
    if (!state.isCurrent(backup)) {
      const isNew = state.kept === undefined || state.row?.archive !== name
      await state.configure(backup)
      if (isNew) logger.log('info', LATE_ERASURE, { archive: name, keep: formatDuration(backup.keep) })
      if (isNew && isEncrypted !== true) logger.log('warn', UNENCRYPTED, { archive: name })
    }
    if (this.#writer?.continuesHead === true) return this.#writer
    const writer: PointWriter = await PointWriter.open(this.#ports, this.#source, {
      objects: new BackupObjects(store, await owner()),
      settings: () => this.#config.backup,
      isWanted: () => this.#mayWrite && this.#config.backup.archive === name && archives.get(name)?.store === store,
      mayDelete: async () => await mayDelete(this.#archive()),
      onBasesRequired: () => this.#startBases(writer, 'required'),
      verifyNow: () => this.#verifyNow(writer),
    })
    this.#writer = writer
    this.#prunedMs = this.#verifiedMs = Number.NEGATIVE_INFINITY
    return writer
  }
}
