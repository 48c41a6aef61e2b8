// SPDX-License-Identifier: Apache-2.0
// Detects an unmounted archive directory. An empty mount point must neither receive packs nor make them appear missing. The first
// write therefore creates a marker file in the archive, and each node records locally that it has seen the marker.
import { isInside, OUTSIDE_OF_DATA } from '#base/config/check/archive-check'
import { ignoreFailure, isPlatformError } from '#base/error'
import type { OutsideDirectory } from '#base/port/backends'
import { type BackendGround, misconfigured, unreachable } from '../backend.ts'

/** No object can have a name with '+'. */
const MARK = '+robustmq-archive'
const MARK_TEXT = 'This directory is an archive of RobustMQ. Nodes treat it as unmounted while this file is missing.\n'
/** A directory in the node's data, with an empty file for each archive path seen. */
const NOTES = 'archives-seen'

export class Root {
  readonly #ground: BackendGround
  readonly #directory: OutsideDirectory
  readonly #path: string
  readonly #note: string
  #wasSeen = false

  constructor(ground: BackendGround, directory: OutsideDirectory, path: string) {
    this.#ground = ground
    this.#directory = directory
    this.#path = path
    this.#note = `${NOTES}/${ground.hashing.hash('sha256', Buffer.from(path)).toString('hex', 0, 8)}`
  }

  /** Rejects unless the archive is mounted. Resolves with false for a new archive without a marker. */
  async demand(signal: AbortSignal): Promise<boolean> {
    if ((await this.#directory.facts(MARK, signal)) !== undefined) {
      await this.noteSeen()
      return true
    }
    if (this.#wasSeen || (await this.#ground.disk?.exists(this.#note))) {
      // A concurrent call may have just created the marker.
      if ((await this.#directory.facts(MARK, signal)) !== undefined) return true
      const anew = `If it was emptied on purpose: touch ${this.#path}/${MARK}`
      throw unreachable(`${this.#path} has lost its archive marker: is its file system mounted? ${anew}`)
    }
    if ((await this.#directory.facts('', signal)) !== undefined) return false
    throw misconfigured(`there is no directory ${this.#path}: mount its file system, or create it: mkdir -p ${this.#path}`)
  }

  /** Checks the mount and creates the marker if needed. Called before each write. */
  async claim(signal: AbortSignal): Promise<void> {
    if (await this.demand(signal)) return
    const data = this.#ground.disk?.fullPath('')
    if (data !== undefined && isInside(await this.#directory.realPath('', signal), await this.#directory.realPath(data, signal)))
      throw misconfigured(`path = "${this.#path}": expected ${OUTSIDE_OF_DATA}`)
    await this.#directory.write(MARK, [Buffer.from(MARK_TEXT)], signal).catch((error: unknown) => {
      if (!isPlatformError(error) || error.detail['errno'] !== 'EEXIST') throw error
    })
    await this.#directory.syncDirectory('', signal)
    await this.noteSeen()
  }

  /** Records that the archive exists. A failure is ignored until the next start, because a full local disk must not block archiving. */
  async noteSeen(): Promise<void> {
    if (this.#wasSeen) return
    this.#wasSeen = true
    await this.#writeNote().catch(ignoreFailure)
  }

  async #writeNote(): Promise<void> {
    const { disk } = this.#ground
    if (disk === undefined || (await disk.exists(this.#note))) return
    await disk.makeDirectory(NOTES)
    await (await disk.open(this.#note, 'create')).close()
    await disk.syncDirectory(NOTES)
  }
}
