// SPDX-License-Identifier: Apache-2.0
// Wraps every engine call to an archive, and tracks failures and corrupt packs for operator warnings.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { LogId } from '#contract/client/engine-client'
import type { Archive, Archives } from '#contract/client/pack-store'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import type { Pack } from '../log/archived/pack.ts'
import type { Series } from '../log/archived/series.ts'
import { findRewrite } from './erase/find-rewrite.ts'
import { Lru } from './pack/cache/lru.ts'
import type { LocatedPack } from './pack/pack-reads.ts'
import { parsePackName } from './pack-name.ts'
import { readErrorFor } from './tenant-errors.ts'

/** Failures expire, because the failed operation might never be retried. */
const FAILURE_TTL_MS: Readonly<Record<ArchiveOperation, number>> = { writing: 300_000, reading: 60_000, deleting: 300_000 }
/** A read may be a cache hit, so success clears a failure only after this long without failed reads. */
const READ_RECOVERY_MS = 5_000
const CORRUPT_PACKS_MAX = 1000
const CORRUPT_PACKS_SHOWN = 10
const REWRITES_MAX = 4096
export const NOT_FOUND = 'this node does not find it there'

/** Failures are tracked per operation, because a backend may refuse only one kind. */
export type ArchiveOperation = 'writing' | 'reading' | 'deleting'

export interface ArchiveFailure {
  readonly archive: string
  readonly work: ArchiveOperation
  readonly reason: string
  /** Epoch milliseconds. */
  readonly sinceMs: number
  readonly lastMs: number
}

export interface CorruptPack {
  readonly log: LogId
  readonly series: Series
  /** Revision of the series at detection. A later revision may have dropped the pack. */
  readonly revision: number
  readonly pack: Pack
  /** A reader has missed it, and waits. */
  readonly isMissing: boolean
  readonly reason: string
}

/** Whether a series lists a pack in the leader's current state. Rejects with notReady. */
export type IsListed = (log: LogId, series: number, pack: Pack) => Promise<boolean>

export class ArchiveAccess {
  readonly #archives: Archives
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #isStopping: () => boolean
  readonly #isListed: IsListed
  /** By the name of a missing pack: the rewrite that is read in its place. */
  readonly #rewrites = new Lru<string, Pack>(REWRITES_MAX, () => 1)
  /** By work and archive. */
  readonly #failures = new Map<string, ArchiveFailure>()
  /** By name. */
  readonly #corruptPacks = new Map<string, CorruptPack>()
  /** Calls that have failed since the start. */
  failureCount = 0

  constructor(archives: Archives, clock: Clock, logger: Logger, isStopping: () => boolean, isListed: IsListed) {
    this.#isListed = isListed
    this.#isStopping = isStopping
    this.#archives = archives
    this.#clock = clock
    this.#logger = logger
  }

  get failures(): readonly ArchiveFailure[] {
    const nowMs = this.#clock.realtime()
    for (const [key, { work, lastMs }] of this.#failures) if (nowMs - lastMs > FAILURE_TTL_MS[work]) this.#failures.delete(key)
    return [...this.#failures.values()]
  }

  get damaged(): readonly CorruptPack[] {
    for (const [name, { series, revision }] of this.#corruptPacks)
      if (series.progress.revision !== revision) this.#corruptPacks.delete(name)
    return [...this.#corruptPacks.values()]
  }

  /** Rejects with notReady if the archive fails. Errors about a single object (notFound, dataDamaged) pass through. */
  async use<Result>(name: string, work: ArchiveOperation, call: (archive: Archive) => Promise<Result>): Promise<Result> {
    const key = `${work} ${name}`
    try {
      const archive = this.#archives.get(name)
      if (archive === undefined) throw new PlatformError(ERROR_CODES.configInvalid, `this node has no [[archive]] table named '${name}'`)
      const result = await call(archive)
      const isHealthy = work !== 'reading' || this.#clock.realtime() - (this.#failures.get(key)?.lastMs ?? 0) > READ_RECOVERY_MS
      if (isHealthy && this.#failures.delete(key)) this.#logger.log('info', 'archive recovered', { archive: name, work })
      return result
    } catch (error) {
      if (!isPlatformError(error) || isObjectError(error)) throw error
      if (this.#isStopping()) throw new PlatformError(ERROR_CODES.stopping, `archive '${name}' is closed: this node is stopping`)
      const lastMs = this.#clock.realtime()
      const known = this.#failures.get(key)
      this.failureCount++
      this.#failures.set(key, { archive: name, work, reason: error.message, sinceMs: known?.sinceMs ?? lastMs, lastMs })
      if (known === undefined) this.#logger.log('warn', 'archive operation failed', { archive: name, work, reason: error.message })
      throw new PlatformError(ERROR_CODES.notReady, error.message, { cause: error })
    }
  }

  /** Rejects with notReady when the archive fails, and with dataDamaged when the pack is missing or corrupt. */
  async read<Result>(log: LogId, series: Series, pack: Pack, call: (located: LocatedPack) => Promise<Result>): Promise<Result> {
    try {
      const result = await this.use(series.archive, 'reading', ({ store }) => this.#readWithFallback({ store, pack }, call))
      this.#corruptPacks.delete(pack.name)
      return result
    } catch (error) {
      throw readErrorFor(parsePackName(pack.name)?.tenant ?? DEFAULT_TENANT, await this.#readErrorOf(log, series, pack, error))
    }
  }

  async #readErrorOf(log: LogId, series: Series, pack: Pack, error: unknown): Promise<unknown> {
    if (!isPlatformError(error) || !isObjectError(error)) return error
    const isMissing = error.code === ERROR_CODES.notFound
    const problem = await this.noteCorrupt({ log, series, pack, isMissing, reason: isMissing ? NOT_FOUND : error.message })
    if (problem === undefined) return new PlatformError(ERROR_CODES.notReady, `pack ${pack.name} has just expired; try again`)
    return new PlatformError(ERROR_CODES.dataDamaged, problem, { cause: error, detail: { archive: series.archive } })
  }

  /** Resolves with the warning, or undefined if the pack is no longer listed. Rejects with notReady. */
  async noteCorrupt(found: Omit<CorruptPack, 'revision'>): Promise<string | undefined> {
    const { log, series, pack, reason } = found
    // A replica that lags still lists packs that were dropped, and may have been deleted.
    if (this.#isStopping() || !(await this.#isListed(log, series.id, pack))) return undefined
    const corrupt = { ...found, revision: series.progress.revision }
    if (this.#corruptPacks.has(pack.name)) this.#corruptPacks.set(pack.name, corrupt)
    else if (this.#corruptPacks.size < CORRUPT_PACKS_MAX) {
      this.#corruptPacks.set(pack.name, corrupt)
      this.#logger.log('error', 'a pack is missing or corrupt', { archive: series.archive, pack: pack.name, reason })
    }
    return describeCorruption(corrupt)
  }

  noteIntact({ name }: Pack): void {
    this.#corruptPacks.delete(name)
  }

  async #readWithFallback<Result>({ store, pack }: LocatedPack, call: (located: LocatedPack) => Promise<Result>): Promise<Result> {
    try {
      return await call({ store, pack: this.#rewrites.get(pack.name) ?? pack })
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.notFound)) throw error
      this.#rewrites.delete(pack.name)
      const rewrite = await findRewrite(store, pack)
      if (rewrite === undefined) throw error
      this.#rewrites.set(pack.name, rewrite)
      return await call({ store, pack: rewrite })
    }
  }

  warnings(): readonly string[] {
    const failing = this.failures.map(({ work, reason }) => `an archive fails at ${work}, ${CONSEQUENCES[work]}: ${reason}`)
    return [...failing, ...this.damaged.slice(0, CORRUPT_PACKS_SHOWN).map(describeCorruption)]
  }
}

const CONSEQUENCES: Readonly<Record<ArchiveOperation, string>> = {
  writing: 'so messages stay on the local disk',
  reading: 'so readers of older messages wait, and messages stay on the local disk',
  deleting: 'so it keeps objects that are not needed',
}

const isObjectError = ({ code }: PlatformError): boolean => code === ERROR_CODES.notFound || code === ERROR_CODES.dataDamaged

const describeCorruption = ({ log, series, pack, reason }: CorruptPack): string =>
  `log ${log}: positions ${pack.from} to ${pack.to} are in ${pack.name} of archive '${series.archive}', which can't be read (${reason}); all nodes must reach the same place: put the object there, or discard it on this node with: robustmq ctl message-logs remove-damaged ${log} ${pack.from} ${pack.to}`
