// SPDX-License-Identifier: Apache-2.0
// Offline access to a log on a cluster's sole surviving node: its stored state and unapplied Raft entries.

import { deleteRange } from '#base/collection/kv-pages'
import type { Kv, KvRange } from '#base/port/kv'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatch } from '#contract/record/record-batch'
import type { Entry } from '#raft'
import { batchBytesOf } from '../../log/append/append-number.ts'
import { decodeControl, isBatch } from '../../log/state/control-record.ts'
import { ReplicaModeTable } from '../../log/state/replica-mode-table.ts'
import { TableSet, tableRanges } from '../../log/state/table-set.ts'
import { DROP_MARKERS, isWithin, LOG_PREFIX_BYTES } from '../../log/store/key-layout.ts'
import { removeStoredLog } from '../../log/store/log-removal.ts'
import { StoredLog } from '../../log/store/stored-log.ts'
import { logTablePairs, SnapshotLog, SnapshotLogs } from './log-tables.ts'
import { RestoredLog } from './restored-log.ts'

export class SurvivingLog {
  readonly #kv: Kv
  readonly #stored: StoredLog
  readonly #replicaModes: ReplicaModeTable
  #tablesIndex = 0
  #lastIndex = 0
  #hasTablesAhead = false
  end: Position = 0
  /** The end of the stored state. Entries after it may not have been committed. */
  appliedEnd: Position = 0
  /** Append time of the newest record; 0 when it is not known. */
  newestMs = 0

  /** `survivor`: the id that the node had in the old cluster. */
  constructor(kv: Kv, log: LogId, isSegment: boolean, survivor: NodeId) {
    this.#kv = kv
    this.#stored = new StoredLog(log, kv, isSegment)
    this.#replicaModes = new ReplicaModeTable(log, { node: survivor })
  }

  /** The survivor relied on other nodes for the records, or cannot continue after those that it has. */
  get isPartial(): boolean {
    return this.#replicaModes.own !== undefined || this.#hasTablesAhead
  }

  /** Resolves with the index that the stored state covers. */
  async open(): Promise<number> {
    const loaded = await this.#stored.load()
    if (loaded === undefined) return 0
    const { state, lastAppendTimeMs } = loaded
    this.#replicaModes.load(await this.#stored.rowsOf(this.#replicaModes))
    this.#tablesIndex = state.tablesIndex ?? 0
    this.#lastIndex = state.appliedIndex
    this.end = this.appliedEnd = state.end
    this.newestMs = lastAppendTimeMs
    return state.appliedIndex
  }

  /** Notes what the entries will do when the node applies them. Stores nothing. */
  preview(entries: readonly Entry[]): void {
    for (const { index, term, kind, data } of entries) {
      this.#lastIndex = index
      if (kind !== 'normal') continue
      if (isBatch(data)) {
        const batch = RecordBatch.parse(batchBytesOf(data))
        if (batch.term !== term) continue
        this.end = batch.basePosition + batch.recordCount
        this.newestMs = batch.appendTimeMs
      } else {
        const control = decodeControl(data)
        if (ReplicaModeTable.commandKinds.includes(control.kind) && index > this.#tablesIndex)
          this.#replicaModes.change(this.#replicaModes.decodeCommand(control), index, this.end)
      }
    }
  }

  /**
   * Call after `preview`. A replica that was still fetching the entries behind a snapshot has tables that describe positions after its
   * end, so new records would count as duplicates, trimmed or archived. Deduplication state is dropped, and queues correct themselves.
   * The other tables cannot be rewound.
   */
  async rewindTables(): Promise<void> {
    if (this.#lastIndex >= this.#tablesIndex) return
    const tables = new TableSet(this.#stored.log, { node: undefined, isStored: false })
    tables.load(await tables.read(this.#stored))
    const { sequences, producers, trim, intake, transactions, splits, archive } = tables.byName
    const reach = Math.max(trim.position, intake.end, transactions.appliedTo, ...splits.seals.map(({ position }) => position))
    this.#hasTablesAhead = reach > this.end || archive.series.length > 0
    await this.#delete([sequences.range, producers.range])
  }

  /** Keeps the log, as the only replica. */
  keep(): Promise<void> {
    return this.#delete(tableRanges(this.#stored.log, 'never'))
  }

  async #delete(ranges: readonly KvRange[]): Promise<void> {
    for (const range of ranges) await deleteRange(this.#kv, range)
  }

  /** Replaces the state by that of an empty log which continues at `end` and still lists its archived packs. */
  async reset(): Promise<void> {
    const { log } = this.#stored
    const known = new SnapshotLogs()
    for await (const page of logTablePairs(this.#kv, log)) for (const pair of page) known.take(pair)
    known.of(log).end = this.end
    await replaceState(this.#kv, known.of(log))
  }
}

/** Creates the state of a log without a surviving replica, in place of whatever an interrupted deletion has left. */
export const createEmptyLog = (kv: Kv, log: LogId): Promise<void> => replaceState(kv, new SnapshotLog(log))

async function replaceState(kv: Kv, known: SnapshotLog): Promise<void> {
  await removeStoredLog(kv, known.log)
  for (const page of new RestoredLog(known).pages()) await kv.write(page, { sync: false })
}

/** The log whose replica the node was deleting, if the key is such a marker. */
export const droppedLogOf = (key: Buffer): LogId | undefined =>
  isWithin(key, DROP_MARKERS) ? key.readUInt32BE(LOG_PREFIX_BYTES) : undefined
