// SPDX-License-Identifier: Apache-2.0
// The operator's split request in the root group. It is `pending` until running backups have ended, and then `started`. That row stays
// after the split, until the next one replaces it. A restore drops only the pending row.
import { isBoolean, isCount, objectOf, optional, type Shape } from '#base/text/json-shape'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import { SPLIT_KINDS, type SplitKind, type SplitRequest } from '#contract/client/cluster/group-split'

export interface SplitRow extends SplitRequest {
  readonly from: number
  readonly requestedMs: number
  /** `to` was lowered to the number of groups at that moment. A group that was being divided is still completed. */
  readonly isCancelled?: boolean | undefined
  readonly finishedMs?: number | undefined
}

const isTime: Shape = (value) => typeof value === 'number'

const isRow = objectOf({
  kind: (value) => SPLIT_KINDS.includes(value as SplitKind),
  from: isCount,
  to: isCount,
  force: isBoolean,
  requestedMs: isTime,
  isCancelled: optional(isBoolean),
  finishedMs: optional(isTime),
})

export interface Split extends SplitRow {
  readonly state: 'waiting' | 'running' | 'done'
  /** Changes with every transition, and is the condition of the next. */
  readonly revision: number
}

const PENDING = 'pending'
const STARTED = 'started'
const READ_DEADLINE_MS = 5_000

const NOUNS: Readonly<Record<SplitKind, string>> = { data: 'data groups', offset: 'offset groups', stripes: 'stripes' }

export const groupsNoun = (kind: SplitKind): string => NOUNS[kind]

export const describeSplit = ({ kind, to }: SplitRequest): string => `a split to ${to} ${NOUNS[kind]}`

/** Each transition is a compare-and-set, and resolves to false if another node was first. */
export class SplitTable {
  readonly #table: VersionedTable<SplitRow>

  constructor(tables: ClusterTables) {
    this.#table = tables.versionedTable('group-splits', (value) => (isRow(value) ? (value as SplitRow) : undefined))
  }

  get latest(): Split | undefined {
    const pending = this.#table.entries.get(PENDING)
    if (pending !== undefined) return { ...pending, state: 'waiting', revision: this.#table.revisionOf(PENDING) }
    const started = this.#table.entries.get(STARTED)
    return started && { ...started, state: started.finishedMs === undefined ? 'running' : 'done', revision: this.startedRevision }
  }

  /** The split that is waiting or running. */
  get active(): Split | undefined {
    const { latest } = this
    return latest?.state === 'done' ? undefined : latest
  }

  /** Changes whenever a split starts or ends. */
  get startedRevision(): number {
    return this.#table.revisionOf(STARTED)
  }

  watch(listener: () => void): Promise<void> {
    return this.#table.watch(listener)
  }

  upToDate(): Promise<void> {
    return this.#table.upToDate(READ_DEADLINE_MS)
  }

  /** `startedRevision` is the value from before the request was validated. */
  request(row: SplitRow, startedRevision: number): Promise<boolean> {
    return this.#table.commitIf(new Map(Object.entries({ [PENDING]: 0, [STARTED]: startedRevision })), new Map([[PENDING, row]]))
  }

  start({ state: _, revision, ...row }: Split): Promise<boolean> {
    return this.#table.commitIf(new Map([[PENDING, revision]]), new Map(Object.entries({ [PENDING]: undefined, [STARTED]: row })))
  }

  /** A waiting request leaves no trace, because a change of the started row would fail the backup that it waits for. */
  cancel({ state, revision, ...row }: Split, to: number): Promise<boolean> {
    const name = state === 'waiting' ? PENDING : STARTED
    return this.#table.commitIf(
      new Map([[name, revision]]),
      new Map([[name, name === PENDING ? undefined : { ...row, to, isCancelled: true }]]),
    )
  }

  finish({ state: _, revision, ...row }: Split, finishedMs: number): Promise<boolean> {
    return this.#table.commitIf(new Map([[STARTED, revision]]), new Map([[STARTED, { ...row, finishedMs }]]))
  }
}
