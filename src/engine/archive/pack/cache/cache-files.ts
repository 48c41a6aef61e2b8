// SPDX-License-Identifier: Apache-2.0
// The disk cache: a few append-only files, evicted whole in LRU order (D-932). The index is in memory only, so nothing is synced and
// startup deletes the files. Disk errors surface as cache misses.

import { Semaphore } from '#base/async/semaphore'
import { ignoreFailure, isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Disk, DiskFile } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import { Mutex } from '../../../log/maintenance/mutex.ts'

/** The owner of a byte range in a cache file. */
export interface CacheEntry {
  /** A pinned entry keeps its file from eviction, unless the whole cache is dropped. */
  isPinned(): boolean
  /** Reports where the bytes were written, or undefined when their file is evicted. */
  moved(location: FileLocation | undefined): void
}

export interface FileLocation {
  readonly file: CacheFile
  readonly offset: number
}

interface CacheFile {
  readonly handle: DiskFile
  readonly entries: CacheEntry[]
  readonly reads: Set<Promise<unknown>>
  bytes: number
  /** Size charged against the cache limit. */
  weightBytes: number
}

interface Write {
  readonly bytes: Buffer
  readonly entry: CacheEntry
}

const DIRECTORY = 'archive-cache'
const FILE_COUNT = 32
/** Minimum charge per entry, so that the byte limit also bounds the in-memory index. */
const ENTRY_BYTES_MIN = 16 * 1024
/** Two reads and one write leave one of Node's four pool threads to the logs. */
const READS_MAX = 2
/** Writes beyond this backlog are dropped. */
const BACKLOG_BYTES_MAX = 48 * 1024 * 1024
/** How long writes pause after a disk error or low disk space. */
const PAUSE_MS = 60_000

export class CacheFiles {
  readonly #clock: Clock
  readonly #disk: Disk
  readonly #logger: Logger
  readonly #limitBytes: () => number
  /** The least recently used first. */
  readonly #files = new Set<CacheFile>()
  readonly #changes = new Mutex()
  readonly #reads = new Semaphore(READS_MAX)
  readonly #waiting: Write[] = []
  #activeFile: CacheFile | undefined
  #nextNumber = 0
  #backlogBytes = 0
  #pausedUntilMs = Number.POSITIVE_INFINITY
  #hasWarned = false

  constructor(clock: Clock, disk: Disk, logger: Logger, limitBytes: () => number) {
    this.#clock = clock
    this.#disk = disk
    this.#logger = logger
    this.#limitBytes = limitBytes
  }

  get bytes(): number {
    return [...this.#files].reduce((sum, file) => sum + file.bytes, 0)
  }

  /** Zero while writes are paused. */
  get capacityBytes(): number {
    return this.#clock.monotonic() < this.#pausedUntilMs ? 0 : this.#limitBytes()
  }

  /** Writes arrive faster than the disk completes them. */
  get isBehind(): boolean {
    return this.#backlogBytes > BACKLOG_BYTES_MAX / 2
  }

  async start(): Promise<void> {
    await this.#changes.run(() => this.#removeAll())
    this.#pausedUntilMs = Number.NEGATIVE_INFINITY
  }

  stop(): Promise<void> {
    return this.drop(Number.POSITIVE_INFINITY)
  }

  drop(pauseMs = PAUSE_MS): Promise<void> {
    this.#pause(pauseMs)
    return this.#changes.run(() => this.#removeAll())
  }

  /** Best effort. Calls `entry.moved` if the bytes were cached. */
  async write(bytes: Buffer, entry: CacheEntry): Promise<void> {
    if (this.#backlogBytes > BACKLOG_BYTES_MAX) return
    this.#backlogBytes += bytes.length
    this.#waiting.push({ bytes, entry })
    await this.#changes.run(() => this.#writeWaiting().catch((error: unknown) => this.#failed(error)))
    this.#backlogBytes -= bytes.length
  }

  /** Resolves with undefined on a miss or an error. The caller verifies the checksum. */
  async read({ file, offset }: FileLocation, skipped: number, length: number): Promise<Buffer | undefined> {
    const read = this.#reads
      .run(async () => (this.#files.has(file) ? await file.handle.read(offset + skipped, length) : undefined))
      .catch(ignoreFailure)
    file.reads.add(read)
    const bytes = await read
    file.reads.delete(read)
    return bytes?.length === length ? bytes : undefined
  }

  touch(file: CacheFile): void {
    if (this.#files.delete(file)) this.#files.add(file)
  }

  /** Batches as many queued writes as fit in a file, because each write costs a whole turn of a busy event loop. */
  async #writeWaiting(): Promise<void> {
    const capacity = this.capacityBytes
    let [count, weight] = [0, 0]
    for (const { bytes } of this.#waiting) {
      const more = Math.max(ENTRY_BYTES_MIN, bytes.length)
      if (count > 0 && weight + more > capacity / FILE_COUNT) break
      count++
      weight += more
    }
    if (count === 0) return
    const writes = this.#waiting.splice(0, count)
    const isCacheable = weight <= capacity / 2
    // Shrink even if these bytes are not cached: the limit may have been lowered.
    if (!(await this.#shrinkTo(isCacheable ? capacity - weight : capacity)) || !isCacheable) return
    if (this.#activeFile === undefined || this.#activeFile.weightBytes >= capacity / FILE_COUNT) this.#activeFile = await this.#create()
    const file = this.#activeFile
    file.weightBytes += weight
    this.touch(file)
    const buffers = writes.map(({ bytes }) => bytes)
    await file.handle.write(file.bytes, buffers)
    this.#hasWarned = false
    for (const { bytes, entry } of writes) {
      file.entries.push(entry)
      entry.moved({ file, offset: file.bytes })
      file.bytes += bytes.length
    }
  }

  /** False when too much is pinned. */
  async #shrinkTo(weightBytes: number): Promise<boolean> {
    let excess = [...this.#files].reduce((sum, file) => sum + file.weightBytes, -weightBytes)
    for (const file of [...this.#files]) {
      if (excess <= 0) break
      if (file.reads.size > 0 || file.entries.some((entry) => entry.isPinned())) continue
      excess -= file.weightBytes
      await this.#close(file)
      await this.#disk.remove(file.handle.path)
    }
    return excess <= 0
  }

  async #create(): Promise<CacheFile> {
    if (this.#files.size === 0) await this.#disk.makeDirectory(DIRECTORY)
    const handle = await this.#disk.open(`${DIRECTORY}/${this.#nextNumber++}.cache`, 'create')
    const file: CacheFile = { handle, entries: [], reads: new Set(), bytes: 0, weightBytes: 0 }
    this.#files.add(file)
    return file
  }

  async #close(file: CacheFile): Promise<void> {
    this.#files.delete(file)
    if (this.#activeFile === file) this.#activeFile = undefined
    for (const entry of file.entries) entry.moved(undefined)
    await Promise.all(file.reads)
    await file.handle.close().catch(ignoreFailure)
  }

  async #removeAll(): Promise<void> {
    for (const file of [...this.#files]) await this.#close(file)
    const names = (await this.#disk.list(DIRECTORY).catch(ignoreFailure)) ?? []
    for (const name of names) await this.#disk.remove(`${DIRECTORY}/${name}`).catch(ignoreFailure)
  }

  async #failed(error: unknown): Promise<void> {
    if (!isPlatformError(error)) throw error
    if (!this.#hasWarned)
      this.#logger.log('warn', 'the cache of archives cannot be written; it is emptied, and reads go to the archives', {
        error: error.message,
      })
    this.#hasWarned = true
    this.#pause(PAUSE_MS)
    await this.#removeAll()
  }

  #pause(pauseMs: number): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#clock.monotonic() + pauseMs)
  }
}
