// SPDX-License-Identifier: Apache-2.0
// The keys of a log's archive table. The values are few and rarely written, so they are JSON.
//
//   key := 'e' log u32 'a' part
//   part := 0                       {index, nextSeries}: the last entry that changed the table, and the id of the next series
//         | 1 series u32            {archive, rules, from}: the immutable definition of a series
//         | 2 series u32            the series' progress (SeriesProgress)
//         | 3 topic                 a position: the records of a removed topic before it are not read any more
//         | 4                       {thinnedTo, confirmed}: local to this replica
//         | 5 series u32 to u64     a pack
import { prefixEnd, uint64Bytes } from '#base/binary/bytes'
import type { KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { corruptLog, keysOfKind, LOG_PREFIX_BYTES } from '../store/key-layout.ts'

export const ARCHIVE_KEY_KIND = 'a'
export const PART = { head: 0, definition: 1, progress: 2, hidden: 3, own: 4, pack: 5 } as const
const PREFIX_BYTES = LOG_PREFIX_BYTES + 2

export class ArchiveKeys {
  readonly #prefix: Buffer

  constructor(log: LogId) {
    this.#prefix = keysOfKind(log, ARCHIVE_KEY_KIND).gte
  }

  get head(): Buffer {
    return this.#key(PART.head)
  }

  get own(): Buffer {
    return this.#key(PART.own)
  }

  definition(series: number): Buffer {
    return this.#key(PART.definition, uint32Bytes(series))
  }

  progress(series: number): Buffer {
    return this.#key(PART.progress, uint32Bytes(series))
  }

  hidden(topic: string): Buffer {
    return this.#key(PART.hidden, Buffer.from(topic))
  }

  pack(series: number, to: Position): Buffer {
    return this.#key(PART.pack, uint32Bytes(series), uint64Bytes(to))
  }

  /** The packs of a series that end after a position. */
  packsAfter(series: number, position: Position): KvRange {
    return { gte: this.pack(series, position + 1), lt: this.#key(PART.pack, uint32Bytes(series + 1)) }
  }

  /** The rows that are kept in memory: all except the packs. */
  get table(): KvRange {
    return { gte: this.head, lt: this.#key(PART.pack) }
  }

  get all(): KvRange {
    return { gte: this.#prefix, lt: prefixEnd(this.#prefix) }
  }

  #key(part: number, ...rest: readonly Buffer[]): Buffer {
    return Buffer.concat([this.#prefix, Buffer.of(part), ...rest])
  }
}

export const partOf = (key: Buffer): number | undefined => key[PREFIX_BYTES - 1]
export const seriesOf = (key: Buffer): number => key.readUInt32BE(PREFIX_BYTES)
export const hiddenTopicOf = (key: Buffer): string => key.toString('utf8', PREFIX_BYTES)

export const putJson = (key: Buffer, value: unknown): KvPair => ({ key, value: Buffer.from(JSON.stringify(value)) })

/** Throws dataDamaged. */
export function parseJson<Value>(bytes: Buffer): Value {
  try {
    return JSON.parse(bytes.toString()) as Value
  } catch {
    throw corruptLog('the state of its archives is not valid JSON')
  }
}

function uint32Bytes(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeUInt32BE(value)
  return bytes
}
