// SPDX-License-Identifier: Apache-2.0
// Recovers the origin marks of a log from its packs, so that it drops the outputs that a link or transform sends again (D-2731).
//
// A mark's floor claims that all earlier outputs are stored, which is false for those of unarchived topics. The newest marks are
// therefore listed one by one, and only older ones contribute their floors.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Archive } from '#contract/client/pack-store'
import { markOf, type OriginMark } from '#contract/record/origin-mark'
import { RecordCursor } from '#contract/record/record-batch'
import { FilterSet } from '../../log/read/filter-set.ts'
import { MarkSets } from '../../log/state/mark-set.ts'
import { OriginTable } from '../../log/state/origin-table.ts'
import type { LocatedPack, PackReads } from '../pack/pack-reads.ts'
import type { SnapshotLog } from './log-tables.ts'

/** Per log. An archive may hold years, and a listed mark takes memory on every replica until its writer raises the floor. */
const LIMITS = { scannedBytes: 256 * 1024 * 1024, listedMarks: 100_000 }
const PAGE = { filters: new FilterSet('all'), bytesMax: 1024 * 1024, recordsMax: Number.POSITIVE_INFINITY }

interface MarkedRecord {
  readonly position: Position
  readonly publisher: number
  readonly mark: OriginMark
}

export interface PackedMarks {
  /** Without floors, and therefore also valid in the stripes that were split off the log. */
  readonly listed: MarkSets
  readonly older: MarkSets
  /** Set if the log has marks, and packs up to this append time that were not read. */
  readonly unreadUntilMs: number | undefined
}

/** Skips corrupt packs. Rejects if a store fails. */
export async function readPackedMarks(
  reader: Pick<PackReads, 'read'>,
  archives: readonly Pick<Archive, 'name' | 'store'>[],
  known: SnapshotLog,
  limits = LIMITS,
): Promise<PackedMarks> {
  const series = [...known.series.values()]
  const packs = series.flatMap(({ definition, packs }) => {
    const store = archives.find(({ name }) => name === definition.archive)?.store
    return store === undefined ? [] : packs.map((pack) => ({ store, pack }))
  })
  // A later floor could cover records that a slower archive has yet to get.
  const packedTo = Math.min(...series.flatMap(({ progress }) => (progress.isOpen ? progress.end : [])))
  const newest: MarkedRecord[] = []
  const [listed, older] = [new MarkSets(), new MarkSets()]
  packs.sort((a, b) => a.pack.to - b.pack.to)
  for (let bytes = 0; bytes < limits.scannedBytes; ) {
    const located = packs.pop()
    if (located === undefined) break
    bytes += located.pack.bytes
    for (const record of (await markedRecordsIn(reader, located)).reverse()) {
      if (newest.length < limits.listedMarks) newest.push(record)
      else if (record.position < packedTo) older.of(record.publisher, record.mark.origin).add(record.mark)
    }
  }
  for (const { position, publisher, mark } of newest.reverse()) {
    const isOldest = listed.byPublisher.get(publisher)?.has(mark.origin) !== true
    // Its floor stands in for the marks in the packs that were not read.
    if (isOldest && packs.length > 0 && position < packedTo) older.of(publisher, mark.origin).add(mark)
    listed.of(publisher, mark.origin).add({ ...mark, floor: 0 })
  }
  return { listed, older, unreadUntilMs: newest.length > 0 ? packs.at(-1)?.pack.newestMs : undefined }
}

/** The rows of a log's origin table. */
export function originPairs(log: LogId, own: PackedMarks, ancestors: readonly PackedMarks[]): readonly KvPair[] {
  const table = new OriginTable(log)
  for (const { byPublisher } of [own.older, own.listed, ...ancestors.map(({ listed }) => listed)])
    for (const [publisher, sets] of byPublisher) for (const [origin, set] of sets) table.marks.of(publisher, origin).merge(set)
  return table.pairs()
}

async function markedRecordsIn(reader: Pick<PackReads, 'read'>, located: LocatedPack): Promise<MarkedRecord[]> {
  const records: MarkedRecord[] = []
  const cursor = new RecordCursor()
  try {
    for (let { from, to } = located.pack; from < to; ) {
      const { batches, next } = await reader.read(located, { ...PAGE, from, to })
      for (const batch of batches)
        for (cursor.reset(batch); cursor.next(); ) {
          const mark = markOf(batch.bytes, cursor)
          if (mark !== undefined) records.push({ position: cursor.position, publisher: cursor.publisher, mark })
        }
      from = next
    }
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged) && !isPlatformError(error, ERROR_CODES.notFound)) throw error
  }
  return records
}
