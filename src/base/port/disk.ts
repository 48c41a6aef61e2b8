// SPDX-License-Identifier: Apache-2.0
// File I/O in the data directory. A crash may lose or tear unsynced writes and undo unsynced directory changes; the simulator models
// this.

export interface DiskFile {
  readonly path: string
  /** Size in bytes, counting unsynced writes. */
  size(): Promise<number>
  /** Reads up to `length` bytes at `offset`; shorter only at the end of the file. */
  read(offset: number, length: number): Promise<Buffer>
  /** Reads up to 1,024 consecutive ranges into separate buffers, which are short or empty only at the end of the file. */
  readParts(offset: number, lengths: readonly number[]): Promise<readonly Buffer[]>
  /** Writes all buffers at `offset` or rejects. Not durable until `sync`. The buffers must not change meanwhile. */
  write(offset: number, buffers: readonly Buffer[]): Promise<void>
  /** Makes data and size durable. After a rejection, the state of all unsynced bytes is unknown. */
  sync(): Promise<void>
  truncate(size: number): Promise<void>
  close(): Promise<void>
}

export interface DiskSpace {
  /** Bytes that can still be written. */
  readonly freeBytes: number
  /** Total capacity of the file system. */
  readonly sizeBytes: number
}

/** Rejects with PlatformError diskFull, diskFailed or notFound. Paths use '/', relative to the data directory. */
export interface Disk {
  /** 'create' fails when the file exists, the others when it does not. 'read' opens read-only. */
  open(path: string, mode: 'create' | 'open' | 'read'): Promise<DiskFile>
  exists(path: string): Promise<boolean>
  /** The absolute path, for messages only. */
  fullPath(path: string): string
  /** Names in a directory, sorted. Empty when there is no such directory. */
  list(directory: string): Promise<readonly string[]>
  /** Creates the directory and its parents, durably. */
  makeDirectory(directory: string): Promise<void>
  remove(path: string): Promise<void>
  /** Removes a directory whose entries have all been removed durably. It may reappear, empty, after a power loss. */
  removeDirectory(directory: string): Promise<void>
  rename(from: string, to: string): Promise<void>
  /** Makes created, renamed and removed names of the directory durable. */
  syncDirectory(directory: string): Promise<void>
  space(): Promise<DiskSpace>
}
