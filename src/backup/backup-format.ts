// SPDX-License-Identifier: Apache-2.0
// The backup file format, which is written and read sequentially.
//
//   backup   := magic record* end
//   record   := length u32 | crc u32 | kind u8 | bytes          `length` counts the kind and the bytes, `crc` is of both
//   end      := 0 u32 | crc u32                                  of the headers of all records: without it the file is cut short
//   head     := JSON of BackupHead                               the first record
//   pairs    := (key length u32 | value length u32 | key | value)*
//   file     := JSON {"path", "size"}                            the parts that follow are its bytes
//   entries  := Raft entries of one group                        see group/group-records.ts
//   group    := JSON of GroupEnd                                 follows the pairs and entries of a group
//   contents := JSON of what the backup holds                    the last record
//   failure  := why the node had to abort it                     in place of the rest
//
// Integers are big-endian. Version 1 is an image of one node, with pairs and files. Version 2 is collected group by group, without files.
// Each later version is either of them, with data that earlier releases must refuse (`Release.backupVersion`). A snapshot with such data
// has version 1, and guard records before its head.
import { crc32c } from '#base/binary/crc32c'
import { releaseOf, THIS_RELEASE, UNVERSIONED } from '#base/compatibility/releases'
import { RELEASES } from '#base/compatibility/table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'

const HEADER_BYTES = 8
const PAIR_BYTES = 8
const magicOf = (version: number): Buffer => Buffer.from(`RobustMQ backup ${version}\n`)
const MAGIC = magicOf(1)
export const GROUPS_MAGIC = magicOf(2)
const ANY_MAGIC = /^RobustMQ backup ([1-9])\n$/
/**
 * One for each versioned format: the root group's applied index, in an encoding that a restore answers with "run a newer one".
 * A release skips the guards that it knows, and stops at the next. Release 0.2.0 would take an unknown magic line for corruption, and
 * restore an older snapshot instead (D-2811).
 */
const SNAPSHOT_GUARDS = RELEASES.slice(1).map(({ version, format }) => ({
  version,
  bytes: encodePairs([{ key: Buffer.from('6d0000000001', 'hex'), value: Buffer.of(format) }]),
}))
/** Release 0.3.0 stores its cluster version in a head as this flag. */
const FLAGGED = { version: 11, member: 'hasFormat10' } as const
/** Larger than any record written. A key-value pair is never split across records. */
const RECORD_BYTES_MAX = 1 << 30

const KINDS = ['head', 'pairs', 'file', 'part', 'contents', 'failure', 'entries', 'group'] as const
export type RecordKind = (typeof KINDS)[number]

export interface BackupRecord {
  readonly kind: RecordKind
  readonly bytes: Buffer
}

/** Describes the node that made the backup. */
export interface BackupHead {
  /** RobustMQ version. */
  readonly version: string
  readonly createdAt: string
  /** Decides which releases can restore the backup. This program writes at least the version floor. */
  readonly clusterVersion: number
  readonly clusterName: string
  readonly nodeId: number
  /** Config values that determine the data layout, by key path. */
  readonly numbers: Readonly<Record<string, number>>
  /** Taken without a quorum, so the Raft groups may be stale and inconsistent with each other. */
  readonly isAsItIs?: true
  /** Set in the image of a member of a cluster. Releases before 0.2.0 set it only with `isAsItIs`. */
  readonly clusterId?: string
  /** The groups were copied one after another, from several nodes. */
  readonly isCollected?: true
  /** The logs that a collected backup lacks, because they were unavailable. */
  readonly skippedGroups?: readonly number[]
  /** In an image, how far the node had applied each log. The stored states can lag behind. Release 0.2.0 does not set it. */
  readonly appliedEnds?: readonly (readonly [log: number, end: number])[]
}

/** The summary in the `contents` record. */
export interface BackupContents extends Readonly<Record<string, unknown>> {
  /** One sentence for each log that is missing, and each file that is corrupt. */
  readonly warnings?: readonly string[]
}

export function decodeHead(bytes: Buffer): BackupHead {
  const { [FLAGGED.member]: isFlagged, ...head } = JSON.parse(bytes.toString())
  return { clusterVersion: isFlagged ? FLAGGED.version : UNVERSIONED, ...head }
}

export class BackupWriter {
  #chain = 0

  start(head: BackupHead): Buffer {
    return Buffer.concat([magicOf(releaseOf(head.clusterVersion).backupVersion), this.json('head', head)])
  }

  startSnapshot(head: BackupHead): Buffer {
    const guards = SNAPSHOT_GUARDS.filter(({ version }) => version <= head.clusterVersion).flatMap(({ bytes }) =>
      this.record('pairs', bytes),
    )
    return Buffer.concat([MAGIC, ...guards, this.json('head', head)])
  }

  json(kind: RecordKind, value: unknown): Buffer {
    return Buffer.concat(this.record(kind, Buffer.from(JSON.stringify(value))))
  }

  record(kind: RecordKind, bytes: Buffer): readonly [Buffer, Buffer] {
    const header = Buffer.allocUnsafe(HEADER_BYTES + 1)
    header.writeUInt32BE(bytes.length + 1, 0)
    header[HEADER_BYTES] = KINDS.indexOf(kind)
    header.writeUInt32BE(crc32c(bytes, crc32c(header, 0, HEADER_BYTES)), 4)
    this.#chain = crc32c(header, this.#chain, 0, HEADER_BYTES)
    return [header, bytes]
  }

  end(): Buffer {
    const end = Buffer.alloc(HEADER_BYTES)
    end.writeUInt32BE(this.#chain, 4)
    return end
  }
}

/** Yields verified records. Throws dataVersion, and dataDamaged on corruption or if the backup ends with a failure record. */
export async function* readBackup(chunks: AsyncIterable<Buffer>): AsyncGenerator<BackupRecord, void> {
  const source = new ByteSource(chunks)
  try {
    yield* readRecords(source)
  } finally {
    await source.close()
  }
}

async function* readRecords(source: ByteSource): AsyncGenerator<BackupRecord, void> {
  const magic = await source.take(MAGIC.length)
  const [, version] = ANY_MAGIC.exec(magic.toString()) ?? []
  if (version === undefined)
    throw new PlatformError(ERROR_CODES.dataDamaged, 'this is not a backup, or it was made by a newer version of RobustMQ')
  if (Number(version) > THIS_RELEASE.backupVersion)
    throw new PlatformError(ERROR_CODES.dataVersion, 'this backup or snapshot was made by a newer version of RobustMQ')
  for (let chain = 0, index = 0; ; index++) {
    const at = source.position
    const header = await source.take(HEADER_BYTES)
    const length = header.readUInt32BE(0)
    if (length === 0) {
      if (header.readUInt32BE(4) !== chain || !(await source.isAtEnd())) throw corruptAt(at)
      return
    }
    if (length > RECORD_BYTES_MAX) throw corruptAt(at)
    const record = await source.take(length)
    const kind = KINDS[record[0] as number]
    if (crc32c(record) !== header.readUInt32BE(4) || kind === undefined) throw corruptAt(at)
    chain = crc32c(header, chain)
    const bytes = record.subarray(1)
    if (kind === 'failure') throw new PlatformError(ERROR_CODES.dataDamaged, `the node could not finish the backup: ${bytes}`)
    const isGuard = kind === 'pairs' && SNAPSHOT_GUARDS[index]?.bytes.equals(bytes) === true
    if (!isGuard) yield { kind, bytes }
  }
}

/** Where the check of a stream stands after one of its parts. */
export interface CheckedParts {
  readonly chain: number
  /** In hex, the header of a record whose bytes begin the next part. */
  readonly header: string
}

/** Verifies one part of a stream of group records, so that a check can resume. Parts end with a record or its header. Throws dataDamaged. */
export function checkPart(part: Buffer, before: CheckedParts | undefined, isLast: boolean): CheckedParts {
  const bytes = before?.header ? Buffer.concat([Buffer.from(before.header, 'hex'), part]) : part
  if (before === undefined && !bytes.subarray(0, GROUPS_MAGIC.length).equals(GROUPS_MAGIC)) throw corruptAt(0)
  let [at, chain] = [before === undefined ? GROUPS_MAGIC.length : 0, before?.chain ?? 0]
  while (bytes.length - at > HEADER_BYTES + 1) {
    const end = at + HEADER_BYTES + bytes.readUInt32BE(at)
    if (end > bytes.length || crc32c(bytes, 0, at + HEADER_BYTES, end) !== bytes.readUInt32BE(at + 4)) throw corruptAt(at)
    chain = crc32c(bytes, chain, at, at + HEADER_BYTES)
    at = end
  }
  if (isLast && (bytes.length - at !== HEADER_BYTES || bytes.readUInt32BE(at) !== 0 || bytes.readUInt32BE(at + 4) !== chain))
    throw corruptAt(at)
  return { chain, header: bytes.toString('hex', at) }
}

export interface OpenBackup {
  readonly head: BackupHead
  /** The records after the head. */
  readonly records: AsyncIterable<BackupRecord>
}

/** Closes `chunks` however much `use` has read. Fails like `readBackup`. */
export async function withBackup<Result>(chunks: AsyncIterable<Buffer>, use: (backup: OpenBackup) => Promise<Result>): Promise<Result> {
  const records = readBackup(chunks)
  try {
    const { value } = await records.next()
    if (value?.kind !== 'head') throw corruptAt(MAGIC.length)
    return await use({ head: decodeHead(value.bytes), records })
  } finally {
    await records.return()
  }
}

export const headOf = (chunks: AsyncIterable<Buffer>): Promise<BackupHead> => withBackup(chunks, async ({ head }) => head)

/** Encodes the body of a `pairs` record. */
export function encodePairs(pairs: readonly KvPair[]): Buffer {
  const parts = pairs.flatMap(({ key, value }) => {
    const lengths = Buffer.allocUnsafe(PAIR_BYTES)
    lengths.writeUInt32BE(key.length, 0)
    lengths.writeUInt32BE(value.length, 4)
    return [lengths, key, value]
  })
  return Buffer.concat(parts)
}

export function decodePairs(bytes: Buffer): readonly KvPair[] {
  const pairs: KvPair[] = []
  for (let at = 0; at < bytes.length; ) {
    const keyEnd = at + PAIR_BYTES + bytes.readUInt32BE(at)
    const end = keyEnd + bytes.readUInt32BE(at + 4)
    pairs.push({ key: bytes.subarray(at + PAIR_BYTES, keyEnd), value: bytes.subarray(keyEnd, end) })
    at = end
  }
  return pairs
}

const corruptAt = (position: number): PlatformError =>
  new PlatformError(ERROR_CODES.dataDamaged, `the backup is corrupt at byte ${position}`)

/** Reads exact byte counts from a stream of arbitrary chunks. */
class ByteSource {
  readonly #chunks: AsyncIterator<Buffer>
  #parts: Buffer[] = []
  #bufferedBytes = 0
  /** Stream offset of the next byte. */
  position = 0

  constructor(chunks: AsyncIterable<Buffer>) {
    this.#chunks = chunks[Symbol.asyncIterator]()
  }

  async take(length: number): Promise<Buffer> {
    while (this.#bufferedBytes < length) {
      if (!(await this.#fill()))
        throw new PlatformError(ERROR_CODES.dataDamaged, `the backup is cut short: it ends at byte ${this.position + this.#bufferedBytes}`)
    }
    const first = this.#parts[0]
    const whole = first !== undefined && first.length >= length ? first : Buffer.concat(this.#parts, this.#bufferedBytes)
    const rest = whole.subarray(length)
    if (whole === first) this.#parts.shift()
    else this.#parts = []
    if (rest.length > 0) this.#parts.unshift(rest)
    this.#bufferedBytes -= length
    this.position += length
    return whole.subarray(0, length)
  }

  async isAtEnd(): Promise<boolean> {
    return this.#bufferedBytes === 0 && !(await this.#fill())
  }

  async close(): Promise<void> {
    await this.#chunks.return?.()
  }

  async #fill(): Promise<boolean> {
    const { value, done } = await this.#chunks.next()
    if (done === true) return false
    this.#parts.push(value)
    this.#bufferedBytes += value.length
    return true
  }
}
