// SPDX-License-Identifier: Apache-2.0
// The places in which archives are: directories, web servers, databases. A call whose signal is aborted ends as soon as the system lets it.

export interface DirectoryEntry {
  readonly name: string
  readonly isDirectory: boolean
}

export interface FileFacts {
  readonly bytes: number
  /** By the clock of the file system. */
  readonly modifiedMs: number
}

/**
 * A directory that is not the node's, and may be on another machine. Paths are relative to it; '' is the directory itself. Rejects as `Disk` does, with the
 * system's code as `detail.errno`. However long it hangs, it never takes the threads that the node's own disk needs.
 */
export interface OutsideDirectory {
  /** Creates a file, whose bytes are durable when it resolves. */
  write(path: string, parts: readonly Buffer[], signal: AbortSignal): Promise<void>
  /** A buffer is shorter than its range only at the end of the file. */
  read(path: string, ranges: readonly { readonly offset: number; readonly length: number }[], signal: AbortSignal): Promise<Buffer[]>
  /** Undefined when there is nothing. */
  facts(path: string, signal: AbortSignal): Promise<FileFacts | undefined>
  /** Files and directories, in any order. None when there is no such directory. */
  entries(path: string, signal: AbortSignal): Promise<readonly DirectoryEntry[]>
  /** One level, unless it is there. */
  makeDirectory(path: string, signal: AbortSignal): Promise<void>
  rename(from: string, to: string, signal: AbortSignal): Promise<void>
  /** A file, unless it is gone. */
  remove(path: string, signal: AbortSignal): Promise<void>
  /** False when it stays, as when it is not empty. */
  removeDirectory(path: string, signal: AbortSignal): Promise<boolean>
  syncDirectory(path: string, signal: AbortSignal): Promise<void>
  /** Absolute and without links. Here `path` may be absolute too. */
  realPath(path: string, signal: AbortSignal): Promise<string>
}

export interface Backends {
  /** Touches nothing yet. */
  directory(root: string): OutsideDirectory
}
