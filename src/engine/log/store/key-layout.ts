// SPDX-License-Identifier: Apache-2.0
// The keys and values of a log in the key-value store. Each replicated table defines a further key kind (state/table-set.ts).
//
//   key      := 'e' log u32 kind
//             | 'e' 0xffffffff log u32                  this node's replica of the log is being deleted; the value is empty
//   kind     := 'c'                                     this replica's compaction progress (compaction/compaction-state.ts)
//             | 'i' base position u64                   a span of packed records and its newest timestamp (search/timestamp-index.ts)
//             | 'k' topic id u32 hash u32 position u64  a keyed record, by the crc32c of its key; the value is empty
//             | 'm'                                     the log state
//             | 'p' base position u64                   a chunk: consecutive records of the log
//             | 'r' topic id u32 base position u64      a run: the records of one topic in the chunk with that base
//             | 't' name                                a topic
//             | 'x' topic id u32                        the id index; the value is the topic's name
//             | '|' row u8                              this replica's kept prefix, and its expiry progress (kept-prefix.ts)
//   state    := version u8 | applied index u64 | end u64 | start u64 | next topic id u32 | stored bytes u64
//               | topics saved up to u64 | retained up to u64 | missed before u64 | tables index u64 (versions 4 and 6)
//               | topic count u32 (versions 5 and 6)
//   chunk    := end u64 | append time u64 | bytes u32 | extent (segment logs only) | topic id u32 *
//   extent   := first entry index u64 | entries u32     the highest bit of `entries` means trimmed
//   run      := record batch                            in rocksdb logs
//             | reference                               in segment logs: the location in the Raft log (reference.ts)
//   topic    := id u32 | last position u64
//
// All integers are big-endian, so that keys sort as numbers do.
import { prefixEnd, readUint64, writeUint64 } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'

/** Raised whenever the format of any value changes, so that an incompatible store is refused at startup rather than on first read. */
const STATE_VERSION = 3
const STATE_BYTES = 1 + 8 + 8 + 8 + 4 + 8 + 8 + 8 + 8
/** Used by logs in a cluster, to lock out programs that would ignore the writer table. */
const STATE_CLUSTER_VERSION = 4
const STATE_CLUSTER_BYTES = STATE_BYTES + 8
/** Version 2 had no "missed before" field. */
const STATE_2_BYTES = STATE_BYTES - 8
/** Added to either version when the log has the id index, to lock out programs that would not maintain it. */
const INDEXED = { version: 2, bytes: 4 } as const
const STATE_LENGTHS: ReadonlyMap<number, number> = new Map([
  [2, STATE_2_BYTES],
  [STATE_VERSION, STATE_BYTES],
  [STATE_CLUSTER_VERSION, STATE_CLUSTER_BYTES],
  [STATE_VERSION + INDEXED.version, STATE_BYTES + INDEXED.bytes],
  [STATE_CLUSTER_VERSION + INDEXED.version, STATE_CLUSTER_BYTES + INDEXED.bytes],
])
const CHUNK_HEADER_BYTES = 20
const EXTENT_BYTES = 12
const TRIMMED = 0x8000_0000
/** Length of the prefix that all keys of a log share. */
export const LOG_PREFIX_BYTES = 5
/** Length of the log prefix and the key kind. */
export const PREFIX_BYTES = LOG_PREFIX_BYTES + 1

const KIND = {
  compaction: 0x63,
  span: 0x69,
  recordKey: 0x6b,
  state: 0x6d,
  chunk: 0x70,
  run: 0x72,
  topic: 0x74,
  topicName: 0x78,
  keptPrefix: 0x7c,
} as const

/** The key kinds that no table may use. */
export const RESERVED_KEY_KINDS: readonly string[] = Object.values(KIND).map((kind) => String.fromCharCode(kind))

/** The per-log state record, rewritten with every store write. */
export interface StoredState {
  /** Entries up to this index are in the state. */
  readonly appliedIndex: number
  /** Position after the last record. */
  readonly end: Position
  /** First position kept. */
  readonly start: Position
  readonly nextTopicId: number
  /** Bytes of all runs. */
  readonly storedBytes: number
  /** The topics' stored last positions are complete up to this position; later ones are recovered from the chunks. */
  readonly topicsSavedUpTo: Position
  /** All retained messages before this position are in the metadata. */
  readonly retainedUpTo: Position
  /** Records that a consumer still needed may have been removed before this position. */
  readonly missedBefore: Position
  /** After a snapshot, the tables can be ahead of `appliedIndex`, up to this entry. Absent in a standalone log. */
  readonly tablesIndex?: number
  /** Present exactly when the id index is complete. Snapshots and the data of older releases have neither. */
  readonly topicCount?: number | undefined
}

/** The range of Raft entries that holds a chunk's records. Empty when the records were relocated to the store. */
export interface Extent {
  readonly first: number
  readonly count: number
  /** The entries may contain removed records, of topics that the chunk no longer lists. */
  readonly isTrimmed: boolean
}

/** The index entry for a range of consecutive records. */
export interface Chunk {
  readonly base: Position
  readonly end: Position
  /** Append time of its first batch, ms since 1970. */
  readonly appendTimeMs: number
  /** Bytes of its runs. */
  readonly bytes: number
  readonly topicIds: readonly number[]
  /** Only in logs of type segment. */
  readonly extent: Extent | undefined
}

export function keysOfLog(log: LogId): KvRange {
  const gte = Buffer.alloc(LOG_PREFIX_BYTES)
  gte.write('e', 0, 'latin1')
  gte.writeUInt32BE(log, 1)
  return { gte, lt: prefixEnd(gte) }
}

export const DROP_MARKERS = keysOfLog(0xffff_ffff)

/** The keys of this log and of all logs with a higher id. */
export const keysFromLog = (log: LogId): KvRange => ({ gte: keysOfLog(log).gte, lt: DROP_MARKERS.gte })

export const logOfKey = (key: Buffer): LogId => key.readUInt32BE(1)

export function keysOfKind(log: LogId, kind: string): KvRange {
  const code = kind.charCodeAt(0)
  return { gte: kindPrefix(log, code), lt: kindPrefix(log, code + 1) }
}

function kindPrefix(log: LogId, kind: number): Buffer {
  const bytes = Buffer.alloc(PREFIX_BYTES)
  bytes.write('e', 0, 'latin1')
  bytes.writeUInt32BE(log, 1)
  bytes[LOG_PREFIX_BYTES] = kind
  return bytes
}

/** Undefined for a key that belongs to no log. */
export const kindOfKey = (key: Buffer): string | undefined =>
  key[0] === 0x65 ? key.toString('latin1', LOG_PREFIX_BYTES, PREFIX_BYTES) : undefined

export const isWithin = (key: Buffer, { gte, lt }: KvRange): boolean => key.compare(gte) >= 0 && key.compare(lt) < 0

/** The key of a node's row in a table. */
export function nodeKey({ gte }: KvRange, node: number): Buffer {
  const key = Buffer.allocUnsafe(PREFIX_BYTES + 4)
  gte.copy(key)
  key.writeUInt32BE(node, PREFIX_BYTES)
  return key
}

/** Throws dataDamaged. */
export function nodeOfKey(key: Buffer): number {
  if (key.length !== PREFIX_BYTES + 4) throw corruptLog(`the key of a node's row has ${key.length} bytes`)
  return key.readUInt32BE(PREFIX_BYTES)
}

/** The keys of one log. */
export class LogKeys {
  readonly state: Buffer
  readonly compaction: Buffer
  readonly keptPrefix: Buffer
  readonly prefixProgress: Buffer
  readonly #span: Buffer
  readonly #recordKey: Buffer
  readonly #chunk: Buffer
  readonly #run: Buffer
  readonly #topic: Buffer

  constructor(log: LogId) {
    this.state = kindPrefix(log, KIND.state)
    this.compaction = kindPrefix(log, KIND.compaction)
    this.keptPrefix = Buffer.from([...kindPrefix(log, KIND.keptPrefix), 0])
    this.prefixProgress = Buffer.from([...kindPrefix(log, KIND.keptPrefix), 1])
    this.#span = kindPrefix(log, KIND.span)
    this.#recordKey = kindPrefix(log, KIND.recordKey)
    this.#chunk = kindPrefix(log, KIND.chunk)
    this.#run = kindPrefix(log, KIND.run)
    this.#topic = kindPrefix(log, KIND.topic)
  }

  /** A key of the record key index. `hash` is the crc32c of the record's key. */
  recordKey(topicId: number, hash: number, position: Position): Buffer {
    const key = Buffer.allocUnsafe(PREFIX_BYTES + 16)
    this.#recordKey.copy(key)
    key.writeUInt32BE(topicId, PREFIX_BYTES)
    key.writeUInt32BE(hash, PREFIX_BYTES + 4)
    writeUint64(key, position, PREFIX_BYTES + 8)
    return key
  }

  get recordKeys(): KvRange {
    return { gte: this.#recordKey, lt: prefixEnd(this.#recordKey) }
  }

  span(base: Position): Buffer {
    const key = this.chunk(base)
    this.#span.copy(key)
    return key
  }

  chunk(base: Position): Buffer {
    const key = Buffer.allocUnsafe(PREFIX_BYTES + 8)
    this.#chunk.copy(key)
    writeUint64(key, base, PREFIX_BYTES)
    return key
  }

  run(topicId: number, base: Position): Buffer {
    const key = Buffer.allocUnsafe(PREFIX_BYTES + 12)
    this.#run.copy(key)
    key.writeUInt32BE(topicId, PREFIX_BYTES)
    writeUint64(key, base, PREFIX_BYTES + 4)
    return key
  }

  topic(name: string): Buffer {
    return Buffer.concat([this.#topic, Buffer.from(name)])
  }

  topicName(topicId: number): Buffer {
    const key = Buffer.allocUnsafe(PREFIX_BYTES + 4)
    this.#topic.copy(key)
    key[LOG_PREFIX_BYTES] = KIND.topicName
    key.writeUInt32BE(topicId, PREFIX_BYTES)
    return key
  }

  topicNamesFrom(topicId: number): KvRange {
    const gte = this.topicName(topicId)
    return { gte, lt: prefixEnd(gte.subarray(0, PREFIX_BYTES)) }
  }

  /** Chunks whose base is in [from, to); all from `from` on without `to`. */
  chunks(from: Position, to?: Position): KvRange {
    return { gte: this.chunk(from), lt: to === undefined ? prefixEnd(this.#chunk) : this.chunk(to) }
  }

  /** Runs of a topic whose base is in [from, to). */
  runs(topicId: number, from: Position, to: Position): KvRange {
    return { gte: this.run(topicId, from), lt: this.run(topicId, to) }
  }

  /** The state and all keys after it. */
  get fromState(): KvRange {
    return { gte: this.state, lt: keysOfLog(logOfKey(this.state)).lt }
  }

  /** The chunks and all keys after them, except the runs. */
  get aroundRuns(): readonly KvRange[] {
    return [
      { gte: this.#chunk, lt: this.#run },
      { gte: prefixEnd(this.#run), lt: this.fromState.lt },
    ]
  }

  /** All keys except the runs. */
  get withoutRuns(): readonly KvRange[] {
    const { gte, lt } = keysOfLog(logOfKey(this.state))
    return [
      { gte, lt: this.#run },
      { gte: prefixEnd(this.#run), lt },
    ]
  }

  get topics(): KvRange {
    return { gte: this.#topic, lt: prefixEnd(this.#topic) }
  }
}

/** Whether the key belongs to a run. Corruption there affects only one topic in one chunk. */
export const isRunKey = (key: Buffer): boolean => key.length > PREFIX_BYTES && key[0] === 0x65 && key[5] === KIND.run

export const isChunkKey = (key: Buffer): boolean => key.length > PREFIX_BYTES && key[0] === 0x65 && key[5] === KIND.chunk

export const isTopicNameKey = (key: Buffer): boolean => key[0] === 0x65 && key[5] === KIND.topicName

export const isStateKey = (key: Buffer): boolean => key.length === PREFIX_BYTES && key[0] === 0x65 && key[5] === KIND.state

/** Undefined unless the pair is the state of a log. */
export const storedEndOf = ({ key, value }: KvPair): { readonly log: LogId; readonly end: Position } | undefined =>
  isStateKey(key) ? { log: logOfKey(key), end: decodeState(value).end } : undefined

/** The position in a key of the record key index. */
export const recordKeyPositionOf = (key: Buffer): Position => readUint64(key, PREFIX_BYTES + 8)
/** The topic id in a key of a run, of the record key index or of the id index. */
export const topicIdOfKey = (key: Buffer): number => key.readUInt32BE(PREFIX_BYTES)
/** The position of the record, run or chunk that a key belongs to; undefined for other keys. */
export function positionOfKey(key: Buffer): Position | undefined {
  const kind = key[LOG_PREFIX_BYTES]
  if (kind === KIND.recordKey) return recordKeyPositionOf(key)
  if (kind === KIND.run) return runBaseOf(key)
  return kind === KIND.chunk ? chunkBaseOf(key) : undefined
}
/** Names the data under a key, or under a prefix of one, for messages. Undefined for a key that belongs to no log. */
export function describeLogKey(key: Buffer): string | undefined {
  if (key[0] !== 0x65) return undefined
  // A separator between two keys may be shorter than either.
  const whole = Buffer.concat([key], PREFIX_BYTES + 16)
  const position = positionOfKey(whole)
  const topic = isRunKey(whole) ? `, topic id ${topicIdOfKey(whole)}` : ''
  return `log ${logOfKey(whole)}${position === undefined ? '' : `${topic} at position ${position}`}`
}
/** Base position in the key of a chunk, or of a span. */
export const chunkBaseOf = (key: Buffer): Position => readUint64(key, PREFIX_BYTES)
/** Base position in the key of a run. */
export const runBaseOf = (key: Buffer): Position => readUint64(key, PREFIX_BYTES + 4)
export const topicNameOf = (key: Buffer): string => key.toString('utf8', PREFIX_BYTES)

export function encodeState(state: StoredState): Buffer {
  const { tablesIndex, topicCount } = state
  const version = (tablesIndex === undefined ? STATE_VERSION : STATE_CLUSTER_VERSION) + (topicCount === undefined ? 0 : INDEXED.version)
  const bytes = Buffer.allocUnsafe(STATE_LENGTHS.get(version) as number)
  bytes[0] = version
  if (topicCount !== undefined) bytes.writeUInt32BE(topicCount, bytes.length - INDEXED.bytes)
  if (tablesIndex !== undefined) writeUint64(bytes, tablesIndex, STATE_BYTES)
  writeUint64(bytes, state.appliedIndex, 1)
  writeUint64(bytes, state.end, 9)
  writeUint64(bytes, state.start, 17)
  bytes.writeUInt32BE(state.nextTopicId, 25)
  writeUint64(bytes, state.storedBytes, 29)
  writeUint64(bytes, state.topicsSavedUpTo, 37)
  writeUint64(bytes, state.retainedUpTo, 45)
  writeUint64(bytes, state.missedBefore, 53)
  return bytes
}

/** Throws dataVersion or dataDamaged. */
export function decodeState(bytes: Buffer): StoredState {
  if (bytes.length === 0) throw corruptLog('its state is empty')
  const version = bytes[0] as number
  const length = STATE_LENGTHS.get(version)
  if (length === undefined)
    throw new PlatformError(
      ERROR_CODES.dataVersion,
      `engine log: state of format ${version}; this version reads ${Math.max(...STATE_LENGTHS.keys())}`,
    )
  if (bytes.length !== length) throw corruptLog(`its state has ${bytes.length} bytes`)
  return {
    appliedIndex: readUint64(bytes, 1),
    end: readUint64(bytes, 9),
    start: readUint64(bytes, 17),
    nextTopicId: bytes.readUInt32BE(25),
    storedBytes: readUint64(bytes, 29),
    topicsSavedUpTo: readUint64(bytes, 37),
    retainedUpTo: readUint64(bytes, 45),
    missedBefore: readUint64(bytes, version === 2 ? 17 : 53),
    ...(length >= STATE_CLUSTER_BYTES && { tablesIndex: readUint64(bytes, STATE_BYTES) }),
    ...(version > STATE_CLUSTER_VERSION && { topicCount: bytes.readUInt32BE(length - INDEXED.bytes) }),
  }
}

/** Throws dataDamaged. */
export function decodeUint64(value: Buffer): number {
  if (value.length !== 8) throw corruptLog(`a stored integer has ${value.length} bytes`)
  return readUint64(value, 0)
}

export function encodeChunk(end: Position, appendTimeMs: number, size: number, topicIds: readonly number[], extent?: Extent): Buffer {
  const header = CHUNK_HEADER_BYTES + (extent === undefined ? 0 : EXTENT_BYTES)
  const bytes = Buffer.allocUnsafe(header + 4 * topicIds.length)
  writeUint64(bytes, end, 0)
  writeUint64(bytes, appendTimeMs, 8)
  bytes.writeUInt32BE(size, 16)
  if (extent !== undefined) {
    writeUint64(bytes, extent.first, CHUNK_HEADER_BYTES)
    bytes.writeUInt32BE(extent.count + (extent.isTrimmed ? TRIMMED : 0), CHUNK_HEADER_BYTES + 8)
  }
  let at = header
  for (const id of topicIds) at = bytes.writeUInt32BE(id, at)
  return bytes
}

/** The operations that delete a chunk and its runs. */
export const removalOf = ({ base, topicIds }: Chunk, keys: LogKeys): readonly KvOperation[] =>
  [...topicIds.map((id) => keys.run(id, base)), keys.chunk(base)].map((key) => ({ key, value: undefined }))

/** `hasExtent` is true in segment logs. Throws dataDamaged. */
export function decodeChunk(key: Buffer, value: Buffer, hasExtent: boolean): Chunk {
  const header = CHUNK_HEADER_BYTES + (hasExtent ? EXTENT_BYTES : 0)
  if (value.length < header || value.length % 4 !== 0) throw corruptLog(`chunk ${chunkBaseOf(key)} has ${value.length} bytes`)
  const topicIds: number[] = []
  for (let at = header; at < value.length; at += 4) topicIds.push(value.readUInt32BE(at))
  return {
    base: chunkBaseOf(key),
    end: readUint64(value, 0),
    appendTimeMs: readUint64(value, 8),
    bytes: value.readUInt32BE(16),
    topicIds,
    extent: hasExtent ? decodeExtent(value) : undefined,
  }
}

function decodeExtent(value: Buffer): Extent {
  const count = value.readUInt32BE(CHUNK_HEADER_BYTES + 8)
  const isTrimmed = count >= TRIMMED
  return { first: readUint64(value, CHUNK_HEADER_BYTES), count: isTrimmed ? count - TRIMMED : count, isTrimmed }
}

export function encodeTopic(id: number, last: Position): Buffer {
  const bytes = Buffer.allocUnsafe(12)
  bytes.writeUInt32BE(id, 0)
  writeUint64(bytes, last, 4)
  return bytes
}

/** Throws dataDamaged. */
export function decodeTopic(value: Buffer): { readonly id: number; readonly last: Position } {
  if (value.length !== 12) throw corruptLog(`a topic has ${value.length} bytes`)
  return { id: value.readUInt32BE(0), last: readUint64(value, 4) }
}

export const corruptLog = (what: string): PlatformError =>
  new PlatformError(ERROR_CODES.dataDamaged, `engine log: ${what}; restore the data directory from a copy`)
