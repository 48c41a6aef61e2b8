// SPDX-License-Identifier: Apache-2.0
// Reads operator-managed files, with a size limit.
import { open, readdir, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { FileReader } from '#base/port/file-reader'
import { fileError } from './file-error.ts'

/** Ample for certificate bundles. Prevents a wrong path, such as a device, from exhausting memory. */
const SIZE_BYTES_MAX = 1024 * 1024
const CHUNK_BYTES = 256 * 1024

export class NodeFileReader implements FileReader {
  readonly #sizeBytesMax: number

  constructor(sizeBytesMax = SIZE_BYTES_MAX) {
    this.#sizeBytesMax = sizeBytesMax
  }

  async read(path: string, bytesMax = this.#sizeBytesMax): Promise<Buffer> {
    try {
      const file = await open(path, 'r')
      try {
        const chunks: Buffer[] = []
        let length = 0
        while (length <= bytesMax) {
          const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES)
          if (bytesRead === 0) return Buffer.concat(chunks, length)
          chunks.push(buffer.subarray(0, bytesRead))
          length += bytesRead
        }
      } finally {
        await file.close()
      }
    } catch (cause) {
      throw fileError('read', path, cause as NodeJS.ErrnoException)
    }
    throw new PlatformError(ERROR_CODES.tooLarge, `cannot read ${path}: it has more than ${bytesMax} bytes`, { detail: { path } })
  }

  /** The absolute paths of a directory's regular files. Follows symlinks and skips dangling ones. */
  async list(directory: string): Promise<readonly string[]> {
    const names = await readdir(directory).catch((cause: NodeJS.ErrnoException) => {
      throw fileError('read', directory, cause)
    })
    const paths = names.map((name) => resolve(directory, name))
    const stats = await Promise.all(paths.map((path) => stat(path).catch(() => undefined)))
    return paths.filter((_, at) => stats[at]?.isFile())
  }

  /** Follows symlinks, because container secrets are rotated by swapping a link. */
  async stamp(path: string): Promise<string | undefined> {
    try {
      const { ino, size, mtimeMs } = await stat(path)
      return `${ino}:${size}:${mtimeMs}`
    } catch {
      return undefined
    }
  }
}
