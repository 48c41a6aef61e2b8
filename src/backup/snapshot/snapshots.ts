// SPDX-License-Identifier: Apache-2.0
// Writes snapshots to the archives, so that a new cluster can be made from an archive alone. One node of the cluster does it. What the last snapshot is, it learns from the
// archive, so another node takes over without being told anything (D-951).
import type { Component } from '#base/component'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { backoffMs } from '#base/pace/backoff'
import { Rounds } from '#base/pace/rounds'
import type { KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { Archive, Archives } from '#contract/client/pack-store'
import { type BackupHead, BackupWriter } from '../backup-format.ts'
import type { Census } from '../census.ts'
import { pairRecords } from '../paced-records.ts'
import { bytesOf, listSnapshots, putSnapshot, removeSnapshot, type StoredSnapshot } from './stored-snapshots.ts'

/** What a snapshot is made of. */
export interface SnapshotSource {
  readonly about: Omit<BackupHead, 'createdAt'>
  /** Whether this node is the one that writes snapshots now. */
  isWriter(): boolean
  /** What the names of the objects of this cluster begin with. */
  owner(): Promise<string>
  /** A number that changes when a log begins a series of packs in the archive; undefined while no log has one there. */
  seriesMark(archive: string): number | undefined
  /** The metadata and the tables of the logs, with all that was committed before the first page is asked for. */
  pairs(): AsyncIterable<readonly KvPair[]>
  census(): Census
}

/** As the node that writes snapshots knows it. */
export interface SnapshotReport {
  readonly last: { readonly createdAtMs: number; readonly bytes: number } | undefined
  /** Why the last attempt has failed. */
  readonly failure: string | undefined
}

type SnapshotPorts = Pick<Ports, 'clock' | 'random' | 'logger' | 'crash'>

/** Of one archive, since this node became the writer. */
interface Progress {
  /** Undefined until the archive has been listed. */
  known: { readonly last: StoredSnapshot | undefined } | undefined
  /** The series that the last snapshot of this node has. */
  mark: number | undefined
  /** Time that has to pass after a snapshot before new series bring about the next one. */
  gapMs: number
  failure: { readonly reason: string; readonly count: number; readonly retryMs: number } | undefined
}

export const SNAPSHOTS_KEPT = 3
const LOOK_MS = 1_000
const GAP_MS_MIN = 60_000
/** New series may keep the node busy with snapshots for one part in so many of its time. */
const GAP_OF_DURATION = 20
const RETRY_BACKOFF = { initialMs: 2_000, maxMs: 300_000 }

export class Snapshots implements Component {
  readonly name = 'snapshots'
  readonly #ports: SnapshotPorts
  readonly #archives: Archives
  readonly #source: SnapshotSource
  readonly #rounds: Rounds
  readonly #progress = new Map<string, Progress>()
  /** By archive: one that is slow holds up no other. None of these rejects. */
  readonly #work = new Map<string, Promise<void>>()
  #isStopping = false

  constructor(ports: SnapshotPorts, archives: Archives, source: SnapshotSource) {
    this.#ports = ports
    this.#archives = archives
    this.#source = source
    this.#rounds = new Rounds(ports.clock, LOOK_MS, async () => this.#look())
  }

  async start(): Promise<void> {
    this.reload()
  }

  /** A node without archives has no timer. */
  reload(): void {
    if (!this.#rounds.isRunning && !this.#isStopping && this.#archives.all().length > 0) this.#rounds.start()
  }

  /** Does not wait for an archive that is slow: a snapshot that is broken off is removed with the next one. */
  async stop(): Promise<void> {
    this.#isStopping = true
    this.#rounds.stop()
  }

  warnings(): readonly string[] {
    return [...this.#progress].flatMap(([name, { failure }]) =>
      failure === undefined ? [] : [`no snapshot could be written to archive ${name}: ${failure.reason}`],
    )
  }

  /** Undefined on all nodes but the writer. */
  report(archive: string): SnapshotReport | undefined {
    const progress = this.#progress.get(archive)
    const last = progress?.known?.last
    return progress && { last: last && { createdAtMs: last.createdAtMs, bytes: bytesOf(last) }, failure: progress.failure?.reason }
  }

  /** Writes a snapshot with all that was committed before the call to every archive. False when another node is the writer. Rejects with notReady when one could not be written. */
  async writeNow(): Promise<boolean> {
    if (!this.#source.isWriter()) return false
    const failures = await Promise.all(
      this.#archives.all().map(async (archive) => {
        while (this.#work.has(archive.name)) await this.#work.get(archive.name)
        const progress = this.#progressOf(archive)
        await this.#attempt(archive, progress, () => this.#write(archive, progress))
        return progress.failure === undefined ? [] : [`no snapshot could be written to archive ${archive.name}: ${progress.failure.reason}`]
      }),
    )
    if (failures.flat().length > 0) throw new PlatformError(ERROR_CODES.notReady, failures.flat().join('; '))
    return true
  }

  #look(): void {
    const archives = this.#source.isWriter() ? this.#archives.all() : []
    for (const name of this.#progress.keys()) if (!archives.some((archive) => archive.name === name)) this.#progress.delete(name)
    for (const archive of archives) {
      const progress = this.#progressOf(archive)
      if (this.#work.has(archive.name) || this.#ports.clock.monotonic() < (progress.failure?.retryMs ?? 0)) continue
      const mark = this.#source.seriesMark(archive.name)
      if (mark === undefined || archive.snapshotIntervalMs === Number.POSITIVE_INFINITY) progress.failure = undefined
      else if (progress.known === undefined) void this.#attempt(archive, progress, () => this.#list(archive, progress))
      else if (this.#isDue(archive, progress, mark)) void this.#attempt(archive, progress, () => this.#write(archive, progress))
    }
  }

  /** Packs of a series that no snapshot knows may be of a log that no snapshot knows either, so a new series is soon followed by a snapshot. */
  #isDue({ snapshotIntervalMs }: Archive, progress: Progress, mark: number): boolean {
    const last = progress.known?.last
    if (last === undefined || progress.failure !== undefined) return true
    const ageMs = Math.abs(this.#ports.clock.realtime() - last.createdAtMs)
    return ageMs >= snapshotIntervalMs || (mark !== progress.mark && ageMs >= progress.gapMs)
  }

  #progressOf({ name }: Archive): Progress {
    const progress = this.#progress.get(name) ?? { known: undefined, mark: undefined, gapMs: GAP_MS_MIN, failure: undefined }
    this.#progress.set(name, progress)
    return progress
  }

  /** Never rejects: `progress` tells of a failure. */
  #attempt({ name }: Archive, progress: Progress, step: () => Promise<unknown>): Promise<void> {
    const { clock, logger, crash } = this.#ports
    const failed = (error: Error): void => {
      const count = (progress.failure?.count ?? 0) + 1
      const retryMs = clock.monotonic() + backoffMs(RETRY_BACKOFF, count - 1)
      progress.failure = { reason: error.message, count, retryMs }
      // The store may be closed under a snapshot by then.
      if (this.#isStopping) return
      if (!isPlatformError(error)) crash(error)
      else if (count === 1) logger.log('warn', 'no snapshot could be written; trying again', { archive: name, reason: error.message })
    }
    const work = step()
      .then(() => {
        progress.failure = undefined
      }, failed)
      .then(() => void this.#work.delete(name))
    this.#work.set(name, work)
    return work
  }

  async #list({ store }: Archive, progress: Progress): Promise<readonly StoredSnapshot[]> {
    const stored = await listSnapshots(store, await this.#source.owner())
    progress.known = { last: stored.find(({ isComplete }) => isComplete) }
    return stored
  }

  async #write(archive: Archive, progress: Progress): Promise<void> {
    const { clock, random, logger } = this.#ports
    const { store } = archive
    const begunMs = clock.monotonic()
    const mark = this.#source.seriesMark(archive.name)
    const earlier = await this.#list(archive, progress)
    // First, so that attempts which fail again and again do not fill the archive.
    for (const snapshot of earlier) if (!snapshot.isComplete) await removeSnapshot(store, snapshot)
    const name = {
      owner: await this.#source.owner(),
      number: (earlier[0]?.number ?? 0) + 1,
      createdAtMs: Math.floor(clock.realtime()),
      stamp: random.bytes(4).toString('hex'),
    }
    const last = await putSnapshot(store, name, this.#chunks(formatRfc3339(name.createdAtMs)))
    progress.known = { last }
    progress.mark = mark
    progress.gapMs = Math.max(GAP_MS_MIN, GAP_OF_DURATION * (clock.monotonic() - begunMs))
    logger.log('info', 'wrote a snapshot', { archive: archive.name, bytes: bytesOf(last) })
    await this.#removeOld(archive, earlier)
  }

  /** A failure here is no reason for another snapshot: the next one removes what is left. */
  async #removeOld({ name, store }: Archive, earlier: readonly StoredSnapshot[]): Promise<void> {
    try {
      for (const snapshot of earlier.filter(({ isComplete }) => isComplete).slice(SNAPSHOTS_KEPT - 1)) await removeSnapshot(store, snapshot)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#ports.logger.log('warn', 'old snapshots could not be removed', { archive: name, reason: error.message })
    }
  }

  async *#chunks(createdAt: string): AsyncGenerator<Buffer, void> {
    const { about } = this.#source
    const writer = new BackupWriter()
    const census = this.#source.census()
    yield writer.begin({ ...about, createdAt })
    for await (const chunk of pairRecords(this.#ports.clock, this.#source.pairs(), writer, census)) {
      if (this.#isStopping) throw new PlatformError(ERROR_CODES.stopping, 'the node is stopping')
      yield chunk
    }
    yield writer.json('contents', census.result())
    yield writer.end()
  }
}
