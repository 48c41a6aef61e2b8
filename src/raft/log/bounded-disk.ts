// SPDX-License-Identifier: Apache-2.0
// A `Disk` that bounds its open file descriptors: idle files are closed in LRU order and reopened on demand. Files with unsynced
// writes, and removed or renamed files, stay open.
import { assert } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk, DiskFile, DiskSpace } from '#base/port/disk'

export class BoundedDisk implements Disk {
  readonly #disk: Disk
  readonly #idleMax: number
  /** Files whose descriptor may be closed, least recently used first. */
  readonly #idle = new Set<BoundedFile>()
  /** All logically open files, by path. */
  readonly #files = new Map<string, Set<BoundedFile>>()

  /** `idleMax`: how many idle files keep their descriptor. */
  constructor(disk: Disk, idleMax: number) {
    this.#disk = disk
    this.#idleMax = idleMax
  }

  async open(path: string, mode: 'create' | 'open' | 'read'): Promise<DiskFile> {
    const file = new BoundedFile(path, await this.#disk.open(path, mode), {
      open: () => this.#disk.open(path, 'open'),
      idle: (idle) => this.#onIdle(idle),
      busy: (busy) => void this.#idle.delete(busy),
      closed: (closed) => this.#onClosed(closed),
    })
    const others = this.#files.get(path)
    if (others === undefined) this.#files.set(path, new Set([file]))
    else others.add(file)
    this.#onIdle(file)
    return file
  }

  exists(path: string): Promise<boolean> {
    return this.#disk.exists(path)
  }

  fullPath(path: string): string {
    return this.#disk.fullPath(path)
  }

  list(directory: string): Promise<readonly string[]> {
    return this.#disk.list(directory)
  }

  makeDirectory(directory: string): Promise<void> {
    return this.#disk.makeDirectory(directory)
  }

  async remove(path: string): Promise<void> {
    for (const file of this.#files.get(path) ?? []) await file.keepOpen()
    await this.#disk.remove(path)
  }

  removeDirectory(directory: string): Promise<void> {
    return this.#disk.removeDirectory(directory)
  }

  async rename(from: string, to: string): Promise<void> {
    for (const path of [from, to]) for (const file of this.#files.get(path) ?? []) await file.keepOpen()
    await this.#disk.rename(from, to)
  }

  syncDirectory(directory: string): Promise<void> {
    return this.#disk.syncDirectory(directory)
  }

  space(): Promise<DiskSpace> {
    return this.#disk.space()
  }

  #onIdle(file: BoundedFile): void {
    this.#idle.add(file)
    if (this.#idle.size <= this.#idleMax) return
    const [longest] = this.#idle
    assert(longest !== undefined, 'a set that is too large has a first')
    this.#idle.delete(longest)
    longest.closeDescriptor()
  }

  #onClosed(file: BoundedFile): void {
    this.#idle.delete(file)
    const others = this.#files.get(file.path)
    others?.delete(file)
    if (others?.size === 0) this.#files.delete(file.path)
  }
}

interface FileOwner {
  open(): Promise<DiskFile>
  /** The file's descriptor may be closed. */
  idle(file: BoundedFile): void
  busy(file: BoundedFile): void
  closed(file: BoundedFile): void
}

class BoundedFile implements DiskFile {
  readonly path: string
  readonly #owner: FileOwner
  /** Undefined while the descriptor is closed. */
  #handle: Promise<DiskFile> | undefined
  /** The pending close of the previous descriptor. */
  #closing: Promise<void> = Promise.resolve()
  #users = 0
  #isDirty = false
  /** Number of writes and truncations started. */
  #changes = 0
  #staysOpen = false
  #isClosed = false

  constructor(path: string, handle: DiskFile, owner: FileOwner) {
    this.path = path
    this.#handle = Promise.resolve(handle)
    this.#owner = owner
  }

  size(): Promise<number> {
    return this.#use((file) => file.size())
  }

  read(offset: number, length: number): Promise<Buffer> {
    return this.#use((file) => file.read(offset, length))
  }

  readParts(offset: number, lengths: readonly number[]): Promise<readonly Buffer[]> {
    return this.#use((file) => file.readParts(offset, lengths))
  }

  write(offset: number, buffers: readonly Buffer[]): Promise<void> {
    return this.#change((file) => file.write(offset, buffers))
  }

  /** A concurrent write is not covered, so the file counts as clean only if nothing else used it meanwhile. */
  sync(): Promise<void> {
    const changes = this.#changes
    return this.#use(async (file) => {
      await file.sync()
      if (this.#users === 1 && this.#changes === changes) this.#isDirty = false
    })
  }

  truncate(size: number): Promise<void> {
    return this.#change((file) => file.truncate(size))
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#owner.closed(this)
    const handle = this.#handle
    this.#handle = undefined
    await this.#closing
    await (await handle)?.close()
  }

  /** Keeps the descriptor open, because the path is about to become invalid. */
  async keepOpen(): Promise<void> {
    this.#staysOpen = true
    await this.#use(async () => undefined)
  }

  /** Closes the idle descriptor. A failure is ignored, since all data is synced. */
  closeDescriptor(): void {
    const handle = this.#handle
    this.#handle = undefined
    this.#closing = this.#closing.then(async () => (await handle)?.close()).catch(() => undefined)
  }

  #change(work: (file: DiskFile) => Promise<void>): Promise<void> {
    this.#isDirty = true
    this.#changes++
    return this.#use(work)
  }

  async #use<Result>(work: (file: DiskFile) => Promise<Result>): Promise<Result> {
    if (this.#isClosed) throw new PlatformError(ERROR_CODES.diskFailed, `${this.path} is closed`)
    this.#users++
    this.#owner.busy(this)
    try {
      this.#handle ??= this.#open()
      return await work(await this.#handle)
    } finally {
      if (--this.#users === 0 && !this.#isDirty && !this.#staysOpen && this.#handle !== undefined) this.#owner.idle(this)
    }
  }

  async #open(): Promise<DiskFile> {
    try {
      await this.#closing
      return await this.#owner.open()
    } catch (error) {
      this.#handle = undefined
      throw error
    }
  }
}
