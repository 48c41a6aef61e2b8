// SPDX-License-Identifier: Apache-2.0
// Reads the objects of a backup, and compares them with their checksums: each once a week, and the newest when an operator asks.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { flawOf, type ObjectFlaw } from '#contract/client/object-flaw'
import type { PackStore, StoredObject } from '#contract/client/pack-store'
import { urgentReads, WeeklyReads } from '#contract/client/weekly-reads'
import { type CheckedParts, checkPart } from '../../backup-format.ts'
import { bytesOfParts, hasAllParts, readObject } from '../../stored-parts.ts'
import { type Manifest, readManifest, readTable } from '../manifest.ts'
import type { StoredUnit } from './backup-listing.ts'

/** How far the weekly reads have come. */
export interface VerifiedState {
  readonly toMs: number
  /** A base of which only the first parts have been read. */
  readonly base?: (CheckedParts & { readonly name: string; readonly parts: number }) | undefined
}

export interface ContentRound {
  readonly isUrgent: boolean
  /** Whether the newest manifest needs the unit. */
  readonly isNeeded: (unit: StoredUnit) => boolean
  /** Resolves with whether the store serves another object, so that a failure is that of one object. */
  readonly isStoreUp: () => Promise<boolean>
  readonly onManifest: (object: StoredObject, manifest: Manifest) => Promise<void>
}

/** A transient failure makes an object unreadable when it has happened in this many rounds. */
const FAILURES_MAX = 3
/** The limit per folder in an urgent round, for which an operator waits. */
const URGENT_UNITS_MAX = 128
const URGENT_ORDER = ['flawed', 'tables', 'entries', 'bases', 'other points', 'other tables', 'other entries', 'other bases']

export class ContentChecks {
  readonly #clock: Clock
  readonly #store: PackStore
  readonly #flaws: Map<string, ObjectFlaw>
  readonly #weekly: WeeklyReads
  #base: VerifiedState['base']
  #failed: { readonly name: string; readonly count: number } | undefined
  /** By a name in URGENT_ORDER. */
  #urgent = new Map<string, StoredUnit[]>()

  /** Every read updates `flaws`. */
  constructor(clock: Clock, store: PackStore, flaws: Map<string, ObjectFlaw>, state: VerifiedState | undefined) {
    this.#clock = clock
    this.#store = store
    this.#flaws = flaws
    this.#weekly = new WeeklyReads(clock, state?.toMs)
    this.#base = state?.base
  }

  get state(): VerifiedState {
    return { toMs: this.#weekly.toMs, base: this.#base }
  }

  /** Notes what `run` will read. */
  async select(units: AsyncIterable<StoredUnit>, round: ContentRound): Promise<void> {
    const weekly = this.#weekly
    weekly.begin()
    this.#urgent = new Map()
    for await (const unit of units) {
      if (unit.folder === 'bases' && !hasAllParts(unit.name, unit.parts)) continue
      const isNeeded = round.isNeeded(unit)
      if (isNeeded || !weekly.isBehind) weekly.offer(unit.name, () => this.#read(unit, round, true))
      if (!round.isUrgent) continue
      const isFlawed = unit.parts.some(({ name }) => this.#flaws.has(name))
      const kind = isFlawed ? 'flawed' : `${isNeeded ? '' : 'other '}${unit.folder}`
      this.#urgent.set(kind, [unit, ...(this.#urgent.get(kind) ?? []).slice(0, URGENT_UNITS_MAX - 1)])
    }
  }

  /** Resolves with whether `state` should be stored. Rejects if the store fails. */
  async run(round: ContentRound): Promise<boolean> {
    if (!round.isUrgent) return await this.#weekly.run()
    const mayRead = urgentReads(this.#clock)
    for (const unit of URGENT_ORDER.flatMap((kind) => this.#urgent.get(kind) ?? []))
      if (mayRead(bytesOfParts(unit.parts))) await this.#read(unit, round, false)
    this.#urgent.clear()
    return false
  }

  /** Resolves with false if the pace has interrupted a base. */
  async #read({ folder, name, parts }: StoredUnit, round: ContentRound, isPaced: boolean): Promise<boolean> {
    const resumed = isPaced && this.#base?.name === name ? this.#base : undefined
    let checked: CheckedParts | undefined = resumed
    for (let at = resumed?.parts ?? 0; at < parts.length; at++) {
      const part = parts[at] as StoredObject
      if (isPaced) {
        this.#base = checked && { ...checked, name, parts: at }
        if (!this.#weekly.mayRead) return false
        this.#weekly.spend(part.bytes)
      }
      let manifest: Manifest | undefined
      const verify = async (): Promise<void> => {
        if (folder === 'points') manifest = await readManifest(this.#store, part)
        else if (folder === 'tables') await readTable(this.#store, part)
        else checked = checkPart(await readObject(this.#store, part), checked, at === parts.length - 1)
      }
      const flaw = await flawOf(verify()).catch((error: unknown) => this.#blame(part, error, round))
      if (flaw !== undefined) {
        this.#flaws.set(part.name, flaw)
        break
      }
      if (at === parts.length - 1) for (const intact of parts) this.#flaws.delete(intact.name)
      if (manifest !== undefined) await round.onManifest(part, manifest)
    }
    if (isPaced) this.#base = undefined
    return true
  }

  /** Rejects with `error` unless it is the object that fails, as a file with a bad sector or without permission does. */
  async #blame({ name }: StoredObject, error: unknown, round: ContentRound): Promise<ObjectFlaw> {
    if (!isPlatformError(error) || error.code === ERROR_CODES.dataVersion || !(await round.isStoreUp())) throw error
    this.#failed = { name, count: this.#failed?.name === name ? this.#failed.count + 1 : 1 }
    if (error.code !== ERROR_CODES.configInvalid && this.#failed.count < FAILURES_MAX) throw error
    this.#failed = undefined
    return 'unreadable'
  }
}
