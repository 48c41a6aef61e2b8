// SPDX-License-Identifier: Apache-2.0
// Raft snapshots of a stored log: its key-value pairs without the log prefix, starting with the state.
//
// A rocksdb log sends all pairs. A segment log keeps its records in the Raft log, so its snapshot has the index just before the first entry
// with records; the receiver gets the later entries through Raft and rebuilds the index. That snapshot also carries the relocated
// records and the current tables, over which older entries can safely be replayed (state/replicated-table.ts).
//
// The topics' id index is left out, because older releases would not maintain it. The receiver builds its own.

import { must } from '#base/assert'
import { pagesOf } from '#base/collection/kv-pages'
import type { Kv, KvIterator, KvPair } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import { encodePairs, type InstalledSnapshot, installPairs, type StateSnapshot, type StoredPairs, validatePairs } from '#raft'
import type { SnapshotContent } from '../state/replicated-table.ts'
import type { TableSet } from '../state/table-set.ts'
import { prefixEndOf } from '../store/kept-prefix.ts'
import {
  decodeState,
  decodeTopic,
  encodeState,
  isTopicNameKey,
  isWithin,
  keysOfLog,
  LOG_PREFIX_BYTES,
  positionOfKey,
  type StoredState,
} from '../store/key-layout.ts'
import type { StoredLog } from '../store/stored-log.ts'

/** A new format may be written only once all cluster members support it. */
export const LOG_SNAPSHOT_FORMAT = 1

const CHUNKS_STEP = 1000

/** The Raft index and log position at which a segment log's snapshot ends. */
interface Base {
  readonly index: number
  readonly end: Position
  /** The size of the records before `end`, all of which were relocated to the store. */
  readonly movedBytes: number
}

/** Opens a streaming snapshot, which the caller must close. The log must have been persisted. */
export async function takeLogSnapshot(kv: Kv, log: StoredLog, tables: TableSet, content: SnapshotContent): Promise<StateSnapshot> {
  const base = content === 'segment' ? await baseOf(log) : undefined
  const isTablesOnly = content === 'tables' || content === 'names'
  const hasRecords = !isTablesOnly && base?.movedBytes !== 0
  const { keys } = log
  const { gte, lt } = keysOfLog(log.log)
  const main = kv.iterate({ gte: keys.state, lt })
  const tableRanges = [...tables.snapshotRanges(content), ...(content === 'names' ? [keys.topics] : [])]
  const others = (hasRecords ? [{ gte, lt: keys.state }] : tableRanges).map((range) => kv.iterate(range))
  const recheck = kv.iterate({ gte: keys.state, lt })
  const close = async (): Promise<void> => {
    for (const iterator of [main, ...others, recheck]) await iterator.close()
  }
  try {
    const found = await readState(main)
    // The receiver skips commands up to `tablesIndex`, so the tables must be exactly at that entry. Each iterator has its own view
    // of the store: start over in the rare case that a write landed while they were being opened.
    if ((await readState(recheck)).appliedIndex !== found.appliedIndex) {
      await close()
      return takeLogSnapshot(kv, log, tables, content)
    }
    const tablesIndex = Math.max(found.appliedIndex, found.tablesIndex ?? 0)
    const state = { ...(base === undefined ? found : asOf(found, base)), ...(!hasRecords && { storedBytes: 0 }), tablesIndex }
    const isSent = ({ key, value }: KvPair): boolean => {
      if (key.equals(keys.compaction) || key.equals(keys.prefixProgress)) return false
      // The prefix may have grown since the base was chosen, into entries that the receiver indexes anew.
      if (key.equals(keys.keptPrefix)) return prefixEndOf(value) <= state.end
      if (isTopicNameKey(key)) return false
      const position = positionOfKey(key)
      return base === undefined || position === undefined || (position >= state.start && position < base.end)
    }
    const read = hasRecords ? [main, ...others] : others
    const chunks = encodePairs(unprefixedPages({ key: keys.state, value: encodeState({ ...state, topicCount: undefined }) }, read, isSent))
    return { index: state.appliedIndex, formatVersion: LOG_SNAPSHOT_FORMAT, chunks, close }
  } catch (error) {
    await close()
    throw error
  }
}

/** Replaces the log's stored pairs. Throws dataDamaged, which leaves the log empty. */
export async function installLogSnapshot(kv: Kv, log: StoredLog, chunks: AsyncIterable<Buffer>): Promise<void> {
  await installPairs(kv, pairsOf(log), chunks)
}

/** Passes the chunks through, checking that the state, topics and tables decode. Throws dataDamaged or dataVersion. */
export function validateLogSnapshot(log: StoredLog, tables: TableSet, snapshot: InstalledSnapshot): AsyncIterable<Buffer> {
  const { topics } = log.keys
  return validatePairs(pairsOf(log), snapshot, {
    indexOf: (record) => decodeState(record).appliedIndex,
    validate: (pair) => {
      if (isWithin(pair.key, topics)) decodeTopic(pair.value)
      else tables.validateRow(pair)
    },
  })
}

async function readState(iterator: KvIterator): Promise<StoredState> {
  const [record] = await iterator.next(1)
  return decodeState(must(record, 'a log is stored before it is sent').value)
}

const pairsOf = ({ log, keys }: StoredLog): StoredPairs => ({
  range: keysOfLog(log),
  prefixBytes: LOG_PREFIX_BYTES,
  record: keys.state,
  what: `log ${log}`,
})

async function* unprefixedPages(
  state: KvPair,
  iterators: readonly KvIterator[],
  isSent: (pair: KvPair) => boolean,
): AsyncGenerator<readonly KvPair[], void> {
  const stripPrefix = ({ key, value }: KvPair): KvPair => ({ key: key.subarray(LOG_PREFIX_BYTES), value })
  yield [stripPrefix(state)]
  for (const iterator of iterators) for await (const page of pagesOf(iterator)) yield page.filter(isSent).map(stripPrefix)
}

async function baseOf(log: StoredLog): Promise<Base> {
  const { start, appliedIndex, end: storedEnd } = must(await log.state(), 'a log is stored before it is sent')
  const firstInRaftLog = await log.firstChunkInRaftLog(start)
  const end = firstInRaftLog?.base ?? storedEnd
  let movedBytes = 0
  for (let from = start; from < end; ) {
    const chunks = await log.chunks(from, end, CHUNKS_STEP)
    for (const { bytes } of chunks) movedBytes += bytes
    from = chunks.length < CHUNKS_STEP ? end : (chunks.at(-1)?.end ?? end)
  }
  return { index: firstInRaftLog?.extent === undefined ? appliedIndex : firstInRaftLog.extent.first - 1, end, movedBytes }
}

const asOf = (state: StoredState, { index, end, movedBytes }: Base): StoredState => ({
  ...state,
  appliedIndex: index,
  end,
  start: Math.min(state.start, end),
  storedBytes: movedBytes,
  topicsSavedUpTo: Math.min(state.topicsSavedUpTo, end),
})
