// SPDX-License-Identifier: Apache-2.0
// Compression by Node's zlib.
import { constants, gunzipSync, gzipSync } from 'node:zlib'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Compression } from '#base/port/compression'

export class NodeCompression implements Compression {
  gunzip(bytes: Buffer, bytesMax: number): Buffer {
    try {
      return gunzipSync(bytes, { maxOutputLength: bytesMax })
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE')
        throw new PlatformError(ERROR_CODES.tooLarge, `the decompressed content has more than ${bytesMax} bytes`, { cause })
      throw new PlatformError(ERROR_CODES.invalid, `gzip: ${messageOf(cause)}`, { cause })
    }
  }

  gzip(bytes: Buffer): Buffer {
    return gzipSync(bytes, { level: constants.Z_BEST_SPEED })
  }
}
