// SPDX-License-Identifier: Apache-2.0
// Writes snapshots to archives, so that a cluster can be rebuilt from an archive alone. One node is the writer. It finds the last
// snapshot by listing the archive, so failover needs no coordination (D-951). While nothing changes, it renews the last snapshot instead
// of writing another (D-3421).

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { SplitExclusion } from '#contract/client/cluster/split-exclusion'
import type { Archive, Archives } from '#contract/client/pack-store'
import { type BackupHead, type BackupRecord, BackupWriter, decodePairs } from '../backup-format.ts'
import type { Inventory } from '../inventory.ts'
import { RetriedJob } from '../retried-job.ts'
import type { ArchiveAudience } from './archive-audience.ts'
import {
  bytesOf,
  formatSnapshotName,
  listSnapshots,
  putSnapshot,
  removeSnapshot,
  renewSnapshot,
  type StoredSnapshot,
} from './stored-snapshots.ts'

export interface SnapshotSource {
  readonly about: Omit<BackupHead, 'createdAt' | 'clusterVersion'>
  readonly clusterVersion: () => number
  /** Whether this node is the one that writes snapshots now. */
  isWriter(): boolean
  /** This cluster's object name prefix. */
  owner(): Promise<string>
  /** False while another cluster writes under the same prefix, whose snapshots would be deleted. */
  mayDelete(archive: Archive): Promise<boolean>
  /** Only the archives of the 'cluster' get snapshots. */
  audienceOf(archive: Archive): ArchiveAudience
  /** Resolves when `audienceOf` reflects all that was committed before the call. Rejects with a retriable code. */
  audiencesUpToDate(): Promise<void>
  /** Changes when a log starts a series in the archive. Undefined while the archive has no series. */
  seriesMark(archive: string): number | undefined
  /** The metadata and log tables, including everything committed before the first record is requested. */
  records(): AsyncIterable<BackupRecord>
  /** Differs from this node's earlier results if the records have changed since. Undefined if that is not known. */
  stateVersion(): Promise<string | undefined>
  inventory(): Inventory
  readonly splits: SplitExclusion
}

/** Snapshot status of an archive, known only on the writer. */
export interface SnapshotReport {
  /** `currentAtMs` is the time at which it was written or renewed. */
  readonly last: { readonly currentAtMs: number; readonly bytes: number } | undefined
  /** Why the last attempt has failed. */
  readonly failure: string | undefined
}

type SnapshotPorts = Pick<Ports, 'clock' | 'random' | 'logger' | 'crash'>

/** State of one archive since this node became the writer. */
interface Progress {
  /** Undefined until the archive has been listed. */
  known: { readonly last: StoredSnapshot | undefined } | undefined
  /** The series mark at this node's last snapshot. */
  mark: number | undefined
  /** The names of this node's latest snapshots that have one version of the state. */
  unchanged: { readonly version: string; readonly names: readonly string[] } | undefined
  /** Minimum time after a snapshot before a new series triggers another. */
  gapMs: number
  readonly job: RetriedJob
}

export const SNAPSHOTS_KEPT = 3
const POLL_MS = 1_000
const GAP_MS_MIN = 60_000
/** Snapshots triggered by new series are spaced by this multiple of their duration. */
const GAP_DURATION_FACTOR = 20
const RETRY_BACKOFF = { initialMs: 2_000, maxMs: 300_000 }
const UNENCRYPTED =
  'snapshots hold password hashes and retained messages, and the node does not encrypt them; restrict access to the archive, and encrypt its storage'
const NO_TARGET =
  'no archive gets snapshots, which a restore from archives needs: they have the metadata of all tenants, so set snapshot_interval in an [[archive]] table whose store no tenant can read'

export class Snapshots implements Component {
  readonly name = 'snapshots'
  readonly #ports: SnapshotPorts
  readonly #archives: Archives
  readonly #source: SnapshotSource
  readonly #rounds: PeriodicTask
  readonly #progress = new Map<string, Progress>()
  /** By archive, so a slow archive blocks no other. A job outlives its progress, because an attempt may still be running. */
  readonly #jobs = new Map<string, RetriedJob>()
  /** Tenants have packs in archives of their own, and no other archive may get the snapshots that would restore them. */
  #lacksTarget = false
  #isStopping = false

  constructor(ports: SnapshotPorts, archives: Archives, source: SnapshotSource) {
    this.#ports = ports
    this.#archives = archives
    this.#source = source
    this.#rounds = new PeriodicTask(ports.clock, POLL_MS, async () => this.#poll())
  }

  async start(): Promise<void> {
    this.reload()
  }

  /** A node without archives has no timer. */
  reload(): void {
    if (!this.#rounds.isRunning && !this.#isStopping && this.#archives.all().length > 0) this.#rounds.start()
  }

  /** Does not wait for a slow archive: the next snapshot removes an interrupted one. */
  async stop(): Promise<void> {
    this.#isStopping = true
    this.#rounds.stop()
  }

  warnings(): readonly string[] {
    const failures = [...this.#progress].flatMap(([name, { job }]) =>
      job.failure === undefined ? [] : `no snapshot could be written to archive ${name}: ${job.failure.reason}`,
    )
    return this.#lacksTarget ? [NO_TARGET, ...failures] : failures
  }

  /** Undefined on all nodes but the writer. */
  report(archive: string): SnapshotReport | undefined {
    const progress = this.#progress.get(archive)
    const last = progress?.known?.last
    return progress && { last: last && { currentAtMs: last.currentAtMs, bytes: bytesOf(last) }, failure: progress.job.failure?.reason }
  }

  /** Writes a snapshot with all that was committed before the call to every archive of the cluster. False when another node is the writer. Rejects with notReady when one could not be written. */
  async writeNow(): Promise<boolean> {
    if (!this.#source.isWriter()) return false
    const targets = this.#archivesOf('cluster')
    if (targets.length === 0 && this.#archives.all().length > 0) throw new PlatformError(ERROR_CODES.notReady, NO_TARGET)
    const failures = await Promise.all(
      targets.map(async (archive) => {
        const reason = await this.#jobOf(archive.name).run(() => this.#update(archive, this.#progressOf(archive), false))
        return reason === undefined ? [] : [`no snapshot could be written to archive ${archive.name}: ${reason}`]
      }),
    )
    if (failures.flat().length > 0) throw new PlatformError(ERROR_CODES.notReady, failures.flat().join('; '))
    return true
  }

  #poll(): void {
    const isWriter = this.#source.isWriter()
    const archives = isWriter ? this.#archivesOf('cluster') : []
    const restorable = isWriter ? this.#withheld().filter(({ snapshotIntervalMs }) => Number.isFinite(snapshotIntervalMs)) : []
    this.#lacksTarget = archives.length === 0 && this.#markOf(restorable) !== undefined
    for (const [name, { job }] of this.#progress) {
      if (archives.some((archive) => archive.name === name)) continue
      this.#progress.delete(name)
      job.failure = undefined
    }
    for (const archive of archives) {
      const progress = this.#progressOf(archive)
      const { job } = progress
      if (!job.isReady) continue
      const mark = this.#markOf([archive, ...this.#withheld()])
      const isPaused = archive.snapshotIntervalMs === Number.POSITIVE_INFINITY || this.#source.splits.isSplitting
      if (mark === undefined || isPaused) job.failure = undefined
      else if (progress.known === undefined) void job.run(() => this.#list(archive, progress))
      else if (this.#isDue(archive, progress, mark)) void job.run(() => this.#update(archive, progress, true))
    }
  }

  #archivesOf(audience: ArchiveAudience): readonly Archive[] {
    return this.#archives.all().filter((archive) => this.#source.audienceOf(archive) === audience)
  }

  /** The archives that get no snapshots. Their packs are restored by the snapshots in the others. */
  #withheld(): readonly Archive[] {
    return this.#archives.all().filter((archive) => this.#source.audienceOf(archive) !== 'cluster')
  }

  /** Undefined while none of the archives has a series. */
  #markOf(archives: readonly Archive[]): number | undefined {
    const marks = archives.flatMap(({ name }) => this.#source.seriesMark(name) ?? [])
    return marks.length === 0 ? undefined : marks.reduce((sum, mark) => sum + mark)
  }

  /** A new series triggers an early snapshot, because its packs may belong to a log that no snapshot lists yet. */
  #isDue({ snapshotIntervalMs }: Archive, progress: Progress, mark: number): boolean {
    const last = progress.known?.last
    if (last === undefined || progress.job.failure !== undefined) return true
    const ageMs = Math.abs(this.#ports.clock.realtime() - last.currentAtMs)
    return ageMs >= snapshotIntervalMs || (mark !== progress.mark && ageMs >= progress.gapMs)
  }

  #progressOf({ name }: Archive): Progress {
    const progress = this.#progress.get(name) ?? {
      known: undefined,
      mark: undefined,
      unchanged: undefined,
      gapMs: GAP_MS_MIN,
      job: this.#jobOf(name),
    }
    this.#progress.set(name, progress)
    return progress
  }

  #jobOf(archive: string): RetriedJob {
    const job =
      this.#jobs.get(archive) ??
      new RetriedJob(this.#ports, {
        backoff: RETRY_BACKOFF,
        isStopping: () => this.#isStopping,
        onFailing: (reason) => this.#ports.logger.log('warn', 'no snapshot could be written; trying again', { archive, reason }),
      })
    this.#jobs.set(archive, job)
    return job
  }

  async #list({ store }: Archive, progress: Progress): Promise<readonly StoredSnapshot[]> {
    const stored = await listSnapshots(store, await this.#source.owner())
    progress.known = { last: stored.find(({ isComplete }) => isComplete) }
    return stored
  }

  /** Writes a snapshot, or renews the last one. */
  async #update(archive: Archive, progress: Progress, mayRenew: boolean): Promise<void> {
    const { clock, random, logger } = this.#ports
    const { store } = archive
    const startedMs = clock.monotonic()
    await this.#source.audiencesUpToDate()
    if (this.#source.audienceOf(archive) !== 'cluster') throw new PlatformError(ERROR_CODES.notReady, 'it may now belong to a tenant')
    const mark = this.#markOf([archive, ...this.#withheld()])
    const version = await this.#source.stateVersion()
    const unchanged = progress.unchanged?.version === version ? (progress.unchanged?.names ?? []) : []
    const earlier = await this.#list(archive, progress)
    // Older snapshots are replaced first, because they still hold what was deleted since.
    const [newest] = earlier
    const isSame = (snapshot: StoredSnapshot): boolean => snapshot.isComplete && unchanged.includes(formatSnapshotName(snapshot))
    if (mayRenew && newest !== undefined && earlier.length === SNAPSHOTS_KEPT && earlier.every(isSame)) {
      progress.known = { last: await renewSnapshot(store, newest, Math.floor(clock.realtime())) }
      progress.mark = mark
      return await this.#removeFromTenants()
    }
    const deletable = earlier.length > 0 && (await this.#source.mayDelete(archive)) ? earlier : []
    // Clean up first, so that repeated failures do not fill the archive.
    for (const snapshot of deletable) if (!snapshot.isComplete) await removeSnapshot(store, snapshot)
    const name = {
      owner: await this.#source.owner(),
      number: (earlier[0]?.number ?? 0) + 1,
      createdAtMs: Math.floor(clock.realtime()),
      stamp: random.bytes(4).toString('hex'),
    }
    const last = await putSnapshot(store, name, this.#chunks(formatRfc3339(name.createdAtMs)), progress.job.failure?.count)
    if (progress.mark === undefined && archive.isEncrypted !== true) logger.log('warn', UNENCRYPTED, { archive: archive.name })
    progress.known = { last }
    progress.unchanged =
      version === undefined ? undefined : { version, names: [...unchanged, formatSnapshotName(last)].slice(-SNAPSHOTS_KEPT) }
    progress.mark = mark
    progress.gapMs = Math.max(GAP_MS_MIN, GAP_DURATION_FACTOR * (clock.monotonic() - startedMs))
    logger.log('info', 'wrote a snapshot', { archive: archive.name, bytes: bytesOf(last) })
    await this.#tryRemoval(archive, async () => deletable.filter(({ isComplete }) => isComplete).slice(SNAPSHOTS_KEPT - 1))
    await this.#removeFromTenants()
  }

  /** An archive may have got snapshots before it became a tenant's own. They go once another archive has a current one. */
  async #removeFromTenants(): Promise<void> {
    for (const archive of this.#archivesOf('tenant'))
      await this.#tryRemoval(archive, async () => {
        const stored = await listSnapshots(archive.store, await this.#source.owner())
        return stored.length > 0 && (await this.#source.mayDelete(archive)) ? stored : []
      })
  }

  /** A failure is not retried: the next snapshot removes the leftovers. */
  async #tryRemoval({ name, store }: Archive, select: () => Promise<readonly StoredSnapshot[]>): Promise<void> {
    try {
      for (const snapshot of await select()) await removeSnapshot(store, snapshot)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#ports.logger.log('warn', 'old snapshots could not be removed', { archive: name, reason: error.message })
    }
  }

  async *#chunks(createdAt: string): AsyncGenerator<Buffer, void> {
    const { about } = this.#source
    const writer = new BackupWriter()
    const inventory = this.#source.inventory()
    const hold = await this.#source.splits.hold('snapshot')
    try {
      yield writer.startSnapshot({ ...about, createdAt, clusterVersion: this.#source.clusterVersion() })
      for await (const { kind, bytes } of this.#source.records()) {
        if (this.#isStopping) throw new PlatformError(ERROR_CODES.stopping, 'the node is stopping')
        if (kind !== 'pairs') continue
        for (const pair of decodePairs(bytes)) inventory.count(pair)
        yield* writer.record(kind, bytes)
      }
      await hold.verify()
    } finally {
      hold.release()
    }
    yield writer.json('contents', inventory.result())
    yield writer.end()
  }
}
