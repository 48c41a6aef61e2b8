// SPDX-License-Identifier: Apache-2.0
// The files that hold the backlog of memory queues beyond their budget. A file is written once, never synced, and deleted with its last
// range. Only this process knows the ranges, so it deletes the files of its predecessor at start.
import { crc32c } from '#base/binary/crc32c'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'

const DIRECTORY = 'queue-spill'

export interface SpilledRange {
  /** Rejects with dataDamaged, or with an error of the disk. */
  read(): Promise<Buffer>
  /** Call once. */
  release(): void
}

interface SpillFile {
  readonly path: string
  readonly bytes: number
  /** Its ranges, and the reads in flight. */
  users: number
}

export class SpillFiles {
  /** The size of all files. */
  bytes = 0
  readonly #disk: Disk
  readonly #removals = new Set<Promise<void>>()
  #lastFile = 0

  constructor(disk: Disk) {
    this.#disk = disk
  }

  async removeLeftovers(): Promise<void> {
    for (const name of await this.#disk.list(DIRECTORY)) await this.#disk.remove(`${DIRECTORY}/${name}`)
  }

  /** Resolves when the files without a range are deleted. */
  async idle(): Promise<void> {
    await Promise.all(this.#removals)
  }

  /** Writes one file, with a range for each part. Rejects with an error of the disk. */
  async write(parts: readonly Buffer[]): Promise<readonly SpilledRange[]> {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0)
    if (this.bytes === 0) await this.#disk.makeDirectory(DIRECTORY)
    const file: SpillFile = { path: `${DIRECTORY}/${++this.#lastFile}`, bytes, users: 1 }
    this.bytes += bytes
    try {
      const handle = await this.#disk.open(file.path, 'create')
      await handle.write(0, parts).finally(() => handle.close())
      let end = 0
      return parts.map((part) => {
        end += part.length
        return this.#rangeOf(file, end - part.length, part.length, crc32c(part))
      })
    } finally {
      this.#release(file)
    }
  }

  #rangeOf(file: SpillFile, offset: number, length: number, crc: number): SpilledRange {
    file.users++
    return { read: () => this.#read(file, offset, length, crc), release: () => this.#release(file) }
  }

  async #read(file: SpillFile, offset: number, length: number, crc: number): Promise<Buffer> {
    file.users++
    try {
      const handle = await this.#disk.open(file.path, 'read')
      const bytes = await handle.read(offset, length).finally(() => handle.close())
      if (bytes.length === length && crc32c(bytes) === crc) return bytes
      throw new PlatformError(ERROR_CODES.dataDamaged, `${this.#disk.fullPath(file.path)} is corrupt at byte ${offset}`)
    } finally {
      this.#release(file)
    }
  }

  /** A file that cannot be deleted stays until the next start. */
  #release(file: SpillFile): void {
    if (--file.users > 0) return
    const removal = this.#disk
      .remove(file.path)
      .catch(ignoreFailure)
      .then(() => {
        this.bytes -= file.bytes
        this.#removals.delete(removal)
      })
    this.#removals.add(removal)
  }
}
