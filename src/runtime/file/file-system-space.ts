// SPDX-License-Identifier: Apache-2.0
// How large a file system is and how much of it is free. Its counts are in blocks, and the size of a block is not always what Node.js tells: `bsize` is the size that
// suits reads and writes best. On virtiofs (Docker Desktop) that is 1 MiB, while a block has 4 KiB: free space looked 256 times larger than it was.
import { execFile } from 'node:child_process'
import { promises as files } from 'node:fs'
import type { DiskSpace } from '#base/port/disk'

/** Where `bsize` is this, no smaller block has ever been seen. */
const USUAL_BLOCK_BYTES = 4096
const ANSWER_MS = 5_000

/** What Node.js tells of a file system; versions to come may tell the size of a block too. */
export interface FileSystemFigures {
  readonly bsize: number
  readonly frsize?: number
  readonly blocks: number
  readonly bavail: number
}

export class FileSystemSpace {
  readonly #root: string
  readonly #figures: (root: string) => Promise<FileSystemFigures>
  readonly #askSystem: (root: string) => Promise<string>
  /** Asked for once. */
  #blockBytes: Promise<number> | undefined

  constructor(root: string, figures: (root: string) => Promise<FileSystemFigures> = files.statfs, askSystem = blockBytesByCommand) {
    this.#root = root
    this.#figures = figures
    this.#askSystem = askSystem
  }

  async measure(): Promise<DiskSpace> {
    const figures = await this.#figures(this.#root)
    this.#blockBytes ??= this.#findBlockBytes(figures)
    const blockBytes = await this.#blockBytes
    return { freeBytes: figures.bavail * blockBytes, sizeBytes: figures.blocks * blockBytes }
  }

  async #findBlockBytes({ bsize, frsize }: FileSystemFigures): Promise<number> {
    if (frsize !== undefined && frsize > 0) return frsize
    if (bsize <= USUAL_BLOCK_BYTES) return bsize
    const told = Number(await this.#askSystem(this.#root).catch(() => ''))
    // Too little is the safe side: a disk that is believed to have room runs full.
    return Number.isSafeInteger(told) && told > 0 && told <= bsize ? told : USUAL_BLOCK_BYTES
  }
}

/** The "fundamental block size" that the command `stat` of Linux knows. Elsewhere `bsize` is that size already. */
function blockBytesByCommand(root: string): Promise<string> {
  if (process.platform !== 'linux') return files.statfs(root).then(({ bsize }) => String(bsize))
  return new Promise((resolve, reject) => {
    execFile('stat', ['-f', '-c', '%S', root], { timeout: ANSWER_MS }, (error, output) => (error ? reject(error) : resolve(output.trim())))
  })
}
