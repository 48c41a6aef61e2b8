// SPDX-License-Identifier: Apache-2.0
// A `DiskFile` on a Node.js file handle.
import { fdatasyncSync, type promises, writevSync } from 'node:fs'
import { byteCountOf, withoutPrefix } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import type { DiskFile } from '#base/port/disk'
import { fileError } from './file-error.ts'
import { type InlineWritePolicy, NO_TRUST } from './inline-write-policy.ts'

/** Buffers that one system call takes: IOV_MAX of Linux and macOS. */
const VECTOR_COUNT_MAX = 1024

export class NodeFile implements DiskFile {
  readonly path: string
  readonly #full: string
  readonly #handle: promises.FileHandle
  /**
   * The first sync failure. The kernel then drops the dirty pages and would report success next time, so all later syncs must fail
   * too.
   */
  #failure: PlatformError | undefined
  readonly #inlineWrites: InlineWritePolicy | undefined
  /** Writes, syncs and truncations started so far. */
  #started = 0
  /** Unfinished operations. They hold file locks that an inline write would block on. */
  #inFlight = 0
  /** Deadline for the next inline write. Set only by a sync that overlapped no other operation. */
  #trustEndMs = NO_TRUST
  /** The sequence number of the last write that was completed inline. */
  #lastInlineWrite = -1

  /** Without `inlineWrites`, every write uses the thread pool. */
  constructor(path: string, full: string, handle: promises.FileHandle, inlineWrites?: InlineWritePolicy) {
    this.#inlineWrites = inlineWrites
    this.path = path
    this.#full = full
    this.#handle = handle
  }

  async size(): Promise<number> {
    try {
      return (await this.#handle.stat()).size
    } catch (cause) {
      throw this.#error('measure', cause)
    }
  }

  async read(offset: number, length: number): Promise<Buffer> {
    const bytes = Buffer.allocUnsafe(length)
    let filled = 0
    try {
      while (filled < length) {
        const { bytesRead } = await this.#handle.read(bytes, filled, length - filled, offset + filled)
        if (bytesRead === 0) break
        filled += bytesRead
      }
    } catch (cause) {
      throw this.#error('read', cause)
    }
    return filled === length ? bytes : bytes.subarray(0, filled)
  }

  async readParts(offset: number, lengths: readonly number[]): Promise<readonly Buffer[]> {
    const parts = lengths.map((length) => Buffer.allocUnsafe(length))
    let filled = 0
    try {
      for (let rest = withoutPrefix(parts, 0); rest.length > 0; ) {
        const { bytesRead } = await this.#handle.readv(rest, offset + filled)
        if (bytesRead === 0) return cutTo(parts, filled)
        filled += bytesRead
        rest = withoutPrefix(rest, bytesRead)
      }
    } catch (cause) {
      throw this.#error('read', cause)
    }
    return parts
  }

  async write(offset: number, buffers: readonly Buffer[]): Promise<void> {
    const trustEndMs = this.#trustEndMs
    const number = this.#begin()
    try {
      const bytes = byteCountOf(buffers)
      const taken = buffers.length <= VECTOR_COUNT_MAX ? this.#writeOnLoop(offset, buffers, bytes, trustEndMs) : 0
      if (taken < bytes) await this.#writeInPool(offset + taken, withoutPrefix(buffers, taken))
      else if (taken > 0) this.#lastInlineWrite = number
    } catch (cause) {
      throw this.#error('write', cause)
    } finally {
      this.#inFlight--
    }
  }

  async sync(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure
    const number = this.#begin()
    const startedMs = this.#inlineWrites?.now() ?? 0
    try {
      // fdatasync also persists the size, which POSIX counts as metadata needed to read the data.
      if (this.#lastInlineWrite === number - 1 && this.#inlineWrites?.claimSync(startedMs) === true) {
        fdatasyncSync(this.#handle.fd)
        this.#inlineWrites.noteSync(startedMs)
      } else await this.#handle.datasync()
      if (this.#started === number && this.#inFlight === 1) this.#trustEndMs = this.#inlineWrites?.trustAfterSync(startedMs) ?? NO_TRUST
    } catch (cause) {
      this.#failure = this.#error('sync', cause)
      throw this.#failure
    } finally {
      this.#inFlight--
    }
  }

  async truncate(size: number): Promise<void> {
    this.#begin()
    try {
      await this.#handle.truncate(size)
    } catch (cause) {
      throw this.#error('truncate', cause)
    } finally {
      this.#inFlight--
    }
  }

  async close(): Promise<void> {
    try {
      await this.#handle.close()
    } catch (cause) {
      throw this.#error('close', cause)
    }
  }

  /** Returns the operation's sequence number. */
  #begin(): number {
    this.#trustEndMs = NO_TRUST
    this.#inFlight++
    return ++this.#started
  }

  /** Returns the bytes written; 0 if the write must use the thread pool. */
  #writeOnLoop(offset: number, buffers: readonly Buffer[], bytes: number, trustEndMs: number): number {
    const inlineWrites = this.#inlineWrites
    if (bytes === 0 || inlineWrites?.allows(bytes, trustEndMs) !== true) return 0
    const startedMs = inlineWrites.now()
    try {
      return writevSync(this.#handle.fd, buffers, offset)
    } finally {
      inlineWrites.noteWrite(startedMs)
    }
  }

  async #writeInPool(offset: number, buffers: readonly Buffer[]): Promise<void> {
    let at = offset
    for (let from = 0; from < buffers.length; from += VECTOR_COUNT_MAX)
      at += await this.#writeVector(at, buffers.slice(from, from + VECTOR_COUNT_MAX))
  }

  /** Continues after short writes. Returns the total length. */
  async #writeVector(offset: number, buffers: Buffer[]): Promise<number> {
    let rest = buffers
    let written = 0
    while (rest.length > 0) {
      const { bytesWritten } = await this.#handle.writev(rest, offset + written)
      if (bytesWritten === 0) throw new Error('the file takes no more bytes')
      written += bytesWritten
      rest = withoutPrefix(rest, bytesWritten)
    }
    return written
  }

  #error(operation: string, cause: unknown): PlatformError {
    return cause instanceof PlatformError ? cause : fileError(operation, this.#full, cause as NodeJS.ErrnoException)
  }
}

/** Truncates the buffers to `length` bytes in total. */
function cutTo(buffers: readonly Buffer[], length: number): Buffer[] {
  let left = length
  return buffers.map((buffer) => {
    const part = buffer.subarray(0, left)
    left -= part.length
    return part
  })
}
