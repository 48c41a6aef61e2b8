// SPDX-License-Identifier: Apache-2.0
// The per-log state in an archive snapshot: series, packs, trim position, group progress, topics and log state. Records are excluded.
// So are sequences and producers, whose stale state would make the restored cluster reject new messages.

import { readUint64 } from '#base/binary/bytes'
import { pagesIn } from '#base/collection/kv-pages'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { ArchiveKeys, PART, parseJson, partOf, seriesOf } from '../../log/archived/archive-keys.ts'
import type { Pack } from '../../log/archived/pack.ts'
import { Series, type SeriesDefinition, type SeriesProgress } from '../../log/archived/series.ts'
import { QueueTable } from '../../log/state/queue-table.ts'
import { restorePolicyOf, tableRanges } from '../../log/state/table-set.ts'
import { TrimTable } from '../../log/state/trim-table.ts'
import { decodeState, isWithin, keysFromLog, kindOfKey, LogKeys, logOfKey, topicNameOf } from '../../log/store/key-layout.ts'
import { parsePackName } from '../pack-name.ts'
import { groupProgressPairs } from './group-progress.ts'

export interface SnapshotSeries {
  readonly definition: SeriesDefinition
  progress: SeriesProgress
  packs: Pack[]
}

/** One log's state, decoded from a snapshot. */
export class SnapshotLog {
  readonly log: LogId
  readonly keys: LogKeys
  readonly archiveKeys: ArchiveKeys
  end: Position = 0
  trim: Position = 0
  nextSeries = 0
  readonly series = new Map<number, SnapshotSeries>()
  /** Table rows that are restored unchanged. */
  readonly rows: KvPair[] = []
  /** Topics that had local records. */
  readonly topics: string[] = []

  constructor(log: LogId) {
    this.log = log
    this.keys = new LogKeys(log)
    this.archiveKeys = new ArchiveKeys(log)
  }
}

/** Decodes the output of `logTablePairs`, which must arrive in order. */
export class SnapshotLogs {
  readonly logs = new Map<LogId, SnapshotLog>()
  /** The clusters that have made the packs. */
  readonly owners = new Set<string>()
  readonly #range = keysFromLog(0)

  /** Ignores pairs that belong to no log. Throws dataDamaged and dataVersion. */
  take(pair: KvPair): void {
    const { key, value } = pair
    if (!isWithin(key, this.#range)) return
    const known = this.of(logOfKey(key))
    if (kindOfKey(key) === TrimTable.keyKind) known.trim = readUint64(value, 0)
    if (isWithin(key, known.archiveKeys.all)) this.#takeArchived(known, pair)
    else if (restorePolicyOf(key) === 'always' || kindOfKey(key) === QueueTable.keyKind) known.rows.push(copyOf(pair))
    else if (key.equals(known.keys.state)) known.end = decodeState(value).end
    else if (isWithin(key, known.keys.topics)) known.topics.push(topicNameOf(key))
  }

  /** A log that the snapshot lacks is empty. */
  of(log: LogId): SnapshotLog {
    const known = this.logs.get(log) ?? new SnapshotLog(log)
    this.logs.set(log, known)
    return known
  }

  #takeArchived(known: SnapshotLog, pair: KvPair): void {
    const { key, value } = pair
    const part = partOf(key)
    if (part === PART.head) known.nextSeries = parseJson<{ readonly nextSeries: number }>(value).nextSeries
    else if (part === PART.hidden) known.rows.push(copyOf(pair))
    else if (part === PART.definition) known.series.set(seriesOf(key), emptySeries(parseJson(value)))
    else if (part === PART.progress) this.#series(known, key).progress = parseJson(value)
    else if (part === PART.pack) {
      const pack = parseJson<Pack>(value)
      const owner = parsePackName(pack.name)?.owner
      if (owner !== undefined) this.owners.add(owner)
      this.#series(known, key).packs.push(pack)
    }
  }

  #series({ log, series }: SnapshotLog, key: Buffer): SnapshotSeries {
    const found = series.get(seriesOf(key))
    if (found === undefined) throw new PlatformError(ERROR_CODES.dataDamaged, `series ${seriesOf(key)} of log ${log} has no definition`)
    return found
  }
}

export const emptySeries = (definition: SeriesDefinition): SnapshotSeries => ({
  definition,
  progress: new Series(0, definition).progress,
  packs: [],
})

/** The state is read after the packs, so its end is not before theirs. */
export async function* logTablePairs(kv: Kv, log: LogId): AsyncGenerator<readonly KvPair[], void> {
  const keys = new LogKeys(log)
  for (const range of tableRanges(log, 'always')) yield* pagesIn(kv, range)
  yield* groupProgressPairs(kv, log)
  yield* pagesIn(kv, keys.topics)
  const state = await kv.get(keys.state)
  if (state !== undefined) yield [{ key: keys.state, value: state }]
}

/** Copies a pair, which would otherwise keep a whole snapshot part in memory. */
const copyOf = ({ key, value }: KvPair): KvPair => ({ key: Buffer.from(key), value: Buffer.from(value) })
