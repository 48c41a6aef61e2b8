// SPDX-License-Identifier: Apache-2.0
// The state of a stored log for a replica that lacks it: pairs of the store without what all keys of the log begin with, the state first.
//
// Of a log of type rocksdb that is everything. One of type segment has its records in the Raft log, so its snapshot is as of the first entry that has any: the replica is
// sent the entries from there on and makes the index itself. With it come the records that have moved into the store (clearing.ts), and what the log remembers
// beside its records, as of now. To apply older entries to newer tables leads to the same tables, as entries set values and never add to them.

import { must } from '#base/assert'
import { pagesOf } from '#base/collection/kv-pages'
import type { Kv, KvIterator, KvPair } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import { encodePairs, type InstalledSnapshot, installPairs, type StateSnapshot, type StoredPairs, validatePairs } from '#raft'
import type { SnapshotContent } from '../state/replicated-table.ts'
import type { TableSet } from '../state/table-set.ts'
import {
  decodeState,
  decodeTopic,
  encodeState,
  isWithin,
  keysOfLog,
  LOG_PREFIX_BYTES,
  positionOfKey,
  type StoredState,
} from '../store/key-layout.ts'
import type { StoredLog } from '../store/stored-log.ts'

/** Of the pairs. Another one may be written only when all members of the cluster know it (R55). */
export const LOG_SNAPSHOT_FORMAT = 1

const CHUNKS_STEP = 1000

/** Where the snapshot of a log of type segment ends. */
interface Base {
  readonly index: number
  readonly end: Position
  /** Of the records before `end` that are in the store. */
  readonly movedBytes: number
}

/** The log has a state in the store. `applied`: index of the last entry that the replica has applied. */
export async function takeLogSnapshot(
  kv: Kv,
  log: StoredLog,
  tables: TableSet,
  content: SnapshotContent,
  applied: () => number,
): Promise<StateSnapshot> {
  const base = content === 'segment' ? await baseOf(log) : undefined
  const isBare = content === 'tables' || content === 'names'
  const hasRecords = !isBare && base?.movedBytes !== 0
  const { keys } = log
  const { gte, lt } = keysOfLog(log.log)
  const main = kv.iterate({ gte: keys.state, lt })
  const tableRanges = [...tables.snapshotRanges(content), ...(content === 'names' ? [keys.topics] : [])]
  // The index of keys comes before the state, and may be newer: what it has beyond the end is written again with its records.
  const others = (hasRecords ? [{ gte, lt: keys.state }] : tableRanges).map((range) => kv.iterate(range))
  const tablesIndex = applied()
  const close = async (): Promise<void> => {
    for (const iterator of [main, ...others]) await iterator.close()
  }
  try {
    const [record] = await main.next(1)
    const found = decodeState(must(record, 'a log is stored before it is sent').value)
    const state = { ...(base === undefined ? found : asOf(found, base)), ...(!hasRecords && { storedBytes: 0 }), tablesIndex }
    const isSent = ({ key }: KvPair): boolean => {
      if (key.equals(keys.compaction)) return false
      const position = positionOfKey(key)
      return base === undefined || position === undefined || (position >= state.start && position < base.end)
    }
    const read = hasRecords ? [main, ...others] : others
    const chunks = encodePairs(barePages({ key: keys.state, value: encodeState(state) }, read, isSent))
    return { index: state.appliedIndex, formatVersion: LOG_SNAPSHOT_FORMAT, chunks, close }
  } catch (error) {
    await close()
    throw error
  }
}

/** Replaces all that the store has of the log. Throws dataDamaged, after which it has nothing of it. */
export async function installLogSnapshot(kv: Kv, log: StoredLog, chunks: AsyncIterable<Buffer>): Promise<void> {
  await installPairs(kv, pairsOf(log), chunks)
}

/** Passes the chunks on, and decodes the state and the tables that `StoredLog.load` is going to read. Throws dataDamaged or dataVersion. */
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

const pairsOf = ({ log, keys }: StoredLog): StoredPairs => ({
  range: keysOfLog(log),
  prefixBytes: LOG_PREFIX_BYTES,
  record: keys.state,
  what: `log ${log}`,
})

async function* barePages(
  state: KvPair,
  iterators: readonly KvIterator[],
  isSent: (pair: KvPair) => boolean,
): AsyncGenerator<readonly KvPair[], void> {
  const bare = ({ key, value }: KvPair): KvPair => ({ key: key.subarray(LOG_PREFIX_BYTES), value })
  yield [bare(state)]
  for (const iterator of iterators) for await (const page of pagesOf(iterator)) yield page.filter(isSent).map(bare)
}

async function baseOf(log: StoredLog): Promise<Base> {
  const { start, appliedIndex, end: storedEnd } = must(await log.state(), 'a log is stored before it is sent')
  const whole = await log.firstWholeChunk(start)
  const end = whole?.base ?? storedEnd
  let movedBytes = 0
  for (let from = start; from < end; ) {
    const chunks = await log.chunks(from, end, CHUNKS_STEP)
    for (const { bytes } of chunks) movedBytes += bytes
    from = chunks.length < CHUNKS_STEP ? end : (chunks.at(-1)?.end ?? end)
  }
  return { index: whole?.extent === undefined ? appliedIndex : whole.extent.first - 1, end, movedBytes }
}

const asOf = (state: StoredState, { index, end, movedBytes }: Base): StoredState => ({
  ...state,
  appliedIndex: index,
  end,
  start: Math.min(state.start, end),
  storedBytes: movedBytes,
  topicsSavedUpTo: Math.min(state.topicsSavedUpTo, end),
})
