// SPDX-License-Identifier: Apache-2.0
// Crash recovery: rebuilds the group table from the log files. Every byte that may not have been durable is verified; closed segments
// are loaded from the heads of their indexes. All checks finish before any file changes, and the repair is idempotent.
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { TornTail } from '../../../log-store.ts'
import type { CleanEnd } from '../clean-end.ts'
import { corruptLogError } from '../corruption.ts'
import { FRAME, type LogPosition, SEGMENT_HEADER_BYTES, SEGMENT_VERSION, segmentBase, segmentName } from '../frame.ts'
import type { GroupTable, RecoveredLog } from '../group-table.ts'
import type { IndexFiles } from '../index/index-files.ts'
import { Segment } from '../segment.ts'
import { bufferedFrame, type Flaw, type Frame, findWitness, inspectFrame, inspectSegmentHeader, isFlaw, ReadWindow } from './inspect.ts'

const COPY_BYTES = 1024 * 1024

export interface LogDirectory {
  readonly path: string
  /** The file names in the directory. */
  readonly names: readonly string[]
}

export interface Recovered {
  readonly groups: readonly RecoveredLog[]
  /** Contiguous and ascending; empty for a new log. The last one is the active segment. */
  readonly segments: Segment[]
  /** Crc that the next frame carries as `previous`. */
  readonly chain: number
  /** Whether the bytes on the disk alone prove that all of the log is durable. */
  readonly marked: boolean
  readonly tornTail: TornTail | undefined
}

/**
 * Loads a log into an empty table, and rebuilds invalid indexes. Rejects with dataDamaged, without changing anything, on corruption.
 * With `hasCopies`, corruption of entry data alone is tolerated.
 */
export const recover = (options: RecoveryOptions): Promise<Recovered> => new Recovery(options).run()

export interface RecoveryOptions {
  readonly disk: Disk
  readonly directory: LogDirectory
  readonly table: GroupTable
  readonly clean: CleanEnd | undefined
  readonly indexes: IndexFiles
  /** Other nodes have the entries too. */
  readonly hasCopies: boolean
}

class Recovery {
  readonly #disk: Disk
  readonly #directory: string
  readonly #names: readonly string[]
  readonly #table: GroupTable
  readonly #clean: CleanEnd | undefined
  readonly #indexes: IndexFiles
  readonly #hasCopies: boolean
  /** Rebuilt indexes that still have to be written. */
  readonly #newIndexes: { readonly segment: Segment; readonly bytes: Buffer }[] = []
  /** All segments found, then those of the log. */
  #segments: Segment[] = []
  #chain: number | undefined
  /** Position up to which the frames themselves prove that the log was durable. */
  #durable: LogPosition = 0
  #marked = false
  /** Offset at which the last segment is cut, if it has a torn tail. */
  #cutAt: number | undefined
  /** The last segment, if a crash interrupted its creation. Nothing in it was acknowledged. */
  #abandoned: Segment | undefined

  constructor({ disk, directory, table, clean, indexes, hasCopies }: RecoveryOptions) {
    this.#hasCopies = hasCopies
    this.#indexes = indexes
    this.#disk = disk
    this.#directory = directory.path
    this.#names = directory.names
    this.#table = table
    this.#clean = clean
  }

  async run(): Promise<Recovered> {
    await this.#openSegments()
    const found = this.#segments
    try {
      this.#segments = withoutGaps(found)
      const closed = await this.#countClosed()
      for (const [at, segment] of this.#segments.entries()) {
        const next = at < closed ? this.#segments[at + 1] : undefined
        if (next !== undefined && (await this.#adopt(segment, next))) continue
        await this.#scan(segment, segment === found[found.length - 1])
        if (next !== undefined) await this.#close(segment)
      }
      if (this.#abandoned !== undefined) this.#segments.pop()
      this.#checkEnds(found)
      const groups = this.#table.settle()
      if (typeof groups === 'string') throw this.#wrongEnd(groups)
      const tornTail = this.#tornTail()
      await this.#repair(found)
      return { groups, segments: this.#segments, chain: this.#chain ?? 0, marked: this.#marked || this.#clean !== undefined, tornTail }
    } catch (error) {
      for (const segment of found) await segment.retire()
      throw error
    }
  }

  async #openSegments(): Promise<void> {
    for (const name of this.#names) {
      const base = segmentBase(name)
      if (base !== undefined) this.#segments.push(await Segment.open(this.#disk, this.#directory, base))
    }
  }

  /** Counts the segments that have a fully created successor, and so were complete and durable. */
  async #countClosed(): Promise<number> {
    const last = this.#segments[this.#segments.length - 1]
    if (last === undefined) return 0
    const window = new ReadWindow(last.file, last.size)
    const header = await inspectSegmentHeader(window)
    const isCreated =
      !isFlaw(header) && !isFlaw(await inspectFrame(window, SEGMENT_HEADER_BYTES, { base: last.base, previous: header.crc }))
    return Math.max(0, this.#segments.length - (isCreated ? 1 : 2))
  }

  /** Loads a closed segment from its index. Returns false if the segment has to be scanned instead. */
  async #adopt(segment: Segment, next: Segment): Promise<boolean> {
    const header = await inspectSegmentHeader(new ReadWindow(segment.file, Math.min(segment.size, SEGMENT_HEADER_BYTES)))
    const nextHeader = await inspectSegmentHeader(new ReadWindow(next.file, Math.min(next.size, SEGMENT_HEADER_BYTES)))
    if (isFlaw(header) || isFlaw(nextHeader) || header.version !== SEGMENT_VERSION || header.base !== segment.base) return false
    if (this.#chain !== undefined && header.previous !== this.#chain) return false
    const head = await this.#indexes.open(segment)
    segment.headerCrc = header.crc
    if (head === undefined || !this.#table.adopt(segment, head, nextHeader.previous)) return false
    this.#chain = nextHeader.previous
    return true
  }

  async #close(segment: Segment): Promise<void> {
    const chain = must(this.#chain, 'a segment that was read has a last frame')
    const bytes = await this.#table.encodeIndex(segment, chain, () => Promise.resolve())
    this.#table.adoptNew(segment, bytes, chain)
    this.#newIndexes.push({ segment, bytes })
  }

  async #scan(segment: Segment, isLast: boolean): Promise<void> {
    const window = new ReadWindow(segment.file, segment.size)
    const header = await inspectSegmentHeader(window)
    if (isFlaw(header)) {
      const corruption = await this.#corruptionIn(window, segment, isLast, 0, header)
      if (corruption !== undefined) throw corruptLogError(segment.fullPath, 0, corruption)
      this.#abandoned = segment
      return
    }
    if (header.version !== SEGMENT_VERSION)
      throw new PlatformError(
        ERROR_CODES.dataVersion,
        `log file ${segment.fullPath} has format ${header.version}; this version reads ${SEGMENT_VERSION}`,
      )
    if (header.base !== segment.base)
      throw corruptLogError(segment.fullPath, 0, `the header is of the segment at ${header.base}: the file was renamed`)
    if (this.#chain !== undefined && header.previous !== this.#chain)
      throw corruptLogError(segment.fullPath, 0, 'the file does not follow on the one before it')
    segment.headerCrc = header.crc
    let chain = header.crc
    for (let offset = SEGMENT_HEADER_BYTES; offset < segment.size || offset === SEGMENT_HEADER_BYTES; ) {
      const expected = { base: segment.base, previous: chain }
      const found = bufferedFrame(window, offset, expected) ?? (await inspectFrame(window, offset, expected))
      const frame = isFlaw(found) ? await this.#handleFlaw(window, segment, isLast, offset, found) : found
      if (frame === undefined) return
      this.#table.apply(frame.head)
      if (offset === SEGMENT_HEADER_BYTES) segment.openingEnd = offset + frame.header.length
      this.#durable = frame.header.durable
      this.#marked = frame.header.kind !== FRAME.batch && frame.header.durable === frame.header.position
      chain = frame.header.crc
      this.#chain = chain
      offset += frame.header.length
    }
  }

  /**
   * Handles a bad frame. Returns undefined for a torn tail, which is truncated. Corruption throws, unless it affects only entry data
   * that peers have: the replica then still knows its indexes and terms, so it can vote as before.
   */
  async #handleFlaw(window: ReadWindow, segment: Segment, isLast: boolean, offset: number, flaw: Flaw): Promise<Frame | undefined> {
    const corruption = await this.#corruptionIn(window, segment, isLast, offset, flaw)
    if (corruption !== undefined) {
      if (this.#hasCopies && flaw.frame !== undefined) return flaw.frame
      throw corruptLogError(segment.fullPath, offset, corruption)
    }
    // A segment without its opening frame lacks the state of the groups, so it is not continued but created again.
    if (offset <= SEGMENT_HEADER_BYTES) this.#abandoned = segment
    else this.#cutAt = offset
    return undefined
  }

  /** Why a flaw is certainly corruption. Undefined if a torn write could explain it. */
  async #corruptionIn(window: ReadWindow, segment: Segment, isLast: boolean, offset: number, flaw: Flaw): Promise<string | undefined> {
    if (!flaw.torn) return flaw.text
    if (!isLast) return `${flaw.text}, and later files follow`
    if (this.#clean !== undefined) return `${flaw.text}, though the log was closed cleanly at position ${this.#clean.position}`
    const witness = await findWitness(window, flaw.searchFrom, segment.base, segment.base + offset)
    return witness === -1 ? undefined : `${flaw.text}, and the frame at byte ${witness} was written after it had been synced`
  }

  /** The log must start where its newest `first` record says, and end where the clean-shutdown marker says. */
  #checkEnds(found: readonly Segment[]): void {
    const last = this.#segments[this.#segments.length - 1]
    const { first } = this.#table
    if (last === undefined) {
      if (found.length > 1 || (this.#abandoned?.base ?? 0) > 0)
        throw this.#wrongEnd('the files before this one are missing or not complete')
      if (this.#clean !== undefined)
        throw corruptLogError(this.#disk.fullPath(this.#directory), 0, 'all files of a log that was closed cleanly are missing')
      return
    }
    if (!this.#segments.some((segment) => segment.base === first)) {
      const needed = found.filter((segment) => segment.base >= first)
      const broken = needed.find((segment, at) => segment.base !== (needed[at - 1]?.end ?? first))
      const before = needed[needed.indexOf(broken!) - 1]
      throw before === undefined
        ? corruptLogError(
            this.#disk.fullPath(this.#directory),
            0,
            `the log begins at position ${first}, and ${segmentName(first)} is missing`,
          )
        : corruptLogError(
            before.fullPath,
            before.size,
            `the file ends at position ${before.end}, but the next one begins at ${broken!.base}`,
          )
    }
    const end = last.end
    if (this.#clean !== undefined && (this.#clean.position !== end || this.#clean.chain !== this.#chain))
      throw corruptLogError(
        last.fullPath,
        last.size,
        `the log was closed cleanly at position ${this.#clean.position}, but it ends at ${end}`,
      )
  }

  #wrongEnd(text: string): PlatformError {
    const last = this.#segments[this.#segments.length - 1] ?? this.#abandoned
    return corruptLogError(last?.fullPath ?? this.#disk.fullPath(this.#directory), last?.size ?? 0, text)
  }

  /** The bytes that the repair is going to discard. */
  #tornTail(): TornTail | undefined {
    const segment = this.#abandoned ?? (this.#cutAt === undefined ? undefined : this.#segments.at(-1))
    const offset = this.#cutAt ?? 0
    return segment && { path: segment.fullPath, offset, bytes: segment.size - offset }
  }

  async #repair(found: readonly Segment[]): Promise<void> {
    if (this.#abandoned !== undefined) await this.#remove(this.#abandoned)
    const last = this.#segments[this.#segments.length - 1]
    if (last !== undefined && this.#clean === undefined) {
      if (this.#cutAt !== undefined) {
        last.size = this.#cutAt
        await last.file.truncate(last.size)
      }
      await this.#rewriteTail(last)
    }
    // Segments below the first that is needed were being removed when the process ended; they may have gaps.
    const unneeded = found.filter((segment) => segment !== this.#abandoned && segment.base < this.#table.first)
    for (const segment of unneeded) await this.#remove(segment)
    this.#segments = this.#segments.filter((segment) => segment.base >= this.#table.first)
    for (const { segment, bytes } of this.#newIndexes) if (segment.base >= this.#table.first) await this.#indexes.write(segment, bytes)
    await this.#indexes.removeOthers(this.#segments.slice(0, -1), this.#names)
    // After a clean shutdown the directory is already synced.
    if (this.#clean === undefined || unneeded.length > 0) await this.#disk.syncDirectory(this.#directory)
  }

  /**
   * Rewrites and syncs the part of the log that may not be durable. After a failed fsync, the kernel can mark pages clean that never
   * reached the disk, so another fsync alone would do nothing.
   */
  async #rewriteTail(segment: Segment): Promise<void> {
    for (let at = Math.max(0, this.#durable - segment.base); at < segment.size; ) {
      const bytes = await segment.file.read(at, Math.min(COPY_BYTES, segment.size - at))
      await segment.file.write(at, [bytes])
      at += must(bytes.length || undefined, 'a file that was just read still has its bytes')
    }
    await segment.file.sync()
  }

  async #remove(segment: Segment): Promise<void> {
    await segment.retire()
    await this.#disk.remove(segment.path)
  }
}

/** The segments after the last gap. Earlier ones may be leftovers of an interrupted reclaim, which `#checkEnds` verifies. */
function withoutGaps(segments: readonly Segment[]): Segment[] {
  let from = 0
  for (let at = 1; at < segments.length; at++) if (segments[at - 1]!.end !== segments[at]!.base) from = at
  return segments.slice(from)
}
