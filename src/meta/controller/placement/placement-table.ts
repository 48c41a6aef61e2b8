// SPDX-License-Identifier: Apache-2.0
// All groups but the root, and their assignments, as of the local replica of the root group. A catalogued log needs no row while it
// lives on its founders (D-1000).
import { isBrokerNode } from '#base/node-kind'
import type { ClusterTables, SerialTable } from '#contract/client/cluster/cluster-table'
import type { CataloguedLog, LogDirectory, LogReplication } from '#contract/client/cluster/log-catalogue'
import { KV_LIMITS } from '#contract/client/kv-client'
import type { GroupCatalogue } from '../../group-catalogue.ts'
import { type Assignment, firstAssignment, type PlacementRow, type PlacementState, readRow } from './assignment.ts'

export const PLACEMENT_TABLE = 'placement'
/** Sorts before all other rows, so that a load in several pages never has a newer state than rows. */
export const STATE = '.state'
const READ_MS = 2_000
/** A commit also compares, reads and writes the table's head. */
export const ROWS_PER_COMMIT = KV_LIMITS.transactionPartsMax - 3

export interface KnownGroup {
  readonly id: number
  /** Logs live on engines, data and offset groups on the root's voters. */
  readonly kind: 'log' | 'meta'
  /** Groups of one pool have similar traffic, and are balanced among themselves. */
  readonly pool: string
  /** Such a stripe stays on all engines until it has been bootstrapped (D-020). Its first leader then adopts it. */
  readonly isInitialStripe?: boolean
  /** Absent for the initial groups, and for logs that were created on a standalone node. */
  readonly founders?: LogReplication | undefined
}

export interface PlacementTableOptions {
  /** The groups that are created with the cluster. */
  readonly initial: readonly KnownGroup[]
  /** The data and offset groups that splits create. */
  readonly splitGroups?: Pick<GroupCatalogue, 'upToDate'> & { watch(added: (group: KnownGroup) => void): Promise<void> }
  /** The group id of log 0. */
  readonly firstLogGroup: number
  readonly poolOf: (log: CataloguedLog) => string
  /** '' until this node knows it. */
  readonly clusterId: () => string
}

export class PlacementTable {
  readonly #options: PlacementTableOptions
  readonly #catalogue: Pick<LogDirectory, 'watch' | 'upToDate'>
  readonly #rows: SerialTable<PlacementRow>
  readonly #groups: Map<number, KnownGroup>
  #state: PlacementState | undefined
  #isLoaded = false
  #version = 0

  constructor(
    tables: Pick<ClusterTables, 'serialTable'>,
    catalogue: Pick<LogDirectory, 'watch' | 'upToDate'>,
    options: PlacementTableOptions,
  ) {
    this.#options = options
    this.#catalogue = catalogue
    this.#rows = tables.serialTable(PLACEMENT_TABLE, readRow)
    this.#groups = new Map(options.initial.map((group) => [group.id, group]))
  }

  /** Reports each later change of a row, or undefined if it affects all groups. A removed log may have had no row. */
  async load(changed: (group: number | undefined) => void, onRemoved?: (group: number) => void): Promise<void> {
    const { firstLogGroup, poolOf } = this.#options
    const added = (logs: readonly CataloguedLog[]): void => {
      this.#version++
      for (const log of logs) {
        const id = firstLogGroup + log.id
        if (log.storage !== 'memory') this.#groups.set(id, { id, kind: 'log', pool: poolOf(log), founders: log.replication })
      }
    }
    const removed = (log: number): void => {
      this.#version++
      this.#groups.delete(firstLogGroup + log)
      onRemoved?.(firstLogGroup + log)
    }
    added((await this.#catalogue.watch({ added, removed })).logs)
    await this.#options.splitGroups?.watch((group) => {
      this.#version++
      this.#groups.set(group.id, group)
    })
    await this.#rows.watch((names) => {
      this.#version++
      for (const name of names) this.#noteRow(this.#rows.entries.get(name))
      this.#isLoaded = true
      if (names.includes(STATE)) changed(undefined)
      else for (const name of names) changed(Number(name))
    })
  }

  #noteRow(row: PlacementRow | undefined): void {
    if (row === undefined) return
    if ('clusterId' in row) this.#state = row
    else if (row.pool !== undefined) this.#groups.set(row.id, { id: row.id, kind: 'log', pool: row.pool, isInitialStripe: true })
  }

  get isLoaded(): boolean {
    return this.#isLoaded
  }

  /** Increases with every change of the groups or their assignments. */
  get version(): number {
    return this.#version
  }

  get groups(): ReadonlyMap<number, KnownGroup> {
    return this.#groups
  }

  /** Undefined until placement has begun in this cluster. */
  get state(): PlacementState | undefined {
    const own = this.#options.clusterId()
    return own === '' || this.#state?.clusterId === own ? this.#state : undefined
  }

  /** Undefined for a group that is unknown or has not been adopted yet. */
  assignmentOf(id: number): Assignment | undefined {
    const { state } = this
    if (state === undefined) return undefined
    const row = this.#rows.entries.get(String(id))
    if (row !== undefined && 'voters' in row) return row
    const founders = this.#groups.get(id)?.founders
    if (founders === undefined || !state.isAdopted || !this.#rows.isComplete) return undefined
    const { replicas, copies, voters } = founders
    const learners = founders.learners.filter((node) => !isBrokerNode(node))
    return firstAssignment({ id, replicas, voters, learners, leaving: [], ...(copies && { copies }) })
  }

  /** The groups that have a row, as opposed to those that live on their founders. */
  changedGroups(): readonly number[] {
    return [...this.#rows.entries.values()].flatMap((row) => ('id' in row && this.#groups.has(row.id) ? row.id : []))
  }

  /** Whether the group's row has not been written since `assignmentOf` returned this. */
  isCurrent(assignment: Assignment): boolean {
    return this.#groups.has(assignment.id) && (this.#rows.entries.get(String(assignment.id)) ?? assignment) === assignment
  }

  /** The rows of deleted logs, or all rows if they are another cluster's. */
  obsoleteRows(): readonly number[] {
    const isOwn = this.state !== undefined
    return [...this.#rows.entries.values()].flatMap((row) => ('id' in row && !(isOwn && this.#groups.has(row.id)) ? row.id : []))
  }

  /** Resolves when groups and assignments include everything committed before the call. */
  async upToDate(): Promise<void> {
    await this.#rows.upToDate(READ_MS)
    await Promise.all([this.#catalogue.upToDate(), this.#options.splitGroups?.upToDate()])
  }

  /** Writes the first ROWS_PER_COMMIT changes (undefined deletes), or returns false if they were derived from a stale table. */
  async commit(changes: readonly (readonly [group: number, row: Assignment | undefined])[]): Promise<boolean> {
    const rows = new Map(changes.slice(0, ROWS_PER_COMMIT).map(([group, row]) => [String(group), row]))
    return this.#rows.isComplete && (await this.#rows.commit(rows))
  }

  async commitState(isAdopted: boolean): Promise<boolean> {
    const clusterId = this.#options.clusterId()
    return clusterId !== '' && (await this.#rows.commit(new Map([[STATE, { clusterId, isAdopted }]])))
  }
}
