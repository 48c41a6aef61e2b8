// SPDX-License-Identifier: Apache-2.0
// A small disk. Mounting it requires root.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const MIB = 1024 * 1024

/** A file of a fixed size, with a file system in it. */
export class ImageDisk {
  readonly root = mkdtempSync(join(tmpdir(), 'robustmq-disk-'))
  readonly directory = join(this.root, 'mounted')
  #filling: ChildProcess | undefined

  constructor(sizeMiB: number) {
    const image = join(this.root, 'image')
    mkdirSync(this.directory)
    execFileSync('truncate', ['-s', `${sizeMiB}M`, image])
    execFileSync('mkfs.ext4', ['-q', '-m', '0', image])
    execFileSync('mount', ['-o', 'loop', image, this.directory])
  }

  get freeMiB(): number {
    const { bavail, bsize } = statfsSync(this.directory)
    return Math.round((bavail * bsize) / MIB)
  }

  /** Fills all free space, including space that is freed later. */
  fill(): void {
    this.#filling = spawn('sh', ['-c', 'while :; do cat /dev/zero >> "$0" 2>/dev/null; sleep 0.2; done', join(this.directory, 'foreign')], {
      stdio: 'ignore',
      detached: true,
    })
  }

  clear(): void {
    if (this.#filling?.pid !== undefined) process.kill(-this.#filling.pid, 'SIGKILL')
    this.#filling = undefined
    rmSync(join(this.directory, 'foreign'), { force: true })
  }

  remove(): void {
    this.clear()
    execFileSync('umount', ['-l', this.directory])
    rmSync(this.root, { recursive: true, force: true })
  }
}
