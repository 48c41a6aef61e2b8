// SPDX-License-Identifier: Apache-2.0
// Compression by Node's zlib.
import { promisify } from 'node:util'
import zlib from 'node:zlib'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Compression } from '#base/port/compression'

/** Each chunk costs a round trip to the thread pool. */
const CHUNK_BYTES = 256 * 1024
/** Missing before Node.js 22.15. */
const { zstdDecompressSync } = zlib as { zstdDecompressSync?: (frame: Buffer, options: zlib.ZlibOptions & { params: object }) => Buffer }
/** ZSTD_d_windowLogMax. The library allocates the window that a frame declares, and levels up to 19 need at most 8 MiB. */
const ZSTD_PARAMETERS = { 100: 23 }
const ZSTD_EXPECTED_RATIO = 8

export class NodeCompression implements Compression {
  gunzip(bytes: Buffer, bytesMax: number): Buffer {
    try {
      return zlib.gunzipSync(bytes, { maxOutputLength: bytesMax })
    } catch (cause) {
      throw decompressionError('gzip', cause, bytesMax)
    }
  }

  inflate(bytes: Buffer, bytesMax: number): Buffer {
    try {
      return zlib.inflateSync(bytes, { maxOutputLength: bytesMax })
    } catch (cause) {
      throw decompressionError('zlib', cause, bytesMax)
    }
  }

  gzip(bytes: Buffer): Buffer {
    return zlib.gzipSync(bytes, { level: zlib.constants.Z_BEST_SPEED })
  }

  deflateRaw(bytes: Buffer, dictionary: Buffer): Buffer {
    return zlib.deflateRawSync(bytes, { dictionary })
  }

  inflateRaw(bytes: Buffer, dictionary: Buffer, bytesMax: number): Buffer {
    try {
      return zlib.inflateRawSync(bytes, { dictionary, maxOutputLength: bytesMax })
    } catch (cause) {
      throw decompressionError('deflate', cause, bytesMax)
    }
  }

  tryUnzstd(frame: Buffer, bytesMax: number): Buffer | undefined {
    const chunkSize = Math.max(zlib.constants.Z_MIN_CHUNK, Math.min(bytesMax, ZSTD_EXPECTED_RATIO * frame.length))
    try {
      return zstdDecompressSync?.(frame, { maxOutputLength: bytesMax, chunkSize, params: ZSTD_PARAMETERS })
    } catch {
      return undefined
    }
  }

  async gunzipAsync(bytes: Buffer, bytesMax: number): Promise<Buffer> {
    try {
      // With the size from the trailer, the content arrives in one chunk and is not concatenated on the event loop.
      const chunkSize = Math.max(CHUNK_BYTES, Math.min(bytes.readUInt32LE(bytes.length - 4), bytesMax) + 1)
      return await promisify(zlib.gunzip)(bytes, { maxOutputLength: bytesMax, chunkSize })
    } catch (cause) {
      throw decompressionError('gzip', cause, bytesMax)
    }
  }

  gzipAsync(bytes: Buffer): Promise<Buffer> {
    return promisify(zlib.gzip)(bytes, { level: zlib.constants.Z_BEST_SPEED, chunkSize: CHUNK_BYTES })
  }
}

const decompressionError = (format: string, cause: unknown, bytesMax: number): PlatformError =>
  (cause as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE'
    ? new PlatformError(ERROR_CODES.tooLarge, `the decompressed content has more than ${bytesMax} bytes`, { cause })
    : new PlatformError(ERROR_CODES.invalid, `${format}: ${messageOf(cause)}`, { cause })
