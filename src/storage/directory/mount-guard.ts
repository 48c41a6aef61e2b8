// SPDX-License-Identifier: Apache-2.0
// Detects an unmounted archive directory. An empty mount point must neither receive packs nor make them appear missing. The first
// write therefore creates a marker file in the archive, and each node records locally that it has seen the marker.
import { isInside, OUTSIDE_OF_DATA } from '#base/config/check/archive-check'
import { ignoreFailure, isPlatformError } from '#base/error'
import type { ExternalDirectory } from '#base/port/backends'
import { type BackendDeps, misconfigured, unreachable } from '../backend.ts'

/** No object can have a name with '+'. */
const MARKER = '+robustmq-archive'
const MARKER_TEXT = 'This directory is an archive of RobustMQ. Nodes treat it as unmounted while this file is missing.\n'
/** A directory in the node's data, with an empty file for each archive path seen. */
const SEEN_DIRECTORY = 'archives-seen'

export class MountGuard {
  readonly #deps: BackendDeps
  readonly #directory: ExternalDirectory
  readonly #path: string
  readonly #seenFile: string
  #wasSeen = false

  constructor(deps: BackendDeps, directory: ExternalDirectory, path: string) {
    this.#deps = deps
    this.#directory = directory
    this.#path = path
    this.#seenFile = `${SEEN_DIRECTORY}/${deps.hashing.hash('sha256', Buffer.from(path)).toString('hex', 0, 8)}`
  }

  /** Rejects unless the archive is mounted. Resolves with false for a new archive without a marker. */
  async requireMounted(signal: AbortSignal): Promise<boolean> {
    if ((await this.#directory.stat(MARKER, signal)) !== undefined) {
      await this.recordSeen()
      return true
    }
    if (this.#wasSeen || (await this.#deps.disk?.exists(this.#seenFile))) {
      // A concurrent call may have just created the marker.
      if ((await this.#directory.stat(MARKER, signal)) !== undefined) return true
      const hint = `If it was emptied on purpose: touch ${this.#path}/${MARKER}`
      throw unreachable(`${this.#path} has lost its archive marker: is its file system mounted? ${hint}`)
    }
    if ((await this.#directory.stat('', signal)) !== undefined) return false
    throw misconfigured(`there is no directory ${this.#path}: mount its file system, or create it: mkdir -p ${this.#path}`)
  }

  /** Checks the mount and creates the marker if needed. Called before each write. */
  async prepareWrite(signal: AbortSignal): Promise<void> {
    if (await this.requireMounted(signal)) return
    const data = this.#deps.disk?.fullPath('')
    if (data !== undefined && isInside(await this.#directory.realPath('', signal), await this.#directory.realPath(data, signal)))
      throw misconfigured(`path = "${this.#path}": expected ${OUTSIDE_OF_DATA}`)
    await this.#directory.write(MARKER, [Buffer.from(MARKER_TEXT)], signal).catch((error: unknown) => {
      if (!isPlatformError(error) || error.detail['errno'] !== 'EEXIST') throw error
    })
    await this.#directory.syncDirectory('', signal)
    await this.recordSeen()
  }

  /** Records that the archive exists. A failure is ignored until the next start, because a full local disk must not block archiving. */
  async recordSeen(): Promise<void> {
    if (this.#wasSeen) return
    this.#wasSeen = true
    await this.#writeSeenFile().catch(ignoreFailure)
  }

  async #writeSeenFile(): Promise<void> {
    const { disk } = this.#deps
    if (disk === undefined || (await disk.exists(this.#seenFile))) return
    await disk.makeDirectory(SEEN_DIRECTORY)
    await (await disk.open(this.#seenFile, 'create')).close()
    await disk.syncDirectory(SEEN_DIRECTORY)
  }
}
