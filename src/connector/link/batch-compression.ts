// SPDX-License-Identifier: Apache-2.0
// Compresses the batches of one route on one connection. A small batch may refer to the ones before it, so that sparse traffic
// compresses too. Unlike a deflate stream, that keeps only a few KiB per route.
//
//   batch := inflatedLength u32 | raw deflate, up to 16 KiB, with the end of the earlier small batches as its dictionary
//          | inflatedLength u32 | gzip, in which large payloads are a member of their own
import type { Compression } from '#base/port/compression'
import type { Hashing } from '#base/port/hashing'
import { violation } from './frames.ts'

export const BATCH_BYTES_MAX = 32 * 1024 * 1024
/** These are compressed on the event loop, which is cheaper than a round trip to the thread pool. */
const SMALL_BYTES_MAX = 16 * 1024
const DICTIONARY_BYTES = 8 * 1024

/** The size that a batch declares, which `inflate` enforces. Throws invalid. */
export function inflatedLength(batch: Buffer): number {
  const length = batch.length > 4 ? batch.readUInt32BE(0) : 0
  if (length < 4 || length > BATCH_BYTES_MAX) throw violation(`a batch that is empty or inflates to more than ${BATCH_BYTES_MAX} bytes`)
  return length
}

/** A compressed batch. */
export interface OutgoingBatch {
  readonly head: Buffer
  /** The rest, if it is worth resuming. Unlike the head, which has remaining lifetimes, it is the same whenever the batch is built. */
  readonly payloads?: { readonly bytes: Buffer; readonly digest: string }
}

/** One side of a route. The receiver must inflate every batch that was deflated, in order. */
export class BatchCompression {
  readonly #compression: Compression
  #dictionary = Buffer.alloc(0)

  constructor(compression: Compression) {
    this.#compression = compression
  }

  async deflate(content: Buffer): Promise<Buffer> {
    const length = lengthOf(content)
    if (content.length > SMALL_BYTES_MAX) return Buffer.concat([length, await this.#compression.gzipAsync(content)])
    const compressed = this.#compression.deflateRaw(content, this.#dictionary)
    this.#remember(content)
    return Buffer.concat([length, compressed])
  }

  /** Like `deflate`, for content whose payloads begin at `at`. */
  async deflateResumable(content: Buffer, at: number, hashing: Pick<Hashing, 'hash'>): Promise<OutgoingBatch> {
    if (content.length - at <= SMALL_BYTES_MAX) return { head: await this.deflate(content) }
    const [head, bytes] = await Promise.all([
      this.#compression.gzipAsync(content.subarray(0, at)),
      this.#compression.gzipAsync(content.subarray(at)),
    ])
    return { head: Buffer.concat([lengthOf(content), head]), payloads: { bytes, digest: hashing.hash('sha256', bytes).toString('base64') } }
  }

  /** Rejects with invalid or tooLarge. */
  async inflate(batch: Buffer): Promise<Buffer> {
    const [length, compressed] = [inflatedLength(batch), batch.subarray(4)]
    const isSmall = length <= SMALL_BYTES_MAX
    const content = isSmall
      ? this.#compression.inflateRaw(compressed, this.#dictionary, length)
      : await this.#compression.gunzipAsync(compressed, length)
    if (content.length !== length) throw violation('a batch with a wrong length')
    if (isSmall) this.#remember(content)
    return content
  }

  #remember(content: Buffer): void {
    this.#dictionary = Buffer.concat([this.#dictionary, content]).subarray(-DICTIONARY_BYTES)
  }
}

function lengthOf(content: Buffer): Buffer {
  const length = Buffer.allocUnsafe(4)
  length.writeUInt32BE(content.length)
  return length
}
