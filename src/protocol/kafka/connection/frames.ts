// SPDX-License-Identifier: Apache-2.0
// Cuts what a connection receives into frames. Memory is taken for bytes that have come, never for a size that is only announced.

const SIZE_BYTES = 4
/** Chunks that are smaller together are joined at once: a frame that comes byte by byte must not cost an object for each. */
const JOINED_BYTES_MAX = 4096

export class Frames {
  readonly #chunks: Buffer[] = []
  #bytes = 0

  /** Received, and not taken yet. */
  get bytes(): number {
    return this.#bytes
  }

  /** The size that the next frame announces; undefined before that has come. */
  get nextSize(): number | undefined {
    if (this.#bytes < SIZE_BYTES) return undefined
    const first = this.#chunks[0] as Buffer
    return (first.length >= SIZE_BYTES ? first : this.#head(SIZE_BYTES)).readInt32BE(0)
  }

  /** The key of the request in the next frame, when all of that has come. */
  get nextKey(): number | undefined {
    const size = this.nextSize
    if (size === undefined || this.#bytes < SIZE_BYTES + size) return undefined
    if (size < 2) return -1
    const first = this.#chunks[0] as Buffer
    return (first.length >= SIZE_BYTES + 2 ? first : this.#head(SIZE_BYTES + 2)).readInt16BE(SIZE_BYTES)
  }

  add(chunk: Buffer): void {
    const last = this.#chunks.at(-1)
    if (last !== undefined && last.length + chunk.length <= JOINED_BYTES_MAX)
      this.#chunks[this.#chunks.length - 1] = Buffer.concat([last, chunk])
    else this.#chunks.push(chunk)
    this.#bytes += chunk.length
  }

  /** The next frame without its size. All of it has come. */
  take(): Buffer {
    const length = SIZE_BYTES + (this.nextSize as number)
    const first = this.#chunks[0] as Buffer
    const frame = first.length >= length ? first : Buffer.concat(this.#chunks, length)
    this.#drop(length)
    return frame.subarray(SIZE_BYTES, length)
  }

  clear(): void {
    this.#drop(this.#bytes)
  }

  #head(length: number): Buffer {
    return Buffer.concat(this.#chunks.slice(0, length), length)
  }

  #drop(length: number): void {
    let left = length
    let whole = 0
    for (let chunk = this.#chunks[0]; chunk !== undefined && chunk.length <= left; chunk = this.#chunks[++whole]) left -= chunk.length
    this.#chunks.splice(0, whole)
    if (left > 0) this.#chunks[0] = (this.#chunks[0] as Buffer).subarray(left)
    this.#bytes -= length
  }
}
