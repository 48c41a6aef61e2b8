// SPDX-License-Identifier: Apache-2.0
// Holds the edits that remove filters from connectors and sites (D-2671). This table says which filters are held, and is written when
// the edit is made. Their offsets stay in the progress record, which only the connector's owner writes.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { Effect } from '#contract/change/effect'
import type { HeldChange } from '#contract/change/held-change'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import type { BrokerIdentity } from '#contract/record/session'
import { type Cursor, isCovered } from '../../link/cursor.ts'
import { type CountOptions, countBacklog } from '../backlog.ts'
import { allCursorsOf, cursorsOf, isSameIncarnation, type ProgressStore } from '../progress-store.ts'
import { backlogLoss, type FilterChange, type HoldEntry, readHoldEntry, type Selection, selectionOf, summaryOf } from './filter-change.ts'

const ESTIMATE_MS_MAX = 400
const ATTEMPTS_MAX = 8
const SYNC_MS_MAX = 5_000
/** For one connector or site. Each held filter has its offsets in the progress record. */
const HELD_FILTERS_MAX = 256
const heldLoss = (key: string, filters: readonly string[], backlog?: number): Effect => ({
  ...backlogLoss(key, filters, backlog),
  isHeld: true,
})
const NOTHING: Selection = Object.freeze({ filters: [] })

export interface HoldDeps {
  readonly ports: Pick<Ports, 'clock' | 'random' | 'logger'>
  readonly tables: ClusterTables
  readonly store: CountOptions['store']
  readonly progress: ProgressStore
  /** The connectors that this node's file defines. */
  readonly file: () => ReadonlyMap<string, Selection>
  readonly isKnown: (name: string) => boolean
  readonly incarnation: () => BrokerIdentity
  readonly isDead: (owner: BrokerIdentity) => boolean
}

export interface Edit {
  readonly origin: FilterChange['origin']
  readonly before: Selection
  readonly after: Selection
}

/** `key` names the progress of a connector or site. */
export interface KeyedChange {
  readonly key: string
  readonly change: FilterChange
}

export const HOLDS_TABLE = 'connector-holds'

export class ConnectorHolds {
  readonly #deps: HoldDeps
  readonly #table: VersionedTable<HoldEntry>

  constructor(deps: HoldDeps) {
    this.#deps = deps
    this.#table = deps.tables.versionedTable(HOLDS_TABLE, readHoldEntry)
  }

  watch(listener: () => void): Promise<void> {
    return this.#table.watch(listener)
  }

  catchUp(): Promise<void> {
    return this.#table.upToDate(SYNC_MS_MAX)
  }

  get changes(): readonly KeyedChange[] {
    return [...this.#table.entries].flatMap(([key, { changes }]) => changes.map((change) => ({ key, change })))
  }

  /** The held filters, and those last seen in a file, whose edit may not be recorded yet. */
  get selections(): readonly (Selection & { readonly key: string })[] {
    return [...this.#table.entries].flatMap(([key, { current, fileOf, changes }]) => [
      ...(fileOf === undefined ? [] : [{ key, ...current }]),
      ...changes.map(({ filters, before }) => ({ key, filters, settings: before.settings })),
    ])
  }

  /** The connectors that some broker's file defines. */
  get fileSelections(): readonly (Selection & { readonly key: string })[] {
    return [...this.#table.entries].flatMap(([key, { current, fileOf }]) => (fileOf === undefined ? [] : { key, ...current }))
  }

  /** The filters of the latest edit, which is recorded here first. */
  currentFilters(key: string): readonly string[] {
    return this.#table.entries.get(key)?.current.filters ?? []
  }

  describe({ key, change }: KeyedChange): HeldChange {
    const { id, changedMs, filters, backlog } = change
    return { id, summary: summaryOf(key, change), changedMs, effects: [heldLoss(key, filters, backlog)] }
  }

  find(id: string): KeyedChange | undefined {
    return this.changes.find(({ change }) => change.id === id)
  }

  /** Whether a removed filter is held, or has returned in an edit that its owner has yet to see. Call `sync` first. */
  keeps(key: string, filter: string): boolean {
    return isCovered(filter, [...this.currentFilters(key), ...this.#heldFilters(key)])
  }

  /** Called by the node that is about to run a connector or site. Its file then decides. */
  async sync(key: string): Promise<void> {
    await this.catchUp()
    if (this.#deps.file().has(key)) await this.#followFile(key, true)
  }

  /** Must precede the edit itself. */
  async record(key: string, edit: Edit): Promise<void> {
    if (edit.before.filters.length === 0 && !this.#table.entries.has(key)) return
    await this.#update(key, async () => ({ current: edit.after, changes: await this.#changesAfter(key, edit) }))
  }

  async effectsOfEdit(key: string, edit: Edit): Promise<readonly Effect[]> {
    const known = this.#table.entries.get(key)?.changes.map(({ id }) => id) ?? []
    const change = (await this.#changesAfter(key, edit)).find(({ id }) => !known.includes(id))
    return this.effectsOfRemoving(key, change?.filters ?? [], change?.backlog)
  }

  effectsOfRemoving(key: string, filters: readonly string[], backlog?: number): readonly Effect[] {
    return filters.length === 0 ? [] : [heldLoss(key, filters, backlog)]
  }

  async effectsOfDeletion(key: string, current: readonly string[]): Promise<readonly Effect[]> {
    const filters = [...current, ...this.#heldFilters(key)]
    return filters.length === 0 ? [] : [backlogLoss(key, filters, await this.estimate(key, filters))]
  }

  /** The backlog of `filters`, without the topics of `except`. */
  async estimate(key: string, filters: readonly string[], except: readonly string[] = []): Promise<number> {
    const {
      store,
      ports: { clock },
    } = this.#deps
    const options = { store, clock, except, deadlineMs: clock.monotonic() + ESTIMATE_MS_MAX }
    return (await countBacklog(await this.#cursors(key, filters), options)).backlog
  }

  /** Ends a hold. The owner then gives up its cursors. */
  async end({ key, change }: KeyedChange): Promise<void> {
    const hasEnded = await this.#update(key, async (entry) => {
      const changes = entry?.changes.filter(({ id }) => id !== change.id) ?? []
      return entry && { ...entry, changes }
    })
    if (hasEnded) this.#deps.ports.logger.log('warn', `a held change was confirmed: ${summaryOf(key, change)}`, { backlog: change.backlog })
  }

  /** Ends all holds of a deleted connector or site. */
  async forget(key: string): Promise<void> {
    await this.catchUp()
    await this.#update(key, async () => undefined)
  }

  /** Records the edits of this node's file. */
  async reconcile(): Promise<void> {
    const recorded = [...this.#table.entries].flatMap(([key, { fileOf }]) => (fileOf === undefined ? [] : key))
    const names = new Set([...this.#deps.file().keys(), ...recorded])
    await Promise.all(Array.from(names, (name) => this.#followFile(name, false)))
  }

  async #followFile(name: string, isOwner: boolean): Promise<void> {
    const { file, isKnown, incarnation, isDead, progress } = this.#deps
    await this.#update(name, async (entry) => {
      const [table, self, other] = [file().get(name), incarnation(), entry?.fileOf]
      if (!isOwner && other !== undefined && !isSameIncarnation(other, self) && !isDead(other)) return entry
      if (table === undefined && (other === undefined || isKnown(name))) return entry && { ...entry, fileOf: undefined }
      if (entry === undefined && table?.filters.length === 0) return undefined
      const saved = entry === undefined ? (await progress.readStale(name))?.progress : undefined
      const before = entry?.current ?? { filters: saved === undefined ? [] : cursorsOf(saved).map(({ filter }) => filter) }
      const after = table ?? NOTHING
      const changes = await this.#changesAfter(name, { origin: table === undefined ? 'removal' : 'file', before, after })
      return { current: after, fileOf: table && { node: self.node, bootEpoch: self.bootEpoch }, changes }
    })
  }

  async #changesAfter(key: string, edit: Edit): Promise<readonly FilterChange[]> {
    const added = await this.#changeOf(key, edit)
    const changes: FilterChange[] = (this.#table.entries.get(key)?.changes ?? [])
      .map((change) => ({ ...change, filters: change.filters.filter((filter) => !isCovered(filter, edit.after.filters)) }))
      .filter(({ filters }) => filters.length > 0)
    if (added === undefined) return changes
    changes.push(added)
    // A removed table has no later edit that could be refused instead.
    if (changes.length === 1 || edit.origin === 'removal' || changes.flatMap(({ filters }) => filters).length <= HELD_FILTERS_MAX)
      return changes
    throw new PlatformError(
      ERROR_CODES.quotaExceeded,
      `more than ${HELD_FILTERS_MAX} removed filters of '${key}' would be held; confirm some with robustmq ctl changes`,
    )
  }

  /** An edit that corrects a held one does not hold the mistyped filter in turn, unless that has a backlog. */
  async #changeOf(key: string, { origin, before, after }: Edit): Promise<FilterChange | undefined> {
    const filters = before.filters.filter((filter) => !isCovered(filter, after.filters))
    if (filters.length === 0) return undefined
    const backlog = await this.estimate(key, filters, after.filters)
    const isCorrected = (change: FilterChange): boolean =>
      change.filters.some((held) => isCovered(held, after.filters)) && !filters.some((filter) => change.before.filters.includes(filter))
    if (backlog === 0 && this.#table.entries.get(key)?.changes.some(isCorrected) === true) return undefined
    const { clock, random } = this.#deps.ports
    const id = `connector-${random.stream('connector holds').bytes(4).toString('hex')}`
    const undone = origin === 'file' && before.settings !== undefined ? selectionOf(before.settings) : before
    return { id, changedMs: Math.floor(clock.realtime()), origin, before: undone, after: after.filters, filters, backlog }
  }

  /** A compare-and-set loop. False if nothing was left to change. */
  async #update(key: string, next: (entry: HoldEntry | undefined) => Promise<HoldEntry | undefined>): Promise<boolean> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const [before, revision] = [this.#table.entries.get(key), this.#table.revisionOf(key)]
      const entry = await next(before)
      const after = entry?.current.filters.length === 0 && entry.changes.length === 0 ? undefined : entry
      if (JSON.stringify(after) === JSON.stringify(before)) return false
      if (await this.#table.commitIf(new Map([[key, revision]]), new Map([[key, after]]))) return true
    }
    throw new PlatformError(ERROR_CODES.conflict, `'${key}' is being changed by other requests; retry`)
  }

  #heldFilters(key: string): readonly string[] {
    return this.#table.entries.get(key)?.changes.flatMap(({ filters }) => filters) ?? []
  }

  /** A paused or removed connector has not moved its cursors to `held`. */
  async #cursors(key: string, filters: readonly string[]): Promise<readonly Cursor[]> {
    const saved = (await this.#deps.progress.readStale(key))?.progress
    return saved === undefined ? [] : allCursorsOf(saved).filter(({ filter }) => isCovered(filter, filters))
  }
}
