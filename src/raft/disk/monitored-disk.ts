// SPDX-License-Identifier: Apache-2.0
// A `Disk` whose changes are timed by the disk monitor. Reads and removals are not: no commit waits for them, and they are
// legitimately slow for cold or large files.
import type { Disk, DiskFile, DiskSpace } from '#base/port/disk'
import type { DiskMonitor } from './disk-monitor.ts'

type Monitor = Pick<DiskMonitor, 'track'>

export class MonitoredDisk implements Disk {
  readonly #disk: Disk
  readonly #monitor: Monitor

  constructor(disk: Disk, monitor: Monitor) {
    this.#disk = disk
    this.#monitor = monitor
  }

  async open(path: string, mode: 'create' | 'open' | 'read'): Promise<DiskFile> {
    if (mode === 'read') return await this.#disk.open(path, mode)
    return new MonitoredFile(await this.#monitor.track(this.#disk.open(path, mode)), this.#monitor)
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
    return this.#monitor.track(this.#disk.makeDirectory(directory))
  }

  remove(path: string): Promise<void> {
    return this.#disk.remove(path)
  }

  removeDirectory(directory: string): Promise<void> {
    return this.#disk.removeDirectory(directory)
  }

  rename(from: string, to: string): Promise<void> {
    return this.#monitor.track(this.#disk.rename(from, to))
  }

  syncDirectory(directory: string): Promise<void> {
    return this.#monitor.track(this.#disk.syncDirectory(directory))
  }

  space(): Promise<DiskSpace> {
    return this.#disk.space()
  }
}

class MonitoredFile implements DiskFile {
  readonly path: string
  readonly #file: DiskFile
  readonly #monitor: Monitor

  constructor(file: DiskFile, monitor: Monitor) {
    this.path = file.path
    this.#file = file
    this.#monitor = monitor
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
    return this.#monitor.track(this.#file.write(offset, buffers))
  }

  sync(): Promise<void> {
    return this.#monitor.track(this.#file.sync())
  }

  truncate(size: number): Promise<void> {
    return this.#monitor.track(this.#file.truncate(size))
  }

  close(): Promise<void> {
    return this.#file.close()
  }
}
