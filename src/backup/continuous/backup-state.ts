// SPDX-License-Identifier: Apache-2.0
// The state of continuous backup, as one row of the root group. It names the manifest that the next one continues, so a new writer needs
// no listing, and a deposed one fails its compare-and-set (D-3700).
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { formatDuration } from '#base/config/text/duration'
import type { Clock } from '#base/port/clock'
import { isCount, objectOf } from '#base/text/json-shape'
import { type ChangeHolder, type HeldChange, NO_DEADLINE_MS, type UndoOutcome } from '#contract/change/held-change'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import type { KeptPoints, RecoveryPoints } from '#contract/client/kept-points'
import type { StoredObject } from '#contract/client/pack-store'
import type { VerifiedState } from './verify/content-checks.ts'
import type { Mark } from './verify/marks.ts'

export interface BackupRow {
  readonly archive: string
  readonly keepMs: number
  /** A former, longer `keep`. */
  readonly held?: { readonly keepMs: number; readonly changedMs: number; readonly untilMs: number } | undefined
  /** When backups were last turned on. */
  readonly sinceMs: number
  /** Backups were turned off, and their last point has expired. The row stays, so that no number is used twice. */
  readonly isEnded?: true | undefined
  /** The last accepted manifest. Its number is 0 before the first. */
  readonly head: { readonly number: number; readonly nextObject: number; readonly manifest?: StoredObject | undefined }
  /** The manifest of `head` or its table cannot be read, so the next manifest begins anew. */
  readonly isLost?: true | undefined
  /** When the last point began, complete or not. */
  readonly beganMs?: number | undefined
  /** The newest complete point. */
  readonly newest?: { readonly number: number; readonly completedMs: number } | undefined
  readonly oldestMs?: number | undefined
  readonly kept: Omit<KeptPoints, 'last'>
  /** 0.4.0 keeps these three members without reading them. */
  /** The oldest points that are gone from the archive although they have not expired, by the times of their completion. */
  readonly missing?: { readonly fromMs: number; readonly beforeMs: number } | undefined
  readonly marks?: readonly Mark[] | undefined
  readonly verified?: VerifiedState | undefined
}

const ROW = 'state'
const HOLD_ID = 'backup-keep'
const READ_MS_MAX = 5_000
const isRow = objectOf({ keepMs: isCount, head: objectOf({ number: isCount }), kept: objectOf({ first: isCount }) })

export class BackupState implements Component, RecoveryPoints, ChangeHolder {
  readonly name = 'backup state'
  readonly #clock: Clock
  readonly #table: VersionedTable<BackupRow>

  constructor(clock: Clock, tables: ClusterTables) {
    this.#clock = clock
    this.#table = tables.versionedTable('backups', (value) => (isRow(value) ? (value as BackupRow) : undefined))
  }

  /** Must precede the engine's start, which deletes from archives. */
  start(): Promise<void> {
    return this.#table.watch(() => undefined)
  }

  async stop(): Promise<void> {}

  /** Undefined if backups have never been turned on. */
  get row(): BackupRow | undefined {
    return this.#table.entries.get(ROW)
  }

  /** How long points are kept now. */
  get keepMs(): number {
    return Math.max(this.row?.keepMs ?? Number.POSITIVE_INFINITY, this.#activeHold(this.row)?.keepMs ?? 0)
  }

  get kept(): KeptPoints | undefined {
    const { row } = this
    return row === undefined || row.isEnded ? undefined : { ...row.kept, last: row.head.number + 1 }
  }

  async confirmKept(): Promise<KeptPoints | undefined> {
    await this.catchUp()
    return this.kept
  }

  catchUp(): Promise<void> {
    return this.#table.upToDate(READ_MS_MAX)
  }

  /** A compare-and-set loop on an existing row. `change` may throw, and writes nothing by returning its argument. */
  async update(change: (row: BackupRow) => BackupRow): Promise<void> {
    await this.#commit((row) => row && change(row))
  }

  /** Whether the row has these settings. */
  isCurrent({ archive, keep }: Config['backup']): boolean {
    const { row } = this
    return row !== undefined && !row.isEnded && row.archive === archive && row.keepMs === keep
  }

  /** Turns backups on, or stores changed settings. A shorter `keep` is held. */
  configure({ archive, keep: keepMs }: Config['backup']): Promise<void> {
    const nowMs = Math.floor(this.#clock.realtime())
    return this.#commit((row) => {
      if (row === undefined)
        return { archive, keepMs, sinceMs: nowMs, head: { number: 0, nextObject: 0 }, kept: { first: 0, intakeFrom: 0 } }
      const active = this.#activeHold(row)
      const isHeld = keepMs < row.keepMs
      const held = isHeld ? { keepMs: Math.max(row.keepMs, active?.keepMs ?? 0), changedMs: nowMs, untilMs: NO_DEADLINE_MS } : active
      const isNew = row.isEnded === true || row.archive !== archive
      const ofPoints = { beganMs: undefined, newest: undefined, oldestMs: undefined, missing: undefined, marks: undefined }
      const fresh = isNew && { sinceMs: nowMs, isEnded: undefined, ...ofPoints }
      return { ...row, ...fresh, archive, keepMs, held: held !== undefined && held.keepMs > keepMs ? held : undefined }
    })
  }

  heldChanges(): readonly HeldChange[] {
    const { row } = this
    const held = this.#activeHold(row)
    if (row === undefined || held === undefined) return []
    const [before, after] = [formatDuration(held.keepMs), formatDuration(row.keepMs)]
    const effects = [{ kind: 'data-loss', message: `the recovery points older than ${after} are deleted` }] as const
    return [{ id: HOLD_ID, summary: `backup.keep was lowered from ${before} to ${after}`, changedMs: held.changedMs, effects }]
  }

  async confirmChange(id: string): Promise<boolean> {
    if (id !== HOLD_ID || this.#activeHold(this.row) === undefined) return false
    await this.update((row) => ({ ...row, held: undefined }))
    return true
  }

  async undoChange(id: string): Promise<UndoOutcome | undefined> {
    const held = id === HOLD_ID ? this.#activeHold(this.row) : undefined
    return held && { kind: 'edit-file', lines: `[backup]\nkeep = "${formatDuration(held.keepMs)}"` }
  }

  #activeHold(row: BackupRow | undefined): BackupRow['held'] {
    return row?.isEnded ? undefined : row?.held
  }

  async #commit(change: (row: BackupRow | undefined) => BackupRow | undefined): Promise<void> {
    for (;;) {
      const [row, revision] = [this.row, this.#table.revisionOf(ROW)]
      const next = change(row)
      if (next === row || (await this.#table.commitIf(new Map([[ROW, revision]]), new Map([[ROW, next]])))) return
    }
  }
}
