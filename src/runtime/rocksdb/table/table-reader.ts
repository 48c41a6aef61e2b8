// SPDX-License-Identifier: Apache-2.0
// Reads table files beside RocksDB. A few stay open for a moment, since opening costs more than reading a block. They must close soon, or
// they would hold the disk space of deleted tables.
import { type FileHandle, open } from 'node:fs/promises'
import * as path from 'node:path'
import { Semaphore } from '#base/async/semaphore'
import type { Clock, Timer } from '#base/port/clock'
import { fileError } from '../../file/file-error.ts'

const READS_MAX = 4
const OPEN_FILES_MAX = 8
export const READER_FILES_MAX = OPEN_FILES_MAX + READS_MAX
const OPEN_MS = 1000

interface OpenFile {
  readonly handle: Promise<FileHandle>
  readers: number
}

export class TableReader {
  readonly #directory: string
  readonly #clock: Pick<Clock, 'after'>
  readonly #reads = new Semaphore(READS_MAX)
  /** By name, the longest open first. */
  readonly #files = new Map<string, OpenFile>()
  #timer: Timer | undefined

  constructor(directory: string, clock: Pick<Clock, 'after'>) {
    this.#directory = directory
    this.#clock = clock
  }

  /** Returns fewer bytes only at the end of the file. Rejects like `Disk`. */
  read(name: string, offset: number, length: number): Promise<Buffer> {
    return this.#reads.run(async () => {
      const file = this.#files.get(name) ?? this.#open(name)
      file.readers++
      try {
        const { buffer, bytesRead } = await (await file.handle).read(Buffer.allocUnsafe(length), 0, length, offset)
        return buffer.subarray(0, bytesRead)
      } catch (error) {
        this.#files.delete(name)
        throw fileError('read', path.join(this.#directory, name), error as NodeJS.ErrnoException)
      } finally {
        if (--file.readers === 0 && this.#files.get(name) !== file) void close(file)
      }
    })
  }

  /** Files that are being read close afterwards. */
  async closeFiles(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = undefined
    await Promise.all([...this.#files.keys()].map((name) => this.#close(name)))
  }

  #open(name: string): OpenFile {
    const [oldest] = this.#files.keys()
    if (oldest !== undefined && this.#files.size >= OPEN_FILES_MAX) void this.#close(oldest)
    const file = { handle: open(path.join(this.#directory, name), 'r'), readers: 0 }
    this.#files.set(name, file)
    this.#timer ??= this.#clock.after(OPEN_MS, () => void this.closeFiles())
    return file
  }

  async #close(name: string): Promise<void> {
    const file = this.#files.get(name)
    this.#files.delete(name)
    if (file?.readers === 0) await close(file)
  }
}

/** Nothing was written, so a failure loses nothing. */
const close = ({ handle }: OpenFile): Promise<void> => handle.then((opened) => opened.close()).catch(() => undefined)
