// SPDX-License-Identifier: Apache-2.0
// Measures a file system's size and free space. statfs counts in fundamental blocks, but Node.js reports only `bsize`, the preferred
// I/O size. On virtiofs (Docker Desktop) these are 4 KiB and 1 MiB, which would overstate free space 256 times.
import { execFile } from 'node:child_process'
import { promises as files } from 'node:fs'
import type { DiskSpace } from '#base/port/disk'

/** A `bsize` up to this is trusted as the block size. */
const USUAL_BLOCK_BYTES = 4096
const TIMEOUT_MS = 5_000

/** The result of statfs. `frsize` is used if Node.js provides it. */
export interface FileSystemStats {
  readonly bsize: number
  readonly frsize?: number
  readonly blocks: number
  readonly bavail: number
}

export class FileSystemSpace {
  readonly #root: string
  readonly #statfs: (root: string) => Promise<FileSystemStats>
  readonly #queryBlockSize: (root: string) => Promise<string>
  /** Determined once. */
  #blockBytes: Promise<number> | undefined
  #nextStats: Promise<FileSystemStats> | undefined

  constructor(root: string, stats: (root: string) => Promise<FileSystemStats> = files.statfs, queryBlockSize = blockBytesByCommand) {
    this.#root = root
    this.#statfs = stats
    this.#queryBlockSize = queryBlockSize
  }

  async measure(): Promise<DiskSpace> {
    const stats = await this.#sharedStatfs()
    this.#blockBytes ??= this.#findBlockBytes(stats)
    const blockBytes = await this.#blockBytes
    return { freeBytes: stats.bavail * blockBytes, sizeBytes: stats.blocks * blockBytes }
  }

  /** Several components check the disk on the same tick. A call is shared only until it starts, so no result is stale. */
  #sharedStatfs(): Promise<FileSystemStats> {
    this.#nextStats ??= Promise.resolve().then(() => {
      this.#nextStats = undefined
      return this.#statfs(this.#root)
    })
    return this.#nextStats
  }

  async #findBlockBytes({ bsize, frsize }: FileSystemStats): Promise<number> {
    if (frsize !== undefined && frsize > 0) return frsize
    if (bsize <= USUAL_BLOCK_BYTES) return bsize
    const reported = Number(await this.#queryBlockSize(this.#root).catch(() => ''))
    // Underestimating is safer: an overestimate would let the disk fill up.
    return Number.isSafeInteger(reported) && reported > 0 && reported <= bsize ? reported : USUAL_BLOCK_BYTES
  }
}

/** Gets the fundamental block size from stat(1) on Linux. Elsewhere `bsize` is already correct. */
function blockBytesByCommand(root: string): Promise<string> {
  if (process.platform !== 'linux') return files.statfs(root).then(({ bsize }) => String(bsize))
  return new Promise((resolve, reject) => {
    execFile('stat', ['-f', '-c', '%S', root], { timeout: TIMEOUT_MS }, (error, output) => (error ? reject(error) : resolve(output.trim())))
  })
}
