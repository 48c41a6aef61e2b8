// SPDX-License-Identifier: Apache-2.0
// Notices that another cluster writes under this cluster's name, as one does that was started from a copy of its disks. Each would take
// the other's objects for orphans, so every deletion goes through here (D-2653).
//
// The cluster regularly notes a random heartbeat in its metadata, and then stores an object of that name. A copy knows the heartbeats up
// to the time of copying, and none after it. An unknown heartbeat therefore proves that there are two histories.
//
//   object := owner '/writers/' archive id '/' time '-' stamp
//   'archive-writer/' owner '/' archive -> JSON of WriterRow
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvReadOptions } from '#contract/client/kv-client'
import { listAllObjects } from '#contract/client/pack-listing'
import type { Archive } from '#contract/client/pack-store'
import { archiveIdOf, intakePrefixOf } from '#contract/record/external-record'
import { type EpochKv, intakeOwnerOf, STALE } from '../external/intake-epochs.ts'
import type { ArchiveContext } from './archive-context.ts'
import { newStamp, packPrefixesOf } from './pack-name.ts'

/** A node deletes no message before it has run for `delete_after`. The other writer has shown itself by then. */
const BEATS_PER_DELAY = 3
const INTERVAL_MS_MAX = 60_000
const BEATS_REMEMBERED = 16
/** More than one, because a listing may show a removal before an earlier put. */
const BEATS_STORED = 2
const TIME_DIGITS = 15
const BEAT = /^\d{15}-[0-9a-f]+$/
const CONTENT = Buffer.from('This object lets a cluster notice copies of itself.\n')

interface WriterRow {
  /** Ascending. A heartbeat before the first proves nothing: it may be a late put of this cluster. */
  readonly beats: readonly string[]
  /** An object of another writer. Stays set until an operator claims the archive. */
  readonly foreign?: string
  /** The archive was claimed, so packs and intake objects that this cluster has not written are expected. */
  readonly isClaimed?: true
}

export const beatIntervalMs = ({ deleteAfterMs }: Archive): number => Math.min(INTERVAL_MS_MAX, deleteAfterMs / BEATS_PER_DELAY)

export const beatsPrefixOf = (owner: string): string => `${owner}/writers/`

type WriterContext = Pick<ArchiveContext, 'access' | 'clock' | 'logger' | 'owner' | 'random'>

/** Asynchronous methods reject while the store or the meta service is unavailable. */
export class SoleWriter {
  readonly #context: WriterContext
  readonly #kv: EpochKv
  /** By archive, as last read. */
  readonly #foreign = new Map<string, string | undefined>()
  /** By archive, monotonic. */
  readonly #lastBeatMs = new Map<string, number>()

  constructor(context: WriterContext, kv: EpochKv) {
    this.#context = context
    this.#kv = kv
  }

  /** Undefined unless this node knows of another writer. */
  conflictIn(archive: string): string | undefined {
    const foreign = this.#foreign.get(archive)
    if (foreign === undefined) return undefined
    return `archive '${archive}' has another writer under this cluster's name (it wrote ${foreign}), so nothing is deleted there. One of the two runs on a copy of the other's disks: stop it for good, then run robustmq ctl archive claim ${archive} on the one that stays`
  }

  /** Updates `conflictIn`. The coordinator also stores a heartbeat when one is due. */
  async poll(archive: Archive, isCoordinator: boolean): Promise<void> {
    const nowMs = this.#context.clock.monotonic()
    const intervalMs = beatIntervalMs(archive)
    await this.#read(archive.name, STALE)
    if (!isCoordinator || nowMs - (this.#lastBeatMs.get(archive.name) ?? Number.NEGATIVE_INFINITY) < intervalMs) return
    const stored = await this.#listBeats(archive)
    this.#lastBeatMs.set(archive.name, nowMs)
    if (stored.length === 0 && !(await this.#isInUse(archive))) return
    await this.#check(archive.name, stored)
    const row = await this.#update(archive.name, (old) => ({
      ...old,
      beats: [...old.beats, this.#beatAfter(old.beats)].slice(-BEATS_REMEMBERED),
    }))
    await this.#storeBeat(archive, row, stored)
  }

  /** Looks for another writer now. */
  async mayDelete(archive: Archive): Promise<boolean> {
    return await this.#check(archive.name, await this.#listBeats(archive))
  }

  /** Rejects with notReady if the archive has another writer. */
  async remove(name: string, objects: readonly string[]): Promise<void> {
    const isRemoved = await this.#context.access.use(name, 'deleting', async (archive) => {
      if (!(await this.mayDelete(archive))) return false
      await archive.store.remove(objects)
      return true
    })
    if (!isRemoved) throw new PlatformError(ERROR_CODES.notReady, `archive '${name}' has another writer`)
  }

  /** Reports an object that is ahead of this cluster's state. That also reveals a writer without heartbeats. */
  async reportAhead(archive: string, object: string): Promise<void> {
    await this.#update(archive, (row) => (row.isClaimed || row.foreign !== undefined ? row : { ...row, foreign: object }))
  }

  /** Resumes deletion. A writer that still runs is noticed again at its next heartbeat. */
  async claim(archive: Archive): Promise<void> {
    const stored = await this.#listBeats(archive)
    await this.#check(archive.name, stored)
    await this.#update(archive.name, (row) =>
      row.foreign === undefined ? row : { beats: [this.#beatAfter([...row.beats, ...stored].sort())], isClaimed: true },
    )
    this.#lastBeatMs.delete(archive.name)
  }

  /** The row is read after the listing, so it has every listed heartbeat of this cluster. */
  async #check(archive: string, stored: readonly string[]): Promise<boolean> {
    const prefix = await this.#prefixOf(archive)
    const { foreign } = await this.#update(archive, (row) => {
      const unknown = stored.find((beat) => beat > (row.beats[0] ?? '') && !row.beats.includes(beat))
      return unknown === undefined || row.foreign !== undefined ? row : { ...row, foreign: prefix + unknown }
    })
    return foreign === undefined
  }

  async #storeBeat({ name, store }: Archive, { beats, foreign }: WriterRow, stored: readonly string[]): Promise<void> {
    const prefix = await this.#prefixOf(name)
    await store.put(`${prefix}${beats.at(-1)}`, [CONTENT])
    const old = stored.filter((beat) => (foreign === undefined || beats.includes(beat)) && !beats.slice(-BEATS_STORED).includes(beat))
    if (old.length > 0) await store.remove(old.map((beat) => prefix + beat))
  }

  #beatAfter(beats: readonly string[]): string {
    const { clock, random } = this.#context
    const timeMs = Math.max(Math.floor(clock.realtime()), Number.parseInt(beats.at(-1) ?? '0', 10) + 1)
    return `${String(timeMs).padStart(TIME_DIGITS, '0')}-${newStamp(random)}`
  }

  async #listBeats({ name, store }: Archive): Promise<readonly string[]> {
    const prefix = await this.#prefixOf(name)
    const beats: string[] = []
    for await (const object of listAllObjects(store, prefix)) beats.push(object.name.slice(prefix.length))
    return beats.filter((beat) => BEAT.test(beat))
  }

  /** Nothing is written to an unused archive, or to a wrong location. */
  async #isInUse({ store }: Archive): Promise<boolean> {
    const owner = await this.#context.owner()
    for (const prefix of [...packPrefixesOf(owner), intakePrefixOf(intakeOwnerOf(owner)), `${owner}/backups/`])
      if ((await store.list(prefix)).length > 0) return true
    return false
  }

  /** Has the archive's id, because two archives may share a location. */
  async #prefixOf(archive: string): Promise<string> {
    return `${beatsPrefixOf(await this.#context.owner())}${archiveIdOf(archive)}/`
  }

  async #read(
    archive: string,
    options?: KvReadOptions,
  ): Promise<{ readonly key: Buffer; readonly revision: number; readonly row: WriterRow }> {
    const key = Buffer.from(`archive-writer/${await this.#context.owner()}/${archive}`)
    const { item } = await this.#kv.get(key, options)
    const row: WriterRow = item === undefined ? { beats: [] } : JSON.parse(item.value.toString())
    this.#note(archive, row)
    return { key, revision: item?.modRevision ?? 0, row }
  }

  /** Writes nothing if `change` returns its argument. */
  async #update(archive: string, change: (row: WriterRow) => WriterRow): Promise<WriterRow> {
    for (;;) {
      const { key, revision, row } = await this.#read(archive)
      const changed = change(row)
      if (changed !== row && (await this.#kv.compareAndSet(key, revision, Buffer.from(JSON.stringify(changed)))).kind !== 'done') continue
      this.#note(archive, changed)
      return changed
    }
  }

  #note(archive: string, { foreign }: WriterRow): void {
    if (foreign !== undefined && this.#foreign.get(archive) === undefined)
      this.#context.logger.log('error', "another writer uses this cluster's name in an archive; deletion stops", {
        archive,
        object: foreign,
      })
    this.#foreign.set(archive, foreign)
  }
}
