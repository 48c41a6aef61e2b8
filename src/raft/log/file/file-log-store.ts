// SPDX-License-Identifier: Apache-2.0
// The file-based log store, used for the write-ahead log and the segment logs. All groups share one stream of frames, with one write
// and one fsync per batch (D1, D7). See frame.ts for the format, check/recover.ts for recovery, and docs/decisions/log-files.md for
// the reasons.
import { assert, must } from '#base/assert'
import type { Semaphore } from '#base/async/semaphore'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Disk, DiskFile } from '#base/port/disk'
import type { ScrubCursor } from '#base/port/scrub'
import type { Entry, GroupId, LogIndex, Term } from '../../core/message.ts'
import type {
  CopiedFile,
  EntryCopies,
  EntryPiece,
  GroupWrite,
  HeldLog,
  LogCopy,
  LogCorruption,
  LogPressure,
  LogScrub,
  LogStore,
  LogUsage,
  RecoveredGroup,
  ScrubCursors,
  StoredGroup,
  TornTail,
} from '../../log-store.ts'
import { type EncodedFrame, encodeFrame, sealFrame } from './append.ts'
import { recover } from './check/recover.ts'
import { type FileFlaw, scrubFrames, scrubIndex } from './check/scrub.ts'
import { CleanEndFile } from './clean-end.ts'
import { encodeSegmentHeader, FRAME, type LogPosition, segmentName } from './frame.ts'
import { type GroupLog, GroupTable, type RecoveredLog } from './group-table.ts'
import { IndexFiles } from './index/index-files.ts'
import { IndexPages } from './index/index-pages.ts'
import { isIntact, type Piece, readEntries } from './read.ts'
import { readPieces } from './read-pieces.ts'
import { Segment, segmentAt } from './segment.ts'
import { WrittenAhead } from './written-ahead.ts'

export interface FileLogOptions {
  /** Where the files are, relative to the data directory. */
  readonly directory: string
  /** The size at which a segment rolls; a larger batch gets a segment to itself. Default 64 MiB, maximum 1 GiB. */
  readonly segmentBytes?: number
  /** Time without writes after which the log is marked durable on the disk. 100 ms by default. */
  readonly idleMs?: number
  /** The source for repairing corrupt entries. Without it, such an entry stays unreadable, and `open` fails if recovery scans it. */
  readonly copies?: EntryCopies
  /** Computes the CRC-32C of an entry's data, for owners that can derive it without reading every byte. */
  readonly checksumOf?: (data: Buffer) => number
  /**
   * Concurrency limits shared by many stores, which bound their open files. Reads have their own limit, because a repairing read waits
   * for a write.
   */
  readonly slots?: { readonly changes: Semaphore; readonly reads: Semaphore }
}

const SEGMENT_BYTES_DEFAULT = 64 * 1024 * 1024
const IDLE_MS_DEFAULT = 100
/** Bytes read at once while searching for corrupt entries. */
const REPAIR_READ_BYTES = 1024 * 1024
/** Every start scans the active segment, so a clean shutdown closes one that has more entries. */
const RESCANNED_ENTRIES_MAX = 10_000

export class FileLogStore implements LogStore {
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #directory: string
  readonly #segmentBytes: number
  readonly #idleMs: number
  readonly #copies: EntryCopies | undefined
  readonly #slots: FileLogOptions['slots']
  readonly #checksumOf: FileLogOptions['checksumOf']
  readonly #cleanEnd: CleanEndFile
  readonly #indexes: IndexFiles
  readonly #pages = new IndexPages()
  readonly #table = new GroupTable()
  readonly #ahead = new WrittenAhead((batch) => this.#appendAhead(batch))
  /** Contiguous and ascending. The last one is the active segment. */
  #segments: Segment[] = []
  /** Crc of the last header written: the next frame carries it. */
  #chain = 0
  /** Everything before this position is durable. */
  #durable: LogPosition = 0
  /** The clean-shutdown marker exists and must be removed before the first write. */
  #hasCleanEnd = false
  /** The disk itself shows that the whole log is durable. */
  #marked = true
  #state: 'new' | 'open' | 'closed' = 'new'
  /** The I/O error after which every operation fails. */
  #failure: unknown
  /** The running exclusive operation: a write, mark, reclaim or close. Never rejects. */
  #busy: Promise<void> | undefined
  #idleTimer: Timer | undefined
  #lastWriteMs = 0
  #tornTail: TornTail | undefined

  constructor(disk: Disk, clock: Clock, options: FileLogOptions) {
    this.#disk = disk
    this.#clock = clock
    this.#directory = options.directory
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES_DEFAULT
    this.#idleMs = options.idleMs ?? IDLE_MS_DEFAULT
    this.#copies = options.copies
    this.#slots = options.slots
    this.#checksumOf = options.checksumOf
    this.#cleanEnd = new CleanEndFile(disk, options.directory)
    this.#indexes = new IndexFiles(disk, options.directory)
  }

  get tornTail(): TornTail | undefined {
    return this.#tornTail
  }

  async open(): Promise<readonly RecoveredGroup[]> {
    assert(this.#state === 'new', 'a log store is opened once')
    this.#state = 'open'
    return this.#exclusive(async () => {
      const names = await this.#disk.list(this.#directory)
      // A non-empty directory was synced before its files were created.
      if (names.length === 0) await this.#disk.makeDirectory(this.#directory)
      const clean = await this.#cleanEnd.read(names)
      const recovered = await recover({
        disk: this.#disk,
        directory: { path: this.#directory, names },
        table: this.#table,
        clean,
        indexes: this.#indexes,
        hasCopies: this.#copies !== undefined,
      })
      this.#segments = recovered.segments
      this.#chain = recovered.chain
      this.#hasCleanEnd = clean !== undefined
      this.#marked = recovered.marked
      this.#tornTail = recovered.tornTail
      if (this.#segments.length === 0) await this.#createSegment(0)
      this.#durable = this.#active().end
      this.#armIdleTimer()
      return await this.#withConfEntries(recovered.groups)
    })
  }

  write(batch: readonly GroupWrite[], { sync }: { readonly sync: boolean }): Promise<void> {
    return this.#exclusive(async () => {
      const rest = this.#ahead.onWrite(batch)
      this.#table.check(rest)
      const frame = rest.length === 0 ? undefined : this.#encode(rest)
      if (frame !== undefined) {
        if (this.#isFullFor(frame)) await this.#roll()
        await this.#append(frame)
        this.#marked = false
      }
      if (sync) {
        const synced = this.#sync()
        this.#ahead.onSyncing()
        await synced
      }
      this.#ahead.onWriteDone()
      // Entries become readable only after the requested sync.
      if (frame !== undefined) this.#table.apply(frame.head)
      this.#armIdleTimer()
    })
  }

  writeAhead(batch: readonly GroupWrite[]): void {
    this.#ahead.offer(batch)
  }

  #encode(batch: readonly GroupWrite[]): EncodedFrame {
    return encodeFrame(FRAME.batch, batch, this.#table.keeps, undefined, this.#checksumOf)
  }

  /** Never rolls the segment, which needs exclusive access. */
  #appendAhead(batch: readonly GroupWrite[]): Promise<Buffer> | undefined {
    const frame = this.#encode(batch)
    if (this.#failure !== undefined || this.#isFullFor(frame)) return undefined
    this.#marked = false
    return this.#append(frame).then(() => frame.head)
  }

  term(group: GroupId, index: LogIndex): Term | undefined {
    return this.#table.get(group)?.term(index)
  }

  stateOf(group: GroupId): StoredGroup | undefined {
    const log = this.#table.get(group)
    return log?.isWritten ? { hardState: log.hardState, start: log.start, lastIndex: log.entries.last } : undefined
  }

  read(group: GroupId, from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]> {
    return this.#slots?.reads.run(() => this.#read(group, from, to, bytesMax)) ?? this.#read(group, from, to, bytesMax)
  }

  async #read(group: GroupId, from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]> {
    this.#checkUsable()
    assert(from < to, 'a read names at least one entry')
    const source = { segments: this.#segments, pages: this.#pages, repair: (piece: Piece) => this.#repair(group, piece) }
    return readEntries(source, this.#held(group, from, to), from, to, bytesMax)
  }

  async readLocal(group: GroupId, index: LogIndex): Promise<Buffer> {
    this.#checkUsable()
    const [entry] = await readEntries(
      { segments: this.#segments, pages: this.#pages },
      this.#held(group, index, index + 1),
      index,
      index + 1,
      0,
    )
    return must(entry, 'a read returns one entry at least').data
  }

  /** Overwrites a corrupt entry in place with a peer's copy, if there is one. The caller pins the segment. */
  async #repair(group: GroupId, piece: Piece): Promise<Buffer | undefined> {
    const { segment, position, entry } = piece
    const data = await this.#copies?.fetch(group, entry.index, (copy) => isIntact(piece, copy))
    if (data !== undefined)
      await this.#exclusive(async () => {
        await segment.file.write(position - segment.base, [data])
        await segment.file.sync()
      })
    // Recovery and restore refuse a corrupt active file, but load a closed one from its index.
    else if (segment === this.#active()) await this.rollSegment()
    return data
  }

  readPieces(group: GroupId, pieces: readonly EntryPiece[]): Promise<readonly Buffer[]> {
    return this.#slots?.reads.run(() => this.#readPieces(group, pieces)) ?? this.#readPieces(group, pieces)
  }

  async #readPieces(group: GroupId, pieces: readonly EntryPiece[]): Promise<readonly Buffer[]> {
    this.#checkUsable()
    const first = must(pieces[0], 'a read names at least one piece').index
    const log = this.#held(group, first, (pieces.at(-1) as EntryPiece).index + 1)
    return readPieces({ segments: this.#segments, pages: this.#pages }, log, pieces)
  }

  /** The log of a group that holds entries [from, to). */
  #held(group: GroupId, from: LogIndex, to: LogIndex): GroupLog {
    const log = this.#table.get(group)
    if (log?.entries.has(from) && log.entries.has(to - 1)) return log
    const held = log === undefined ? 'nothing' : `(${log.entries.base}, ${log.entries.last}]`
    throw new PlatformError(ERROR_CODES.offsetOutOfRange, `read entries [${from}, ${to}) of group ${group}: the log holds ${held}`)
  }

  pressure(bytes = 0): LogPressure {
    const { base } = this.#firstNeeded()
    const closedEnd = this.#active().base
    const end = base === closedEnd ? undefined : segmentAt(this.#segments, Math.min(base + Math.max(1, bytes), closedEnd) - 1).end
    const freedBytes = must(this.#segments[0], 'there is a file').base
    return { bytes: this.#bytes(), freedBytes, holders: end === undefined ? [] : this.#table.holders(end) }
  }

  usage(): LogUsage {
    const { hits: pageHits, misses: pageMisses } = this.#pages
    return { files: this.#segments.length, bytes: this.#bytes(), memoryBytes: this.#table.memoryBytes, pageHits, pageMisses }
  }

  #bytes(): number {
    let bytes = 0
    for (const { size, indexSize } of this.#segments) bytes += size + indexSize
    return bytes
  }

  async reclaim(): Promise<void> {
    return this.#exclusive(async () => {
      const needed = this.#firstNeeded()
      if (needed === this.#segments[0]) return
      // Record the new first segment before deleting older ones, so that recovery can tell a lost file from a reclaimed one.
      const frame = encodeFrame(FRAME.batch, [], this.#table.keeps, needed.base)
      await this.#append(frame)
      await this.#sync()
      this.#table.apply(frame.head)
      const free = this.#segments.splice(0, this.#segments.indexOf(needed))
      for (const segment of free) {
        await segment.retire()
        await this.#disk.remove(segment.path)
        await this.#indexes.remove(segment)
      }
      await this.#disk.syncDirectory(this.#directory)
      this.#marked = false
      this.#armIdleTimer()
    })
  }

  rollSegment(): Promise<void> {
    return this.#exclusive(async () => {
      if (this.#active().size > this.#active().openingEnd) await this.#roll()
    })
  }

  /** Reports at most one flaw per segment and one per index. Reads verify entries independently of this. */
  async scrub(cursorOf: ScrubCursors): Promise<LogScrub> {
    this.#checkUsable()
    const corrupt: LogCorruption[] = []
    const verified = this.#table.ends()
    const { end } = this.#active()
    let cursor = cursorOf(this.#directory)
    if (cursor.position > end) cursor.position = 0
    while (cursor.position < end && this.#state !== 'closed') {
      const segment = segmentAt(this.#segments, cursor.position)
      if (segment.base >= end) break
      const to = Math.min(end, segment.end)
      segment.pin()
      try {
        const flaws = await this.#scrubSegment(segment, to, cursor)
        for (const flaw of flaws) corrupt.push({ ...flaw, entries: this.#table.entriesIn(segment) })
        // The pass's own cursor stays before the first flaw, so that a restart finds it again.
        if (flaws.length > 0) cursor = { position: to, pace: cursor.pace }
      } finally {
        await segment.unpin()
      }
    }
    return { damaged: corrupt, verified }
  }

  async #scrubSegment(segment: Segment, to: LogPosition, cursor: ScrubCursor): Promise<readonly FileFlaw[]> {
    let flaw = await scrubFrames(segment, to, cursor)
    if (this.#state === 'closed') return []
    // Only a closed segment can be repaired, and only then does the log open despite the corruption.
    if (flaw !== undefined && segment === this.#active()) await this.rollSegment()
    if (flaw !== undefined && (await this.#repairAll(segment, cursor))) flaw = await scrubFrames(segment, to, cursor)
    return [flaw, await scrubIndex(segment, this.#disk.fullPath(segment.indexPath), this.#pages, cursor)].filter(
      (found) => found !== undefined,
    )
  }

  /** Reads all entries of a closed segment, which repairs the corrupt ones. Returns false if there are no peers to repair from. */
  async #repairAll(segment: Segment, { pace }: ScrubCursor): Promise<boolean> {
    if (this.#copies === undefined) return false
    for (const { group, from, to } of this.#table.entriesIn(segment))
      try {
        for (let index = from; index < to && this.#state !== 'closed'; ) {
          const entries = await this.read(group, index, to, REPAIR_READ_BYTES)
          await pace(
            entries.reduce((bytes, { data }) => bytes + data.length, 0),
            entries.length,
          )
          index += entries.length
        }
      } catch (error) {
        // Retention removed the entries, or no peer has them now. The next scrub retries.
        if (!isPlatformError(error, ERROR_CODES.dataDamaged) && !isPlatformError(error, ERROR_CODES.offsetOutOfRange)) throw error
      }
    return true
  }

  hold(): Promise<HeldLog> {
    return new Promise((resolve, reject) => {
      const held = (): Promise<void> =>
        new Promise((release) => {
          resolve({ copy: { ...copySegments(this.#segments), rollSegment: () => this.rollSegment() }, release })
        })
      // Takes no slot: all stores are held at once, and holding does no I/O.
      this.#exclusive(held, false).catch(reject)
    })
  }

  async close(): Promise<void> {
    await this.#exclusive(async () => {
      this.#state = 'closed'
      this.#idleTimer?.cancel()
      if (!this.#hasCleanEnd) {
        if (this.#table.recentCount > RESCANNED_ENTRIES_MAX) await this.#roll()
        await this.#sync()
        await this.#cleanEnd.write({ position: this.#active().end, chain: this.#chain })
      }
      for (const segment of this.#segments) await segment.retire()
    })
  }

  async #withConfEntries(groups: readonly RecoveredLog[]): Promise<readonly RecoveredGroup[]> {
    const complete: RecoveredGroup[] = []
    for (const group of groups) {
      const log = must(this.#table.get(group.group), 'a recovered group is in the table')
      const confEntries: Entry[] = []
      for (const index of log.entries.confs()) {
        confEntries.push(...(await readEntries({ segments: this.#segments, pages: this.#pages }, log, index, index + 1, 0)))
      }
      complete.push({ ...group, confEntries })
    }
    return complete
  }

  #active(): Segment {
    return must(this.#segments[this.#segments.length - 1], 'an open log has a segment')
  }

  /** The oldest segment that some group needs, or the active one. */
  #firstNeeded(): Segment {
    const oldest = this.#table.oldest()
    return oldest < this.#active().base ? segmentAt(this.#segments, oldest) : this.#active()
  }

  /** The opening frame does not count, so that neither many groups nor a huge batch make files that hold nothing else. */
  #isFullFor(frame: EncodedFrame): boolean {
    const { size, openingEnd } = this.#active()
    return size > openingEnd && size - openingEnd + frame.length > this.#segmentBytes
  }

  /** Starts a new segment. The old data, the new file and its directory entry become durable in that order. */
  async #roll(): Promise<void> {
    await this.#removeCleanEnd()
    await this.#sync()
    const closed = this.#active()
    const chain = this.#chain
    const index = await this.#table.encodeIndex(closed, chain, () => new Promise((resolve) => this.#clock.endOfTurn(resolve)))
    await this.#createSegment(closed.end)
    await this.#indexes.write(closed, index)
    this.#table.adoptNew(closed, index, chain)
  }

  async #createSegment(base: LogPosition): Promise<void> {
    const header = encodeSegmentHeader(base, this.#chain)
    const frame = encodeFrame(FRAME.opening, this.#table.state(), this.#table.keeps, this.#table.first)
    const previous = header.readUInt32BE(header.length - 4)
    const chain = sealFrame(frame, { position: base + header.length, durable: base, previous })
    const file = await this.#disk.open(`${this.#directory}/${segmentName(base)}`, 'create')
    await file.write(0, [header, ...frame.buffers])
    await file.sync()
    await this.#disk.syncDirectory(this.#directory)
    this.#chain = chain
    const segment = new Segment(this.#disk, base, file, header.length + frame.length)
    segment.openingEnd = segment.size
    segment.headerCrc = previous
    this.#segments.push(segment)
    this.#durable = segment.end
  }

  async #append(frame: EncodedFrame): Promise<void> {
    await this.#removeCleanEnd()
    const segment = this.#active()
    const chain = sealFrame(frame, { position: segment.end, durable: this.#durable, previous: this.#chain })
    await segment.file.write(segment.size, frame.buffers)
    segment.size += frame.length
    this.#chain = chain
  }

  async #removeCleanEnd(): Promise<void> {
    if (!this.#hasCleanEnd) return
    await this.#cleanEnd.remove()
    this.#hasCleanEnd = false
  }

  async #sync(): Promise<void> {
    const { file, end } = this.#active()
    if (this.#durable === end) return
    await file.sync()
    this.#durable = end
  }

  /** Appends a frame that proves the earlier ones durable, so that corruption of the last one is not mistaken for a torn write. */
  #mark(): Promise<void> {
    return this.#exclusive(async () => {
      await this.#sync()
      await this.#append(encodeFrame(FRAME.mark, [], this.#table.keeps))
      await this.#sync()
      this.#marked = true
    })
  }

  /** One timer serves all writes: when it fires, it checks the time of the last one. */
  #armIdleTimer(): void {
    this.#lastWriteMs = this.#clock.monotonic()
    if (!this.#marked && this.#idleTimer === undefined) this.#idleTimer = this.#clock.after(this.#idleMs, this.#onIdleTimer)
  }

  readonly #onIdleTimer = (): void => {
    this.#idleTimer = undefined
    if (this.#marked || this.#failure !== undefined || this.#state !== 'open') return
    const leftMs = this.#busy === undefined ? this.#lastWriteMs + this.#idleMs - this.#clock.monotonic() : this.#idleMs
    if (leftMs > 0) this.#idleTimer = this.#clock.after(leftMs, this.#onIdleTimer)
    // A mark that fails has poisoned the store: the next call of its owner reports it.
    else this.#mark().catch(this.#onMarkFailed)
  }

  readonly #onMarkFailed = (error: unknown): void => assert(this.#failure === error, 'a mark that fails poisons the store')

  /** Runs a file-changing operation after all earlier ones. A failure poisons the store. */
  async #exclusive<T>(work: () => Promise<T>, takesSlot = true): Promise<T> {
    while (this.#busy !== undefined) await this.#busy
    this.#checkUsable()
    let release = (): void => {}
    this.#busy = new Promise((resolve) => {
      release = resolve
    })
    try {
      if (!this.#ahead.isSettled) for (const head of await this.#ahead.settle()) this.#table.apply(head)
      return await (takesSlot && this.#slots !== undefined ? this.#slots.changes.run(work) : work())
    } catch (error) {
      this.#failure = error
      throw error
    } finally {
      this.#busy = undefined
      release()
    }
  }

  #checkUsable(): void {
    assert(this.#state !== 'new', 'a log store is opened before it is used')
    if (this.#failure !== undefined)
      throw new PlatformError(
        isPlatformError(this.#failure) ? this.#failure.code : ERROR_CODES.internal,
        `the log in ${this.#disk.fullPath(this.#directory)} failed earlier, and what is on the disk is unknown until it is opened again: ${messageOf(this.#failure)}`,
        { cause: this.#failure },
      )
    if (this.#state === 'closed')
      throw new PlatformError(ERROR_CODES.stopping, `the log in ${this.#disk.fullPath(this.#directory)} is closed`)
  }
}

/** A point-in-time view of a log's segments. Pinning keeps them readable even after they are reclaimed, so no data is copied. */
function copySegments(segments: readonly Segment[]): LogCopy {
  const copied = [...segments]
  for (const segment of copied) segment.pin()
  return {
    files: copied.flatMap(({ path, file, size, indexPath, index, indexSize }) => [
      copyOf(path, file, size),
      ...(index === undefined ? [] : [copyOf(indexPath, index, indexSize)]),
    ]),
    close: async () => {
      for (const segment of copied.splice(0)) await segment.unpin()
    },
  }
}

const copyOf = (path: string, file: DiskFile, size: number): CopiedFile => ({
  path,
  size,
  read: (offset, length) => file.read(offset, Math.min(length, size - offset)),
})
