// SPDX-License-Identifier: Apache-2.0
// Saves session cursors to the meta service: dirty ones every 100 ms, or immediately on request.

import { sleep } from '#base/async/sleep'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { MetaClient } from '#contract/client/meta-client'
import type { Cursor } from '#contract/record/session'

export interface CursorSource {
  readonly uid: number
  readonly epoch: number
  /** Sources to save first, because they must record everything this one no longer holds. Their own `before` is empty. */
  readonly before: readonly CursorSource[]
  /** False if only the sources in `before` are saved. */
  readonly stored: boolean
  /** Snapshots the cursors that changed since the last save. */
  unsaved(): UnsavedCursors
  /** Called once the sources in `before` are saved. Returns false if the snapshot is stale and must be retaken. */
  beginWrite?(cursors: readonly Cursor[]): boolean
  /** The snapshot with this mark is committed. */
  saved(mark: number): void
  /** The save was fenced: the source has a new owner. */
  displaced?(): void
  /** Replaces the default save. Resolves on commit, with true if dependent sources may have lost records and need a new snapshot. */
  save?(): Promise<boolean>
}

export interface UnsavedCursors {
  readonly cursors: readonly Cursor[]
  readonly mark: number
}

const SAVE_INTERVAL_MS = 100
/** For cursors that have only passed records, which a stale cursor would not repeat, but keeps from retention. */
const CHECKPOINT_MS = 3_000
/** A periodic save is split into this many consecutive commits, because applying one blocks the event loop. */
const COMMITS = 16
/** Sessions per commit. The maximum bounds the Raft entry size. */
const SOURCES = { min: 64, max: 500 } as const
/** Errors caused by a leader change. Saves are idempotent, so they can be retried. */
const RETRIABLE: ReadonlySet<ErrorCode> = new Set([ERROR_CODES.notLeader, ERROR_CODES.notReady, ERROR_CODES.outcomeUnknown])
/** Longer than a normal election. */
const TIMEOUT_MS = 5_000
/** Longer than a node needs to detect a metadata outage. */
const OUTAGE_TIMEOUT_MS = 10_000
/** The pause between two attempts is a quarter of the time since the first, within these bounds: thousands of sessions may wait. */
const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 1_000

export class CursorSaver {
  readonly #meta: Pick<MetaClient, 'saveCursors'>
  readonly #clock: Clock
  readonly #logger: Logger
  #dirty = new Set<CursorSource>()
  /** Serializes the saves of each source with dependencies, so that a later save never writes older cursors. */
  readonly #lastSaves = new Map<CursorSource, Promise<void>>()
  /** Coalesced saves that start in the next microtask. */
  readonly #coalesced = new Map<CursorSource, Promise<boolean>>()
  readonly #dueLater = new Set<CursorSource>()
  #checkpoint: Timer | undefined
  #scheduled = false

  constructor(meta: Pick<MetaClient, 'saveCursors'>, clock: Clock, logger: Logger) {
    this.#meta = meta
    this.#clock = clock
    this.#logger = logger
  }

  /** Marks the source dirty for the next periodic save. */
  mark(source: CursorSource): void {
    this.#dirty.add(source)
    if (this.#scheduled) return
    this.#scheduled = true
    this.#clock.after(SAVE_INTERVAL_MS, this.#save)
  }

  /** Like `mark`, but within a few seconds. */
  markLater(source: CursorSource): void {
    this.#dueLater.add(source)
    this.#checkpoint ??= this.#clock.after(CHECKPOINT_MS, () => {
      this.#checkpoint = undefined
      for (const due of this.#dueLater) this.mark(due)
      this.#dueLater.clear()
    })
  }

  /** Saves the source as it is now, or later; resolves when that is committed. */
  saveNow(source: CursorSource): Promise<void> {
    return this.#retry(() => this.#saveOnce(source), TIMEOUT_MS)
  }

  /** Like `saveNow`, but keeps retrying during a metadata outage and shortly after it. */
  saveThroughOutage(source: CursorSource, isOutage: () => boolean): Promise<void> {
    return this.#retry(() => this.#saveOnce(source), OUTAGE_TIMEOUT_MS, isOutage)
  }

  /** Each attempt takes a new snapshot; reusing the first could overwrite a later save. */
  async #retry(attempt: () => Promise<void>, timeoutMs: number, isOutage?: () => boolean): Promise<void> {
    const startedMs = this.#clock.monotonic()
    let deadlineMs = startedMs + timeoutMs
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        const nowMs = this.#clock.monotonic()
        if (isOutage?.() === true) deadlineMs = nowMs + timeoutMs
        if (!isPlatformError(error) || !RETRIABLE.has(error.code) || nowMs >= deadlineMs) throw error
        const pauseMs = Math.min(Math.max((nowMs - startedMs) / 4, RETRY_MS_MIN), RETRY_MS_MAX)
        await sleep(this.#clock, pauseMs)
      }
    }
  }

  async #saveOnce(source: CursorSource): Promise<void> {
    this.#dirty.delete(source)
    if (source.save !== undefined) {
      await source.save()
      return
    }
    if (source.before.length === 0) {
      if (source.stored) await this.#commit([saveOf(source)])
      return
    }
    const saving = this.#afterLast(source)
    this.#lastSaves.set(source, saving)
    try {
      await saving
    } finally {
      if (this.#lastSaves.get(source) === saving) this.#lastSaves.delete(source)
    }
  }

  /** Call when the session has ended or was taken over. */
  forget(source: CursorSource): void {
    this.#dirty.delete(source)
    if (!this.#dueLater.delete(source) || this.#dueLater.size > 0) return
    this.#checkpoint?.cancel()
    this.#checkpoint = undefined
  }

  async #afterLast(source: CursorSource): Promise<void> {
    const last = this.#lastSaves.get(source)
    if (last !== undefined) await Promise.allSettled([last])
    let save: Save
    let isOutdated: boolean
    do {
      // Snapshot before saving the dependencies, so that they cover every record missing from it.
      save = saveOf(source)
      isOutdated = (await Promise.all(source.before.map((other) => this.#saveCoalesced(other)))).includes(true)
    } while (isOutdated || source.beginWrite?.(save.cursors) === false)
    if (source.stored) await this.#commit([save])
  }

  #saveCoalesced(source: CursorSource): Promise<boolean> {
    let coalesced = this.#coalesced.get(source)
    if (coalesced === undefined) {
      coalesced = this.#saveNext(source)
      this.#coalesced.set(source, coalesced)
    }
    return coalesced
  }

  async #saveNext(source: CursorSource): Promise<boolean> {
    await null
    this.#coalesced.delete(source)
    if (source.save !== undefined) return source.save()
    await this.#saveOnce(source)
    return false
  }

  async #commit(saves: readonly Save[]): Promise<void> {
    const changed = saves.filter(({ cursors }) => cursors.length > 0)
    if (changed.length === 0) return
    const requests = changed.map(({ source: { uid, epoch }, cursors }) => ({ uid, epoch, cursors }))
    const fenced = await this.#meta.saveCursors(requests)
    for (const [at, { source, mark }] of changed.entries()) {
      // The source may have ended meanwhile, and has no uid any more.
      if (fenced.includes((requests[at] as (typeof requests)[number]).uid)) source.displaced?.()
      else source.saved(mark)
    }
  }

  readonly #save = (): void => {
    void this.#saveDirty()
  }

  async #saveDirty(): Promise<void> {
    const sources = [...this.#dirty]
    this.#dirty = new Set()
    try {
      const dependents = sources.filter(({ before }) => before.length > 0)
      const dependencies = new Set(dependents.flatMap(({ before }) => before))
      const independent = sources.filter((source) => source.before.length === 0 && !dependencies.has(source))
      const step = Math.min(Math.max(Math.ceil(independent.length / COMMITS), SOURCES.min), SOURCES.max)
      for (let from = 0; from < independent.length; from += step) {
        const part = independent.slice(from, from + step)
        await this.#retry(() => this.#commit(part.filter(({ stored }) => stored).map(saveOf)), TIMEOUT_MS)
      }
      await Promise.all(dependents.map((source) => this.saveNow(source)))
    } catch (error) {
      // Stale cursors only cause redelivery, and the next save corrects them.
      this.#logger.log('warn', 'cursors were not saved, trying again', { sessions: sources.length, error: messageOf(error) })
      for (const source of sources) this.#dirty.add(source)
    }
    this.#scheduled = this.#dirty.size > 0
    if (this.#scheduled) this.#clock.after(SAVE_INTERVAL_MS, this.#save)
  }
}

interface Save extends UnsavedCursors {
  readonly source: CursorSource
}

const saveOf = (source: CursorSource): Save => ({ source, ...source.unsaved() })
