// SPDX-License-Identifier: Apache-2.0
// Reads request bodies within two limits: the size of each body, and the total memory held by requests in flight.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

const MIB = 1024 * 1024
const HELD_BYTES_MAX = 128 * MIB
/** Not counted, so that large uploads never crowd out ordinary requests. The limit on connections bounds their sum. */
const SMALL_BYTES = 32 * 1024

export class RequestBodies {
  #heldBytes = 0

  /** Calls `handle` with the whole body. Rejects with tooLarge, quotaExceeded, or invalid for a body that is compressed or cut off. */
  async use<T>(request: Request, bytesMax: number, handle: (body: Buffer) => Promise<T>): Promise<T> {
    const declared = declaredBytes(request)
    if (declared !== undefined && declared > bytesMax) throw tooLarge(bytesMax)
    if (declared !== undefined && declared <= SMALL_BYTES) return await handle(Buffer.from(await request.arrayBuffer().catch(cutOff)))
    // One buffer that grows with what has arrived: neither a declared length nor tiny chunks cost memory.
    let buffer = Buffer.alloc(0)
    let length = 0
    const reader = request.body?.getReader()
    try {
      for (;;) {
        const chunk: Uint8Array | undefined = (await reader?.read().catch(cutOff))?.value
        if (chunk === undefined) return await handle(buffer.subarray(0, length))
        const needed = length + chunk.length
        if (needed > bytesMax) throw tooLarge(bytesMax)
        if (needed > buffer.length) buffer = this.#grow(buffer, Math.max(needed, Math.min(2 * buffer.length, declared ?? bytesMax)))
        buffer.set(chunk, length)
        length = needed
      }
    } finally {
      this.#heldBytes -= counted(buffer.length)
    }
  }

  #grow(buffer: Buffer, size: number): Buffer<ArrayBuffer> {
    const held = this.#heldBytes + counted(size) - counted(buffer.length)
    if (held > HELD_BYTES_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `request bodies in progress are limited to ${HELD_BYTES_MAX / MIB} MiB: try again`)
    const grown = Buffer.allocUnsafe(size)
    buffer.copy(grown)
    this.#heldBytes = held
    return grown
  }
}

const counted = (bytes: number): number => (bytes > SMALL_BYTES ? bytes : 0)

function declaredBytes({ headers }: Request): number | undefined {
  if (/gzip|deflate|compress|br|zstd/i.test(headers.get('content-encoding') ?? ''))
    throw new PlatformError(ERROR_CODES.invalid, 'send the body without content-encoding')
  const length = headers.get('content-length')
  return length === null ? undefined : Number(length)
}

const tooLarge = (bytesMax: number): PlatformError =>
  new PlatformError(ERROR_CODES.tooLarge, `the request body is limited to ${bytesMax} bytes`)

function cutOff(): never {
  throw new PlatformError(ERROR_CODES.invalid, 'the connection ended before the body was complete')
}
