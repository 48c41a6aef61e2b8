// SPDX-License-Identifier: Apache-2.0
// Manages the index files of closed segments. An index is renamed into place once durable, and can always be rebuilt.
import type { Disk } from '#base/port/disk'
import { type LogPosition, segmentName } from '../frame.ts'
import type { Segment } from '../segment.ts'
import { headBytesOf } from './segment-index.ts'

const INDEX_NAME = /^\d{20}\.index$/
/** The temporary name during a write. */
const NEW_NAME = 'index.new'

/** Holds the head of an index of about 70 groups. */
const FIRST_READ_BYTES = 4096

const indexName = (base: LogPosition): string => segmentName(base).replace(/log$/, 'index')

export class IndexFiles {
  readonly #disk: Disk
  readonly #directory: string
  readonly #newPath: string

  constructor(disk: Disk, directory: string) {
    this.#disk = disk
    this.#directory = directory
    this.#newPath = `${directory}/${NEW_NAME}`
  }

  /** Opens the index of a segment, if there is one, and returns at least its head. */
  async open(segment: Segment): Promise<Buffer | undefined> {
    if (!(await this.#disk.exists(segment.indexPath))) return undefined
    segment.index = await this.#disk.open(segment.indexPath, 'open')
    segment.indexSize = await segment.index.size()
    const first = await segment.index.read(0, Math.min(segment.indexSize, FIRST_READ_BYTES))
    const headBytes = Math.min(segment.indexSize, headBytesOf(first))
    return headBytes <= first.length ? first : await segment.index.read(0, headBytes)
  }

  /** The directory is not synced, because a missing index is rebuilt. */
  async write(segment: Segment, bytes: Buffer): Promise<void> {
    await this.#removeIfThere(this.#newPath)
    const file = await this.#disk.open(this.#newPath, 'create')
    await file.write(0, [bytes])
    await file.sync()
    // A BoundedDisk could never release the descriptor of a file that was renamed while open.
    await file.close()
    await this.#disk.rename(this.#newPath, segment.indexPath)
    await segment.index?.close()
    segment.index = await this.#disk.open(segment.indexPath, 'open')
    segment.indexSize = bytes.length
  }

  remove({ indexPath }: Segment): Promise<void> {
    return this.#removeIfThere(indexPath)
  }

  /** Removes the indexes in `found` that belong to none of `segments`, and a leftover temporary file. */
  async removeOthers(segments: readonly Segment[], found: readonly string[]): Promise<void> {
    const names = new Set(segments.map(({ base }) => indexName(base)))
    for (const name of found) {
      if (INDEX_NAME.test(name) && !names.has(name)) await this.#disk.remove(`${this.#directory}/${name}`)
      else if (name === NEW_NAME) await this.#removeIfThere(this.#newPath)
    }
  }

  async #removeIfThere(path: string): Promise<void> {
    if (await this.#disk.exists(path)) await this.#disk.remove(path)
  }
}
