// SPDX-License-Identifier: Apache-2.0
// Streams a large file in chunks.
import { open, stat } from 'node:fs/promises'
import { fileError } from './file-error.ts'

const CHUNK_BYTES = 1024 * 1024

/** Rejects with notFound or diskFailed. */
export async function* readChunks(path: string): AsyncGenerator<Buffer, void> {
  const file = await open(path, 'r').catch((cause) => Promise.reject(fileError('read', path, cause)))
  try {
    for (;;) {
      const { bytesRead, buffer } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES)
      if (bytesRead === 0) return
      yield buffer.subarray(0, bytesRead)
    }
  } catch (cause) {
    throw fileError('read', path, cause as NodeJS.ErrnoException)
  } finally {
    await file.close()
  }
}

/** Rejects with notFound or diskFailed. */
export async function sizeOfFile(path: string): Promise<number> {
  const { size } = await stat(path).catch((cause) => Promise.reject(fileError('read', path, cause)))
  return size
}
