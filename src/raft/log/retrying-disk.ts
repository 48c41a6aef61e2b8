// SPDX-License-Identifier: Apache-2.0
// A `Disk` that retries writes until a full disk has space again. Nothing is acknowledged meanwhile and a retry is idempotent, so the
// process need not exit. A failed fsync is never retried, because it leaves the file in an unknown state.

import { sleep } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Disk, DiskFile, DiskSpace } from '#base/port/disk'

const RETRY_MS = 250

/** Called after each write that hit a full disk. It may free space; the retry waits for it. */
export type OnFull = () => Promise<void>

export class RetryingDisk implements Disk {
  readonly #disk: Disk
  readonly #clock: Pick<Clock, 'after'>
  readonly #onFull: OnFull

  constructor(disk: Disk, clock: Pick<Clock, 'after'>, onFull: OnFull) {
    this.#disk = disk
    this.#clock = clock
    this.#onFull = onFull
  }

  async open(path: string, mode: 'create' | 'open' | 'read'): Promise<DiskFile> {
    return new RetryingFile(await this.#retryWhileFull(() => this.#disk.open(path, mode)), this.#retryWhileFull)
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
    return this.#retryWhileFull(() => this.#disk.makeDirectory(directory))
  }

  remove(path: string): Promise<void> {
    return this.#disk.remove(path)
  }

  removeDirectory(directory: string): Promise<void> {
    return this.#disk.removeDirectory(directory)
  }

  rename(from: string, to: string): Promise<void> {
    return this.#retryWhileFull(() => this.#disk.rename(from, to))
  }

  syncDirectory(directory: string): Promise<void> {
    return this.#disk.syncDirectory(directory)
  }

  space(): Promise<DiskSpace> {
    return this.#disk.space()
  }

  readonly #retryWhileFull: RetryWhileFull = async (work) => {
    for (;;) {
      try {
        return await work()
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.diskFull)) throw error
        await this.#onFull()
        await sleep(this.#clock, RETRY_MS)
      }
    }
  }
}

type RetryWhileFull = <Result>(work: () => Promise<Result>) => Promise<Result>

class RetryingFile implements DiskFile {
  readonly path: string
  readonly #file: DiskFile
  readonly #retryWhileFull: RetryWhileFull

  constructor(file: DiskFile, retryWhileFull: RetryWhileFull) {
    this.path = file.path
    this.#file = file
    this.#retryWhileFull = retryWhileFull
  }

  size(): Promise<number> {
    return this.#file.size()
  }

  read(offset: number, length: number): Promise<Buffer> {
    return this.#file.read(offset, length)
  }

  readParts(offset: number, lengths: readonly number[]): Promise<readonly Buffer[]> {
    return this.#file.readParts(offset, lengths)
  }

  write(offset: number, buffers: readonly Buffer[]): Promise<void> {
    return this.#retryWhileFull(() => this.#file.write(offset, buffers))
  }

  sync(): Promise<void> {
    return this.#file.sync()
  }

  truncate(size: number): Promise<void> {
    return this.#retryWhileFull(() => this.#file.truncate(size))
  }

  close(): Promise<void> {
    return this.#file.close()
  }
}
